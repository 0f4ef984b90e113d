"""Reduces the runs of an edge search to one figure for lost nodes, and one for the recovery.

Runs are noisy, so a value beyond a threshold can still have a good run. Each threshold therefore
comes with the runs that contradict it. The terminal, the page and `edge.json` all use it.

A *link* is a numbered step of the cascading failure, and a *hint* is the simulator's threshold.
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
        found: whether it begins within the searched range.
        value: the threshold, if it is within the range. For lost nodes, it is the last good value
            that was tried. For the recovery, it is an estimate of the first bad value.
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
        return Threshold(EdgeFound.NONE_HARMFUL)

    good_values = edge.values(Grade.GOOD)
    last_trusted_good = edge.last_trusted_good
    if last_trusted_good is None:
        return Threshold(EdgeFound.ALL_HARMFUL, good_exceptions=good_values)

    beyond = [
        value for value in good_values if search.axis.is_milder(last_trusted_good, than=value)
    ]
    return Threshold(EdgeFound.IN_RANGE, last_trusted_good, good_exceptions=beyond)


def recovery_threshold(search: SearchResult) -> Threshold | None:
    """Estimate the value from which the platform stays down, or return None if no run can tell."""
    recovered = search.link_values(NO_RECOVERY_LINK, Grade.GOOD)
    stayed_down = search.link_values(NO_RECOVERY_LINK, Grade.BAD)
    if not recovered and not stayed_down:
        return None
    if not recovered:
        return Threshold(EdgeFound.ALL_HARMFUL)
    if not stayed_down:
        return Threshold(EdgeFound.NONE_HARMFUL)

    estimate = estimate_link(search, NO_RECOVERY_LINK)
    if estimate.found is EdgeFound.ALL_HARMFUL:
        return Threshold(EdgeFound.ALL_HARMFUL, good_exceptions=recovered)
    if estimate.found is EdgeFound.NONE_HARMFUL:
        return Threshold(EdgeFound.NONE_HARMFUL, bad_exceptions=stayed_down)

    threshold = round_to_two_digits(estimate.median)
    beyond = [value for value in recovered if search.axis.is_up_to(threshold, value)]
    before = [value for value in stayed_down if search.axis.is_milder(value, than=threshold)]
    return Threshold(EdgeFound.IN_RANGE, threshold, good_exceptions=beyond, bad_exceptions=before)


def estimate_link(search: SearchResult, link: int) -> ThresholdEstimate:
    """Estimate the value at which this link happens in half of the runs."""
    hint = search.hints.get(link) if link == NODES_LOST_LINK else None
    return estimate_threshold(search.axis, search.outcomes(link), hint)


def estimate_hints(simulated: SearchResult) -> dict[int, float]:
    """Return the thresholds of a simulated search by link, as far as its runs measured them."""
    links = [link for link in (NODES_LOST_LINK, NO_RECOVERY_LINK) if simulated.outcomes(link)]
    return {link: estimate_link(simulated, link).median for link in links}


def runs_saved_by_hint(search: SearchResult) -> int | None:
    """Return how many runs a search without noise saves by starting at the simulator's hint.

    The result is negative if the hint misleads, and None without a hint or a conclusive run.
    """
    hint = search.hints.get(NODES_LOST_LINK)
    if hint is None or not search.outcomes(NODES_LOST_LINK):
        return None

    edge = estimate_link(search, NODES_LOST_LINK).median
    return runs_needed(search.axis, edge) - runs_needed(search.axis, edge, hint)


def round_to_two_digits(value: float) -> float:
    """Round an estimate to two significant digits, because the runs cannot tell more."""
    return float(f"{value:.2g}")
