"""Measures the *backlog*, the bytes of log lines that are written but have not reached Kafka yet.

The steady phase, before any fault, gives two levels. A backlog at the *threshold* means that the
log shippers are far behind. A backlog up to the *normal* level means that they have caught up.
After an outage, the shippers catch up in a *flood*.
"""

from dataclasses import dataclass
from itertools import pairwise
from typing import Self

from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    INCLUSIVE_END_S,
    Series,
    combined_samples,
    covered_time_s,
    fit_line,
    has_enough_samples,
    percentile,
    present_values,
    samples_between,
    steady_mean,
    steady_samples,
    steady_values,
    timed_values,
)
from lab.history.history import History, Sample

LINE_BYTES = 200
"""A log line has about this size."""

THRESHOLD_FACTOR = 10
"""The threshold is this multiple of the steady backlog. Normal batches easily double it."""
THRESHOLD_DELAY_S_MAX = 30
"""The threshold exceeds the steady backlog by at most what is logged in this time. Filebeat flushes
every 10 s, so ten times its backlog would be a delay of 100 s."""
THRESHOLD_DELAY_S_MIN = 10
"""The threshold is at least what is logged in this time. A stalled host delays logs by 2 to 5 s."""
BACKLOG_BYTES_MIN = 20_000
"""With almost idle shippers, the threshold is still about 100 lines."""
BACKLOG_SUSTAINED_S = 3
"""A backlog counts if it lasts for more than one sample."""
LOOK_BACK_S = BACKLOG_SUSTAINED_S
"""An older sample does not count as the size of the backlog at a given moment."""

WATCHED_S_MIN = 15.0
"""A trend needs this many seconds. A shorter period can lie between two flushes of a shipper."""


def total_backlog(history: History) -> list[Sample]:
    """Return the backlog of all nodes in bytes. A sample has no value while any node is missing."""
    return combined_samples(history, "log_backlog_bytes")


@dataclass(frozen=True, slots=True)
class LogBacklog:
    """Holds the total backlog of a run, and the levels with which it is compared."""

    samples: Series
    times: RunTimes
    shipped_bytes_per_s: float
    threshold_bytes: float
    normal_bytes: float

    @classmethod
    def from_history(cls, history: History, times: RunTimes) -> Self:
        samples = total_backlog(history)

        # The threshold derives from means, because shippers that send at the same time make single
        # samples vary between nothing and twice the usual.
        bytes_per_s = steady_mean(history.samples("shipped_lines_per_s"), times) * LINE_BYTES
        threshold_bytes = _threshold_bytes(steady_mean(samples, times), bytes_per_s)

        steady_p99_bytes = percentile(steady_values(samples, times) or [0.0], 0.99)
        normal_bytes = _normal_bytes(steady_p99_bytes, threshold_bytes)
        return cls(samples, times, bytes_per_s, threshold_bytes, normal_bytes)

    def drained_at_s(self, since_s: float) -> float | None:
        """Return when the backlog that waited at `since_s` had drained, if the run saw that.

        The backlog has drained once it is normal, or is below the threshold and falls no further.
        A backlog that builds up later is an effect of the failure.
        """
        if not self.samples:
            return since_s  # A run that measures no backlog has none to wait for.

        earlier = present_values(samples_between(self.samples, since_s - LOOK_BACK_S, since_s))
        later = timed_values(samples_between(self.samples, since_s, self.times.end_s))
        sizes = [(since_s, earlier[-1]), *later] if earlier else later

        for (at_s, size), (_, next_size) in pairwise(sizes):
            if size <= self.normal_bytes or (size < self.threshold_bytes and next_size >= size):
                return at_s

        # The last sample has no successor to show that the backlog stopped falling.
        return next((at_s for at_s, size in sizes[-1:] if size <= self.normal_bytes), None)

    def time_behind_s(self, since_s: float) -> float:
        """Add up the periods from reaching the threshold until the backlog is normal again."""
        later = samples_between(self.samples, since_s, self.times.end_s + INCLUSIVE_END_S)

        total_s = 0.0
        is_behind = True  # The caller passes the time at which the flood was detected.
        for (at_s, size), (next_s, _) in pairwise(timed_values(later)):
            if size >= self.threshold_bytes:
                is_behind = True
            elif size <= self.normal_bytes:
                is_behind = False

            if is_behind:
                total_s += next_s - at_s
        return round(total_s, 1)

    def final_growth_bytes_per_s(self) -> float | None:
        """Return the trend at the end of the run. It is 0 for mere noise, and None if unknown."""
        noise_bytes = self._noise_bytes()
        samples = trend_samples(self.samples, self.times, outage_end_s=self.times.from_release_s)
        sizes = timed_values(samples)

        watched_s = covered_time_s(sizes)
        if has_enough_samples(samples) and watched_s >= WATCHED_S_MIN:
            slope = fit_line(sizes).slope
            return round(slope, 1) if abs(slope) * watched_s > noise_bytes else 0.0

        # Without a trend, only a backlog that ends at a normal size is known not to grow.
        end_s = self.times.end_s
        latest = present_values(samples_between(self.samples, end_s - WATCHED_S_MIN, end_s))
        return 0.0 if latest and latest[-1] <= self.normal_bytes else None

    def _noise_bytes(self) -> float:
        """Return by how much the backlog may change without that being a trend.

        That is the normal level for the steady phase's variation, taken in place of its size. A
        backlog that already grows by 1 MB there, with ripples of 30 kB, is measured by the 30 kB.
        """
        sizes = timed_values(steady_samples(self.samples, self.times))
        slope = fit_line(sizes).slope
        detrended = [size - slope * at_s for at_s, size in sizes]
        variation_bytes = percentile(detrended, 0.99) - percentile(detrended, 0.01)

        # A threshold derives from a mean. The variation replaces the mean only if it is smaller.
        mean_bytes = min(steady_mean(self.samples, self.times), variation_bytes)
        threshold_bytes = _threshold_bytes(mean_bytes, self.shipped_bytes_per_s)
        return _normal_bytes(variation_bytes, threshold_bytes)


def trend_samples(backlog: Series, times: RunTimes, outage_end_s: float) -> list[Sample]:
    """Return the second half of the samples after both the outage and the planned flood.

    In the first half, a shipper may still pause between its retries.
    """
    undisturbed_s = max(outage_end_s, times.flood_end_s or 0.0)
    return samples_between(backlog, (undisturbed_s + times.end_s) / 2, times.end_s)


def _threshold_bytes(steady_bytes: float, shipped_bytes_per_s: float) -> float:
    """Return the threshold. With a steady backlog of 50 kB and 10 kB/s shipped, it is 350 kB."""
    threshold = THRESHOLD_FACTOR * steady_bytes
    if shipped_bytes_per_s:
        threshold = min(threshold, steady_bytes + THRESHOLD_DELAY_S_MAX * shipped_bytes_per_s)
    return max(threshold, THRESHOLD_DELAY_S_MIN * shipped_bytes_per_s, BACKLOG_BYTES_MIN)


def _normal_bytes(usual_bytes: float, threshold_bytes: float) -> float:
    """Return the normal level: the larger of twice the usual size and a fifth of the threshold."""
    return max(2 * usual_bytes, threshold_bytes / 5)
