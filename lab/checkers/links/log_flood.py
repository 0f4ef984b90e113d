"""Checks link 1 of the cascade: logs pile up while Kafka is away, and then flood it.

The link *fires* if the backlog of undelivered logs, or the rate at which lines reach Kafka, is far
above normal. Otherwise it is *quiet*.

The *flood* is the time in which the log shippers catch up. It follows an outage of Kafka, or else a
*burst* of requests from the load generator, whose profile for that is also called "flood". Later
links count from the flood, so this module also has its timeline: the broker's fault is healed
(*released*), Kafka answers again, and the backlog drains.
"""

from collections.abc import Sequence
from typing import Any

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.links.link_numbers import FLOOD_LINK, KAFKA_LINK
from lab.checkers.log_backlog import BACKLOG_SUSTAINED_S, LogBacklog
from lab.checkers.periods import Period
from lab.checkers.result import Link, LinkResult, Measurement, find_result
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    first_crossing,
    has_enough_samples,
    peak_after_steady,
    peak_value,
    recovery_time_s,
    samples_after_steady,
    steady_range,
    without_spikes,
)
from lab.faults.effects import Effect
from lab.history.history import Event, History, Sample

RATE_GROWTH_FACTOR = 3
LINES_PER_S_MIN = 100
"""A flood ships this multiple of the steady rate's p99, and at least this many per second."""
RATE_SUSTAINED_S = 1
"""A high rate must last, because catching up after a short stall triples it for one sample."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if the backlog, or the rate of shipped lines, is far above its steady range."""
    backlog = LogBacklog.from_history(history, times)
    steady_sizes = steady_range(backlog.samples, times)
    later_sizes = samples_after_steady(backlog.samples, times)
    peak_bytes = peak_value(later_sizes)
    if steady_sizes is None or peak_bytes is None:
        return LINK.result("unknown", "too few log_backlog_bytes samples")

    evidence = _collect_evidence(history, times, backlog)
    measurement = Measurement(LINK, steady_sizes, peak_bytes, evidence)

    first_large_sample = first_crossing(later_sizes, backlog.threshold_bytes, BACKLOG_SUSTAINED_S)
    first_fast_sample = _first_high_rate(history, times)
    crossings = [sample for sample in (first_large_sample, first_fast_sample) if sample]
    if crossings:
        fired_at_s = min(sample.at_s for sample in crossings)
        # Starved nodes keep a backlog a little above the normal one, which is no flood.
        lasting_sizes = without_spikes(later_sizes, backlog.threshold_bytes)
        small_since_s = recovery_time_s(lasting_sizes, backlog.threshold_bytes, fired_at_s)
        recovered_at_s = None if small_since_s is None else backlog.drained_at_s(small_since_s)
        measurement.evidence["behind_s"] = backlog.time_behind_s(fired_at_s)
        reason = (
            f"the backlog reached {_format_bytes(peak_bytes)}; "
            f"in the steady state it was {_format_bytes(steady_sizes.high, decimals=1)}"
        )
        return measurement.fired(reason, fired_at_s, recovered_at_s)

    if not has_enough_samples(later_sizes):
        return measurement.unknown("more than half of the backlog samples are missing")

    threshold = _format_bytes(backlog.threshold_bytes)
    if peak_bytes >= backlog.threshold_bytes:
        reason = f"the backlog was above {threshold} for less than {BACKLOG_SUSTAINED_S} s"
        return measurement.quiet(reason)
    return measurement.quiet(f"the backlog stayed below {threshold}")


def _first_high_rate(history: History, times: RunTimes) -> Sample | None:
    rates = history.samples("shipped_lines_per_s")
    steady_rate = steady_range(rates, times)
    if steady_rate is None:
        return None

    flood_rate = max(RATE_GROWTH_FACTOR * steady_rate.high, LINES_PER_S_MIN)
    return first_crossing(samples_after_steady(rates, times), flood_rate, RATE_SUSTAINED_S)


def _collect_evidence(history: History, times: RunTimes, backlog: LogBacklog) -> dict[str, Any]:
    rates = history.samples("shipped_lines_per_s")
    steady_rate = steady_range(rates, times)

    evidence = {
        "backlog_bound_bytes": backlog.threshold_bytes,
        "backlog_growth_bytes_per_s": backlog.final_growth_bytes_per_s(),
        "shipped_lines_per_s_steady": steady_rate.model_dump() if steady_rate else None,
        "shipped_lines_per_s_peak": peak_after_steady(rates, times),
    }
    flood_begin_s = flood_at_s(history, times)
    if flood_begin_s is not None:
        evidence["flood_at_s"] = flood_begin_s
    return evidence


def _format_bytes(size_bytes: float, decimals: int = 0) -> str:
    """Format a size in the largest unit that leaves two digits, such as "9,000 kB" or "12 MB"."""
    for factor, unit in ((1e9, "GB"), (1e6, "MB")):
        if size_bytes >= 10 * factor:
            return f"{size_bytes / factor:,.{decimals}f} {unit}"
    return f"{size_bytes / 1e3:,.{decimals}f} kB"


def growth_bytes_per_s(links: Sequence[LinkResult]) -> float | None:
    """Return the backlog's final trend from the links' results: 0 for noise, None if unknown."""
    return find_result(links, LINK.number).evidence.get("backlog_growth_bytes_per_s")


def threshold_bytes(links: Sequence[LinkResult]) -> float:
    """Return the size of the backlog that fires this link, from the results of the links."""
    return float(find_result(links, LINK.number).evidence["backlog_bound_bytes"])


# When the flood began and ended


def broker_heal_events(history: History) -> list[Event]:
    """Return the events that heal a fault of the broker."""
    heal_seqs = {fault.heal_seq for fault in history.faults_with(Effect.KAFKA_AWAY)}
    return [event for event in history.events_of("fault") if event.seq in heal_seqs]


def broker_release_s(history: History, times: RunTimes) -> float | None:
    """Return when the broker's last fault was healed, if any was."""
    heals = broker_heal_events(history)
    if not heals or times.release_s is None:
        return None
    # A release that begins at 90 s and logs its heal at 92 s counts from 90 s. But if the run's
    # last release is that of another fault at 150 s, only the 92 s are known.
    return min(times.release_s, heals[-1].at_s)


def flood_at_s(history: History, times: RunTimes) -> float | None:
    """Return when Kafka answered again after an outage, unless a synthetic burst is the flood."""
    released_s = broker_release_s(history, times)
    if released_s is None or has_burst(history):
        return None
    return answered_at_s(history, released_s)


def has_burst(history: History) -> bool:
    """Return whether the load generator (Locust) ran its profile for a burst of log lines."""
    return history.first_event("locust", profile="flood") is not None


def burst_end_s(times: RunTimes) -> float:
    """Return when the burst ended, in a run that `has_burst`."""
    return times.flood_end_s or times.end_s


def flood_period_s(history: History, times: RunTimes) -> Period | None:
    """Return the time from Kafka's return, or from a burst, until the backlog had drained.

    If it never drained, the flood lasts until the end of the run. An outage whose backlog stayed
    below the link's threshold has no flood.
    """
    if burst := history.first_event("locust", profile="flood", change="start"):
        return burst.at_s, _drained_at_s(history, times, since_s=burst_end_s(times))

    begin_s = flood_at_s(history, times)
    if begin_s is None or check(history, times).status != "fired":
        return None
    return begin_s, _drained_at_s(history, times, since_s=begin_s)


def _drained_at_s(history: History, times: RunTimes, since_s: float) -> float:
    return LogBacklog.from_history(history, times).drained_at_s(since_s) or times.end_s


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
