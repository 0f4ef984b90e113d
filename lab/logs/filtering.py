"""Tells the lines that a config drops on purpose from those that a fault cost.

A *sampler* drops a steady share of the lines. The lab measures that share while nothing goes wrong
(the *baseline*), and later excuses as many missing lines as chance allows. A *rate limit* drops
what was written too fast. A *gap* is a run of missing lines; a very long gap is a loss under either
kind of filter.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from math import inf, log, sqrt

from lab.logs.deployment import RateLimit

STANDARD_DEVIATIONS = 4
"""Missing lines beyond this are a loss. A random sampler exceeds it in one of 30,000 counts."""
LONG_GAP_CHANCE = 1e-6
"""A gap is a loss if a random sampler leaves one as long in less than this share of the counts."""
SAMPLER_GAPS_MIN = 5
"""A sampler leaves many gaps, and a fault few. Even keeping 1 line in 200 leaves ten in a test."""
RATE_LIMIT_TOLERANCE = 0.25
"""A limit may pass this share fewer lines than it states, because it also counts other pods' lines,
and its windows begin at any time."""


@dataclass(frozen=True, slots=True)
class Baseline:
    """Holds how many lines were written while nothing went wrong, and how many were left out."""

    written: int = 0
    missing: int = 0

    def filtered(self, written: int, missing: int) -> int:
        """Return how many of the missing lines the sampler explains.

        If the baseline lacks 500 of 1,000 lines, then 500 ± 22 of the next 1,000 should be missing.
        So 550 missing lines are all explained, but of 700 only the expected 500 are.
        """
        if not self.missing:
            return 0

        share = self.missing / self.written
        expected = written * share
        # The last factor widens the binomial deviation, because the share is itself an estimate.
        deviation = sqrt(expected * (1 - share) * (1 + written / self.written))
        if missing <= expected + STANDARD_DEVIATIONS * deviation:
            return missing
        return round(expected)

    def gap_lines_max(self, written: int) -> float:
        """Return the longest gap that the sampler is expected to leave in `written` lines."""
        if not self.missing or not written:
            return 0.0
        if self.missing >= self.written:
            return inf

        # Solve written * share**length = LONG_GAP_CHANCE for the length.
        return log(LONG_GAP_CHANCE / written) / log(self.missing / self.written)

    def sampled_out(self, written: int, gaps: Sequence[int]) -> int:
        """Return how many lines in gaps of these lengths the sampler explains.

        Of a long gap, the sampler explains only its usual share.
        """
        if not self.missing:
            return 0

        lines_max = self.gap_lines_max(written)
        in_long_gaps = sum(gap for gap in gaps if gap > lines_max)
        of_short_gaps = self.filtered(written - in_long_gaps, sum(gaps) - in_long_gaps)
        of_long_gaps = int(in_long_gaps * self.missing / self.written)
        return of_short_gaps + of_long_gaps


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


def rate_limited(
    limit: RateLimit, written: int, writing_s: float, others_per_s: float, gaps: Sequence[int]
) -> int:
    """Return how many lines in gaps of these lengths were written faster than the limit allows.

    Args:
        limit: the config's limit.
        written: the number of lines that were written.
        writing_s: the time in which they were written.
        others_per_s: the rate of the uncounted lines that share the limit.
        gaps: the lengths of the gaps. A gap that outlasts two of the limit's windows is a loss.
    """
    if not written or writing_s <= 0:
        return 0

    lines_per_s = written / writing_s
    allowed_in_total = limit.lines_per_s * max(writing_s, limit.window_s)
    # The counted lines get a part of the limit in proportion to their rate.
    allowed = allowed_in_total * lines_per_s / (lines_per_s + others_per_s)
    excess = max(0.0, written - allowed)
    tolerance = min(excess, RATE_LIMIT_TOLERANCE * allowed)

    gap_lines_max = 2 * limit.window_s * lines_per_s
    missing = sum(gap for gap in gaps if gap <= gap_lines_max)
    return missing if missing <= excess + tolerance else round(excess)
