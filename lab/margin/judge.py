"""Computes the range of a node's margin, and groups equal nodes.

A slice's margin is the CPU that it keeps on a full node, divided by the use of all services in it.
A node has the margin of the worse of the kubelet's and the runtime's slice. Whatever was not read
widens the range: the low end takes the worst case that fits the facts, and the high end the best.
A node is "ok" only if the low end is high enough, and "low" only if the high end is too low.
"""

import math
import posixpath
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple, get_args

from lab.core.formatting import join_with_and, pluralize
from lab.core.margin import CRITICAL_MARGIN, LOW_MARGIN, cpu_margin
from lab.margin import steps
from lab.margin.facts import KnownWeight, NodeFacts, Pinning, is_within
from lab.margin.pods import DaemonSetPods
from lab.margin.result import READ_SOURCES, Figures, NodeGroup, NoMargin, Status, Use, Weight

SYSTEM_SLICE = "/system.slice"
UNSEEN = "(unseen)"
"""This name stands for any cgroup that the kubelet does not show."""


class _Case(NamedTuple):
    """Holds the ends of the margin for one place of the runtime and one pinning."""

    low: float
    high: float
    services: tuple[str, ...]


def judge_node(name: str, facts: NodeFacts, daemonsets: DaemonSetPods) -> NodeGroup:
    """Return a group of this one node, or raise `NoMargin`."""
    for service in (facts.kubelet, *facts.runtimes):
        if is_within(facts.pods, service) or is_within(service, facts.pods):
            reason = "The kubelet or the runtime has no cgroup apart from the pods."
            raise NoMargin(reason, "Start both as services of their own, such as systemd units.")

    worst, margin_max = _margin_range(facts)
    if daemonsets.is_fix_running and daemonsets.problem:
        # The DaemonSet may have raised the weights, but its report is missing.
        margin_max = max(margin_max, _margin_range(_with_fix(facts))[1])
    if not (0 <= worst.low < math.inf and 0 <= margin_max < math.inf):
        raise NoMargin("The node's counters or weights are impossible.", "Run this command again.")
    status = _status(worst.low, margin_max)

    weights = _describe_weights(facts, worst.services)
    figures = Figures(
        cores=facts.cores,
        cgroup_version=facts.version,
        weights=weights,
        reserved_cores=next((pinning.cores for pinning in facts.pinnings if pinning), None),
        uses=tuple(_use(facts, entry.cgroup) for entry in weights if "pods" not in entry.holds),
        margin=worst.low,
        margin_max=margin_max,
    )

    step = None
    if status == "unknown":
        step = steps.narrowing_step(facts, daemonsets)
    elif status != "ok":
        is_fix_enough = _margin_range(_with_fix(facts))[1] >= LOW_MARGIN
        step = steps.fixing_step(facts, daemonsets, is_fix_enough=is_fix_enough)

    return NodeGroup(
        status=status,
        nodes=(name,),
        figures=figures,
        reason=_explain(facts, figures, daemonsets),
        assumption=_describe_assumption(facts, weights),
        step=step,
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


def _with_fix(facts: NodeFacts) -> NodeFacts:
    raised = {
        path: KnownWeight.exactly(weight, "daemonset")
        for path, weight in steps.weights_to_raise(facts).items()
    }
    return replace(facts, weights={**facts.weights, **raised})


def _margin_range(facts: NodeFacts) -> tuple[_Case, float]:
    """Return the worst case that fits the facts, and the high end of the best one."""
    cases = [
        _judge_case(facts, (facts.kubelet, *runtimes), pinning)
        for runtimes in _possible_runtimes(facts)
        for pinning in facts.pinnings
    ]
    return min(cases, key=lambda case: case.low), max(case.high for case in cases)


def _possible_runtimes(facts: NodeFacts) -> list[tuple[str, ...]]:
    if facts.runtimes:
        return [facts.runtimes]

    unseen = [posixpath.join(parent, UNSEEN) for parent in ("/", posixpath.dirname(facts.kubelet))]
    places = [facts.kubelet, SYSTEM_SLICE, *facts.weights, *unseen]
    slices = [
        facts.level_of(path)[0]
        for path in places
        if not (is_within(facts.pods, path) or is_within(path, facts.pods))
    ]
    return [(path,) for path in dict.fromkeys(slices)]


def _judge_case(facts: NodeFacts, services: tuple[str, ...], pinning: Pinning | None) -> _Case:
    levels = dict(map(facts.level_of, services))
    uses = [_use(facts, path) for path in levels]

    if pinning and pinning.is_strict:
        most_cores = sum(use.cores_max for use in uses)
        least_cores = sum(use.cores for use in uses)
        most_cores = max(least_cores, min(most_cores, facts.outside_pods_cores or math.inf))
        lows, highs = [pinning.cores / most_cores], [pinning.cores / least_cores]
    else:
        competing = {*levels, *levels.values()}
        lows = [
            _slice_margin(facts, competing, pinning, use, is_best_case=False)
            for use in uses
            if use.cores_max
        ]
        highs = [
            _slice_margin(facts, competing, pinning, use, is_best_case=True)
            for use in uses
            if use.cores
        ]

    for path, quota_cores in facts.quota_cores.items():
        if path != "/" and any(is_within(service, path) for service in services):
            use = _use(facts, path)
            lows.append(quota_cores / use.cores_max if use.cores_max else math.inf)
            highs.append(quota_cores / use.cores if use.cores else math.inf)
    return _Case(min(lows), min(highs), services)


def _slice_margin(
    facts: NodeFacts,
    competing: Iterable[str],
    pinning: Pinning | None,
    use: Use,
    *,
    is_best_case: bool,
) -> float:
    # Pinned services meet only a part of the pods' weight, because the kernel spreads a cgroup's
    # weight over the cores that it uses.
    part = pinning.cores / facts.node.cores if pinning else 1.0

    weights = {}
    for path in competing:
        known = facts.weight_of(path)
        helps_slice = is_within(use.cgroup, path)
        weight = known.most if helps_slice == is_best_case else known.least
        holds_only_pods = is_within(facts.pods, path) and not helps_slice
        weights[path] = part * weight if holds_only_pods else weight

    used_cores = use.cores if is_best_case else use.cores_max
    return cpu_margin(part * facts.cores, weights, [use.cgroup], used_cores)


def _use(facts: NodeFacts, path: str) -> Use:
    most_cores = facts.most_use(path)
    if most_cores is None:
        raise NoMargin("The kubelet does not report the node's CPU use.", steps.REPORT_STEP)
    return Use(cgroup=path, cores=facts.least_use(path), cores_max=most_cores)


def _describe_weights(facts: NodeFacts, services: Sequence[str]) -> tuple[Weight, ...]:
    paths_by_role = {"pods": [facts.pods], "kubelet": [facts.kubelet], "runtime": facts.runtimes}
    named = [service for service in services if UNSEEN not in service]

    weights = []
    for path in sorted({path for service in named for path in facts.level_of(service)}):
        roles = [
            role
            for role, places in paths_by_role.items()
            if any(is_within(place, path) for place in places)
        ]
        known = facts.weight_of(path)
        weights.append(
            Weight(cgroup=path, holds=tuple(roles), weight=known.least, source=known.source)
        )
    return tuple(weights)


def _explain(facts: NodeFacts, figures: Figures, daemonsets: DaemonSetPods) -> str | None:
    sentences = [daemonsets.problem.reason] if daemonsets.problem else []
    if not facts.runtimes:
        sentences.append(
            "The kubelet does not show where the runtime runs, so the low end puts it into the "
            "slice where it would fare worst."
        )
    if any(use.cgroup not in facts.used_cores for use in figures.uses):
        sentences.append(
            "The use of other services in a slice is not shown, so the low end counts all use "
            "outside the pods."
        )

    if limited := steps.limited_cgroups(facts):
        sentences.append(f"A CPU quota limits {join_with_and(limited)}.")

    match facts.pinnings:
        case [Pinning(cores, is_strict=True)]:
            reserved = pluralize(cores, "reserved core")
            sentences.append(f"No pod runs on the {reserved}, so the weights do not count.")
        case [Pinning(cores)]:
            sentences.append(f"The kubelet is pinned to {pluralize(cores, 'core')}, as are pods.")
        case [_, Pinning(is_strict=True)]:
            sentences.append(
                "The high end applies if the cores that most pods cannot use are strictly "
                "reserved, which only the kubelet's config shows."
            )
        case [_, Pinning(cores)]:
            sentences.append(
                f"Pods also run on the {pluralize(cores, 'reserved core')}. The margin is lower if "
                "kubelet and runtime are pinned there, which the kubelet does not show."
            )
    return " ".join(sentences) or None


def _describe_assumption(facts: NodeFacts, weights: Sequence[Weight]) -> str | None:
    if any(entry.source == "equal_node" for entry in weights):
        return "The cgroups are those of an equal node, and nobody has set a weight by hand."

    unread = [entry.cgroup for entry in weights if entry.source not in READ_SOURCES]
    if not facts.runtimes:
        unread.append("the runtime's slice")
    if unread:
        return f"Nobody has set the weight of {join_with_and(unread)} by hand."
    return None
