"""Checks link 1: logs pile up while the broker is down, then flood it."""

import itertools
import math
from collections.abc import Sequence
from statistics import fmean, linear_regression

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    combined_samples,
    first_target_to_reach,
    has_enough_samples,
    peak_value,
    percentile,
    present_values,
    recovery_time_s,
    samples_after_steady,
    samples_between,
    steady_range,
    steady_samples,
    steady_values,
    timed_values,
)
from lab.faults.effects import Effect
from lab.history.history import Event, History, Sample

LINE_BYTES = 200
"""A log line has about this size."""
BACKLOG_GROWTH_FACTOR = 10
"""The link fires at this multiple of the steady backlog. Normal batches easily double it."""
BACKLOG_SHIPPING_S_MIN = 10
"""The backlog must also equal this many seconds of steady shipping, because a stalled host causes 2 to 5 s."""
BACKLOG_GROWTH_S_MAX = 30
"""Growth by this many seconds of steady shipping is always enough. Filebeat flushes every 10 s, so ten times its backlog is 100 s."""
BACKLOG_BYTES_MIN = 20_000
"""With almost idle loggers, the backlog must still reach about 100 lines."""
BACKLOG_SUSTAINED_S = 3
"""The backlog must last for more than one sample."""
RATE_GROWTH_FACTOR = 3
LINES_PER_S_MIN = 100
"""These are the thresholds for lines per second. Catching up after a short stall triples the rate for one sample."""
RATE_SUSTAINED_S = 1
WATCHED_S_MIN = 15.0
"""The trend needs this many seconds of samples. A shorter period can lie between two flushes of a shipper."""


def backlog_growth_bytes_per_s(backlog: Series, times: RunTimes, normal_bytes: float, noise_bytes: float) -> float | None:
    """Return how fast the backlog grew in the second half of the time after the last fault and the flood phase.

    The first half is left out, because a shipper may still pause between retries. The result is negative if the backlog shrank, 0 if it
    changed by no more than `noise_bytes`, and None if it is above `normal_bytes` and was not watched for long enough.
    """
    calm_from_s = max(times.from_release_s, times.flood_end_s or 0.0)
    samples = samples_between(backlog, (calm_from_s + times.end_s) / 2, times.end_s)
    points = timed_values(samples)
    if not has_enough_samples(samples) or (watched_s := points[-1][0] - points[0][0]) < WATCHED_S_MIN:
        latest = timed_values(samples_between(backlog, times.end_s - WATCHED_S_MIN, times.end_s))
        return 0.0 if latest and latest[-1][1] <= normal_bytes else None
    slope = linear_regression([at_s for at_s, _ in points], [size for _, size in points]).slope
    return round(slope, 1) if abs(slope) * watched_s > noise_bytes else 0.0


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire when the backlog or the rate of lines that reach the broker is far above the steady range."""
    backlog = total_backlog(history)
    shipped = history.samples("shipped_lines_per_s")
    usual, usual_rate = steady_range(backlog, times), steady_range(shipped, times)
    later = samples_after_steady(backlog, times)
    if usual is None or not present_values(later):
        return LINK.result("unknown", "too few log_backlog_bytes samples")
    threshold, normal_bytes = _backlog_levels(history, backlog, times)
    # A shipper that falls behind even before the fault has a large and growing steady backlog, and neither is noise.
    variation = _variation_bytes(steady_samples(backlog, times))
    level = min(fmean(steady_values(backlog, times)), variation)
    noise_bytes = max(2 * variation, backlog_threshold(level, fmean(steady_values(shipped, times) or [0.0])) / 5)
    evidence = {
        "backlog_bound_bytes": threshold,
        "backlog_growth_bytes_per_s": backlog_growth_bytes_per_s(backlog, times, normal_bytes, noise_bytes),
        "shipped_lines_per_s_steady": usual_rate.model_dump() if usual_rate else None,
        "shipped_lines_per_s_peak": peak_value(samples_after_steady(shipped, times)),
    }
    if (released_s := flood_at_s(history, times)) is not None:
        evidence["flood_at_s"] = released_s
    common = {"steady": usual, "peak": peak_value(later), "evidence": evidence}
    flood_rate = max(RATE_GROWTH_FACTOR * usual_rate.high, LINES_PER_S_MIN) if usual_rate else math.inf
    flood = first_target_to_reach(samples_after_steady(shipped, times), flood_rate, RATE_SUSTAINED_S)
    onsets = [onset[0] for onset in (first_target_to_reach(later, threshold, BACKLOG_SUSTAINED_S), flood) if onset]
    if onsets:
        reason = f"the backlog reached {_format_bytes(peak_value(later) or 0)}; in the steady state it was {_format_bytes(usual.high, 1)}"
        back_s = recovery_time_s(later, normal_bytes, min(onsets))
        evidence["behind_s"] = _behind_s(samples_between(later, min(onsets), math.inf), threshold, normal_bytes)
        return LINK.result("fired", reason, fired_at_s=min(onsets), recovered_at_s=back_s, **common)
    if not has_enough_samples(later):
        return LINK.result("unknown", "more than half of the backlog samples are missing", **common)
    if (peak_value(later) or 0) >= threshold:
        return LINK.result("quiet", f"the backlog was above {_format_bytes(threshold)} for less than {BACKLOG_SUSTAINED_S} s", **common)
    return LINK.result("quiet", f"the backlog stayed below {_format_bytes(threshold)}", **common)


def _backlog_levels(history: History, backlog: Series, times: RunTimes) -> tuple[float, float]:
    """Return the backlog in bytes that fires the link, and the one up to which it is normal."""
    steady = steady_values(backlog, times) or [0.0]
    threshold = backlog_threshold(fmean(steady), fmean(steady_values(history.samples("shipped_lines_per_s"), times) or [0.0]))
    return threshold, max(2 * percentile(steady, 0.99), threshold / 5)


def _variation_bytes(backlog: Series) -> float:
    """Return the width of the band in which the backlog varies around its trend."""
    points = timed_values(backlog)
    slope = linear_regression([at_s for at_s, _ in points], [size for _, size in points]).slope
    residuals = [size - slope * at_s for at_s, size in points]
    return percentile(residuals, 0.99) - percentile(residuals, 0.01)


def _behind_s(backlog: Series, threshold: float, normal_bytes: float) -> float:
    """Add up the periods that begin when the backlog reaches the threshold, and end when it is normal again."""
    total_s, is_behind = 0.0, True
    for (at_s, size), (next_s, _) in itertools.pairwise(timed_values(backlog)):
        is_behind = size >= threshold or (is_behind and size > normal_bytes)
        total_s += next_s - at_s if is_behind else 0.0
    return round(total_s, 1)


def drained_at_s(history: History, times: RunTimes, since_s: float) -> float | None:
    """Return when the backlog that waited at `since_s` had drained, or None if the run did not see that.

    It has drained once it is below the link's threshold, and is normal or falls no further. A later backlog is an effect of the failure.
    """
    if not (backlog := total_backlog(history)):
        return since_s
    threshold, normal_bytes = _backlog_levels(history, backlog, times)
    earlier = timed_values(samples_between(backlog, since_s - BACKLOG_SUSTAINED_S, since_s))[-1:]
    points = [*earlier, *timed_values(samples_between(backlog, since_s, times.end_s))]
    for (at_s, size), (_, next_size) in itertools.pairwise([*points, (times.end_s, -1.0)]):
        if size <= normal_bytes or (size < threshold and next_size >= size):
            return max(at_s, since_s)
    return None


def burst_end_s(history: History, times: RunTimes) -> float:
    """Return when the synthetic log burst ended, or 0 if the run had none."""
    return (times.flood_end_s or times.end_s) if history.first_event("locust", profile="flood") else 0.0


def flood_period_s(history: History, times: RunTimes) -> tuple[float, float] | None:
    """Return the time from Kafka's return or a synthetic burst until the backlog had drained, or else until the end of the run.

    Return None without a flood: an outage whose backlog stayed below the link's threshold has none.
    """
    if burst := history.first_event("locust", profile="flood", change="start"):
        return burst.at_s, drained_at_s(history, times, burst_end_s(history, times)) or times.end_s
    if (begin_s := flood_at_s(history, times)) is None or check(history, times).status != "fired":
        return None
    return begin_s, drained_at_s(history, times, begin_s) or times.end_s


def _format_bytes(size_bytes: float, decimals: int = 0) -> str:
    """Format a size in the largest of kB, MB and GB that leaves at least two digits."""
    factor, unit = next((pair for pair in ((1e9, "GB"), (1e6, "MB")) if size_bytes >= 10 * pair[0]), (1e3, "kB"))
    return f"{size_bytes / factor:,.{decimals}f} {unit}"


def broker_heal_events(history: History) -> list[Event]:
    """Return the events that heal a fault of the broker."""
    heals = {fault.heal_seq for fault in history.faults_with(Effect.KAFKA_AWAY)}
    return [event for event in history.events_of("fault") if event.seq in heals]


def broker_release_s(history: History, times: RunTimes) -> float | None:
    """Return when the last fault of the broker was healed, or None if none was. Another fault may be healed later."""
    healed = broker_heal_events(history)
    return min(times.release_s, healed[-1].at_s) if healed and times.release_s is not None else None


def flood_at_s(history: History, times: RunTimes) -> float | None:
    """Return when Kafka answered again after an outage; None without an outage, or with a synthetic log burst."""
    if (released_s := broker_release_s(history, times)) is None or history.first_event("locust", profile="flood") is not None:
        return None
    return answered_at_s(history, released_s)


def backlog_threshold(steady_bytes: float, shipped_lines_per_s: float) -> float:
    """Return the backlog in bytes that fires the link.

    It uses the means of the steady state, because loggers that send at the same time make single samples vary between nothing and twice
    the usual.
    """
    bytes_per_s = shipped_lines_per_s * LINE_BYTES
    grown = min(BACKLOG_GROWTH_FACTOR * steady_bytes, steady_bytes + BACKLOG_GROWTH_S_MAX * bytes_per_s if bytes_per_s else math.inf)
    return max(grown, BACKLOG_SHIPPING_S_MIN * bytes_per_s, BACKLOG_BYTES_MIN)


def total_backlog(history: History) -> list[Sample]:
    """Return the backlog of all nodes in bytes. A sample has no value while any node is missing."""
    return combined_samples(history, "log_backlog_bytes")


def growth_bytes_per_s(links: Sequence[LinkResult]) -> float | None:
    """Return `backlog_growth_bytes_per_s` from the results of all links."""
    return next(result.evidence.get("backlog_growth_bytes_per_s") for result in links if result.link == LINK.number)


LINK = Link(
    number=1,
    title="Logs pile up, then flood",
    short="log flood",
    measure="log bytes on all nodes that have not reached the broker yet",
    unit="B",
    causes=(0,),
    sources=("log_backlog_bytes", "shipped_lines_per_s"),
    shown_by=("log_backlog_bytes", "shipped_lines_per_s"),
    check=check,
    describe=None,
)
