"""Link 1: logs pile up while the broker is down, then flood it."""

import itertools
from statistics import fmean

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import after, back_for_good, first_reached, peak, read, seen_enough, steady, steady_range, values
from lab.faults.table import FAULTS
from lab.history.history import Event, History, Sample

LINE_BYTES = 200
"""Approximate size of a log line."""
BACKLOG_TIMES = 10
"""Multiple of the steady backlog that fires the link. Chosen: normal batches double it easily; ten times is a queue."""
BACKLOG_S = 10
"""Minimum backlog in seconds of steady shipping. Chosen: a stalled host catches up in 2-5 s."""
BACKLOG_BYTES_MIN = 20_000
"""Minimum backlog in bytes, for almost idle loggers. Chosen: 100 lines."""
BACKLOG_SUSTAINED_S = 3
"""Minimum duration in seconds. Chosen: more than one sample."""
RATE_TIMES = 3
RATE_MIN = 100
"""Limits for lines per second. Chosen: catching up after a short stall triples the rate for one sample."""
RATE_SUSTAINED_S = 1


def check(history: History, times: RunTimes) -> LinkResult:
    """Fires when the backlog or the rate of lines that reach the broker is far above the steady range."""
    backlog = total_backlog(history)
    shipped = read(history, "shipped_lines_per_s")
    usual, usual_rate = steady_range(backlog, times), steady_range(shipped, times)
    later = after(backlog, times)
    if usual is None or not values(later):
        return LINK.result("unknown", "too few log_backlog_bytes samples")
    bound = backlog_bound(fmean(values(steady(backlog, times))), fmean(values(steady(shipped, times)) or [0.0]))
    evidence = {
        "backlog_bound_bytes": bound,
        "shipped_lines_per_s_steady": usual_rate.model_dump() if usual_rate else None,
        "shipped_lines_per_s_peak": peak(after(shipped, times)),
    }
    if (released_s := flood_at_s(history, times)) is not None:
        evidence["flood_at_s"] = released_s
    common = {"steady": usual, "peak": peak(later), "evidence": evidence}
    flood = first_reached(after(shipped, times), max(RATE_TIMES * usual_rate.high, RATE_MIN), RATE_SUSTAINED_S) if usual_rate else None
    onsets = [onset[0] for onset in (first_reached(later, bound, BACKLOG_SUSTAINED_S), flood) if onset]
    if onsets:
        reason = f"the backlog reached {(peak(later) or 0) / 1000:,.0f} kB; in the steady state it was {usual.high / 1000:,.1f} kB"
        back_s = back_for_good(later, max(2 * usual.high, bound / 5), min(onsets))
        return LINK.result("fired", reason, fired_at_s=min(onsets), recovered_at_s=back_s, **common)
    if not seen_enough(later):
        return LINK.result("unknown", "more than half of the backlog samples are missing", **common)
    return LINK.result("quiet", f"the backlog stayed below {bound / 1000:,.0f} kB", **common)


def kafka_healed(history: History) -> list[Event]:
    """The events that end a fault of Kafka's."""
    healed = (event for event in history.of("fault") if event["change"] == "healed")
    return [event for event in healed if event["fault"] in FAULTS and FAULTS[event["fault"]].target == "broker"]


def flood_at_s(history: History, times: RunTimes) -> float | None:
    """When Kafka answered again, if the flood is nothing but the backlog of its outage; None if the load generator has ordered a flood."""
    if not kafka_healed(history) or times.release_s is None or history.first("locust", profile="flood") is not None:
        return None
    return answered_at_s(history, times.release_s)


def backlog_bound(steady_bytes: float, shipped_lines_per_s: float) -> float:
    """Backlog in bytes that counts as piling up, computed from the means of the steady state.

    Means, because loggers that send at the same time make single samples vary between nothing and twice the usual.
    """
    return max(BACKLOG_TIMES * steady_bytes, BACKLOG_S * shipped_lines_per_s * LINE_BYTES, BACKLOG_BYTES_MIN)


def total_backlog(history: History) -> list[Sample]:
    """Bytes on all nodes at each sample; missing while any node is missing."""
    newest = {node: Sample(0.0, None) for node in history.targets("log_backlog_bytes")}
    total = []
    for at_s, points in itertools.groupby(read(history, "log_backlog_bytes"), key=lambda point: point.at_s):
        newest |= {point.target: point for point in points}
        present = values(newest.values())
        total.append(Sample(at_s, sum(present) if len(present) == len(newest) else None, "a node is missing"))
    return total


LINK = Link(
    number=1,
    title="Logs pile up, then flood",
    short="log flood",
    measure="log bytes on all nodes that have not reached the broker yet",
    unit="B",
    causes=(0,),
    shown_by=("log_backlog_bytes", "shipped_lines_per_s"),
    check=check,
    describe=None,
)
