"""Counts the lines of one scenario and one output of a shipper, and decides how long to wait for late ones."""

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
"""A shipper that sends nothing for this long, plus its flush interval, is stuck, unless its config pauses longer between retries."""
REPEATING_S = 2.0
"""Duplicates are still coming if one has arrived within this time."""
RATE_PERIOD_S = 2.0
"""The rate of the lines is measured over this time, which has ten writes."""


@dataclass(slots=True)
class ScenarioCount:
    """Follows what arrives from one output of a shipper in one scenario. Call `update` after each read of the destination.

    Args:
        arrivals: the output's lines.
        pods: the scenario's pods. Only the first one is not deleted, and its heartbeats show whether the shipper still sends.
        line_bytes: the sizes of the first pod's long lines, by their numbers.
        flush_s: the longest time for which the shipper's config holds a line back.
        samples: whether the config may have a sampler. A filter by a condition excuses nothing, because all lines have the same text.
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
    _retry_pause_s: float = 0.0
    _writing_periods: list[tuple[int, float]] = field(default_factory=list)
    _duplicates: int = 0
    _duplicate_arrived_s: float = -REPEATING_S
    _updated_s: float | None = None
    _written: dict[str, int] = field(default_factory=dict)
    _last_heartbeat: int = 0
    _heartbeats: int = 0
    _lines: int = 0
    _line_arrived_s: float = 0.0
    _anything_arrived_s: float = 0.0

    @property
    def written(self) -> int:
        """Return the lines that the pods have written."""
        return sum(self._written.values())

    @property
    def arrived(self) -> int:
        """Return the distinct lines that have arrived."""
        return sum(self.arrivals.distinct[pod] for pod in self.pods)

    @property
    def has_caught_up(self) -> bool:
        """Return whether a heartbeat has arrived that was written after all counted lines."""
        return self.arrivals.highest_number(self._heartbeat) > self._last_heartbeat

    def since_last_line_s(self, now_s: float) -> float:
        """Return the time since a counted line last arrived."""
        return now_s - self._line_arrived_s

    def is_repeating(self, now_s: float) -> bool:
        """Return whether duplicates are still coming."""
        return now_s - self._duplicate_arrived_s < REPEATING_S

    @property
    def _undeliverable(self) -> list[int]:
        return [*self.rejected, *(number for number, size in self.line_bytes.items() if size > self.line_bytes_max)]

    @property
    def _heartbeat(self) -> str:
        return self.pods[0] + HEARTBEAT_SUFFIX

    def update(self, tallies: Mapping[str, int], now_s: float) -> None:
        """Note what has been written and what has arrived by now."""
        written_before = self.written
        if (written := {pod: tallies.get(pod, 0) for pod in self.pods}) != self._written:
            self._written, self._last_heartbeat = written, tallies.get(self._heartbeat, 0)
        if self.written > written_before and self._updated_s is not None:
            self._add_writing(self.written - written_before, now_s - self._updated_s)
        self._updated_s = now_s
        lines, heartbeats = self.arrived, self.arrivals.distinct[self._heartbeat]
        if lines > self._lines:
            self._line_arrived_s = now_s
        if lines > self._lines or heartbeats > self._heartbeats:
            self._anything_arrived_s = now_s
        self._lines, self._heartbeats = lines, heartbeats
        if (duplicates := sum(self.arrivals.repeated[pod] for pod in self.pods)) > self._duplicates:
            self._duplicates, self._duplicate_arrived_s = duplicates, now_s

    def begin_wait(self, tallies: Mapping[str, int], now_s: float, retry_pause_s: float) -> None:
        """Note that the scenario and its fault are over. Silence counts from now, and only a later heartbeat shows a recovery."""
        self._retry_pause_s = retry_pause_s
        self._last_heartbeat = tallies.get(self._heartbeat, 0)
        self._anything_arrived_s = now_s

    def baseline(self) -> Baseline:
        """Return what the config's sampler has left out in this scenario, once the shipper has caught up."""
        return sampler_baseline(self.written, self._gaps()) if self.samples and self.has_caught_up else Baseline()

    def count(self, baseline: Baseline, now_s: float, wait_s: float) -> Count:
        """Return the count as it stands. `baseline` is the share of a sampler, and `wait_s` the planned wait for late lines."""
        first = self.pods[0]
        whole = cut = absent = excused = 0
        for pod, written in self._written.items():
            seen, cut_lines = self.arrivals.seen.get(pod, bytearray(b"\1")), self.arrivals.cut[pod]
            undeliverable = {number for number in self._undeliverable if pod == first and number <= written}
            arrived = seen.count(1, 1, written + 1)
            cut_here = {number for number in cut_lines if number <= written}
            absent_undeliverable = sum(seen[number : number + 1] != b"\1" for number in undeliverable)
            whole += arrived - len(cut_here)
            cut += len(cut_here - undeliverable)
            absent += written - arrived - absent_undeliverable
            excused += absent_undeliverable + len(cut_here & undeliverable)
        stuck = now_s - self._anything_arrived_s >= min(wait_s, max(STUCK_S, self._retry_pause_s) + self.flush_s)
        filtered = self._filtered(baseline) if absent else 0
        never_arrived = min(absent - filtered, round(self._unpassed_lines() * (1 - filtered / max(1, self.written))))
        missing = absent - filtered + cut
        is_coming = self.since_last_line_s(now_s) < QUIET_S + self.flush_s
        longest_gap = max(self._gaps_of(first) if absent else (), key=len, default=range(1, 1))
        return Count(
            written=self.written,
            whole=whole,
            cut=cut,
            filtered=filtered,
            lost=absent - filtered - never_arrived,
            never_arrived=never_arrived,
            excused=excused,
            duplicates=sum(self.arrivals.repeated[pod] for pod in self.pods),
            stuck=stuck,
            still_arriving=not stuck and (not self.has_caught_up or (missing > 0 and is_coming)),
            joined=sum(len(self.arrivals.joined[pod]) for pod in self.pods),
            longest_gap=len(longest_gap),
            lines_before_gap=longest_gap.start - 1,
        )

    def _filtered(self, baseline: Baseline) -> int:
        if not baseline.missing and self.rate_limit is None:
            return 0
        gaps = self._gaps()
        return max(self._rate_limited(gaps), baseline.sampled_out(self.written, gaps))

    def _add_writing(self, lines: int, seconds: float) -> None:
        periods = self._writing_periods
        lines_before, seconds_before = periods.pop() if periods and periods[-1][1] < RATE_PERIOD_S else (0, 0.0)
        periods.append((lines_before + lines, seconds_before + seconds))

    def _rate_limited(self, gaps: Sequence[int]) -> int:
        """Return the lines that the config's limit explains. Only the periods above it count, since slow ones save nothing up."""
        if (limit := self.rate_limit) is None:
            return 0
        fast = [(lines, seconds) for lines, seconds in self._writing_periods if lines > (limit.lines_per_s - HEARTBEATS_PER_S) * seconds]
        slow_lines = sum(lines for lines, _ in self._writing_periods) - sum(lines for lines, _ in fast)
        return rate_limited(limit, self.written - slow_lines, sum(seconds for _, seconds in fast), HEARTBEATS_PER_S, gaps)

    def _gaps(self) -> list[int]:
        return [len(gap) for pod in self._written for gap in self._gaps_of(pod)]

    def _gaps_of(self, pod: str) -> list[range]:
        """Return the numbers in each run of a pod's lines that have not arrived, without those that the destination never takes."""
        written = self._written.get(pod, 0)
        seen = self.arrivals.seen.get(pod, bytearray(b"\1"))[: written + 1].ljust(written + 1, b"\0")
        for number in (number for number in self._undeliverable if pod == self.pods[0] and number <= written):
            seen[number] = 1
        return [range(*gap.span()) for gap in re.finditer(rb"\0+", seen)]

    def _unpassed_lines(self) -> int:
        """Return the lines of the remaining pod after the last one that arrived, unless a later heartbeat shows that they were skipped."""
        if self.has_caught_up:
            return 0
        written, highest = self._written.get(self.pods[0], 0), self.arrivals.highest_number(self.pods[0])
        return max(0, written - highest) - sum(highest < number <= written for number in self._undeliverable)
