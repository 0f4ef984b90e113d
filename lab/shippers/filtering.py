"""Tells the lines that a config drops on purpose from those that a fault cost, by comparing with a time without a fault."""

from dataclasses import dataclass
from math import sqrt

STANDARD_DEVIATIONS = 4
"""A random sampler exceeds this by chance in one of 30,000 counts."""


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
