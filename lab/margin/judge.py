"""Computes a node's margin, chooses the step to take, and groups equal nodes.

A margin is a range if the kubelet does not report all that it depends on. A node is "ok" only if
the low end is high enough, and "low" only if the high end is too low. Otherwise it is "unknown".
"""

import math
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import get_args

from lab.core.formatting import pluralize
from lab.core.margin import CRITICAL_MARGIN, LOW_MARGIN, cpu_margin
from lab.margin.cgroups import DEFAULT_WEIGHT_BY_VERSION, Cgroups
from lab.margin.nodes import KubeletConfig, Node
from lab.margin.result import Figures, NodeGroup, Status, Weight
from lab.margin.usage import Usage

PODS_WEIGHT_DIVISOR = 3
"""The fix gives a slice a third of the pods' weight, and so a quarter of a full node."""
PROPERTY_BY_VERSION = {1: "CPUShares", 2: "CPUWeight"}
DAEMONSET_FILE = "manifests/margin/kubelet-weight.yaml"
MORE_CORES_STEP = "Give these nodes more cores or fewer pods."


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """Holds all that was read about one node."""

    name: str
    node: Node
    config: KubeletConfig
    cgroups: Cgroups
    weights_by_daemonset: Mapping[str, int]
    usage: Usage

    @property
    def cores(self) -> float:
        return min(self.node.cores, self.cgroups.cap_cores or math.inf)


def judge_node(facts: NodeFacts) -> NodeGroup:
    """Return a group of this one node, or raise `NoMargin` if a weight is unknown."""
    weights = facts.cgroups.competing_weights(facts.config, facts.weights_by_daemonset)
    margin, margin_max = _margin_range(facts, weights)
    status = _status(margin, margin_max)

    figures = Figures(
        cores=facts.cores,
        cgroup_version=facts.cgroups.version,
        weights=weights,
        reserved_cores=facts.config.reserved_cores,
        kubelet_cores=facts.usage.kubelet_cores,
        runtime_cores=facts.usage.runtime_cores,
        runtime_cores_max=facts.usage.runtime_cores_max,
        margin=margin,
        margin_max=margin_max,
    )
    step = None if status == "ok" else _choose_step(facts, weights, status)
    return NodeGroup(
        status=status, nodes=(facts.name,), figures=figures, reason=_explain(facts), step=step
    )


def merge_groups(groups: Iterable[NodeGroup]) -> tuple[NodeGroup, ...]:
    """Merge the groups that differ only in their use of CPU, and return the worst first."""
    equal_groups: dict[object, list[NodeGroup]] = {}
    for group in sorted(groups, key=_rank):
        figures = group.figures
        layout = figures and (figures.cores, figures.cgroup_version, figures.weights)
        equal_groups.setdefault((group.status, group.reason, group.step, layout), []).append(group)

    merged = []
    for members in equal_groups.values():
        names = tuple(name for member in members for name in member.nodes)
        merged.append(members[0].model_copy(update={"nodes": names}))
    return tuple(merged)


def _rank(group: NodeGroup) -> tuple[int, float, tuple[str, ...]]:
    margin = group.figures.margin if group.figures else math.inf
    return get_args(Status).index(group.status), margin, group.nodes


def _status(margin: float, margin_max: float) -> Status:
    if margin >= LOW_MARGIN:
        return "ok"
    if margin_max < CRITICAL_MARGIN:
        return "critical"
    if margin_max < LOW_MARGIN:
        return "low"
    return "unknown"


def _margin_range(facts: NodeFacts, weights: Sequence[Weight]) -> tuple[float, float]:
    usage = facts.usage
    most_use = {"kubelet": usage.kubelet_cores, "runtime": usage.runtime_cores_max}
    least_use = {"kubelet": usage.kubelet_cores, "runtime": usage.runtime_cores or 0.0}

    reserved_cores = facts.config.reserved_cores
    if reserved_cores and facts.config.is_strict:
        return reserved_cores / sum(most_use.values()), reserved_cores / sum(least_use.values())

    margin = _lowest_margin(facts.cores, weights, most_use)
    if reserved_cores:
        # The services may be pinned to the reserved cores. There they meet only that part of the
        # pods' weight, because the kernel spreads a cgroup's weight over the cores that it uses.
        part = reserved_cores / facts.node.cores
        pinned_margin = _lowest_margin(part * facts.cores, weights, most_use, pods_part=part)
        margin = min(margin, pinned_margin)
    return margin, _lowest_margin(facts.cores, weights, least_use)


def _lowest_margin(
    cores: float,
    weights: Sequence[Weight],
    cores_by_role: Mapping[str, float],
    pods_part: float = 1.0,
) -> float:
    """Return the margin of the slice that is worst off, if kubelet and runtime are in two."""
    weight_by_cgroup = {}
    for entry in weights:
        part = pods_part if entry.holds == ("pods",) else 1.0
        weight_by_cgroup[entry.cgroup] = part * entry.weight

    margins = []
    for entry in _service_weights(weights):
        used_cores = sum(cores_by_role[role] for role in entry.holds)
        if used_cores:
            margins.append(cpu_margin(cores, weight_by_cgroup, [entry.cgroup], used_cores))
    return min(margins)


def _service_weights(weights: Sequence[Weight]) -> list[Weight]:
    return [entry for entry in weights if "pods" not in entry.holds]


def _explain(facts: NodeFacts) -> str | None:
    sentences = []
    if facts.config.reserved_cores:
        reserved = pluralize(facts.config.reserved_cores, "reserved core")
        if facts.config.is_strict:
            sentences.append(f"No pod runs on the {reserved}, so the weights do not count.")
        else:
            sentences.append(
                f"Pods also run on the {reserved}. The margin is lower if kubelet and runtime "
                "are pinned there, which the API does not show."
            )
    if facts.usage.runtime_cores is None:
        sentences.append(
            "The kubelet reports the runtime's use only with --runtime-cgroups, so the low end "
            "counts all use outside the pods."
        )
    return " ".join(sentences) or None


def _choose_step(facts: NodeFacts, weights: Sequence[Weight], status: Status) -> str:
    if facts.config.is_strict:
        return "Reserve more cores with reservedSystemCPUs, or run fewer pods."
    if any(len(PurePosixPath(entry.cgroup).parents) > 1 for entry in weights):
        return f"The fix needs the pods in a top-level cgroup of their own. {MORE_CORES_STEP}"

    pods_weight = next(entry.weight for entry in weights if "pods" in entry.holds)
    default = DEFAULT_WEIGHT_BY_VERSION[facts.cgroups.version]
    wanted = max(pods_weight // PODS_WEIGHT_DIVISOR, default)
    too_light = [entry for entry in _service_weights(weights) if entry.weight < wanted]
    if not too_light and status == "unknown":
        return (
            f"Measure the use of kubelet and runtime on the node. If it is high: {MORE_CORES_STEP}"
        )
    if not too_light:
        return MORE_CORES_STEP

    fixed_weights = [
        entry.model_copy(update={"weight": wanted}) if entry in too_light else entry
        for entry in weights
    ]
    step = _describe_fix(facts, [entry.cgroup for entry in too_light], wanted)
    if _margin_range(facts, fixed_weights)[1] < LOW_MARGIN:
        return f"{step}\nThat is not enough. {MORE_CORES_STEP}"
    return step


def _describe_fix(facts: NodeFacts, cgroups: Sequence[str], weight: int) -> str:
    step = f"Raise the weight to {weight} with the DaemonSet in {DAEMONSET_FILE}"
    if facts.cgroups.enforced_weights(facts.config).keys() & cgroups:
        return f"{step}. The kubelet would overwrite a weight that is set by hand."
    if not all(cgroup.endswith(".slice") for cgroup in cgroups):
        return f"Raise the weight of {' and '.join(cgroups)} to {weight}."

    setting = f"{PROPERTY_BY_VERSION[facts.cgroups.version]}={weight}"
    commands = [
        shlex.join(["sudo", "systemctl", "set-property", cgroup.removeprefix("/"), setting])
        for cgroup in cgroups
    ]
    return "\n".join([f"{step}, or on each node:", *commands])
