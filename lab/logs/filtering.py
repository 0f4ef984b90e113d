"""Tells the lines that a config drops on purpose from those that a fault cost, by the share of a sampler or by the limit on a rate."""

from collections.abc import Sequence
from dataclasses import dataclass
from math import inf, log, sqrt

from lab.logs.deployment import RateLimit

STANDARD_DEVIATIONS = 4
"""A random sampler exceeds this by chance in one of 30,000 counts."""
LONG_GAP_CHANCE = 1e-6
"""A gap is a loss if a random sampler leaves one of its length in fewer than this share of the counts."""
SAMPLER_GAPS_MIN = 5
"""A sampler leaves many gaps, and a fault few. One that keeps a line in 200 leaves ten in the control."""
RATE_LIMIT_TOLERANCE = 0.25
"""A limit may pass this share fewer lines than it states, because it also counts other pods' lines, and its windows begin at any time."""


@dataclass(frozen=True, slots=True)
class Baseline:
    """Holds the lines that were written while nothing went wrong, and how many of them the shipper left out."""

    written: int = 0
    missing: int = 0

    def filtered(self, written: int, missing: int) -> int:
        """Return how many of these missing lines the baseline explains. That is all of them, unless they exceed what chance allows."""
        if not self.missing:
            return 0
        share = self.missing / self.written
        deviation = sqrt(written * share * (1 - share) * (1 + written / self.written))
        return missing if missing <= written * share + STANDARD_DEVIATIONS * deviation else round(written * share)

    def gap_lines_max(self, written: int) -> float:
        """Return the longest gap that a sampler with this share is expected to leave in `written` lines."""
        if not self.missing or not written:
            return 0.0
        return inf if self.missing >= self.written else log(LONG_GAP_CHANCE / written) / log(self.missing / self.written)

    def sampled_out(self, written: int, gaps: Sequence[int]) -> int:
        """Return how many lines in gaps of these lengths the sampler explains. Of a long gap, it explains only its share."""
        if not self.missing:
            return 0
        lines_max = self.gap_lines_max(written)
        in_long_gaps = sum(gap for gap in gaps if gap > lines_max)
        return self.filtered(written - in_long_gaps, sum(gaps) - in_long_gaps) + int(in_long_gaps * self.missing / self.written)


def sampler_baseline(written: int, gaps: Sequence[int]) -> Baseline:
    """Return the share that a sampler has left out of the control. Long gaps are losses, and so are no part of it."""
    short = list(gaps)
    while len(short) >= SAMPLER_GAPS_MIN:
        baseline = Baseline(written - sum(gaps) + sum(short), sum(short))
        lines_max = baseline.gap_lines_max(written)
        if max(short) <= lines_max:
            return baseline
        short = [gap for gap in short if gap <= lines_max]
    return Baseline()


def rate_limited(limit: RateLimit, written: int, writing_s: float, others_per_s: float, gaps: Sequence[int]) -> int:
    """Return how many lines in gaps of these lengths were written faster than the limit allows.

    Args:
        limit: the config's limit.
        written: the lines that were written.
        writing_s: the time in which they were written.
        others_per_s: the rate of the uncounted lines that share the limit.
        gaps: the lengths of the gaps. One that lasts longer than two of the limit's windows is a loss.
    """
    if not written or writing_s <= 0:
        return 0
    lines_per_s = written / writing_s
    allowed = limit.lines_per_s * max(writing_s, limit.window_s) * lines_per_s / (lines_per_s + others_per_s)
    excess = max(0.0, written - allowed)
    missing = sum(gap for gap in gaps if gap <= 2 * limit.window_s * lines_per_s)
    return missing if missing <= excess + min(excess, RATE_LIMIT_TOLERANCE * allowed) else round(excess)
