"""Counts the lines of one scenario and one output of a shipper, and tells lost ones from late ones.

Besides its counted lines, the scenario's first pod keeps writing *heartbeats*. Once a heartbeat
arrives that was written after all counted lines, the shipper has *caught up*, and has passed any
line that is still missing. If nothing at all arrives for long, the shipper is *stuck*. A *baseline*
is what a config's sampler drops without any fault, and *tallies* count the written lines by pod.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from lab.logs.arrivals import LineArrivals
from lab.logs.deployment import RateLimit
from lab.logs.destinations.servers import LINE_BYTES_MAX
from lab.logs.filtering import Baseline, rate_limited, sampler_baseline
from lab.shippers.results import Count
from lab.shippers.scenarios.context import HEARTBEATS_PER_S
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX

QUIET_S = 10.0
"""Lines are still coming if one has arrived within this time, plus the shipper's flush interval."""
STUCK_S = 45.0
"""A shipper that sends nothing for this long, plus its flush interval, is stuck, unless its config
pauses longer between retries."""
REPEATING_S = 2.0
"""Duplicates are still coming if one has arrived within this time."""
RATE_PERIOD_S = 2.0
"""The rate of the lines is measured over this time, which has ten writes."""


@dataclass(slots=True)
class _WritingPeriod:
    """Holds the lines that were written in a period of about `RATE_PERIOD_S`."""

    lines: int
    seconds: float


@dataclass(slots=True)
class _SortedLines:
    """Counts the written lines by fate. `absent` ones did not arrive; the rest is as in `Count`."""

    whole: int = 0
    cut: int = 0
    absent: int = 0
    excused: int = 0


@dataclass(slots=True)
class ScenarioCount:
    """Follows what arrives from one output of a shipper in one scenario.

    Call `update` after each read of the destination.

    Args:
        arrivals: the output's lines.
        pods: the scenario's pods. Only the first one is not deleted, and its heartbeats count.
        line_bytes: the sizes of the first pod's long lines, by their numbers.
        flush_s: the longest time for which the shipper's config holds a line back.
        samples: whether the config may have a sampler. A filter by a condition excuses nothing,
            because all lines have the same text.
        rate_limit: the config's limit on the rate of lines.
        line_bytes_max: the longest line that the destination takes.
        rejected: the numbers of the first pod's other lines that the destination never takes.
    """

    arrivals: LineArrivals
    pods: Sequence[str]
    line_bytes: Mapping[int, int] = field(default_factory=dict)
    flush_s: float = 0.0
    samples: bool = False
    rate_limit: RateLimit | None = None
    line_bytes_max: int = LINE_BYTES_MAX
    rejected: Collection[int] = ()

    # What the pods have written.
    _written: dict[str, int] = field(default_factory=dict)
    _writing_periods: list[_WritingPeriod] = field(default_factory=list)
    _heartbeat_to_pass: int = 0
    _updated_s: float | None = None

    # What has arrived, and when the last of its kind did.
    _arrived_lines: int = 0
    _arrived_heartbeats: int = 0
    _duplicates: int = 0
    _line_arrived_s: float = 0.0
    _anything_arrived_s: float = 0.0
    _duplicate_arrived_s: float = -REPEATING_S

    _retry_pause_s: float = 0.0

    @property
    def written(self) -> int:
        return sum(self._written.values())

    @property
    def arrived(self) -> int:
        """Return the distinct lines that have arrived."""
        return sum(self.arrivals.distinct[pod] for pod in self.pods)

    @property
    def has_caught_up(self) -> bool:
        """Return whether a heartbeat has arrived that was written after all counted lines."""
        return self.arrivals.highest_number(self._heartbeat_stream) > self._heartbeat_to_pass

    def since_last_line_s(self, now_s: float) -> float:
        return now_s - self._line_arrived_s

    def is_repeating(self, now_s: float) -> bool:
        return now_s - self._duplicate_arrived_s < REPEATING_S

    def update(self, tallies: Mapping[str, int], now_s: float) -> None:
        """Note what has been written and what has arrived by now."""
        self._update_written(tallies, now_s)
        self._update_arrived(now_s)

    def begin_wait(self, tallies: Mapping[str, int], now_s: float, retry_pause_s: float) -> None:
        """Note that the scenario and its fault are over.

        Silence counts from now, and only a later heartbeat shows a recovery.
        """
        self._retry_pause_s = retry_pause_s
        self._heartbeat_to_pass = tallies.get(self._heartbeat_stream, 0)
        self._anything_arrived_s = now_s

    def baseline(self) -> Baseline:
        """Return what the config's sampler has left out here, once the shipper has caught up."""
        if self.samples and self.has_caught_up:
            return sampler_baseline(self.written, self._gap_lengths())
        return Baseline()

    def count(self, baseline: Baseline, now_s: float, wait_s: float) -> Count:
        """Return the count as it stands, given a sampler's baseline and the planned wait."""
        lines = self._classify_lines()
        filtered = self._filtered(baseline) if lines.absent else 0
        unexplained = lines.absent - filtered

        # Of the lines that the shipper has not passed, a filter would have kept its usual share.
        kept_share = 1 - filtered / max(1, self.written)
        never_arrived = min(unexplained, round(self._unpassed_lines() * kept_share))

        stuck_after_s = min(wait_s, max(STUCK_S, self._retry_pause_s) + self.flush_s)
        stuck = now_s - self._anything_arrived_s >= stuck_after_s
        is_coming = self.since_last_line_s(now_s) < QUIET_S + self.flush_s
        may_be_late = not self.has_caught_up or (unexplained + lines.cut > 0 and is_coming)

        gaps = self._gaps_of(self.pods[0]) if lines.absent else []
        longest_gap = max(gaps, key=len, default=range(1, 1))
        return Count(
            written=self.written,
            whole=lines.whole,
            cut=lines.cut,
            filtered=filtered,
            lost=unexplained - never_arrived,
            never_arrived=never_arrived,
            excused=lines.excused,
            duplicates=self._count_duplicates(),
            stuck=stuck,
            still_arriving=may_be_late and not stuck,
            joined=sum(len(self.arrivals.joined[pod]) for pod in self.pods),
            longest_gap=len(longest_gap),
            lines_before_gap=longest_gap.start - 1,
        )

    @property
    def _heartbeat_stream(self) -> str:
        return self.pods[0] + HEARTBEAT_SUFFIX

    @property
    def _undeliverable(self) -> list[int]:
        """Return the numbers of the first pod's lines that the destination never takes."""
        too_long = [
            number for number, size in self.line_bytes.items() if size > self.line_bytes_max
        ]
        return [*self.rejected, *too_long]

    def _undeliverable_of(self, pod: str, written: int) -> set[int]:
        if pod != self.pods[0]:
            return set()
        return {number for number in self._undeliverable if number <= written}

    def _count_duplicates(self) -> int:
        return sum(self.arrivals.repeated[pod] for pod in self.pods)

    def _update_written(self, tallies: Mapping[str, int], now_s: float) -> None:
        written_before = self.written
        written = {pod: tallies.get(pod, 0) for pod in self.pods}
        if written != self._written:
            self._written = written
            self._heartbeat_to_pass = tallies.get(self._heartbeat_stream, 0)

        if self.written > written_before and self._updated_s is not None:
            self._add_writing(self.written - written_before, now_s - self._updated_s)
        self._updated_s = now_s

    def _add_writing(self, lines: int, seconds: float) -> None:
        periods = self._writing_periods
        if periods and periods[-1].seconds < RATE_PERIOD_S:
            periods[-1].lines += lines
            periods[-1].seconds += seconds
        else:
            periods.append(_WritingPeriod(lines, seconds))

    def _update_arrived(self, now_s: float) -> None:
        lines = self.arrived
        heartbeats = self.arrivals.distinct[self._heartbeat_stream]
        if lines > self._arrived_lines:
            self._line_arrived_s = now_s
        if lines > self._arrived_lines or heartbeats > self._arrived_heartbeats:
            self._anything_arrived_s = now_s
        self._arrived_lines = lines
        self._arrived_heartbeats = heartbeats

        duplicates = self._count_duplicates()
        if duplicates > self._duplicates:
            self._duplicates = duplicates
            self._duplicate_arrived_s = now_s

    def _classify_lines(self) -> _SortedLines:
        total = _SortedLines()
        for pod, written in self._written.items():
            seen = self.arrivals.seen.get(pod, bytearray(b"\1"))
            # Byte N of `seen` is 1 if line N has arrived. Byte 0 is a placeholder.
            arrived = seen.count(1, 1, written + 1)
            cut = {number for number in self.arrivals.cut[pod] if number <= written}
            undeliverable = self._undeliverable_of(pod, written)
            # The number may lie beyond the end of `seen`.
            absent_undeliverable = sum(
                seen[number : number + 1] != b"\1" for number in undeliverable
            )

            total.whole += arrived - len(cut)
            total.cut += len(cut - undeliverable)
            total.absent += written - arrived - absent_undeliverable
            total.excused += absent_undeliverable + len(cut & undeliverable)
        return total

    def _filtered(self, baseline: Baseline) -> int:
        """Return the absent lines that the config's sampler or rate limit explains."""
        if not baseline.missing and self.rate_limit is None:
            return 0
        gaps = self._gap_lengths()
        return max(self._rate_limited(gaps), baseline.sampled_out(self.written, gaps))

    def _rate_limited(self, gaps: Sequence[int]) -> int:
        limit = self.rate_limit
        if limit is None:
            return 0

        # Only the periods above the limit count, because slow ones earn no credit for later.
        fast_s = 0.0
        slow_lines = 0
        for period in self._writing_periods:
            if period.lines > (limit.lines_per_s - HEARTBEATS_PER_S) * period.seconds:
                fast_s += period.seconds
            else:
                slow_lines += period.lines
        return rate_limited(limit, self.written - slow_lines, fast_s, HEARTBEATS_PER_S, gaps)

    def _gap_lengths(self) -> list[int]:
        return [len(gap) for pod in self._written for gap in self._gaps_of(pod)]

    def _gaps_of(self, pod: str) -> list[range]:
        """Return each run of a pod's lines that have not arrived, without undeliverable lines."""
        written = self._written.get(pod, 0)
        seen = self.arrivals.seen.get(pod, bytearray(b"\1"))[: written + 1].ljust(
            written + 1, b"\0"
        )
        for number in self._undeliverable_of(pod, written):
            seen[number] = 1
        return [range(*gap.span()) for gap in re.finditer(rb"\0+", seen)]

    def _unpassed_lines(self) -> int:
        """Count the first pod's lines after its last arrival, or 0 if the shipper has caught up."""
        if self.has_caught_up:
            return 0

        written = self._written.get(self.pods[0], 0)
        highest = self.arrivals.highest_number(self.pods[0])
        undeliverable = sum(highest < number <= written for number in self._undeliverable)
        return max(0, written - highest) - undeliverable
