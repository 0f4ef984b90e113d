"""Measures what a quota on Kafka's producers cost.

After an outage of Kafka, the shippers send their *backlog* of logs all at once. A quota protects
the nodes by slowing down this *flood*, so the logs arrive later. The result says how long the
broker throttled the producers, and how long the backlog took, or would take, to drain.
"""

from collections.abc import Sequence

from pydantic import Field

from lab.checkers.links import log_flood
from lab.checkers.links.link_numbers import FLOOD_LINK
from lab.checkers.log_backlog import total_backlog, trend_samples
from lab.checkers.periods import Period, length_s
from lab.checkers.result import LinkResult, VerdictPart, find_result
from lab.checkers.run_times import RunTimes
from lab.checkers.series import covered_time_s, fit_line, samples_between, timed_values
from lab.history.history import History

THROTTLE_GAP_S_MAX = 15.0
"""Delays this close together are one period. Kafka averages over 11 s, and lets a burst through in
each such window."""
TREND_S_MIN = 30.0
"""An estimate needs the backlog of about three of Kafka's windows."""


class QuotaResult(VerdictPart):
    """Describes the quota of a run and its cost."""

    bytes_per_s: float = Field(
        description="default producer_byte_rate of each client id, as read back from the broker"
    )
    normal_bytes_per_s: float = Field(
        description="what one client id produced before the quota was set"
    )
    client_ids: list[str] = Field(
        description="ids of the shipper that was measured; with several, the busiest one"
    )
    throttled_s: float | None = Field(
        description="time for which the broker delayed producers after the steady phase; "
        "null if unknown"
    )
    throttled_at_end: bool  # Producers still waited at the end, and the backlog outlasted the run.
    catch_up_s: float | None = Field(
        description="time from Kafka's return until the backlog was normal; "
        "null if that was not in the run"
    )
    catch_up_estimate_s: float | None = Field(
        description="the same for a backlog that outlasted the run, from its trend; "
        "null if it did not shrink or was watched too briefly"
    )
    behind_at_end: bool = Field(description="the backlog outlasted the run")


def measure_quota(
    history: History, times: RunTimes, links: Sequence[LinkResult]
) -> QuotaResult | None:
    """Return the result of the run's quota, or None if it had none."""
    quota = history.first_event("quota", change="set")
    if quota is None or not (quota.get("bytes_per_s") and quota.get("normal_bytes_per_s")):
        return None

    delays = timed_values(samples_between(history.samples("kafka_throttle_s"), *times.judged_s))
    periods_s = _throttled_periods_s(delays, times.end_s)
    ends_throttled = any(times.end_s - end_s <= THROTTLE_GAP_S_MAX for _, end_s in periods_s)

    # The check of the flood "fired" if there was a backlog, and "recovered" once that had drained.
    flood = find_result(links, FLOOD_LINK)
    is_behind = flood.status == "fired" and flood.recovered_at_s is None

    # If Kafka was not seen to answer again after an outage, the heal of the last fault stands in.
    returned_s = log_flood.flood_at_s(history, times) or times.from_release_s
    catch_up_s = None
    if flood.recovered_at_s is not None:
        catch_up_s = round(max(0.0, flood.recovered_at_s - returned_s), 1)

    return QuotaResult(
        bytes_per_s=quota["bytes_per_s"],
        normal_bytes_per_s=quota["normal_bytes_per_s"],
        client_ids=quota.get("client_ids") or [],
        throttled_s=round(sum(map(length_s, periods_s)), 1) if delays else None,
        throttled_at_end=is_behind and ends_throttled,
        catch_up_s=catch_up_s,
        catch_up_estimate_s=_estimate_catch_up_s(history, times, returned_s) if is_behind else None,
        behind_at_end=is_behind,
    )


def _throttled_periods_s(delays: Sequence[tuple[float, float]], end_s: float) -> list[Period]:
    """Return when producers waited. A delay counts in full, even if the next sample is 0."""
    waits_s = [(at_s, min(at_s + delay_s, end_s)) for at_s, delay_s in delays if delay_s > 0]

    # Compare `begin - until <= max`: in floats, `begin <= until + max` can give another answer.
    periods_s = waits_s[:1]
    for begin_s, until_s in waits_s[1:]:
        last_begin_s, last_until_s = periods_s[-1]
        if begin_s - last_until_s <= THROTTLE_GAP_S_MAX:
            periods_s[-1] = (last_begin_s, max(last_until_s, until_s))
        else:
            periods_s.append((begin_s, until_s))
    return periods_s


def _estimate_catch_up_s(history: History, times: RunTimes, returned_s: float) -> float | None:
    """Extend the backlog's trend to zero, which it cannot reach before the end of the run."""
    sizes = timed_values(trend_samples(total_backlog(history), times, returned_s))
    if covered_time_s(sizes) < TREND_S_MIN:
        return None

    trend = fit_line(sizes)
    if trend.slope >= 0:
        return None
    empty_at_s = max(-trend.intercept / trend.slope, times.end_s)
    return round(empty_at_s - returned_s)
