"""Decides which results cannot be trusted, because an outside problem could explain them.

A failure is distrusted if the problem (a `Finding`) could have caused it, and a pass if the problem
could have hidden a failure. Results come from *links* (steps of the cascade) and *limits* (SLOs).

For example, a machine that was overloaded from 100 to 120 s explains a link that fired at 130 s and
recovered at 170 s. It does not explain one that fired at 160 s, or one that an injected fault
caused. It explains a broken limit if the samples from the rest of the run satisfy that limit.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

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


class _CheckedLimit(NamedTuple):
    limit: Limit
    period: Period  # The part of the run to which the limit applies.


def find_explained(
    finding: Finding, all_findings: Sequence[Finding], run: MeasuredRun
) -> Explained:
    """Return what one finding could explain. A broken limit may need `all_findings` together."""
    links = []
    limits = []

    if scope := finding.failure_scope:
        links += _explained_fired_links(scope, run)
        all_scopes = [peer.failure_scope for peer in all_findings if peer.failure_scope]
        broken = _limits_in_scope(scope, "broken", run)
        limits += [checked for checked in broken if _is_kept_outside(all_scopes, checked, run)]

    if scope := finding.pass_scope:
        links += _explained_quiet_links(scope, run)
        limits += _limits_in_scope(scope, "kept", run)

    return Explained(sorted(links), [checked.limit.name for checked in limits])


# Links


def _explained_fired_links(scope: Scope, run: MeasuredRun) -> list[int]:
    fired = _links_in_scope(scope, "fired", run)
    metastable = fired.pop(METASTABLE_LINK, None)

    explained = []
    for link, result in fired.items():
        if _was_fired_by_fault(result, run) or not scope.affects_any(LINKS[link].sources):
            continue
        failure_period = _failure_period(result, run)
        if any(_could_cause(period, failure_period) for period in scope.periods_s):
            explained.append(link)

    # The metastable link only says that other links never recovered, and lists them as "still_out".
    if metastable and set(metastable.evidence["still_out"]) <= set(explained):
        explained.append(METASTABLE_LINK)
    return explained


def _explained_quiet_links(scope: Scope, run: MeasuredRun) -> list[int]:
    if not scope.overlaps(run.times.judged_s):
        return []

    quiet = _links_in_scope(scope, "quiet", run)
    explained = {link for link in quiet if scope.affects_any(LINKS[link].sources)}

    # A hidden failure of the platform (Kubernetes, Consul and so on) may also not have recovered.
    if METASTABLE_LINK in quiet and any(map(is_platform_link, explained)):
        explained.add(METASTABLE_LINK)
    return list(explained)


def _links_in_scope(scope: Scope, status: Status, run: MeasuredRun) -> dict[int, LinkResult]:
    results = [result for result in run.links if result.status == status]
    return {result.link: result for result in results if result.link not in scope.except_links}


def _was_fired_by_fault(result: LinkResult, run: MeasuredRun) -> bool:
    if result.causing_faults:
        return True
    if result.link not in TRIGGER_LINKS:
        return False

    # Kafka's outage and its flood of logs do not record their cause, so any active fault counts.
    fired_s, _ = _failure_period(result, run)
    faults = run.history.faults
    return any(fault.opened_s - ORDER_TOLERANCE_S <= fired_s <= fault.healed_s for fault in faults)


def _failure_period(result: LinkResult, run: MeasuredRun) -> Period:
    fired_at_s = result.fired_at_s or 0.0  # Only a link that did not fire lacks this time.
    return fired_at_s, result.recovered_at_s or run.times.end_s


def _could_cause(cause_period: Period, failure_period: Period) -> bool:
    fired_s, recovered_s = failure_period
    earliest_s, latest_s = _onset_period(cause_period)
    _, cause_end_s = cause_period
    return earliest_s <= fired_s <= latest_s and recovered_s <= cause_end_s + RECOVERY_S


def _onset_period(cause_period: Period) -> Period:
    """Return when an effect can first be measured. Sampling can show it just before its cause."""
    begin_s, end_s = cause_period
    return begin_s - ORDER_TOLERANCE_S, end_s + ONSET_S


def extend_over_collapse(cause_period: Period, run: MeasuredRun) -> Period:
    """Extend a finding's period over the failures that followed, if it caused the loss of nodes.

    For example, a cause in (100, 120), lost nodes in (110, 150) and a slow Consul in (170, 200)
    give (100, 200), because a collapse goes on when the machine is back to normal.
    """
    fired = fired_platform_links(run.links)
    period_by_link = {result.link: _failure_period(result, run) for result in fired}
    loss_period = period_by_link.get(NODE_LOSS_LINK)
    if loss_period is None or not _could_cause(cause_period, loss_period):
        return cause_period

    since_s, _ = cause_period
    effects = [(begin_s, end_s) for begin_s, end_s in period_by_link.values() if begin_s >= since_s]
    # No effect begins before the cause, so the cause is part of the first merged period.
    return merge_periods([cause_period, *effects], gap_s=ONSET_S)[0]


# Limits


def _limits_in_scope(scope: Scope, status: LimitStatus, run: MeasuredRun) -> list[_CheckedLimit]:
    names = {result.name for result in run.limits if result.status == status}
    limits = [limit for limit in run.history.experiment.limits if limit.name in names]
    periods = [(limit, checked_period_s(limit, run.history, run.times)) for limit in limits]
    reached = [_CheckedLimit(limit, period) for limit, period in periods if period]
    return [checked for checked in reached if _is_in_scope(checked, scope)]


def _is_in_scope(checked: _CheckedLimit, scope: Scope) -> bool:
    series = {checked.limit.definition.name, *checked.limit.definition.sources}
    excluded_series = {name for link in scope.except_links for name in LINKS[link].sources}
    is_excluded = bool(series & excluded_series)
    return not is_excluded and scope.overlaps(checked.period) and scope.affects_any(series)


def _is_kept_outside(scopes: Sequence[Scope], checked: _CheckedLimit, run: MeasuredRun) -> bool:
    """Return whether a broken limit is satisfied outside the periods that the scopes excuse."""
    relevant = [scope for scope in scopes if _is_in_scope(checked, scope)]
    excused_periods = [_onset_period(period) for scope in relevant for period in scope.periods_s]
    other_periods = subtract_periods(checked.period, excused_periods)
    if not other_periods:
        return True

    limit = checked.limit
    if limit.definition.origin == "total":
        return False  # One figure for the whole run, such as the lost lines, cannot be split.

    samples = _limit_samples_in(limit, other_periods, run)
    return not present_values(samples) or not limit.is_broken_by(judged_value(limit, samples))


def _limit_samples_in(limit: Limit, periods: Sequence[Period], run: MeasuredRun) -> list[Sample]:
    series = limit.definition
    source = requests_as_history(run.requests) if series.origin == "requests" else run.history

    samples: list[Sample] = []
    for period in periods:
        in_period = samples_for_limit(series, source, run.times, period)
        if series.is_counter and samples:
            # A counter goes on from its total at the end of the previous period.
            total = samples[-1].value or 0.0
            in_period = [replace(count, value=total + (count.value or 0.0)) for count in in_period]
        samples += in_period
    return samples
