"""Says what to do about a node whose margin is low or unknown.

Each command has a line of its own, so that it can be pasted. No step names a node, so that equal
nodes form a group. A step that may have been taken already says how to see its effect.
"""

import math
import posixpath
import re
import shlex

from lab.core.formatting import join_with_and
from lab.core.margin import LOW_MARGIN
from lab.core.paths import resolve_in_project
from lab.margin.facts import NodeFacts, is_within
from lab.margin.pods import DAEMONSET_NAMESPACE, FIX_DAEMONSET, DaemonSetPods
from lab.margin.result import READ_SOURCES

PODS_WEIGHT_DIVISOR = 3
"""The fix gives a slice a third of the pods' weight, and so a quarter of a full node."""
RESERVATION_STEP_CORES = 0.5
"""Chosen: an advised reservation is rounded up to this, so that similar nodes form a group."""
PROPERTY_BY_VERSION = {1: "CPUShares", 2: "CPUWeight"}

MANIFESTS = resolve_in_project("manifests/margin")
COMMAND_LINE = re.compile(r"(kubectl|sudo|docker|talosctl) ")
"""A line of a step is a command if it starts like this."""

_APPLY_REPORT = shlex.join(["kubectl", "apply", "--kustomize", str(MANIFESTS)])
_APPLY_FIX = shlex.join(["kubectl", "apply", "--filename", f"{MANIFESTS}/{FIX_DAEMONSET}.yaml"])
_LIST_DAEMONSET_PODS = (
    f"kubectl get pods --namespace {DAEMONSET_NAMESPACE} --field-selector spec.nodeName=NAME"
)

MORE_CORES_STEP = "Give these nodes more cores or fewer pods, or stop other services in the slice."
REPORT_STEP = (
    "For the exact margin, apply the DaemonSet that only reports, and run this command again:\n"
    + _APPLY_REPORT
)
LOG_STEP = f"Find the DaemonSet's pod, and read its events and its log:\n{_LIST_DAEMONSET_PODS}"
UPDATE_STEP = (
    f"If the pod has just started, run this command again. Otherwise, replace its DaemonSet with "
    f"the one in {MANIFESTS}."
)
ROLE_STEP = f"Ask for the role in {MANIFESTS}/role.yaml."
REPORT_ROLE_STEP = f"Ask for the roles in {MANIFESTS}/report-role.yaml."
TALOS_STEP = (
    "Talos does not let you set these weights, so run fewer pods on these nodes. This shows which "
    "service is busy:\ntalosctl --nodes NAME cgroups --preset cpu"
)


def with_context(step: str, options: str) -> str:
    """Make each kubectl command of a step use the surveyed cluster, and not the current one."""
    if not options:
        return step
    return re.sub(r"^kubectl ", lambda _: f"kubectl {options} ", step, flags=re.MULTILINE)


def weights_to_raise(facts: NodeFacts) -> dict[str, int]:
    """Return the weight that the fix gives to each slice that has less."""
    wanted_by_slice = {}
    for path, rival in map(facts.level_of, (facts.kubelet, *facts.runtimes)):
        wanted = max(facts.weight_of(rival).least // PODS_WEIGHT_DIVISOR, facts.default_weight)
        if facts.weight_of(path).least < wanted:
            wanted_by_slice[path] = wanted
    return wanted_by_slice


def limited_cgroups(facts: NodeFacts) -> list[str]:
    """Return the cgroups of kubelet and runtime that have a CPU quota, without the node's cap."""
    services = (facts.kubelet, *facts.runtimes)
    return [
        path
        for path in facts.quota_cores
        if path != "/" and any(is_within(service, path) for service in services)
    ]


def narrowing_step(facts: NodeFacts, daemonsets: DaemonSetPods) -> str:
    """Return what would narrow a range that reaches both sides of the threshold."""
    if daemonsets.problem:
        return daemonsets.problem.step
    if facts.enforced is None:  # A report leaves open only what the kubelet's config would show.
        return ROLE_STEP
    return REPORT_STEP


def fixing_step(facts: NodeFacts, daemonsets: DaemonSetPods, *, is_fix_enough: bool) -> str:
    """Return what would raise a margin that is too low."""
    if step := _step_without_weights(facts):
        return step

    wanted_by_slice = weights_to_raise(facts)
    if not wanted_by_slice:
        return MORE_CORES_STEP

    check = daemonsets.problem.step if daemonsets.problem else None
    if daemonsets.has_fix:
        applied = f"The DaemonSet {FIX_DAEMONSET} is applied, but its weight is not seen."
        lines = [f"{applied} {check or LOG_STEP}"]
    else:
        lines = _describe_fix(facts, wanted_by_slice)
        if any(facts.weight_of(path).source not in READ_SOURCES for path in wanted_by_slice):
            hidden = "If you have raised the weight already, this result cannot show that."
            lines.insert(0, f"{hidden} {check or REPORT_STEP}")

    if not is_fix_enough:
        lines.append(f"The higher weight is not enough. {MORE_CORES_STEP}")
    return "\n".join(lines)


def _step_without_weights(facts: NodeFacts) -> str | None:
    """Return the step for a node on which a higher weight is of no use, or cannot be set."""
    for path in limited_cgroups(facts):
        if facts.quota_cores[path] < LOW_MARGIN * facts.least_use(path):
            return f"Raise or remove the CPU quota of {path}, which is CPUQuota in a systemd unit."
    if all(pinning and pinning.is_strict for pinning in facts.pinnings):
        return "Reserve more cores with reservedSystemCPUs, or run fewer pods."
    if facts.node.platform == "talos":
        return TALOS_STEP
    if facts.node.platform == "lab" and "/" in facts.quota_cores:
        return "A run of the lab starves this node on purpose. Try it with --fix kubelet-weight."
    return None


def _describe_fix(facts: NodeFacts, wanted_by_slice: dict[str, int]) -> list[str]:
    settings = {
        path: f"{PROPERTY_BY_VERSION[facts.version]}={weight}"
        for path, weight in wanted_by_slice.items()
    }
    is_enforced = bool(wanted_by_slice.keys() & (facts.enforced or ()))
    # A report has no config, but a weight that is not the default can come from a reservation.
    may_be_enforced = facts.enforced is None and any(
        facts.weight_of(path).least != facts.default_weight for path in wanted_by_slice
    )

    reservation_cores = max(_needed_reservation_cores(facts, path) for path in wanted_by_slice)

    if facts.node.platform == "openshift":
        if is_enforced or may_be_enforced:
            setting = f"systemReserved.cpu to at least {reservation_cores:g}"
            return [f"Raise {setting} in a KubeletConfig for these nodes."]
        drop_ins = [
            f"{setting} for {posixpath.basename(path)}" for path, setting in settings.items()
        ]
        return [f"Add a systemd drop-in with {join_with_and(drop_ins)} in a MachineConfig."]

    weights = [f"{path} to {weight}" for path, weight in wanted_by_slice.items()]
    lines = [f"To raise the weight of {join_with_and(weights)}, apply the fix:", _APPLY_FIX]
    if is_enforced:
        larger = f"Or raise the enforced CPU reservation to at least {reservation_cores:g}."
        return [*lines, f"{larger} The kubelet would overwrite a weight that is set by hand."]
    if facts.node.platform == "volatile_etc":
        return [*lines, "A reboot would lose a weight that is set by hand."]
    if not all(path.endswith((".slice", ".service")) for path in wanted_by_slice):
        return lines

    if may_be_enforced:
        lines.append("Or, unless the kubelet enforces a reservation, run this for each node:")
    else:
        lines.append("Or run this for each node:")
    as_root = ["docker", "exec", "NAME"] if facts.node.platform in ("kind", "lab") else ["sudo"]
    for path, setting in settings.items():
        unit = posixpath.basename(path)
        lines.append(shlex.join([*as_root, "systemctl", "set-property", unit, setting]))
    return lines


def _needed_reservation_cores(facts: NodeFacts, path: str) -> float:
    """Return the reservation for a slice, which keeps about as many cores as are enforced."""
    needed_cores = LOW_MARGIN * (facts.most_use(path) or facts.least_use(path))
    return RESERVATION_STEP_CORES * (math.floor(needed_cores / RESERVATION_STEP_CORES) + 1)
