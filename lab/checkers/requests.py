"""Summarizes the users' requests of a run from the raw data, because the load generator rounds its own percentiles.

All figures, limits and exports count the users' page requests in every load profile, without those of the synthetic log burst.
A request that fails or gets no answer counts with the time-out.
"""

from collections.abc import Iterator, Sequence

from pydantic import Field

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
"""Users' requests are summarized for these periods. The values are their names in reports."""


class ProfileSummary(VerdictPart):
    """Summarizes a subset of the requests. In the percentiles (nearest rank), a failed or unanswered one counts as 10 s, the time-out."""

    n: int
    failed: int
    latency_ms_p50: float | None
    latency_ms_p99: float | None


class RequestSummary(VerdictPart):
    """Summarizes all requests of a run."""

    n: int
    failed: int
    profiles: dict[str, ProfileSummary] = Field(default_factory=dict, description="by load profile, including the synthetic log burst")
    users: dict[str, ProfileSummary] = Field(
        default_factory=dict, description="the users' requests by phase, and `after_steady` for all phases after the steady one"
    )


def summarize_requests(requests: Sequence[LoadRequest], history: History, times: RunTimes | None) -> RequestSummary:
    """Return counts and percentiles by profile, and of the users' requests by phase."""
    profiles = sorted({request.profile for request in requests})
    by_phase = {
        name: [request for request in requests if request.by_user and period[0] <= request.at_s < period[1]]
        for name in PHASES
        if times is not None and (period := phase_period_s(history, times, name)) is not None
    }
    return RequestSummary(
        n=len(requests),
        failed=sum(request.failed for request in requests),
        profiles={name: _summarize_subset([request for request in requests if request.profile == name]) for name in profiles},
        users={name: _summarize_subset(rows) for name, rows in by_phase.items() if rows},
    )


def requests_as_samples(requests: Sequence[LoadRequest]) -> Iterator[Event]:
    """Yield the users' requests as samples of the series `request_latency_ms` and `requests_failed_ratio`."""
    for request in requests:
        if request.by_user:
            common = {"target": "users", "reason": "no answer" if request.failed else None}
            yield Event(-1, request.at_s, "sample", None, {"series": "request_latency_ms", "value": request.waited_ms, **common})
            yield Event(-1, request.at_s, "sample", None, {"series": "requests_failed_ratio", "value": float(request.failed), **common})


def phase_period_s(history: History, times: RunTimes, phase: str) -> tuple[float, float] | None:
    """Return the start and end of one of `PHASES` on the run clock, or None if it never began. The steady phase starts when the load has
    settled.
    """
    own = {"steady": (times.settled_s, times.steady_end_s), "after_steady": (times.steady_end_s, times.end_s)}
    return own.get(phase) or history.phase_span_s(phase)


def _summarize_subset(rows: Sequence[LoadRequest]) -> ProfileSummary:
    waited_ms = [row.waited_ms for row in rows]
    return ProfileSummary(
        n=len(rows),
        failed=sum(row.failed for row in rows),
        latency_ms_p50=percentile(waited_ms, 0.5),
        latency_ms_p99=percentile(waited_ms, 0.99),
    )
