"""Tells the lines that a config drops on purpose from those that a fault cost.

A *sampler* drops a steady share of the lines. The lab measures that share while nothing goes wrong
(the *baseline*), and later excuses as many missing lines as chance allows. A *rate limit* drops
what was written too fast. A *gap* is a run of missing lines; a very long gap is a loss under either
kind of filter.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from math import inf, log, sqrt

STANDARD_DEVIATIONS = 4
"""Missing lines beyond this are a loss. A random sampler exceeds it in one of 30,000 counts."""
LONG_GAP_CHANCE = 1e-6
"""A gap is a loss if a random sampler leaves one as long in less than this share of the counts."""
SAMPLER_GAPS_MIN = 5
"""A sampler leaves many gaps, and a fault few. Keeping 1 in 200 of 2,000 lines leaves ten."""
RATE_LIMIT_TOLERANCE = 0.25
"""A limit may pass this share fewer lines than it states, because it also counts other pods' lines,
and its windows begin at any time."""
RATE_LIMIT_GAP_WINDOWS = 2
"""A limit passes lines again in each window, so a gap that outlasts this many is a loss."""


@dataclass(frozen=True, slots=True)
class Baseline:
    """Holds how many lines were written while nothing went wrong, and how many were left out."""

    written: int = 0
    missing: int = 0

    @property
    def drop_share(self) -> float:
        return self.missing / self.written

    def explained_of_total(self, later_written: int, later_missing: int) -> int:
        """Return how many of the lines that are missing in a later period the sampler explains.

        If the baseline lacks 500 of 1,000 lines, then 500 ± 22 of the next 1,000 should be missing.
        So 550 missing lines are all explained, but of 700 only the expected 500 are.
        """
        if not self.missing:
            return 0

        expected = later_written * self.drop_share
        # The last factor widens the binomial deviation, because the share is itself an estimate.
        deviation = sqrt(expected * (1 - self.drop_share) * (1 + later_written / self.written))
        if later_missing <= expected + STANDARD_DEVIATIONS * deviation:
            return later_missing
        return round(expected)

    def gap_lines_max(self, lines: int) -> float:
        """Return the longest gap that the sampler is expected to leave in this many lines."""
        if not self.missing or not lines:
            return 0.0
        if self.missing >= self.written:
            return inf

        # Solve lines * drop_share**length = LONG_GAP_CHANCE for the length.
        return log(LONG_GAP_CHANCE / lines) / log(self.drop_share)

    def sampled_out(self, later_written: int, gaps: Sequence[int]) -> int:
        """Return how many lines in gaps of these lengths the sampler explains.

        Of a long gap, the sampler explains only its usual share.
        """
        if not self.missing:
            return 0

        lines_max = self.gap_lines_max(later_written)
        missing_in_long_gaps = sum(gap for gap in gaps if gap > lines_max)
        missing_elsewhere = sum(gaps) - missing_in_long_gaps
        written_elsewhere = later_written - missing_in_long_gaps

        explained_in_long_gaps = int(missing_in_long_gaps * self.missing / self.written)
        return explained_in_long_gaps + self.explained_of_total(
            written_elsewhere, missing_elsewhere
        )


def sampler_baseline(written: int, gaps: Sequence[int]) -> Baseline:
    """Return what a sampler left out while nothing went wrong. `gaps` has the gaps' lengths.

    Long gaps are losses, but what is long depends on the share. So the share is estimated again
    without the long gaps until none remains.
    """
    arrived = written - sum(gaps)
    short_gaps = list(gaps)
    while len(short_gaps) >= SAMPLER_GAPS_MIN:
        baseline = Baseline(written=arrived + sum(short_gaps), missing=sum(short_gaps))
        lines_max = baseline.gap_lines_max(written)
        if max(short_gaps) <= lines_max:
            return baseline
        short_gaps = [gap for gap in short_gaps if gap <= lines_max]
    return Baseline()


@dataclass(frozen=True, slots=True, order=True)
class RateLimit:
    """Describes a filter that drops the lines above an average rate, measured over `window_s`."""

    lines_per_s: float
    window_s: float


def rate_limited(
    limit: RateLimit, written: int, writing_s: float, others_per_s: float, gaps: Sequence[int]
) -> int:
    """Return how many lines in gaps of these lengths were written faster than the limit allows.

    If 3,000 lines are written in 10 s under a limit of 100 a second, the excess is 2,000. With the
    tolerance, up to 2,250 missing lines are all explained. Of more, only the 2,000 are.

    Args:
        limit: the config's limit.
        written: the number of lines that were written.
        writing_s: the time in which they were written.
        others_per_s: the rate of the uncounted lines that share the limit.
        gaps: the lengths of the gaps.
    """
    if not written or writing_s <= 0:
        return 0

    lines_per_s = written / writing_s
    # Even a short burst may use the allowance of a whole window.
    allowed_in_total = limit.lines_per_s * max(writing_s, limit.window_s)
    # The counted lines get a part of the limit in proportion to their rate.
    allowed = allowed_in_total * lines_per_s / (lines_per_s + others_per_s)
    excess = max(0.0, written - allowed)
    tolerance = min(excess, RATE_LIMIT_TOLERANCE * allowed)

    gap_lines_max = RATE_LIMIT_GAP_WINDOWS * limit.window_s * lines_per_s
    missing = sum(gap for gap in gaps if gap <= gap_lines_max)
    return missing if missing <= excess + tolerance else round(excess)
