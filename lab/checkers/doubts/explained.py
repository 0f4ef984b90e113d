"""Decides which links and limits a finding could explain.

A *finding* is a disturbance, such as a busy machine. Its *scopes* say which results it can affect,
and when. A *link* is one step of the cascade, which fired or stayed quiet. A *limit* is an SLO,
which was broken or kept. Within a scope:

* A fired link is explained if its failure began in one of the scope's periods or up to `ONSET_S`
  after it, and ended at most `RECOVERY_S` after it. Any other failure has another cause.
* A broken limit is explained if it would be kept without the periods of all findings.
* A quiet link or a kept limit is explained if the scope overlaps the time that it covers.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from lab.checkers.doubts.finding import Finding, Scope
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.limit_samples import samples_for_limit
from lab.checkers.limits import LimitStatus, checked_period_s, judged_value
from lab.checkers.links.link_numbers import NODE_LOSS_LINK, TRIGGER_LINKS, is_platform_link
from lab.checkers.links.metastable import fired_platform_links
from lab.checkers.links.table import LINKS
from lab.checkers.order import ORDER_TOLERANCE_S
from lab.checkers.periods import Period, merge_periods, subtract_periods
from lab.checkers.requests import requests_as_history
from lab.checkers.result import LinkResult, Status
from lab.checkers.series import present_values
from lab.experiments.limits import Limit
from lab.experiments.links import METASTABLE_LINK
from lab.history.history import Sample

ONSET_S = 30.0
"""A failure may begin this long after its cause has ended. Chosen: it covers a node's grace period
and the eviction of its pods."""
RECOVERY_S = 60.0
"""A failure may outlast its cause by this long. Chosen: the default of `metastable_after_s`, after
which a failure sustains itself."""


@dataclass(frozen=True, slots=True)
class Explained:
    """Holds the numbers of the links and the names of the limits that a finding could explain."""

    links: list[int]
    limits: list[str]


def find_explained(
    finding: Finding, all_findings: Sequence[Finding], run: MeasuredRun
) -> Explained:
    """Return what one finding could explain. A broken limit may need `all_findings` together."""
    links = []
    limits = []

    if finding.explains_failures:
        links += _explained_fired_links(finding.explains_failures, run)
        all_scopes = [peer.explains_failures for peer in all_findings if peer.explains_failures]
        broken = _limits_in_scope(finding.explains_failures, "broken", run)
        limits += [limit for limit in broken if _is_kept_without(all_scopes, limit, run)]

    if finding.explains_passes:
        links += _explained_quiet_links(finding.explains_passes, run)
        limits += _limits_in_scope(finding.explains_passes, "kept", run)

    return Explained(sorted(links), [limit.name for limit in limits])


def with_effects_of_lost_nodes(cause_s: Period, run: MeasuredRun) -> Period:
    """Extend a finding's period over the collapse that it started by the loss of nodes, if it did.

    A collapse goes on when the machine is back to normal. For example, a cause in (100, 120), lost
    nodes in (110, 150) and a slow Consul in (170, 200) give (100, 200).
    """
    fired = fired_platform_links(run.links)
    period_by_link = {result.link: _failure_period_s(result, run) for result in fired}
    loss_period = period_by_link.get(NODE_LOSS_LINK)
    if loss_period is None or not _could_be_effect(loss_period, cause_s):
        return cause_s

    since_s, _ = cause_s
    effects = [(begin_s, end_s) for begin_s, end_s in period_by_link.values() if begin_s >= since_s]
    # No effect begins before the cause, so the cause is part of the first merged period.
    return merge_periods([cause_s, *effects], gap_s=ONSET_S)[0]


def _links_in_scope(scope: Scope, status: Status, run: MeasuredRun) -> dict[int, LinkResult]:
    results = [result for result in run.links if result.status == status]
    return {result.link: result for result in results if result.link not in scope.except_links}


def _explained_fired_links(scope: Scope, run: MeasuredRun) -> list[int]:
    fired = _links_in_scope(scope, "fired", run)
    metastable = fired.pop(METASTABLE_LINK, None)

    explained = []
    for link, result in fired.items():
        if _was_fired_by_fault(result, run) or not scope.affects_any(LINKS[link].sources):
            continue
        failure_s = _failure_period_s(result, run)
        if any(_could_be_effect(failure_s, period_s) for period_s in scope.periods_s):
            explained.append(link)

    # The metastable link only says that other links did not recover, which its evidence lists.
    # It is explained if all of these links are.
    if metastable and set(metastable.evidence["still_out"]) <= set(explained):
        explained.append(METASTABLE_LINK)
    return explained


def _explained_quiet_links(scope: Scope, run: MeasuredRun) -> list[int]:
    if not scope.overlaps(run.times.judged_s):
        return []

    quiet = _links_in_scope(scope, "quiet", run)
    explained = {link for link in quiet if scope.affects_any(LINKS[link].sources)}

    # The metastable link has no series of its own, but rests on the platform's links.
    if METASTABLE_LINK in quiet and any(map(is_platform_link, explained)):
        explained.add(METASTABLE_LINK)
    return list(explained)


def _failure_period_s(result: LinkResult, run: MeasuredRun) -> Period:
    fired_at_s = result.fired_at_s or 0.0  # Only a link that did not fire lacks this time.
    return fired_at_s, result.recovered_at_s or run.times.end_s


def _could_be_effect(failure_s: Period, cause_s: Period) -> bool:
    fired_s, recovered_s = failure_s
    cause_begin_s, cause_end_s = cause_s
    begins_in_time = cause_begin_s - ORDER_TOLERANCE_S <= fired_s <= cause_end_s + ONSET_S
    return begins_in_time and recovered_s <= cause_end_s + RECOVERY_S


def _was_fired_by_fault(result: LinkResult, run: MeasuredRun) -> bool:
    if result.causing_faults:
        return True
    if result.link not in TRIGGER_LINKS:
        return False

    # Kafka's outage and the backlog of logs name no fault, so their time has to tell.
    fired_s, _ = _failure_period_s(result, run)
    faults = run.history.faults
    return any(fault.opened_s - ORDER_TOLERANCE_S <= fired_s <= fault.healed_s for fault in faults)


def _limits_in_scope(scope: Scope, status: LimitStatus, run: MeasuredRun) -> list[Limit]:
    names = {result.name for result in run.limits if result.status == status}
    limits = [limit for limit in run.history.experiment.limits if limit.name in names]
    return [limit for limit in limits if _can_affect(scope, limit, run)]


def _can_affect(scope: Scope, limit: Limit, run: MeasuredRun) -> bool:
    # What cannot affect a link cannot affect a limit on the same series either.
    series = {limit.definition.name, *limit.definition.sources}
    unaffected_series = {name for link in scope.except_links for name in LINKS[link].sources}
    if series & unaffected_series:
        return False

    period_s = checked_period_s(limit, run.history, run.times)
    return period_s is not None and scope.overlaps(period_s) and scope.affects_any(series)


def _is_kept_without(scopes: Sequence[Scope], limit: Limit, run: MeasuredRun) -> bool:
    """Return whether nothing breaks the limit outside the periods that the scopes could explain."""
    excused_s = []
    for scope in scopes:
        if _can_affect(scope, limit, run):
            for begin_s, end_s in scope.periods_s:
                excused_s.append((begin_s - ORDER_TOLERANCE_S, end_s + ONSET_S))

    checked_s = checked_period_s(limit, run.history, run.times) or run.times.judged_s
    remaining_s = subtract_periods(checked_s, excused_s)
    if not remaining_s:
        return True  # The scopes cover all of the limit's time.
    if limit.definition.origin == "total":
        return False  # One figure for the whole run, such as the lost lines, cannot be split.

    samples = _limit_samples_in(limit, remaining_s, run)
    if not present_values(samples):
        return True  # All samples that broke the limit lie in the excused periods.
    return not limit.is_broken_by(judged_value(limit, samples))


def _limit_samples_in(limit: Limit, periods_s: Sequence[Period], run: MeasuredRun) -> list[Sample]:
    series = limit.definition
    source = requests_as_history(run.requests) if series.origin == "requests" else run.history

    samples: list[Sample] = []
    for period_s in periods_s:
        in_period = samples_for_limit(series, source, run.times, period_s)
        if series.is_counter and samples:
            # A counter goes on from its total at the end of the previous period.
            total = samples[-1].value or 0.0
            in_period = [replace(count, value=total + (count.value or 0.0)) for count in in_period]
        samples += in_period
    return samples
