"""Counts the lines that one output of a log shipper delivers, and tells lost lines from late ones.

Besides its counted lines, the scenario's first pod keeps writing *heartbeats*. Once a heartbeat
arrives that was written after all counted lines, the shipper has *caught up*: it has skipped any
line that is still missing. If nothing at all arrives for long, the shipper is *stuck*.
A pod's counted lines form one *stream*, and its heartbeats another.

A line of which nothing has arrived is *absent*, and there are three possible reasons:

    absent = filtered on purpose + not reached by the shipper + lost
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from lab.deployments.destinations.servers import LINE_BYTES_MAX
from lab.logs.arrivals import LineArrivals
from lab.logs.filtering import Baseline, RateLimit, rate_limited, sampler_baseline
from lab.shippers.results import Count
from lab.shippers.run.pod_lines import PodLines
from lab.shippers.scenarios.context import HEARTBEATS_PER_S
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX

QUIET_S = 10.0
"""Lines are still coming if one has arrived within this time, plus the shipper's flush interval."""
STUCK_S = 45.0
"""A shipper that sends nothing for this long, plus its flush interval, is usually stuck."""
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
class _WritingRate:
    """Remembers how fast the pods wrote, to tell which lines a rate limit may have dropped."""

    _periods: list[_WritingPeriod] = field(default_factory=list)

    def add(self, lines: int, seconds: float) -> None:
        if self._periods and self._periods[-1].seconds < RATE_PERIOD_S:
            self._periods[-1].lines += lines
            self._periods[-1].seconds += seconds
        else:
            self._periods.append(_WritingPeriod(lines, seconds))

    def dropped_by(self, limit: RateLimit, written: int, gaps: Sequence[int]) -> int:
        # A limit drops lines only while the pods write too fast. The heartbeats share the limit.
        fast_s = 0.0
        fast_lines = written
        for period in self._periods:
            if period.lines > (limit.lines_per_s - HEARTBEATS_PER_S) * period.seconds:
                fast_s += period.seconds
            else:
                fast_lines -= period.lines
        return rate_limited(limit, fast_lines, fast_s, others_per_s=HEARTBEATS_PER_S, gaps=gaps)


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

    Call `update` after each read of the destination, `begin_wait` when the scenario is over, and
    then `count` as often as needed.

    Args:
        pods: the scenario's pods. Only the first one is not deleted, and its heartbeats count.
        line_bytes: the sizes of the first pod's long lines, by their numbers.
        flush_s: the longest time for which the shipper's config holds a line back.
        has_sampler: whether the config may drop a share of the lines on purpose.
        line_bytes_max: the longest line that the destination takes.
        rejected: the numbers of the first pod's other lines that the destination never takes.
    """

    arrivals: LineArrivals
    pods: Sequence[str]
    line_bytes: Mapping[int, int] = field(default_factory=dict)
    flush_s: float = 0.0
    has_sampler: bool = False
    rate_limit: RateLimit | None = None
    line_bytes_max: int = LINE_BYTES_MAX
    rejected: Collection[int] = ()

    # What the pods have written.
    _written: dict[str, int] = field(default_factory=dict)
    _rate: _WritingRate = field(default_factory=_WritingRate)
    _heartbeat_to_pass: int = 0
    _updated_s: float | None = None

    # What has arrived.
    _lines: _Total = field(default_factory=_Total)
    _heartbeats: _Total = field(default_factory=_Total)
    _duplicates: _Total = field(default_factory=_Total)

    _wait_began_s: float = 0.0
    _allowed_silence_s: float = 0.0

    @property
    def written(self) -> int:
        return sum(self._written.values())

    @property
    def arrived(self) -> int:
        return sum(self.arrivals.distinct[pod] for pod in self.pods)

    @property
    def has_caught_up(self) -> bool:
        """Return whether a heartbeat has arrived that was written after all counted lines."""
        return self.arrivals.highest_number(self._heartbeat_stream) > self._heartbeat_to_pass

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

    def begin_wait(self, tallies: Mapping[str, int], now_s: float, silence_s: float) -> None:
        """Note that the scenario is over, and that the config allows `silence_s` without a line.

        Silence counts from now, and only a later heartbeat shows a recovery.
        """
        self._allowed_silence_s = silence_s
        self._heartbeat_to_pass = tallies.get(self._heartbeat_stream, 0)
        self._wait_began_s = now_s

    def baseline(self) -> Baseline:
        """Return what the config's sampler has left out here, once the shipper has caught up."""
        if self.has_sampler and self.has_caught_up:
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
        not_reached = 0
        if not self.has_caught_up:
            not_reached = min(unexplained, self._kept_at_end(first_pod, filtered))
        stuck = self._is_stuck(now_s, wait_s)

        gaps = first_pod.gaps() if absent else []
        longest_gap = max(gaps, key=len, default=None)
        return Count(
            written=self.written,
            whole=sum(lines.whole for lines in pods),
            cut=cut,
            filtered=filtered,
            lost=unexplained - not_reached,
            never_arrived=not_reached,
            excused=sum(lines.excused for lines in pods),
            duplicates=self._count_duplicates(),
            stuck=stuck,
            still_arriving=not stuck and self._may_be_late(unexplained + cut, now_s),
            joined=sum(len(self.arrivals.joined[pod]) for pod in self.pods),
            longest_gap=len(longest_gap) if longest_gap else 0,
            lines_before_gap=longest_gap.start - 1 if longest_gap else 0,
        )

    @property
    def _heartbeat_stream(self) -> str:
        return self.pods[0] + HEARTBEAT_SUFFIX

    def _kept_at_end(self, pod: PodLines, filtered: int) -> int:
        """Return the lines after the last arrival that the config's filters would have kept."""
        kept_share = 1 - filtered / max(1, self.written)
        return round(pod.absent_at_end() * kept_share)

    def _may_be_late(self, missing: int, now_s: float) -> bool:
        lines_are_coming = self.since_last_line_s(now_s) < QUIET_S + self.flush_s
        return not self.has_caught_up or (missing > 0 and lines_are_coming)

    def _is_stuck(self, now_s: float, wait_s: float) -> bool:
        """Return whether the shipper has been silent for too long, or for the whole wait."""
        silent_since_s = max(self._wait_began_s, self._lines.grew_s, self._heartbeats.grew_s)
        silence_s_max = max(STUCK_S, self._allowed_silence_s) + self.flush_s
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
            # Any new line may be the last, so only a later heartbeat can show a catch-up.
            self._written = written
            self._heartbeat_to_pass = tallies.get(self._heartbeat_stream, 0)

        if self.written > written_before and self._updated_s is not None:
            self._rate.add(self.written - written_before, now_s - self._updated_s)
        self._updated_s = now_s

    def _filtered(self, baseline: Baseline) -> int:
        """Return the absent lines that the config's sampler or rate limit explains."""
        if not baseline.missing and self.rate_limit is None:
            return 0

        gaps = self._gap_lengths()
        sampled_out = baseline.sampled_out(self.written, gaps)
        if self.rate_limit is None:
            return sampled_out
        # Both estimates explain lines of the same gaps, so their sum could count a line twice.
        return max(sampled_out, self._rate.dropped_by(self.rate_limit, self.written, gaps))

    def _gap_lengths(self) -> list[int]:
        return [len(gap) for pod in self.pods for gap in self._lines_of(pod).gaps()]
