"""Decides which links and limits a finding could explain."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from lab.checkers.doubts.finding import Finding, Period, Scope, merge_periods
from lab.checkers.doubts.run import Run
from lab.checkers.limit_samples import limited_samples
from lab.checkers.limits import checked_period_s, measure
from lab.checkers.links import nodes_not_ready
from lab.checkers.links.metastable import LINKS_THAT_MUST_RECOVER
from lab.checkers.links.table import LINKS
from lab.checkers.order import ORDER_TOLERANCE_S
from lab.checkers.requests import requests_as_samples
from lab.checkers.result import LinkResult
from lab.checkers.series import present_values
from lab.experiments.limits import Limit
from lab.experiments.links import METASTABLE_LINK
from lab.history.history import History, Sample

TRIGGER_LINKS = (0, 1)
"""A fault of Kafka fires these links directly, whatever the machine does."""
ONSET_S = 30.0
"""A failure may begin this long after its cause has ended. Chosen: it covers a node's grace period and the eviction of its pods."""
RECOVERY_S = 60.0
"""A failure may outlast its cause by this long. Chosen: the default of `metastable_after_s`, after which a failure sustains itself."""


@dataclass(frozen=True, slots=True)
class Explained:
    """Holds the numbers of the links and the names of the limits that a finding could explain."""

    links: list[int]
    limits: list[str]


def find_explained(finding: Finding, others: Sequence[Finding], run: Run) -> Explained:
    """Return what the finding could explain. The `others` matter if a limit was broken in the periods of several findings."""
    links = []
    limits = []
    if finding.failures:
        links += _fired_links(finding.failures, run)
        scopes = [other.failures for other in others if other.failures]
        limits += [limit.name for limit in _limits_in(finding.failures, "broken", run) if not _is_broken_outside(limit, scopes, run)]
    if finding.quiet:
        links += _quiet_links(finding.quiet, run)
        limits += [limit.name for limit in _limits_in(finding.quiet, "kept", run)]
    return Explained(sorted(links), limits)


def with_effects_of_lost_nodes(cause_s: Period, run: Run) -> Period:
    """Extend the period over the failures that follow without a break, if the lost nodes were lost and returned around it.

    Lost nodes start a collapse, which goes on when the machine is back to normal.
    """
    failures_s = {}
    for result in run.links:
        if result.status == "fired" and result.link in LINKS_THAT_MUST_RECOVER:
            failures_s[result.link] = _failure_period_s(result, run)
    lost_s = failures_s.get(nodes_not_ready.LINK.number)
    if lost_s is None or not _lies_around(lost_s, cause_s):
        return cause_s
    later_s = [period_s for period_s in failures_s.values() if period_s[0] >= cause_s[0]]
    return merge_periods([cause_s, *later_s], ONSET_S)[0]


def _failure_period_s(result: LinkResult, run: Run) -> Period:
    """Return the time from a fired link's onset to its last recovery, or else to the end of the run."""
    return result.fired_at_s or 0.0, result.recovered_at_s or run.times.end_s


def _fired_links(scope: Scope, run: Run) -> list[int]:
    """Return the links that fired and recovered around one of the periods. Link 10 is explained if the links behind it are."""
    fired = {result.link: result for result in run.links if result.status == "fired" and result.link not in scope.spared_links}
    lasting = fired.pop(METASTABLE_LINK, None)
    explained = []
    for link, result in fired.items():
        if _was_injected(result, run) or not _reads_series(LINKS[link].sources, scope):
            continue
        if any(_lies_around(_failure_period_s(result, run), period_s) for period_s in scope.periods_s):
            explained.append(link)
    if lasting and set(lasting.evidence["still_out"]) <= set(explained):
        explained.append(METASTABLE_LINK)
    return explained


def _lies_around(failure_s: Period, cause_s: Period) -> bool:
    begins_in_time = cause_s[0] - ORDER_TOLERANCE_S <= failure_s[0] <= cause_s[1] + ONSET_S
    return begins_in_time and failure_s[1] <= cause_s[1] + RECOVERY_S


def _was_injected(result: LinkResult, run: Run) -> bool:
    """Return whether a fault fired the link directly."""
    if result.evidence.get("faults"):
        return True
    if result.link not in TRIGGER_LINKS:
        return False
    fired_s, _ = _failure_period_s(result, run)
    return any(fault.opened_s - ORDER_TOLERANCE_S <= fired_s <= fault.healed_s for fault in run.history.faults)


def _quiet_links(scope: Scope, run: Run) -> list[int]:
    if not _overlaps(scope.periods_s, (run.times.steady_end_s, run.times.end_s)):
        return []
    quiet = [result.link for result in run.links if result.status == "quiet" and result.link not in scope.spared_links]
    explained = {link for link in quiet if _reads_series(LINKS[link].sources, scope)}
    if METASTABLE_LINK in quiet and explained.intersection(LINKS_THAT_MUST_RECOVER):
        explained.add(METASTABLE_LINK)
    return list(explained)


def _reads_series(sources: Collection[str], scope: Scope) -> bool:
    return scope.series is None or not set(sources).isdisjoint(scope.series)


def _overlaps(periods_s: Sequence[Period], other_s: Period) -> bool:
    return any(begin_s <= other_s[1] and other_s[0] <= end_s for begin_s, end_s in periods_s)


def _limits_in(scope: Scope, status: str, run: Run) -> list[Limit]:
    """Return the limits with this status that the scope selects."""
    names = {result.name for result in run.limits if result.status == status}
    return [limit for limit in run.history.experiment.limits if limit.name in names and _selects_limit(scope, limit, run)]


def _selects_limit(scope: Scope, limit: Limit, run: Run) -> bool:
    sources = {limit.definition.name, *limit.definition.sources}
    if any(sources.intersection(LINKS[link].sources) for link in scope.spared_links):
        return False
    period_s = checked_period_s(limit, run.history, run.times)
    return period_s is not None and _overlaps(scope.periods_s, period_s) and _reads_series(sources, scope)


def _is_broken_outside(limit: Limit, scopes: Sequence[Scope], run: Run) -> bool:
    """Return whether the limit is also broken without the periods that the scopes could explain."""
    excused_s = []
    for scope in scopes:
        if _selects_limit(scope, limit, run):
            excused_s += [(begin_s - ORDER_TOLERANCE_S, end_s + ONSET_S) for begin_s, end_s in scope.periods_s]
    checked_s = checked_period_s(limit, run.history, run.times) or (run.times.steady_end_s, run.times.end_s)
    remaining_s = _without(checked_s, excused_s)
    if not remaining_s:
        return False
    if limit.definition.origin == "total":  # A total has no samples, so a part of the run cannot explain it.
        return True
    points = _samples_in(limit, remaining_s, run)
    if not present_values(points):
        return False
    value, _ = measure(limit, points)
    return limit.is_broken_by(value)


def _without(period_s: Period, holes_s: Collection[Period]) -> list[Period]:
    """Return the parts of the period that lie in none of the holes."""
    begin_s, end_s = period_s
    parts_s = []
    for hole_begin_s, hole_end_s in sorted(holes_s):
        parts_s.append((begin_s, min(hole_begin_s, end_s)))
        begin_s = max(begin_s, hole_end_s)
    parts_s.append((begin_s, end_s))
    return [(first_s, last_s) for first_s, last_s in parts_s if first_s < last_s]


def _samples_in(limit: Limit, periods_s: Sequence[Period], run: Run) -> list[Sample]:
    """Return the limit's samples in these periods. A counter goes on from its total at the end of the previous period."""
    source = run.history
    if limit.definition.origin == "requests":
        source = History(list(requests_as_samples(run.requests or ())))
    points: list[Sample] = []
    for period_s in periods_s:
        found = limited_samples(limit.definition, source, run.times, period_s)
        if limit.definition.is_counter and points:
            total = points[-1].value or 0.0
            found = [replace(point, value=total + (point.value or 0.0)) for point in found]
        points += found
    return points
