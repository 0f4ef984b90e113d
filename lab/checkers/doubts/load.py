"""Checks whether the users sent the requests that the experiment asks for.

Shares and percentiles leave out the requests that were never sent, so a load generator that falls
behind makes a platform look better. `short_load` is a *doubt*: a reason not to trust the *quiet*
results, which showed no failure. Its docstring is its entry in the manual.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from lab.checkers.doubts.finding import Finding, Scope
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.periods import Period, merge_periods
from lab.checkers.requests import requests_of_users
from lab.core.requests import LoadRequest
from lab.history.history import History

MOMENTARY_RATE_SHARE_MIN = 0.95
"""The load falls behind below this share of its rate. Runs without time-outs sent over 99 %."""
BEHIND_S_MAX = 5.0
"""The load may fall behind by this much. Chosen: Locust needs up to 3 s to change its profile."""
WHOLE_RUN_SHARE_MIN = 0.9
"""With a smaller share of the whole run's requests, the platform had an easier test. Chosen: twice
the 5 % by which the nodes' CPU limits may miss their aim."""
SIMULATED_REQUESTS_PER_S_MAX = 60
"""The simulator records only a sample of a higher rate."""
PAUSE_MARGIN_INTERVALS = 1.5
"""A shortfall is trimmed by this many request intervals at both ends, so that a pause at the
edge of a phase does not touch the adjacent phase."""
REQUEST_SERIES = ("request_latency_ms", "requests_failed_ratio")


def short_load(run: MeasuredRun) -> Iterator[Finding]:
    """The users' requests fell over 5 s behind 95 % of `workload.requests_per_s`.

    It could explain kept limits on requests at that time, and all quiet results if a tenth of the
    run's requests is missing.
    """
    load_start = run.history.first_event("locust", change="start", profile="steady")
    if not run.requests or load_start is None:
        return

    # Start after the steady phase, or after its warm-up if an SLO (*limit*) applies to it.
    has_steady_limit = any(limit.during == "steady" for limit in run.history.experiment.limits)
    begin_s = run.times.settled_s if has_steady_limit else run.times.steady_end_s
    end_s = run.times.end_s

    rate_per_s = _asked_rate_per_s(run.history)
    sent = requests_of_users(run.requests, (begin_s, end_s))
    periods_s = _shortfall_periods(sent, (begin_s, end_s), rate_per_s)
    if not periods_s:
        return

    asked = round(rate_per_s * (end_s - begin_s))
    first_short_s, _ = periods_s[0]
    when = IncidentClock.from_history(run.history).describe(first_short_s)
    reason = (
        f"the load fell short, first at {when}: "
        f"the users sent {len(sent):,} of {asked:,} requests; "
        "read locust.log in the run's folder, or lower workload.requests_per_s"
    )
    had_easier_test = len(sent) < WHOLE_RUN_SHARE_MIN * asked
    affected_series = None if had_easier_test else REQUEST_SERIES  # None selects all series.
    yield Finding(reason, pass_scope=Scope(periods_s=periods_s, series=affected_series))


def _asked_rate_per_s(history: History) -> float:
    rate_per_s: float = history.experiment.workload.requests_per_s
    if not history.is_simulated:
        return rate_per_s

    # The simulator scales the rate to the size of its cluster, and records that in the header.
    scaled_workload = history.header.get("settings", {}).get("workload", {})
    scaled_rate_per_s = scaled_workload.get("requests_per_s", rate_per_s)
    return float(min(scaled_rate_per_s, SIMULATED_REQUESTS_PER_S_MAX))


def _shortfall_periods(
    sent: Sequence[LoadRequest], period_s: Period, rate_per_s: float
) -> list[Period]:
    """Return the periods in which the requests fell too far behind the lowest allowed rate.

    That finds a pause as well as a low rate: at half the rate, the lag passes 5 s after about 11 s.
    The count restarts once the lag is gone or has been reported.
    """
    begin_s, end_s = period_s
    interval_s = 1 / rate_per_s
    since_s = begin_s
    behind_s = 0.0

    periods_s = []
    sent_at_s = sorted(request.at_s for request in sent)
    for previous_s, next_s in pairwise([begin_s, *sent_at_s, end_s]):
        # The lag grows as time passes, and each request makes up for one interval of it.
        due_s = MOMENTARY_RATE_SHARE_MIN * (next_s - previous_s)
        behind_s += due_s - interval_s

        is_too_far_behind = behind_s > BEHIND_S_MAX
        if is_too_far_behind:
            half_length_s = (next_s - since_s) / 2  # More trimming would reverse the period.
            margin_s = min(PAUSE_MARGIN_INTERVALS * interval_s, half_length_s)
            periods_s.append((since_s + margin_s, next_s - margin_s))
        if is_too_far_behind or behind_s <= 0:
            since_s = next_s
            behind_s = 0.0
    return merge_periods(periods_s, gap_s=BEHIND_S_MAX)
