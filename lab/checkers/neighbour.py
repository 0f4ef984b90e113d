"""Judges whether the failure spread through the gossip pool to a neighbour.

A *neighbour* is a further cluster without faults. Its samples and events are in the run's history
under a prefix. Once that is removed, the checks for the first cluster can judge them. Each check is
for one *link*, a step of the cascade, which *fires* if that step happened.

The neighbour is *poisoned* if its nodes stay healthy, but its agents see the pool churn or answer
slowly. If one of its own nodes fails, the trouble of its agents proves nothing about the pool.

That is different once a stand-in's members come, because their gossip is then the only new load on
the neighbour's nodes. If a node then reaches its CPU cap and becomes NotReady, the neighbour is
*lost*. A node that fails below its cap may have lacked the machine's CPU, and not its own.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Literal

from pydantic import Field

from lab.checkers.links import consul_slow, gossip_churn, node_starved, nodes_not_ready
from lab.checkers.poison import first_arrival_at_s
from lab.checkers.pool import Pool, measure_pool_recovery
from lab.checkers.quiet_nodes import THROTTLED_RATIO_MIN
from lab.checkers.result import LinkResult, VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.sight import without_unseen_claims
from lab.core.formatting import pluralize
from lab.experiments.neighbour import NAME_PREFIX, ObservedState, is_neighbour, series_prefix
from lab.history.history import Event, History

NODE_LINKS = (node_starved.LINK, nodes_not_ready.LINK)
POOL_LINKS = (gossip_churn.LINK, consul_slow.LINK)
STATES_WORST_FIRST: Sequence[ObservedState] = ("lost", "poisoned", "unknown", "calm")
FIRST_CLUSTER_EVENTS = ("node", "pod", "member_change", "kube_event", "locust", "accounting")
"""Without a prefix, these kinds of events concern only the first cluster."""
STAND_IN_SERIES = ("stand_in_members_total", "stand_in_members_alive")
"""These series have no prefix, and concern every cluster in the shared pool."""


class NeighbourVerdict(VerdictPart):
    """Holds the verdict on the neighbour. A field is null if it was not measured."""

    pool: Literal["shared", "own"]
    condition: ObservedState
    reason: str
    nodes_stayed_ready: bool | None = Field(
        default=None, description="whether none of the neighbour's nodes became NotReady"
    )
    links: list[LinkResult] = Field(description="links 2, 3, 5 and 6 for the neighbour")
    held_for_failed: int = Field(
        description="how often a running agent of the neighbour was marked as failed, "
        "in either cluster"
    )
    after_the_kills: Pool | None = Field(
        description="evidence.pool as the neighbour's agents see it; null if no agents were killed"
    )


def judge_neighbour(history: History, times: RunTimes) -> NeighbourVerdict | None:
    """Judge the neighbour, if the run had one. Of several, the one in the worst state counts."""
    config = history.experiment.neighbour
    if config is None or not config.pods:
        return None

    numbers = range(1, config.clusters + 1)
    verdicts = [_judge_cluster(history, times, config.pool, number) for number in numbers]
    return min(verdicts, key=lambda verdict: STATES_WORST_FIRST.index(verdict.condition))


def _judge_cluster(
    history: History, times: RunTimes, pool: Literal["shared", "own"], number: int
) -> NeighbourVerdict:
    own_history = neighbour_history(history, number)

    results = []
    for link in NODE_LINKS + POOL_LINKS:
        if link.check:  # All four have one, but the field is optional.
            result = _with_poison_of_agent(link.check(own_history, times))
            results.append(without_unseen_claims(link, result, own_history, times))

    condition, reason = _condition_and_reason(results, first_arrival_at_s(own_history))
    # The first cluster and the neighbour each have their own view of the pool, and both count.
    views = (history, own_history)
    false_failures = sum(_count_neighbours_marked_failed(view, times) for view in views)
    return NeighbourVerdict(
        pool=pool,
        condition=condition,
        reason=reason,
        nodes_stayed_ready=_nodes_stayed_ready(results),
        links=results,
        held_for_failed=false_failures,
        after_the_kills=measure_pool_recovery(own_history, times),
    )


def neighbour_history(history: History, number: int = 1) -> History:
    """Return the history as one neighbour saw it, in which `neighbour2_node` becomes `node`."""
    prefix = series_prefix(number)
    config = history.experiment.neighbour
    shared_series = STAND_IN_SERIES if config and config.pool == "shared" else ()
    probes = [name.removeprefix(prefix) for name in history.probes if name.startswith(prefix)]

    # The first event is made up, and tells the checks which probes the neighbour had.
    events = [Event(seq=-1, at_s=0.0, kind="probes", cause=None, fields={"names": probes})]
    for event in history.events:
        if event.kind == "sample":
            series = str(event["series"])
            if series.startswith(prefix):
                fields = {**event.fields, "series": series.removeprefix(prefix)}
                events.append(replace(event, fields=fields))
            elif series in shared_series:
                events.append(event)
        elif event.kind.startswith(prefix):
            events.append(replace(event, kind=event.kind.removeprefix(prefix)))
        elif _concerns_all_clusters(event):
            events.append(event)
    return History(events)


def _concerns_all_clusters(event: Event) -> bool:
    is_of_any_neighbour = event.kind.startswith(NAME_PREFIX)
    return not is_of_any_neighbour and event.kind not in FIRST_CLUSTER_EVENTS


def _with_poison_of_agent(result: LinkResult) -> LinkResult:
    """Reword a result about the stand-in's members, which the neighbour counts at an agent."""
    if "stand_in_members" not in result.evidence:
        return result

    phantoms = pluralize(round(result.peak or 0), "stale member")
    members = pluralize(result.evidence["stand_in_members"], "simulated member")
    reason = f"one of its agents listed up to {phantoms} as alive; {members} came and went"
    if too_slow := result.evidence["counts_too_slow"]:
        reason += f"; it was too slow to answer {pluralize(too_slow, 'request')} for that count"
    if result.status == "fired" and result.fired_at_s != result.evidence["poisoned_at_s"]:
        reason = f"real members failed or left before the simulated ones came; {reason}"

    measure = "members that one of its agents lists as alive although they are gone"
    return result.model_copy(update={"reason": reason, "measure": measure})


def _nodes_stayed_ready(results: Sequence[LinkResult]) -> bool | None:
    (readiness,) = (result for result in results if result.link == nodes_not_ready.LINK.number)
    return None if readiness.status == "unknown" else readiness.status == "quiet"


def _condition_and_reason(
    results: Sequence[LinkResult], first_arrival_s: float | None
) -> tuple[ObservedState, str]:
    fired = [result for result in results if result.status == "fired"]
    node_link_numbers = {link.number for link in NODE_LINKS}

    node_failures = [result for result in fired if result.link in node_link_numbers]
    own_failures = [result for result in node_failures if _fired_before(result, first_arrival_s)]
    if own_failures:
        return "unknown", f"its own nodes had trouble: {_describe_links(node_failures)}"

    stayed_ready = _nodes_stayed_ready(results)
    if stayed_ready is False and not _has_reached_cap(results):
        return "unknown", "a node became NotReady below its CPU cap, so the machine may be too busy"
    if stayed_ready is False:
        trouble = _describe_links(fired)
        return "lost", f"it had no fault, but failed after the simulated members came: {trouble}"
    if fired and stayed_ready:
        pool_trouble = _describe_links(fired)
        return "poisoned", f"it had no fault and its nodes stayed Ready, but {pool_trouble}"

    unknown = [result for result in results if result.status == "unknown"]
    if unknown:
        return "unknown", _describe_links(unknown)
    return "calm", "its nodes stayed Ready, its agents saw no churn and answered as before"


def _has_reached_cap(results: Sequence[LinkResult]) -> bool:
    (starvation,) = (result for result in results if result.link == node_starved.LINK.number)
    throttled_ratio: float = starvation.evidence.get("throttled_ratio_peak") or 0.0
    return throttled_ratio >= THROTTLED_RATIO_MIN


def _fired_before(result: LinkResult, first_arrival_s: float | None) -> bool:
    return first_arrival_s is None or (result.fired_at_s or 0) < first_arrival_s


def _describe_links(results: Sequence[LinkResult]) -> str:
    return "; ".join(f"link {result.link} ({result.title}): {result.reason}" for result in results)


def _count_neighbours_marked_failed(history: History, times: RunTimes) -> int:
    changes = times.judged_events(history, "member_change")
    failures = [event for event in changes if event["state"] == "failed"]
    return sum(is_neighbour(str(event["member"])) for event in failures if event.get("living"))
