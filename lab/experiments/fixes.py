"""Lists the built-in fixes, and turns the names given to `--fix` into changes of an experiment."""

import difflib
import json
import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.errors import Refused
from lab.core.paths import resolve_in_project
from lab.experiments.experiment import Experiment
from lab.experiments.links import FIRST_PLATFORM_LINK, LINK_MODULES, LINKS_OF_A_LOST_NODE, METASTABLE_LINK


@dataclass(frozen=True, slots=True)
class Fix:
    """Describes a change to the platform that might prevent a collapse.

    Args:
        description: what it changes.
        drawback: what it is known to cost; empty for a user's component.
        settings: `FIELD=VALUE` for each field that it changes.
        component: the folder of its kustomize component, if it has one.
    """

    description: str
    drawback: str = ""
    settings: tuple[str, ...] = ()
    component: str = ""


FIXES = {
    # With three times the weight of a system service, the pods leave it a quarter of a full node.
    "kubelet-weight": Fix(
        "more CPU weight for kubelet and runtime",
        "a busy kubelet or runtime takes more CPU from the pods",
        ("shape.pods_weight=3",),
    ),
    "sidecar-limit": Fix("a CPU limit on the shippers", "logs arrive late", component="manifests/mitigations/sidecar-limit"),
    "broker-quota": Fix("a produce quota on Kafka", "logs arrive late, and other producers are slowed too", ("kafka.quota=true",)),
    "rsyslog": Fix("a cheaper shipper", "a kill loses the lines in its memory", ("workload.shipper=rsyslog",)),
    "paced-logger": Fix("a rate limit on the shippers", "logs arrive late", component="manifests/mitigations/paced-logger"),
    "vault-raft": Fix("Vault without Consul", "Vault needs a third instance", ("vault.storage=raft",)),
    "agent-gc": Fix(
        "less garbage collection in Consul agents", "each agent needs up to 28 MB more", component="manifests/mitigations/agent-gc"
    ),
    "no-eviction": Fix("pods stay on a lost node", "the pods of a dead node are not replaced", ("kubernetes.evict_pods=false",)),
    "honest-requests": Fix("CPU requests that match the pods' use", "evicted pods can stay Pending", ("kubernetes.cpu_requests=honest",)),
    "slow-eviction": Fix(
        "Kubernetes' default limits on evictions",
        "the pods of dead nodes are replaced later",
        (
            "kubernetes.node_eviction_rate=0.1",
            "kubernetes.unhealthy_zone_threshold=0.55",
            "kubernetes.large_cluster_size_threshold=50",
        ),
    ),
}
BEST_FIXES = ("kubelet-weight", "broker-quota")
"""A collapse of `cascade` suggests these fixes. A test checks in the stored results of all fixes that they spared the users."""
BEST_SIMULATED_FIXES = ("kubelet-weight", "sidecar-limit")
"""A simulated collapse suggests these fixes, because the simulator has no quota on Kafka."""


def find_fix(name: str) -> Fix:
    """Return the built-in fix with this name, or else the component in this folder.

    Raises:
        Refused: there is neither; the message lists the built-in fixes.
    """
    if builtin := FIXES.get(name.casefold()):
        return builtin
    if name.strip() and resolve_in_project(name).is_dir():
        return Fix("your component", component=name)
    hint = "".join(f"did you mean {near}? " for near in difflib.get_close_matches(name.casefold(), FIXES, 1))
    choices = "".join(f"\n           {known:<17}{fix.description}" for known, fix in FIXES.items())
    raise Refused(
        f"use --fix {name}", "no built-in fix and no folder has this name", f"{hint}name the folder of a kustomize component, or:{choices}"
    )


def fix_settings(unfixed: Experiment, names: Sequence[str]) -> list[str]:
    """Return the `FIELD=VALUE` changes that apply these fixes. Their components come after the experiment's own.

    Raises:
        Refused: a fix does not exist.
    """
    fixes = [find_fix(name) for name in names]
    settings = [setting for fix in fixes for setting in fix.settings]
    if components := [fix.component for fix in fixes if fix.component]:
        settings.append(f"components={json.dumps(list(dict.fromkeys([*unfixed.components, *components])), ensure_ascii=False)}")
    return settings


def whole_platform_links(experiment: Experiment) -> list[int]:
    """Return the hypothesis of a fix: that of the experiment, and every link of the platform that its faults do not fire directly.

    An empty hypothesis stays empty, since it already means all of these links.
    """
    if not experiment.hypothesis_links:
        return []
    left_out = {link for fault in experiment.faults for link in fault.own_links if link >= FIRST_PLATFORM_LINK}
    if any(fault.needs_node_not_ready for fault in experiment.faults):
        left_out.update(LINKS_OF_A_LOST_NODE)
    if left_out or not experiment.recovery_s:  # Link 10 would follow from the fault, or could not be judged.
        left_out.add(METASTABLE_LINK)
    left_out |= experiment.unmeasured_links
    return sorted({*experiment.hypothesis_links, *(link for link in LINK_MODULES if link >= FIRST_PLATFORM_LINK and link not in left_out)})


def is_command_of_fix(command: str) -> bool:
    """Return whether a stored command tested a fix, with `--fix` or as an arm of a sweep, and chose no hypothesis of its own.

    Raises:
        ValueError: the command has an unclosed quotation.
    """
    words = [word for word in shlex.split(command) if word != "--set"]
    if any(word.startswith("hypothesis_links=") for word in words):
        return False
    if "--fix" in words:
        return True

    # In the command of a sweep's arm, the expectation follows the last setting of the fix.
    settings_of_fixes = {setting for fix in FIXES.values() for setting in fix.settings}
    for place, word in enumerate(words):
        is_setting_of_fix = word in settings_of_fixes or word.startswith("components=")
        next_words = words[place + 1 : place + 3]
        if is_setting_of_fix and next_words == ["expected.verdict=held", "expected.links=[]"]:
            return True
    return False


def expect_to_hold(unfixed: Experiment) -> list[str]:
    """Return the changes with which an experiment expects the whole platform to hold."""
    return [
        *([f"hypothesis_links={json.dumps(links, separators=(',', ':'))}"] if (links := whole_platform_links(unfixed)) else []),
        "expected.verdict=held",
        "expected.links=[]",
        *(["recovery_s_min=0"] if unfixed.stop_early and unfixed.recovery_s_min is None else []),
        *(["expected.limits_only=true"] if unfixed.expected.limits_only else []),
        *(["expected.neighbour=calm"] if unfixed.expected.neighbour == "poisoned" else []),
    ]
