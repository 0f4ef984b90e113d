"""Defines the table of `lab sim validate`, which compares simulated gossip with published results.

Each row has a published value, a range in which the simulation passes, and one simulated value per
seed. validate.py and lifeguard.py produce the rows. As text, a row looks like this:

    coverage at half the capacity | 1 | 0.999 | 0.9982 .. 0.9997 | 0.99 .. 1.001 | pass

The tolerances were fixed before the first run. A row that does not pass stays in the table, and the
simulator must not be tuned to a row.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

TOLERANCE_FACTOR = 2.0
"""A ratio of false positives (healthy members marked as failed) must lie within this factor."""
TOLERANCE_SHARE = 0.10
"""Rates, times, and ratios of messages and bytes must lie within this share."""
TOLERANCE_DISTANCE = 0.1
"""A *coverage*, the share of the pool that hears an update, must lie within this distance."""

KNOWN_DEVIATIONS = {
    "share of periods with fewer than 5 messages, N = 28": (
        "98.1 % if members are probed at random: 1 + a Poisson number of acks"
    ),
    "periods until first detection, N = 8": (
        "7 others in round robin find it after 7 / 8 + 1 periods, less than chance would take"
    ),
    "coverage at 1.2 transmissions a carrier": (
        "the law gives every carrier the same number of transmissions; see the row after it"
    ),
    "false positives, LHA-Suspicion / SWIM": (
        "most come from free windows of 1 and 4 ms, "
        "where they depend on how many messages an agent reads in a millisecond (50 is assumed)"
    ),
    "false positives, Lifeguard / SWIM": "as for LHA-Suspicion",
    "false positives at healthy members, Lifeguard / SWIM": (
        "a few events over the grid, too few for a ratio; the paper has 25 in a larger one"
    ),
}
"""The rows with exactly these titles are known not to pass. Any other failing row is a defect.

The reasons are printed beside the rows. A *carrier* is a member that has heard an update, and a
*free window* is the time between two stalls of a slow member.
"""

_STUDENT_T_QUANTILES = (
    12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306,
    2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131,
)  # fmt: skip
"""These are the 97.5 % quantiles for 1, 2 ... degrees of freedom. The last serves for any more."""


@dataclass(frozen=True, slots=True)
class ValidationRow:
    """Holds one row of the table. It passes if the simulated mean is in the passing range."""

    title: str
    published: float
    source: str
    pass_min: float
    pass_max: float
    simulated: tuple[float, ...]  # There is one value for each seed.
    caveat: str = ""  # This says what makes the comparison weaker than it looks.

    @property
    def mean(self) -> float:
        return float(np.mean(self.simulated))

    @property
    def confidence_interval(self) -> tuple[float, float]:
        """Return the mean's 95 % interval by Student's t. With a single seed it is infinite."""
        seeds = len(self.simulated)
        if seeds < 2:
            return -math.inf, math.inf

        degrees_of_freedom = min(seeds - 1, len(_STUDENT_T_QUANTILES))
        quantile = _STUDENT_T_QUANTILES[degrees_of_freedom - 1]
        half_width = quantile * float(np.std(self.simulated, ddof=1)) / math.sqrt(seeds)
        return self.mean - half_width, self.mean + half_width

    @property
    def passes(self) -> bool:
        return self.pass_min <= self.mean <= self.pass_max

    @property
    def relative_error(self) -> float:
        """Return the simulation's deviation: 0.5 if its mean is 1.5 times the published value."""
        return self.mean / self.published - 1 if self.published else math.inf


def unexplained_failures(rows: Sequence[ValidationRow]) -> list[ValidationRow]:
    """Return the rows that should pass and do not."""
    failures = [row for row in rows if not row.passes]
    return [row for row in failures if row.title not in KNOWN_DEVIATIONS]


def render_table(rows: Sequence[ValidationRow]) -> str:
    """Return the table as text, with one line per row."""
    lines = ["target | published | simulated | 95 % interval | passes from .. to | verdict"]
    lines += [" | ".join(format_cells(row)) for row in rows]
    return "\n".join(lines) + "\n"


def format_cells(row: ValidationRow) -> tuple[str, ...]:
    """Return the cells of a row, in the order of the headings of `render_table`."""
    low, high = row.confidence_interval
    interval = f"{low:.4g} .. {high:.4g}"
    passing_range = f"{row.pass_min:.4g} .. {row.pass_max:.4g}"
    verdict = "pass" if row.passes else f"NOT passing, {100 * row.relative_error:+.0f} %"
    return row.title, f"{row.published:.4g}", f"{row.mean:.4g}", interval, passing_range, verdict


def row_within_share(
    title: str, published: float, source: str, simulated: Sequence[float], caveat: str = ""
) -> ValidationRow:
    """Return a row that passes within 10 %: from 1.8 to 2.2 for a published 2."""
    low = published * (1 - TOLERANCE_SHARE)
    high = published * (1 + TOLERANCE_SHARE)
    return ValidationRow(title, published, source, low, high, tuple(simulated), caveat)


def row_within_factor(
    title: str, published: float, source: str, simulated: Sequence[float], caveat: str
) -> ValidationRow:
    """Return a row that passes within a factor of 2: from 0.015 to 0.06 for a published 0.03."""
    low = published / TOLERANCE_FACTOR
    high = published * TOLERANCE_FACTOR
    return ValidationRow(title, published, source, low, high, tuple(simulated), caveat)


def row_within_distance(
    title: str, published: float, source: str, simulated: Sequence[float], caveat: str
) -> ValidationRow:
    """Return a row that passes within 0.1: from 0.7 to 0.9 for a published 0.8."""
    low = published - TOLERANCE_DISTANCE
    high = published + TOLERANCE_DISTANCE
    return ValidationRow(title, published, source, low, high, tuple(simulated), caveat)
