"""Judges whether the failure spread through the gossip pool to the neighbour, a second cluster without faults. It uses the checkers of the
first cluster.

It counts as poisoned if its nodes stay healthy, but its agents see the pool churn (link 5) or answer slowly (link 6). If one of its own
nodes fails, the trouble of its agents proves nothing about the pool.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Literal

from pydantic import Field

from lab.checkers.links import consul_slow, gossip_churn, node_starved, nodes_not_ready
from lab.checkers.pool import Pool, measure_pool_recovery
from lab.checkers.result import LinkResult, VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.sight import require_sight
from lab.experiments.neighbour import NAME_PREFIX, ObservedState, is_neighbour, series_prefix
from lab.history.history import Event, History

_CONDITIONS_WORST_FIRST: Sequence[ObservedState] = ("poisoned", "unknown", "calm")
FIRST_CLUSTER_EVENTS = ("node", "pod", "member_change", "kube_event", "locust", "accounting")
"""These kinds of events concern only the first cluster."""


class NeighbourVerdict(VerdictPart):
    """Holds the verdict on the neighbour. A field is null if it was not measured."""

    pool: Literal["shared", "own"]
    condition: ObservedState
    reason: str
    links: list[LinkResult] = Field(description="links 2, 3, 5 and 6 for the neighbour")
    held_for_failed: int = Field(description="how often a running agent of the neighbour was marked as failed, in either cluster")
    after_the_kills: Pool | None = Field(description="evidence.pool as the neighbour's agents see it; null if no agents were killed")


def judge_neighbour(history: History, times: RunTimes) -> NeighbourVerdict | None:
    """Judge the neighbour, or return None if the run had none. Of several neighbours, the one in the worst state counts."""
    config = history.experiment.neighbour
    if config is None or not config.pods:
        return None
    verdicts = [_judge_one_neighbour(history, times, config.pool, number + 1) for number in range(config.clusters)]
    return min(verdicts, key=lambda verdict: _CONDITIONS_WORST_FIRST.index(verdict.condition))


def _judge_one_neighbour(history: History, times: RunTimes, pool: Literal["shared", "own"], number: int) -> NeighbourVerdict:
    own_history = neighbour_history(history, number)
    checked = (node_starved.LINK, nodes_not_ready.LINK, gossip_churn.LINK, consul_slow.LINK)
    links = [require_sight(link, link.check(own_history, times), own_history, times) for link in checked if link.check]
    condition, reason = _state_and_reason(links)
    return NeighbourVerdict(
        pool=pool,
        condition=condition,
        reason=reason,
        links=links,
        held_for_failed=_count_false_positives(history, times) + _count_false_positives(own_history, times),
        after_the_kills=measure_pool_recovery(own_history, times),
    )


def neighbour_history(history: History, number: int = 1) -> History:
    """Return a neighbour's part of the history, with the prefix removed from the names of its samples and events."""
    prefix = series_prefix(number)
    probes = Event(-1, 0.0, "probes", None, {"names": [name.removeprefix(prefix) for name in history.probes if name.startswith(prefix)]})
    return History([probes, *(own for event in history.events if (own := _neighbour_event(event, prefix)) is not None)])


def _neighbour_event(event: Event, prefix: str) -> Event | None:
    if event.kind == "sample":
        series = str(event["series"])
        return replace(event, fields={**event.fields, "series": series.removeprefix(prefix)}) if series.startswith(prefix) else None
    if event.kind.startswith(prefix):
        return replace(event, kind=event.kind.removeprefix(prefix))
    return None if event.kind in FIRST_CLUSTER_EVENTS or event.kind.startswith(NAME_PREFIX) else event


def _state_and_reason(links: Sequence[LinkResult]) -> tuple[ObservedState, str]:
    """Return the neighbour's state and the reason. Failures of its own nodes come first, then effects of the pool, then missing data."""
    by_link = {result.link: result for result in links}
    if own := [by_link[link] for link in (2, 3) if by_link[link].status == "fired"]:
        return "unknown", f"its own nodes had trouble: {_describe_links(own)}"
    if affected := [by_link[link] for link in (5, 6) if by_link[link].status == "fired"]:
        return "poisoned", f"it had no fault and its nodes stayed Ready, but {_describe_links(affected)}"
    if unseen := [result for result in links if result.status == "unknown"]:
        return "unknown", _describe_links(unseen)
    return "calm", "its nodes stayed Ready, its agents saw no churn and answered as before"


def _describe_links(results: Sequence[LinkResult]) -> str:
    return "; ".join(f"link {result.link} ({result.title}): {result.reason}" for result in results)


def _count_false_positives(history: History, times: RunTimes) -> int:
    """Count how often a running agent of the neighbour was marked as failed."""
    failed = (event for event in times.judged_events(history, "member_change") if event["state"] == "failed" and event.get("living"))
    return sum(is_neighbour(str(event["member"])) for event in failed)
