"""Counts the lines that one output of a log shipper delivers, and tells lost lines from late ones.

Besides its counted lines, the scenario's first pod keeps writing *heartbeats*. Once a heartbeat
arrives that was written after all counted lines, the shipper has *caught up*: it has skipped any
line that is still missing. If nothing at all arrives for long, the shipper is *stuck*.
A pod's counted lines form one *stream*, and its heartbeats another.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from lab.logs.arrivals import LineArrivals
from lab.logs.deployment import RateLimit
from lab.logs.destinations.servers import LINE_BYTES_MAX
from lab.logs.filtering import Baseline, rate_limited, sampler_baseline
from lab.shippers.results import Count
from lab.shippers.run.pod_lines import PodLines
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
class _Total:
    """Follows a number that grows, and remembers when it last did."""

    value: int = 0
    grew_s: float = 0.0

    def update(self, value: int, now_s: float) -> None:
        if value > self.value:
            self.grew_s = now_s
        self.value = value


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

    # What the pods have written. `_heartbeat_at_end` is the number of the last heartbeat that was
    # written before the counted lines or the scenario ended.
    _written: dict[str, int] = field(default_factory=dict)
    _writing_periods: list[_WritingPeriod] = field(default_factory=list)
    _heartbeat_at_end: int = 0
    _updated_s: float | None = None

    # What has arrived.
    _lines: _Total = field(default_factory=_Total)
    _heartbeats: _Total = field(default_factory=_Total)
    _duplicates: _Total = field(default_factory=_Total)

    _wait_began_s: float = 0.0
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
        return self.arrivals.highest_number(self._heartbeat_stream) > self._heartbeat_at_end

    def since_last_line_s(self, now_s: float) -> float:
        return now_s - self._lines.grew_s

    def is_repeating(self, now_s: float) -> bool:
        return self._duplicates.value > 0 and now_s - self._duplicates.grew_s < REPEATING_S

    def update(self, tallies: Mapping[str, int], now_s: float) -> None:
        """Note what has arrived by now. `tallies` has the number of written lines, by stream."""
        self._update_written(tallies, now_s)
        self._lines.update(self.arrived, now_s)
        self._heartbeats.update(self.arrivals.distinct[self._heartbeat_stream], now_s)
        self._duplicates.update(self._count_duplicates(), now_s)

    def begin_wait(self, tallies: Mapping[str, int], now_s: float, retry_pause_s: float) -> None:
        """Note that the scenario and its fault are over.

        Silence counts from now, and only a later heartbeat shows a recovery.
        """
        self._retry_pause_s = retry_pause_s
        self._heartbeat_at_end = tallies.get(self._heartbeat_stream, 0)
        self._wait_began_s = now_s

    def baseline(self) -> Baseline:
        """Return what the config's sampler has left out here, once the shipper has caught up."""
        if self.samples and self.has_caught_up:
            return sampler_baseline(self.written, self._gap_lengths())
        return Baseline()

    def count(self, baseline: Baseline, now_s: float, wait_s: float) -> Count:
        """Return the present count.

        `baseline` is what the config's sampler drops without a fault. `wait_s` is the planned wait.
        """
        pods = [self._lines_of(pod) for pod in self.pods]
        first_pod = pods[0]
        cut = sum(lines.cut for lines in pods)
        absent = sum(lines.absent for lines in pods)
        filtered = self._filtered(baseline) if absent else 0
        unexplained = absent - filtered

        never_arrived = 0
        if not self.has_caught_up:
            # Of the lines that the shipper has not reached, a filter would keep its usual share.
            kept_share = 1 - filtered / max(1, self.written)
            never_arrived = min(unexplained, round(first_pod.absent_at_end() * kept_share))

        stuck = self._is_stuck(now_s, wait_s)
        is_coming = self.since_last_line_s(now_s) < QUIET_S + self.flush_s
        may_be_late = not self.has_caught_up or (unexplained + cut > 0 and is_coming)

        gaps = first_pod.gaps() if absent else []
        longest_gap = max(gaps, key=len, default=None)
        return Count(
            written=self.written,
            whole=sum(lines.whole for lines in pods),
            cut=cut,
            filtered=filtered,
            lost=unexplained - never_arrived,
            never_arrived=never_arrived,
            excused=sum(lines.excused for lines in pods),
            duplicates=self._count_duplicates(),
            stuck=stuck,
            still_arriving=may_be_late and not stuck,
            joined=sum(len(self.arrivals.joined[pod]) for pod in self.pods),
            longest_gap=len(longest_gap) if longest_gap else 0,
            lines_before_gap=longest_gap.start - 1 if longest_gap else 0,
        )

    @property
    def _heartbeat_stream(self) -> str:
        return self.pods[0] + HEARTBEAT_SUFFIX

    def _is_stuck(self, now_s: float, wait_s: float) -> bool:
        silent_since_s = max(self._wait_began_s, self._lines.grew_s, self._heartbeats.grew_s)
        silence_s_max = max(STUCK_S, self._retry_pause_s) + self.flush_s
        return now_s - silent_since_s >= min(wait_s, silence_s_max)

    def _lines_of(self, pod: str) -> PodLines:
        undeliverable = []
        if pod == self.pods[0]:
            sizes = self.line_bytes
            too_long = [number for number in sizes if sizes[number] > self.line_bytes_max]
            undeliverable = [*self.rejected, *too_long]
        return PodLines(self.arrivals, pod, self._written.get(pod, 0), undeliverable)

    def _count_duplicates(self) -> int:
        return sum(self.arrivals.repeated[pod] for pod in self.pods)

    def _update_written(self, tallies: Mapping[str, int], now_s: float) -> None:
        written_before = self.written
        written = {pod: tallies.get(pod, 0) for pod in self.pods}
        if written != self._written:
            self._written = written
            self._heartbeat_at_end = tallies.get(self._heartbeat_stream, 0)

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

        # A limit drops lines only while the pods write too fast. The heartbeats share the limit.
        fast_s = 0.0
        slow_lines = 0
        for period in self._writing_periods:
            if period.lines > (limit.lines_per_s - HEARTBEATS_PER_S) * period.seconds:
                fast_s += period.seconds
            else:
                slow_lines += period.lines
        return rate_limited(limit, self.written - slow_lines, fast_s, HEARTBEATS_PER_S, gaps)

    def _gap_lengths(self) -> list[int]:
        return [len(gap) for pod in self.pods for gap in self._lines_of(pod).gaps()]
