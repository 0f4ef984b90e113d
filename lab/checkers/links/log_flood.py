"""Checks link 1: logs pile up while the broker is away, and then flood it.

The *backlog* is the size of the log lines that are written but not yet delivered. The *flood* is
the time in which the shippers catch up. Instead of an outage, a *burst* of requests can cause it.

A *link* is one step of the cascade. This one *fires* if the backlog, or the rate at which lines
reach the broker, is far above the steady range, and is *quiet* otherwise. Later links count from
the flood, so this module also tells when it began and ended.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise, zip_longest
from typing import Any

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.links.link_numbers import FLOOD_LINK, KAFKA_LINK
from lab.checkers.periods import Period
from lab.checkers.result import Link, LinkResult, Measurement, find_result
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    combined_samples,
    covered_time_s,
    first_crossing,
    fit_line,
    has_enough_samples,
    peak_after_steady,
    peak_value,
    percentile,
    present_values,
    recovery_time_s,
    samples_after_steady,
    samples_between,
    steady_mean,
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
"""The backlog must also hold the logs of this many seconds, as a stalled host causes 2 to 5 s."""
BACKLOG_GROWTH_S_MAX = 30
"""Growth by the logs of this many seconds is always enough. Filebeat flushes every 10 s, so ten
times its backlog would be 100 s."""
BACKLOG_BYTES_MIN = 20_000
"""With almost idle shippers, the backlog must still reach about 100 lines."""
BACKLOG_SUSTAINED_S = 3
"""The backlog must last for more than one sample."""

RATE_GROWTH_FACTOR = 3
LINES_PER_S_MIN = 100
RATE_SUSTAINED_S = 1
"""A high rate must last, because catching up after a short stall triples it for one sample."""

WATCHED_S_MIN = 15.0
"""A trend needs this many seconds. A shorter period can lie between two flushes of a shipper."""


@dataclass(frozen=True, slots=True)
class _BacklogLevels:
    """Holds the backlog that fires the link, and the backlog up to which it counts as normal."""

    threshold_bytes: float
    normal_bytes: float


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if the backlog, or the rate of shipped lines, is far above its steady range."""
    backlog = total_backlog(history)
    steady_backlog = steady_range(backlog, times)
    later_backlog = samples_after_steady(backlog, times)
    peak_bytes = peak_value(later_backlog)
    if steady_backlog is None or peak_bytes is None:
        return LINK.result("unknown", "too few log_backlog_bytes samples")

    levels = _backlog_levels(history, backlog, times)
    evidence = _collect_evidence(history, times, backlog, levels)
    measurement = Measurement(LINK, steady_backlog, peak_bytes, evidence)

    fired_at_s = _fired_at_s(history, times, later_backlog, levels)
    if fired_at_s is not None:
        reason = (
            f"the backlog reached {_format_bytes(peak_bytes)}; "
            f"in the steady state it was {_format_bytes(steady_backlog.high, decimals=1)}"
        )
        recovered_at_s = recovery_time_s(later_backlog, levels.normal_bytes, fired_at_s)
        since_fired = samples_between(later_backlog, fired_at_s, math.inf)
        evidence["behind_s"] = _time_behind_s(since_fired, levels)
        return measurement.fired(reason, fired_at_s, recovered_at_s)

    if not has_enough_samples(later_backlog):
        return measurement.unknown("more than half of the backlog samples are missing")

    threshold = _format_bytes(levels.threshold_bytes)
    if peak_bytes >= levels.threshold_bytes:
        reason = f"the backlog was above {threshold} for less than {BACKLOG_SUSTAINED_S} s"
        return measurement.quiet(reason)
    return measurement.quiet(f"the backlog stayed below {threshold}")


def total_backlog(history: History) -> list[Sample]:
    """Return the backlog of all nodes in bytes. A sample has no value while any node is missing."""
    return combined_samples(history, "log_backlog_bytes")


def _fired_at_s(
    history: History, times: RunTimes, later_backlog: Series, levels: _BacklogLevels
) -> float | None:
    crossings = [first_crossing(later_backlog, levels.threshold_bytes, BACKLOG_SUSTAINED_S)]

    rates = history.samples("shipped_lines_per_s")
    if steady_rate := steady_range(rates, times):
        flood_rate = max(RATE_GROWTH_FACTOR * steady_rate.high, LINES_PER_S_MIN)
        later_rates = samples_after_steady(rates, times)
        crossings.append(first_crossing(later_rates, flood_rate, RATE_SUSTAINED_S))

    return min((crossing.at_s for crossing in crossings if crossing), default=None)


def _backlog_levels(history: History, backlog: Series, times: RunTimes) -> _BacklogLevels:
    # The threshold derives from means, because shippers that send at the same time make single
    # samples vary between nothing and twice the usual.
    lines_per_s = steady_mean(history.samples("shipped_lines_per_s"), times)
    threshold_bytes = _threshold_bytes(steady_mean(backlog, times), lines_per_s)

    steady_p99_bytes = percentile(steady_values(backlog, times) or [0.0], 0.99)
    return _BacklogLevels(threshold_bytes, _tolerated_bytes(steady_p99_bytes, threshold_bytes))


def _tolerated_bytes(usual_bytes: float, threshold_bytes: float) -> float:
    """Return the size that is still unremarkable: twice the usual, or a fifth of the threshold."""
    return max(2 * usual_bytes, threshold_bytes / 5)


def _threshold_bytes(steady_bytes: float, shipped_lines_per_s: float) -> float:
    bytes_per_s = shipped_lines_per_s * LINE_BYTES

    grown_bytes = BACKLOG_GROWTH_FACTOR * steady_bytes
    if bytes_per_s:
        grown_bytes = min(grown_bytes, steady_bytes + BACKLOG_GROWTH_S_MAX * bytes_per_s)
    return max(grown_bytes, BACKLOG_SHIPPING_S_MIN * bytes_per_s, BACKLOG_BYTES_MIN)


def _time_behind_s(backlog: Series, levels: _BacklogLevels) -> float:
    """Add up the periods that begin at the threshold, and end when the backlog is normal again."""
    total_s = 0.0
    is_behind = True
    for (at_s, size), (next_s, _) in pairwise(timed_values(backlog)):
        if size >= levels.threshold_bytes:
            is_behind = True
        elif size <= levels.normal_bytes:
            is_behind = False

        if is_behind:
            total_s += next_s - at_s
    return round(total_s, 1)


def _collect_evidence(
    history: History, times: RunTimes, backlog: Series, levels: _BacklogLevels
) -> dict[str, Any]:
    rates = history.samples("shipped_lines_per_s")
    steady_rate = steady_range(rates, times)
    noise_bytes = _noise_bytes(backlog, steady_mean(rates, times), times)

    evidence = {
        "backlog_bound_bytes": levels.threshold_bytes,
        "backlog_growth_bytes_per_s": _final_growth(backlog, times, levels, noise_bytes),
        "shipped_lines_per_s_steady": steady_rate.model_dump() if steady_rate else None,
        "shipped_lines_per_s_peak": peak_after_steady(rates, times),
    }
    flood_begin_s = flood_at_s(history, times)
    if flood_begin_s is not None:
        evidence["flood_at_s"] = flood_begin_s
    return evidence


def _noise_bytes(backlog: Series, shipped_lines_per_s: float, times: RunTimes) -> float:
    """Return by how much the backlog may change without that being a trend."""
    # A shipper that falls behind even before the fault has a large and growing steady backlog.
    # Neither is noise, so only the variation around the trend counts.
    sizes = timed_values(steady_samples(backlog, times))
    slope = fit_line(sizes).slope
    residuals = [size - slope * at_s for at_s, size in sizes]
    variation_bytes = percentile(residuals, 0.99) - percentile(residuals, 0.01)

    level_bytes = min(steady_mean(backlog, times), variation_bytes)
    return _tolerated_bytes(variation_bytes, _threshold_bytes(level_bytes, shipped_lines_per_s))


def _final_growth(
    backlog: Series, times: RunTimes, levels: _BacklogLevels, noise_bytes: float
) -> float | None:
    """Return the backlog's final trend in bytes per second, 0 for noise, or None if unknown."""
    # Only the second half of the time after the last fault and the flood phase counts, because a
    # shipper may still pause between retries in the first.
    undisturbed_s = max(times.from_release_s, times.flood_end_s or 0.0)
    samples = samples_between(backlog, (undisturbed_s + times.end_s) / 2, times.end_s)
    sizes = timed_values(samples)

    watched_s = covered_time_s(sizes)
    if has_enough_samples(samples) and watched_s >= WATCHED_S_MIN:
        slope = fit_line(sizes).slope
        return round(slope, 1) if abs(slope) * watched_s > noise_bytes else 0.0

    # Without a trend, only a backlog that ends at a normal size is known not to grow.
    latest = present_values(samples_between(backlog, times.end_s - WATCHED_S_MIN, times.end_s))
    ends_normal = bool(latest) and latest[-1] <= levels.normal_bytes
    return 0.0 if ends_normal else None


def growth_bytes_per_s(links: Sequence[LinkResult]) -> float | None:
    """Return how fast the backlog grew at the end of the run, from the results of the links.

    The figure is negative if the backlog shrank, and 0 if its change was only noise. It is None if
    the backlog was above normal, but not watched for long enough.
    """
    return find_result(links, LINK.number).evidence.get("backlog_growth_bytes_per_s")


def broker_heal_events(history: History) -> list[Event]:
    """Return the events that heal a fault of the broker."""
    heal_seqs = {fault.heal_seq for fault in history.faults_with(Effect.KAFKA_AWAY)}
    return [event for event in history.events_of("fault") if event.seq in heal_seqs]


def broker_release_s(history: History, times: RunTimes) -> float | None:
    """Return when the broker's last fault was healed, if any was. Other faults may end later."""
    heals = broker_heal_events(history)
    if not heals or times.release_s is None:
        return None
    return min(times.release_s, heals[-1].at_s)


def flood_at_s(history: History, times: RunTimes) -> float | None:
    """Return when Kafka answered again after an outage, unless a synthetic burst is the flood."""
    released_s = broker_release_s(history, times)
    if released_s is None or has_burst(history):
        return None
    return answered_at_s(history, released_s)


def has_burst(history: History) -> bool:
    """Return whether the load generator caused a synthetic burst of log lines."""
    return history.first_event("locust", profile="flood") is not None


def burst_end_s(times: RunTimes) -> float:
    """Return when the burst ended, in a run that `has_burst`."""
    return times.flood_end_s or times.end_s


def flood_period_s(history: History, times: RunTimes) -> Period | None:
    """Return the time from Kafka's return, or from a burst, until the backlog had drained.

    If it never drained, the flood lasts until the end of the run. An outage whose backlog stayed
    below the link's threshold has no flood.
    """
    burst = history.first_event("locust", profile="flood", change="start")
    if burst:
        return burst.at_s, drained_at_s(history, times, burst_end_s(times)) or times.end_s

    begin_s = flood_at_s(history, times)
    if begin_s is None or check(history, times).status != "fired":
        return None
    return begin_s, drained_at_s(history, times, begin_s) or times.end_s


def drained_at_s(history: History, times: RunTimes, since_s: float) -> float | None:
    """Return when the backlog that waited at `since_s` had drained, if the run saw that.

    The backlog has drained once it is normal, or is below the link's threshold and falls no
    further. A backlog that builds up later is an effect of the failure.
    """
    backlog = total_backlog(history)
    if not backlog:
        return since_s
    levels = _backlog_levels(history, backlog, times)

    just_before = timed_values(samples_between(backlog, since_s - BACKLOG_SUSTAINED_S, since_s))
    sizes = just_before[-1:] + timed_values(samples_between(backlog, since_s, times.end_s))
    next_sizes = [size for _, size in sizes[1:]]

    for (at_s, size), next_size in zip_longest(sizes, next_sizes):
        stops_falling = next_size is not None and next_size >= size
        has_levelled_off = stops_falling and size < levels.threshold_bytes
        if size <= levels.normal_bytes or has_levelled_off:
            return max(at_s, since_s)
    return None


def _format_bytes(size_bytes: float, decimals: int = 0) -> str:
    """Format a size in the largest of kB, MB and GB that leaves at least two digits."""
    for factor, unit in ((1e9, "GB"), (1e6, "MB")):
        if size_bytes >= 10 * factor:
            return f"{size_bytes / factor:,.{decimals}f} {unit}"
    return f"{size_bytes / 1e3:,.{decimals}f} kB"


LINK = Link(
    number=FLOOD_LINK,
    title="Logs pile up, then flood",
    short="log flood",
    measure="log bytes on all nodes that have not reached the broker yet",
    unit="B",
    causes=(KAFKA_LINK,),
    sources=("log_backlog_bytes", "shipped_lines_per_s"),
    shown_by=("log_backlog_bytes", "shipped_lines_per_s"),
    check=check,
    describe=None,
)
