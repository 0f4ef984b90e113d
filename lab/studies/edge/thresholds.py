"""Reduces the runs of an edge search to one figure for lost nodes, and one for the recovery.

Runs are noisy, so a value beyond a threshold can still have a good run. Each threshold therefore
comes with the runs that contradict it. The terminal, the page and `edge.json` all use it.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.studies.edge.edges import NodeEdge
from lab.studies.edge.estimate import EdgeFound, ThresholdEstimate, estimate_threshold, runs_needed
from lab.studies.edge.result import NO_RECOVERY_LINK, NODES_LOST_LINK, Grade, SearchResult


@dataclass(frozen=True, slots=True)
class Threshold:
    """States where a failure begins.

    Args:
        found: "edge" if it begins within the range, or else whether "all" or "none" of it fails.
        value: the threshold, if `found` is "edge".
        good_exceptions: the value of each run that was good although it lies beyond the threshold.
        bad_exceptions: the value of each run that was bad although it lies before the threshold.
    """

    found: EdgeFound
    value: float | None = None
    good_exceptions: Sequence[float] = ()
    bad_exceptions: Sequence[float] = ()


def loss_threshold(search: SearchResult) -> Threshold | None:
    """Return the value up to which no node was lost, or None if the runs leave that open.

    This is a value that was tried, and not an estimate, so that no loss lies before it.
    """
    edge = NodeEdge(search)
    if not search.outcomes(NODES_LOST_LINK) or edge.first_suspect is not None:
        return None
    if edge.first_bad is None:
        return Threshold("none")

    good_values = edge.values(Grade.GOOD)
    last_safe = edge.last_safe
    if last_safe is None:
        return Threshold("all", good_exceptions=good_values)

    beyond = [value for value in good_values if search.axis.is_milder(last_safe, than=value)]
    return Threshold("edge", last_safe, good_exceptions=beyond)


def recovery_threshold(search: SearchResult) -> Threshold | None:
    """Estimate the value from which the platform stays down, or return None if no run can tell."""
    recovered = search.link_values(NO_RECOVERY_LINK, Grade.GOOD)
    stayed_down = search.link_values(NO_RECOVERY_LINK, Grade.BAD)
    if not recovered and not stayed_down:
        return None
    if not recovered:
        return Threshold("all")
    if not stayed_down:
        return Threshold("none")

    estimate = estimate_link(search, NO_RECOVERY_LINK)
    if estimate.found == "all":
        return Threshold("all", good_exceptions=recovered)
    if estimate.found == "none":
        return Threshold("none", bad_exceptions=stayed_down)

    threshold = round_to_two_digits(estimate.middle)
    beyond = [value for value in recovered if search.axis.is_up_to(threshold, value)]
    before = [value for value in stayed_down if search.axis.is_milder(value, than=threshold)]
    return Threshold("edge", threshold, good_exceptions=beyond, bad_exceptions=before)


def estimate_link(search: SearchResult, link: int) -> ThresholdEstimate:
    """Estimate the value at which this step of the cascade happens in half of the runs."""
    # The simulator's hint is used only for lost nodes.
    hint = search.hints.get(link) if link == NODES_LOST_LINK else None
    return estimate_threshold(search.axis, search.outcomes(link), hint)


def runs_saved_by_hint(search: SearchResult) -> int | None:
    """Return how many runs a search without noise saves by starting at the simulator's hint.

    The result is negative if the hint misleads, and None without a hint or a conclusive run.
    """
    hint = search.hints.get(NODES_LOST_LINK)
    if hint is None or not search.outcomes(NODES_LOST_LINK):
        return None

    edge = estimate_link(search, NODES_LOST_LINK).middle
    return runs_needed(search.axis, edge) - runs_needed(search.axis, edge, hint)


def round_to_two_digits(value: float) -> float:
    """Round an estimate to two significant digits, because the runs cannot tell more."""
    return float(f"{value:.2g}")
