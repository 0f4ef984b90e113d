"""Lays out the overview's bars of requests: the share that failed, and the share that was slow."""

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from lab.checkers.series import Series
from lab.core.formatting import number, offset
from lab.report.run.chain import TimeAxis
from lab.report.run.strips import State, Strip, StripPart, period_parts, sampled_periods

REQUEST_BARS = 100
"""The axis is divided into this many bars of requests, which leaves each 3 pixels on a phone."""
SLOW_FACTOR = 10
SLOW_MS_MIN = 100.0
"""Chosen: an answer is slow at ten times the steady p99, but not before a user can notice it."""


class SlowRequests(NamedTuple):
    """Holds the latency of each request in milliseconds, and the latency that counts as slow."""

    latencies: Series
    slow_ms: float


def slow_latency_ms(steady_ms_p99: float) -> float:
    """Return the latency from which an answer is slow."""
    return max(SLOW_FACTOR * steady_ms_p99, SLOW_MS_MIN)


def request_bars(
    failures: Series, time: TimeAxis, until_s: float, slow: SlowRequests | None = None
) -> Strip:
    """Return the strip of requests. In `failures`, a request that failed has the value 1."""
    background = sampled_periods(failures, lambda _: State("up", "requests"), until_s)
    parts = period_parts(background, time)

    if slow:
        flags = [(each.at_s, (each.value or 0) >= slow.slow_ms) for each in slow.latencies]
        parts += _bars(flags, time, "slow", f"took {number(slow.slow_ms, 'ms')} or more")
    parts += _bars([(each.at_s, bool(each.value)) for each in failures], time, "down", "failed")
    return Strip("", parts)


def _bars(
    flags: Sequence[tuple[float, bool]], time: TimeAxis, tone: str, verb: str
) -> list[StripPart]:
    """Return a bar for each part of the axis with flagged requests. Its height is their share."""
    width = 100 / REQUEST_BARS
    flags_by_x = defaultdict(list)
    for at_s, is_flagged in flags:
        x = time.percent_at(at_s) // width * width
        flags_by_x[min(x, 100 - width)].append((at_s, is_flagged))

    bars = []
    for x, sent in flags_by_x.items():
        if count := sum(is_flagged for _, is_flagged in sent):
            first_s, _ = sent[0]
            tooltip = f"{count:,} of {len(sent):,} {verb} at {offset(first_s - time.origin_s)}"
            bars.append(StripPart(tone, tooltip, x, width, round(100 * count / len(sent), 1)))
    return bars
