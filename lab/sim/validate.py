"""Compares the simulated gossip pool with published results, for `lab sim validate`.

Each row of the table has a published value, a range in which the simulation passes, and one
simulated value per seed. The values come from the SWIM paper, memberlist's timers, a law of the
pool's capacity, and the paper on Lifeguard, which extends SWIM so that slow members cause fewer
*false positives* (healthy members marked as failed). measurements.py has the experiments.

The tolerances were fixed before the first run. A row that does not pass stays in the table, and the
simulator must not be tuned to a row.
"""

import itertools
import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from numpy.random import default_rng

from lab.sim import formulas, measurements
from lab.sim.constants import ALIVE_BYTES, LIFEGUARD_OFF, Lifeguard, Rules, Timing
from lab.sim.measurements import PAPER_ALPHA, PAPER_MEMBERS, BlockingPattern

TOLERANCE_FACTOR = 2.0
"""A ratio of false positives must lie within this factor of the paper's."""
TOLERANCE_SHARE = 0.10
"""Rates, times, and ratios of messages and bytes must lie within this share."""
TOLERANCE_COVERAGE = 0.1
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
"""These rows are known not to pass, for the reason given. Any other failing row is a defect."""

_STUDENT_T_QUANTILES = (
    12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306,
    2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131,
)  # fmt: skip
"""These are the 97.5 % quantiles for 1, 2 ... degrees of freedom. The last serves for any more."""


@dataclass(frozen=True, slots=True)
class ValidationRow:
    """Holds one row of the table.

    Args:
        target: what is compared.
        published, source: the value to compare with, and where it comes from.
        low, high: the range in which the simulated mean passes.
        simulated: one value for each seed.
        caveat: what makes the comparison weaker than it looks.
    """

    target: str
    published: float
    source: str
    low: float
    high: float
    simulated: tuple[float, ...]
    caveat: str = ""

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
        return self.low <= self.mean <= self.high

    @property
    def relative_error(self) -> float:
        """Return the simulation's deviation: 0.5 if its mean is 1.5 times the published value."""
        return self.mean / self.published - 1 if self.published else math.inf


def unexplained_failures(rows: Sequence[ValidationRow]) -> list[ValidationRow]:
    """Return the rows that should pass and do not."""
    failures = [row for row in rows if not row.passes]
    return [row for row in failures if row.target not in KNOWN_DEVIATIONS]


def render_table(rows: Sequence[ValidationRow]) -> str:
    """Return the table as text, with one line per row."""
    lines = ["target | published | simulated | 95 % interval | passes from .. to | verdict"]
    lines += [" | ".join(format_cells(row)) for row in rows]
    return "\n".join(lines) + "\n"


def format_cells(row: ValidationRow) -> tuple[str, ...]:
    """Return the cells of a row, in the order of the headings of `render_table`."""
    low, high = row.confidence_interval
    interval = f"{low:.4g} .. {high:.4g}"
    passing_range = f"{row.low:.4g} .. {row.high:.4g}"
    verdict = "pass" if row.passes else f"NOT passing, {100 * row.relative_error:+.0f} %"
    return row.target, f"{row.published:.4g}", f"{row.mean:.4g}", interval, passing_range, verdict


def _within_share(
    target: str, published: float, source: str, simulated: Sequence[float], caveat: str = ""
) -> ValidationRow:
    low = published * (1 - TOLERANCE_SHARE)
    high = published * (1 + TOLERANCE_SHARE)
    return ValidationRow(target, published, source, low, high, tuple(simulated), caveat)


def _within_factor(
    target: str, published: float, source: str, simulated: Sequence[float], caveat: str
) -> ValidationRow:
    low = published / TOLERANCE_FACTOR
    high = published * TOLERANCE_FACTOR
    return ValidationRow(target, published, source, low, high, tuple(simulated), caveat)


def _within_distance(
    target: str, published: float, source: str, simulated: Sequence[float], caveat: str
) -> ValidationRow:
    low = published - TOLERANCE_COVERAGE
    high = published + TOLERANCE_COVERAGE
    return ValidationRow(target, published, source, low, high, tuple(simulated), caveat)


# The quick rows

SWIM_SOURCE = "SWIM (DSN 2002) 5"
SWIM_POOL_SIZES = (8, 28, 55)
SWIM_PERIOD_S = 2
SWIM_RULES = Rules(
    Timing(probe_interval_ms=1000 * SWIM_PERIOD_S, relays=1, gossip_nodes=0, retransmit_mult=3),
    LIFEGUARD_OFF,
)
"""The paper ran SWIM with one relay, and with updates only on pings and acks."""
COUNTED_PERIODS = 40
DEATHS_PER_SEED = 20
PROBE_DELAY_S = 1.75
"""A death is first suspected after 1.5 to 2 s."""

GOSSIP_PACKETS_PER_S = 15
"""A member with news sends three packets in each of five rounds a second."""
ALIVE_MESSAGES_PER_S = GOSSIP_PACKETS_PER_S * 6 + 6 + 5
"""A gossip packet has room for 6 alive messages, a ping for 6, and an ack for 5."""


def swim_rows(seeds: Sequence[int]) -> Iterator[ValidationRow]:
    """Yield SWIM's claims that load and detection time do not depend on the size of the pool."""
    for members in SWIM_POOL_SIZES:
        packets_by_seed = [
            measurements.count_packets_per_period(members, SWIM_RULES, COUNTED_PERIODS, rng)
            for rng in map(default_rng, seeds)
        ]
        means = [float(packets.mean()) for packets in packets_by_seed]
        target = f"messages per member and period, N = {members}"
        yield _within_share(target, 2.0, SWIM_SOURCE, means)

        if members == 28:  # The published share is for this size.
            shares = tuple(float((packets < 5).mean()) for packets in packets_by_seed)
            target = "share of periods with fewer than 5 messages, N = 28"
            yield ValidationRow(target, 0.99, SWIM_SOURCE, low=0.985, high=1.0, simulated=shares)

    expected = formulas.first_detection_periods() + 0.5
    caveat = "the formula counts whole periods; half a period is added for a death within one"
    for members in SWIM_POOL_SIZES:
        periods = [_mean_detection_periods(members, seed) for seed in seeds]
        target = f"periods until first detection, N = {members}"
        yield _within_share(target, expected, f"{SWIM_SOURCE}, e / (e - 1)", periods, caveat)


def _mean_detection_periods(members: int, seed: int) -> float:
    delays_s = []
    for death in range(DEATHS_PER_SEED):
        detection = measurements.measure_detection(members, SWIM_RULES, default_rng([seed, death]))
        delays_s.append(detection.suspected_after_s)
    return float(np.mean(delays_s)) / SWIM_PERIOD_S


def timer_rows(seeds: Sequence[int]) -> Iterator[ValidationRow]:
    """Yield the rows that check the timers of suspicions and push/pulls in a running pool."""
    rules = measurements.paper_rules(LIFEGUARD_OFF)
    failed_after_s = [
        measurements.measure_detection(PAPER_MEMBERS, rules, default_rng(seed)).failed_after_s
        for seed in seeds
    ]
    interval_ms = rules.timing.probe_interval_ms
    suspicion_s = formulas.suspicion_timeout_ms(PAPER_MEMBERS, interval_ms, PAPER_ALPHA) / 1000
    target = f"first death noted, N = {PAPER_MEMBERS}, alpha {PAPER_ALPHA}, s"
    caveat = "derived: shortest suspicion and 1.5 to 2 s for the probe"
    yield _within_share(target, suspicion_s + PROBE_DELAY_S, "physics 3.2", failed_after_s, caveat)

    for members in (128, 1000):
        interval_s = formulas.push_pull_interval_ms(members, Timing().push_pull_ms) / 1000
        rates_per_s = [
            measurements.measure_push_pulls_per_s(members, 360, default_rng(seed))
            for seed in seeds[:3]
        ]
        target = f"push/pulls per second, N = {members}"
        yield _within_share(target, members / interval_s, "memberlist util.go:95", rates_per_s)


def capacity_rows(seeds: Sequence[int]) -> Iterator[ValidationRow]:
    """Yield the rows for the law of a pool's capacity.

    Below its capacity, a pool hears all updates, and its queues stay short. Above it, the coverage
    falls as that of a branching process does.
    """
    members = 128
    source = "capacity law, derived"

    def measure(updates_per_s: float, duration_s: int) -> list[measurements.Spreading]:
        return [
            measurements.measure_spreading(members, updates_per_s, duration_s, default_rng(seed))
            for seed in seeds[:5]
        ]

    capacity_per_s = formulas.updates_per_s_max(members, ALIVE_BYTES, GOSSIP_PACKETS_PER_S)
    coverages, growths = zip(*measure(capacity_per_s / 2, duration_s=120), strict=True)
    target = "coverage at half the capacity"
    yield ValidationRow(target, 1.0, source, low=0.99, high=1.001, simulated=coverages)
    target = "queue at the end over half way, half the capacity"
    yield ValidationRow(target, 1.0, source, low=0.0, high=1.5, simulated=growths)

    gossiped_per_s = GOSSIP_PACKETS_PER_S * formulas.messages_per_packet(ALIVE_BYTES)
    for transmissions in (1.2, 2.0, 3.0):
        updates_per_s = gossiped_per_s / transmissions
        coverages = tuple(result.coverage for result in measure(updates_per_s, duration_s=60))

        target = f"coverage at {transmissions:g} transmissions a carrier"
        expected = formulas.rumour_coverage(transmissions)
        caveat = (
            "the law gives every carrier the same number of transmissions; "
            "here who has heard less sends each more often"
        )
        yield _within_distance(target, expected, source, coverages, caveat)

        target = f"the same against 1 - exp(-c / u), {transmissions:g}"
        expected = formulas.coverage_at_load(ALIVE_MESSAGES_PER_S, updates_per_s)
        caveat = (
            "written after the rows above had been seen; "
            "it explains them and is no independent target"
        )
        yield _within_distance(target, expected, "derived after the first run", coverages, caveat)


QUICK_COMPARISONS = {
    "SWIM: messages and detection": swim_rows,
    "timers of whole pools": timer_rows,
    "capacity": capacity_rows,
}
"""These parts of the table, by their titles, need no long experiment."""


# Lifeguard's interval experiment

LIFEGUARD_SOURCE = "Lifeguard (arXiv 1707.00788)"
LIFEGUARD_VARIANTS = {
    "SWIM": LIFEGUARD_OFF,
    "LHA-Probe": Lifeguard(probe=True, suspicion=False, buddy=False),
    "LHA-Suspicion": Lifeguard(probe=False, suspicion=True, buddy=False),
    "Buddy System": Lifeguard(probe=False, suspicion=False, buddy=True),
    "Lifeguard": Lifeguard(),
}
"""These are the rows of the paper's tables."""


class _RatiosToSwim(NamedTuple):
    """Holds a variant's counts divided by SWIM's. The fields are the keys of a `Tally`."""

    false_positives: float
    false_positives_at_healthy: float
    packets: float
    bytes: float


PUBLISHED_RATIOS = {
    "LHA-Probe": _RatiosToSwim(0.6772, 0.3288, 0.9846, 0.9003),
    "LHA-Suspicion": _RatiosToSwim(0.0300, 0.0671, 1.1131, 1.0652),
    "Buddy System": _RatiosToSwim(0.9408, 0.4457, 1.0007, 0.9901),
    "Lifeguard": _RatiosToSwim(0.0153, 0.0189, 1.1059, 0.9797),
}

Tally = Counter[str]
"""A tally has the counts of `measure_anomaly`, summed over several runs."""

ANOMALY_LENGTHS_MS = (128, 512, 2048, 8192, 16384, 32768)
ANOMALY_INTERVALS_MS = (1, 4, 16, 64, 256, 1024, 4096, 16384)
"""In an *anomaly*, some members get no CPU for one of these lengths, again and again, with one of
these intervals between. Both lists are from memory of the paper, and not verified."""
ANOMALY_COUNTS = (2, 8, 16, 24, 32)
"""This many members are affected. The paper has 1 to 32, from memory; this subset takes minutes."""
ANOMALY_GRID = [
    BlockingPattern(*cell)
    for cell in itertools.product(ANOMALY_LENGTHS_MS, ANOMALY_INTERVALS_MS, ANOMALY_COUNTS)
]
GRID_CAVEAT = (
    "the paper's anomaly grid is from memory, C is a subset, one run a cell and seed instead of ten"
)


def lifeguard_rows(tallies: Mapping[str, Sequence[Tally]]) -> Iterator[ValidationRow]:
    """Yield the rows of the paper's tables, from each variant's tallies, one per seed."""
    measures = (
        ("false positives", "false_positives", _within_factor),
        ("false positives at healthy members", "false_positives_at_healthy", _within_factor),
        ("messages", "packets", _within_share),
        ("bytes", "bytes", _within_share),
    )
    for title, key, compare in measures:
        for variant, published in PUBLISHED_RATIOS.items():
            pairs = zip(tallies[variant], tallies["SWIM"], strict=True)
            ratios = [tally[key] / max(1, swim[key]) for tally, swim in pairs]
            target = f"{title}, {variant} / SWIM"
            yield compare(target, getattr(published, key), LIFEGUARD_SOURCE, ratios, GRID_CAVEAT)


def simulate_anomalies(variant: str, seed: int, part: range) -> Tally:
    """Simulate a part of `ANOMALY_GRID` with one of the `LIFEGUARD_VARIANTS`.

    Each anomaly has its own seed, so the tallies of parts add up, however the grid is divided.
    """
    lifeguard = LIFEGUARD_VARIANTS[variant]
    total = Tally()
    for number in part:
        rng = default_rng([seed, number])
        total += measurements.measure_anomaly(ANOMALY_GRID[number], lifeguard, rng)
    return total
