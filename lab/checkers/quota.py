"""Measures what a quota on Kafka did: how long it throttled the producers, and how long the backlog took or would take to drain."""

from collections.abc import Sequence
from statistics import linear_regression

from pydantic import Field

from lab.checkers.links import log_flood
from lab.checkers.result import LinkResult, VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import samples_between, timed_values
from lab.history.history import History

THROTTLE_GAP_S_MAX = 15.0
"""Delays this close together are one period. Kafka averages over 11 s, and lets a burst through in each such window."""
TREND_S_MIN = 30.0
"""An estimate needs the backlog of about three of these windows."""


class QuotaResult(VerdictPart):
    """Describes the quota of a run and its cost."""

    bytes_per_s: float = Field(description="default producer_byte_rate of each client id, as read back from the broker")
    normal_bytes_per_s: float = Field(description="what one client id produced before the quota was set")
    client_ids: list[str] = Field(description="ids of the shipper that was measured; with several, the busiest one")
    throttled_s: float | None = Field(description="time for which the broker delayed producers after the steady phase; null if unknown")
    throttled_at_end: bool
    catch_up_s: float | None = Field(description="time from Kafka's return until the backlog was normal; null if that was not in the run")
    catch_up_estimate_s: float | None = Field(
        description="the same for a backlog that outlasted the run, from its trend; null if it did not shrink or was watched too briefly"
    )
    behind_at_end: bool = Field(description="the backlog outlasted the run")


def measure_quota(history: History, times: RunTimes, links: Sequence[LinkResult]) -> QuotaResult | None:
    """Return the result of the run's quota, or None if it had none."""
    event = history.first_event("quota", change="set")
    if event is None or not (event.get("bytes_per_s") and event.get("normal_bytes_per_s")):
        return None
    delays = timed_values(samples_between(history.samples("kafka_throttle_s"), times.steady_end_s, times.end_s))
    periods = _throttled_periods(delays, times.end_s)
    logs = next(result for result in links if result.link == log_flood.LINK.number)
    returned_s = log_flood.flood_at_s(history, times) or times.from_release_s
    is_behind = logs.status == "fired" and logs.recovered_at_s is None
    return QuotaResult(
        bytes_per_s=event["bytes_per_s"],
        normal_bytes_per_s=event["normal_bytes_per_s"],
        client_ids=event.get("client_ids") or [],
        throttled_s=round(sum(end_s - begin_s for begin_s, end_s in periods), 1) if delays else None,
        throttled_at_end=is_behind and any(times.end_s - end_s <= THROTTLE_GAP_S_MAX for _, end_s in periods),
        catch_up_s=None if logs.recovered_at_s is None else round(max(0.0, logs.recovered_at_s - returned_s), 1),
        catch_up_estimate_s=_estimate_catch_up_s(history, times, returned_s) if is_behind else None,
        behind_at_end=is_behind,
    )


def _throttled_periods(delays: Sequence[tuple[float, float]], end_s: float) -> list[tuple[float, float]]:
    """Merge the delays into periods. A long delay counts in full, because the broker forgets its cause while the producer still waits."""
    periods: list[tuple[float, float]] = []
    for at_s, delay_s in delays:
        if delay_s > 0:
            begin_s, until_s = periods.pop() if periods and at_s - periods[-1][1] <= THROTTLE_GAP_S_MAX else (at_s, at_s)
            periods.append((begin_s, min(max(until_s, at_s + delay_s), end_s)))
    return periods


def _estimate_catch_up_s(history: History, times: RunTimes, returned_s: float) -> float | None:
    """Extend the backlog's trend to zero. As for its growth, the first half of the time is left out, since a shipper may still retry."""
    from_s = (max(returned_s, times.flood_end_s or 0.0) + times.end_s) / 2
    points = timed_values(samples_between(log_flood.total_backlog(history), from_s, times.end_s))
    if not points or points[-1][0] - points[0][0] < TREND_S_MIN:
        return None
    slope, intercept = linear_regression([at_s for at_s, _ in points], [size for _, size in points])
    return round(max(-intercept / slope, times.end_s) - returned_s) if slope < 0 else None
