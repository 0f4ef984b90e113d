"""Lists the built-in fixes, and turns the names given to `--fix` into overrides of an experiment.

A fix is a change to the platform that might prevent a collapse. It sets fields of the experiment,
or adds a kustomize component to the manifests. A run with a fix also gets another expectation than
the run without it: the whole platform must hold.
"""

import difflib
import json
import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.core.errors import Refused
from lab.core.paths import resolve_in_project
from lab.core.series_types import Need
from lab.experiments.experiment import Experiment
from lab.experiments.links import (
    FIRST_PLATFORM_LINK,
    LINK_MODULES,
    LINKS_OF_A_LOST_NODE,
    METASTABLE_LINK,
)
from lab.logs.table import DEFAULT_SHIPPER

FIXED_PODS_WEIGHT = 3
"""With three times the weight of a system service, the pods leave that service a quarter of a full
node."""


@dataclass(frozen=True, slots=True)
class Condition:
    """Says what an experiment must have for a fix to change anything. `text` follows "it needs"."""

    text: str
    is_met: Callable[[Experiment], bool]


_HEAVIER_PODS = Condition(
    f"a shape.pods_weight above {FIXED_PODS_WEIGHT}",
    lambda experiment: experiment.shape.pods_weight > FIXED_PODS_WEIGHT,
)
_DEFAULT_SIDECAR = Condition(
    f"the lab's own sidecar (workload.shipper {DEFAULT_SHIPPER})",
    lambda experiment: experiment.workload.shipper == DEFAULT_SHIPPER,
)
_EVICTIONS = Condition("kubernetes.evict_pods", lambda experiment: experiment.kubernetes.evict_pods)


@dataclass(frozen=True, slots=True)
class PlatformFix:
    """Describes a change to the platform that might prevent a collapse.

    Args:
        description: what the fix changes.
        drawback: what the fix is known to cost, or "" for a user's component.
        settings: `FIELD=VALUE` for each field that the fix changes.
        component: the folder of the fix's kustomize component, if it has one.
        needs: what a run must have for the fix to take effect.
        condition: a further requirement that only this fix has.
    """

    description: str
    drawback: str = ""
    settings: tuple[str, ...] = ()
    component: str = ""
    needs: tuple[Need, ...] = ()
    condition: Condition | None = None


FIXES = {
    "kubelet-weight": PlatformFix(
        "more CPU weight for kubelet and runtime",
        drawback="a busy kubelet or runtime takes more CPU from the pods",
        settings=(f"shape.pods_weight={FIXED_PODS_WEIGHT}",),
        needs=(Need.CAPS,),  # The weights are set together with the caps.
        condition=_HEAVIER_PODS,
    ),
    "sidecar-limit": PlatformFix(
        "a CPU limit on the shippers",
        drawback="logs arrive late",
        component="manifests/mitigations/sidecar-limit",
        needs=(Need.LOGGING,),
    ),
    "broker-quota": PlatformFix(
        "a produce quota on Kafka",
        drawback="logs arrive late, and other producers are slowed too",
        settings=("kafka.quota=true",),
    ),
    "rsyslog": PlatformFix(
        "a cheaper shipper",
        drawback="a kill loses the lines in its memory",
        settings=("workload.shipper=rsyslog",),
    ),
    "paced-logger": PlatformFix(
        "a rate limit on the shippers",
        drawback="logs arrive late",
        component="manifests/mitigations/paced-logger",
        needs=(Need.LOGGING,),
        condition=_DEFAULT_SIDECAR,
    ),
    "vault-raft": PlatformFix(
        "Vault without Consul",
        drawback="Vault needs a third instance",
        settings=("vault.storage=raft",),
        needs=(Need.CONSUL,),
    ),
    "agent-gc": PlatformFix(
        "less garbage collection in Consul agents",
        drawback="each agent needs up to 28 MB more",
        component="manifests/mitigations/agent-gc",
        needs=(Need.CONSUL,),
    ),
    "no-eviction": PlatformFix(
        "pods stay on a lost node",
        drawback="the pods of a dead node are not replaced",
        settings=("kubernetes.evict_pods=false",),
    ),
    "honest-requests": PlatformFix(
        "CPU requests that match the pods' use",
        drawback="evicted pods can stay Pending",
        settings=("kubernetes.cpu_requests=honest",),
    ),
    "slow-eviction": PlatformFix(
        "Kubernetes' default limits on evictions",
        drawback="the pods of dead nodes are replaced later",
        settings=(
            "kubernetes.node_eviction_rate=0.1",
            "kubernetes.unhealthy_zone_threshold=0.55",
            "kubernetes.large_cluster_size_threshold=50",
        ),
        condition=_EVICTIONS,
    ),
}

BEST_FIXES = ("kubelet-weight", "broker-quota")
"""The fixes that a collapse of `cascade` suggests. A test checks in the stored results of all fixes
that these two spared the users."""
BEST_SIMULATED_FIXES = ("kubelet-weight", "sidecar-limit")
"""The fixes that a simulated collapse suggests, because the simulator has no quota on Kafka."""

EXPECT_HELD = ["expected.verdict=held", "expected.links=[]"]


def find_fix(name: str) -> PlatformFix:
    """Return the built-in fix with this name, or else the component in the folder of this name.

    Raises:
        Refused: neither exists. The message lists the built-in fixes.
    """
    if name.casefold() in FIXES:
        return FIXES[name.casefold()]
    if name.strip() and resolve_in_project(name).is_dir():
        return PlatformFix("your component", component=name)
    raise _unknown_fix_error(name)


def _unknown_fix_error(name: str) -> Refused:
    advice = "name the folder of a kustomize component, or:"
    for builtin_name, fix in FIXES.items():
        advice += f"\n           {builtin_name:<17}{fix.description}"

    similar_names = difflib.get_close_matches(name.casefold(), FIXES, n=1)
    if similar_names:
        advice = f"did you mean {similar_names[0]}? {advice}"
    return Refused(f"use --fix {name}", "no built-in fix and no folder has this name", advice)


def refuse_without_effect(unfixed: Experiment, name: str) -> None:
    """Check that a fix can take effect, because a run would otherwise credit it for nothing.

    Raises:
        Refused: the fix does not exist, or the run lacks what the fix changes.
    """
    fix = find_fix(name)

    missing: list[str] = [need for need in fix.needs if need in unfixed.unmet_needs]
    if fix.condition and not fix.condition.is_met(unfixed):
        missing.append(fix.condition.text)
    if missing:
        cause = f"it would change nothing in this run of {unfixed.name}: it needs {missing[0]}"
        raise Refused(f"test {name}", cause, f"remove the option --fix {shlex.quote(name)}")


def fix_settings(unfixed: Experiment, names: Sequence[str]) -> list[str]:
    """Return the overrides that apply the named fixes, such as `["kafka.quota=true"]`.

    Raises:
        Refused: a fix does not exist.
    """
    fixes = [find_fix(name) for name in names]
    overrides = [setting for fix in fixes for setting in fix.settings]

    # An override replaces the whole list, so it repeats the experiment's own components first.
    added_components = [fix.component for fix in fixes if fix.component]
    if added_components:
        components = list(dict.fromkeys([*unfixed.components, *added_components]))
        overrides.append(f"components={json.dumps(components, ensure_ascii=False)}")
    return overrides


def expect_to_hold(unfixed: Experiment) -> list[str]:
    """Return the overrides with which an experiment expects the whole platform to hold."""
    overrides = []
    links = whole_platform_links(unfixed)
    if links:
        overrides.append(f"hypothesis_links={json.dumps(links, separators=(',', ':'))}")
    overrides += EXPECT_HELD

    # Without expected links, `stop_early` is only valid together with `recovery_s_min`.
    if unfixed.stop_early and unfixed.recovery_s_min is None:
        overrides.append("recovery_s_min=0")
    if unfixed.expected.limits_only:
        overrides.append("expected.limits_only=true")
    if unfixed.expected.neighbour in ("poisoned", "lost"):
        overrides.append("expected.neighbour=calm")
    if unfixed.expected.recovery:
        overrides.append("expected.recovery=null")
    return overrides


def whole_platform_links(experiment: Experiment) -> list[int]:
    """Return the links that must stay quiet with a fix.

    These are the links of the experiment's hypothesis, and every measured link of the platform
    that the faults do not fire directly. An empty hypothesis already means that, and stays empty.
    """
    if not experiment.hypothesis_links:
        return []

    left_out: set[int] = set()
    for fault in experiment.faults:
        left_out.update(link for link in fault.own_links if link >= FIRST_PLATFORM_LINK)
        if fault.needs_node_not_ready:
            left_out.update(LINKS_OF_A_LOST_NODE)

    # Link 10 would follow from such a fault, and cannot be judged without a recovery phase.
    if left_out or not experiment.recovery_s:
        left_out.add(METASTABLE_LINK)

    platform_links = {link for link in LINK_MODULES if link >= FIRST_PLATFORM_LINK}
    added_links = platform_links - left_out - experiment.unmeasured_links
    return sorted(added_links.union(experiment.hypothesis_links))
