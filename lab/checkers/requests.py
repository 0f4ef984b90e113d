"""Summarizes the requests of the load generator, and converts them to samples for the SLOs.

The figures come from the raw requests, because the load generator rounds its own percentiles. The
*users' requests* are all page requests, without those that only make the app write a burst of
logs. Only the totals and the figures by profile include that burst. The latency of a request that
fails or gets no answer is the time-out.
"""

from collections.abc import Iterator, Sequence

from pydantic import Field

from lab.checkers.periods import Period
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import percentile
from lab.core.requests import LoadRequest
from lab.history.history import Event, History

PHASES = {
    "steady": "in the steady phase",
    "outage": "in the outage phase",
    "flood": "in the flood phase",
    "recovery": "in the recovery phase",
    "after_steady": "after the steady phase",
}
"""The periods for which the users' requests are summarized, each with its words in reports."""


class ProfileSummary(VerdictPart):
    """Summarizes a subset of the requests.

    In the percentiles (nearest rank), a failed or unanswered one counts as 10 s, the time-out.
    """

    n: int
    failed: int
    latency_ms_p50: float | None
    latency_ms_p99: float | None


class RequestSummary(VerdictPart):
    """Summarizes all requests of a run."""

    n: int
    failed: int
    profiles: dict[str, ProfileSummary] = Field(
        default_factory=dict, description="by load profile, including the synthetic log burst"
    )
    users: dict[str, ProfileSummary] = Field(
        default_factory=dict,
        description="the users' requests by phase, "
        "and `after_steady` for all phases after the steady one",
    )


def summarize_requests(
    requests: Sequence[LoadRequest], history: History, times: RunTimes | None
) -> RequestSummary:
    """Summarize all requests by load profile, and the users' requests by phase."""
    by_profile = {}
    for profile in sorted({request.profile for request in requests}):
        of_profile = [request for request in requests if request.profile == profile]
        by_profile[profile] = _summarize(of_profile)

    by_phase = {}
    for phase in PHASES:
        period_s = phase_period_s(history, times, phase) if times else None
        if period_s and (in_phase := requests_of_users(requests, period_s)):
            by_phase[phase] = _summarize(in_phase)

    failed = count_failed(requests)
    return RequestSummary(n=len(requests), failed=failed, profiles=by_profile, users=by_phase)


def _summarize(requests: Sequence[LoadRequest]) -> ProfileSummary:
    waited_ms = [request.waited_ms for request in requests]
    return ProfileSummary(
        n=len(requests),
        failed=count_failed(requests),
        latency_ms_p50=percentile(waited_ms, 0.5),
        latency_ms_p99=percentile(waited_ms, 0.99),
    )


def requests_of_users(requests: Sequence[LoadRequest], period_s: Period) -> list[LoadRequest]:
    """Return the users' requests from the begin of the period up to, but without, its end."""
    begin_s, end_s = period_s
    in_period = [request for request in requests if begin_s <= request.at_s < end_s]
    return [request for request in in_period if request.by_user]


def count_failed(requests: Sequence[LoadRequest]) -> int:
    """Count the requests that failed or got no answer."""
    return sum(request.failed for request in requests)


def phase_period_s(history: History, times: RunTimes, phase: str) -> Period | None:
    """Return the period of one of the `PHASES`, or None if that phase never began."""
    if phase == "steady":
        return times.steady_period_s  # It counts only once the load has settled.
    if phase == "after_steady":
        return times.judged_s
    return history.phase_span_s(phase)


def requests_as_samples(requests: Sequence[LoadRequest]) -> Iterator[Event]:
    """Yield the users' requests as samples of `request_latency_ms` and `requests_failed_ratio`."""
    for request in requests:
        if not request.by_user:
            continue

        shared = {"target": "users", "reason": "no answer" if request.failed else None}
        latency = {"series": "request_latency_ms", "value": request.waited_ms, **shared}
        failure = {"series": "requests_failed_ratio", "value": float(request.failed), **shared}
        for fields in (latency, failure):
            # These events are in no stored history, so they have no sequence number.
            yield Event(seq=-1, at_s=request.at_s, kind="sample", cause=None, fields=fields)


def requests_as_history(requests: Sequence[LoadRequest] | None) -> History:
    """Return a history that has nothing but the `requests_as_samples`."""
    return History(list(requests_as_samples(requests or ())))
