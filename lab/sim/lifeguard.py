"""Repeats the *interval experiment* of the Lifeguard paper (arXiv 1707.00788) on a simulated pool.

In the gossip protocol SWIM, a slow member misses answers, and marks healthy members as failed.
Lifeguard adds three mechanisms against these *false positives*. The experiment measures them with
*anomalies*: some of 128 members get no CPU again and again, for example 8 of them for 16 s at a
time with 64 ms in between.

Each variant of the protocol runs through a grid of such anomalies. Its false positives, packets and
bytes are summed and divided by those of plain SWIM, and these ratios are compared with the paper's.
"""

import itertools
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from lab.sim.constants import LIFEGUARD_OFF, Lifeguard, Rules, Timing
from lab.sim.gossip import script
from lab.sim.gossip.pool import GossipPool, PoolSize, ScriptAction
from lab.sim.validation_table import ValidationRow, within_factor, within_share

PAPER_MEMBERS = 128
PAPER_ALPHA = 5
"""The paper's tables use this `suspicion_mult`. Their beta of 6 is `suspicion_max_mult`."""
PAPER_RUN_S = 120
"""The length of a run is from memory of the paper ("about two minutes"), and not verified."""
ANOMALIES_BEGIN_S = 5
"""The anomalies begin when the first probes are under way."""

LIFEGUARD_SOURCE = "Lifeguard (arXiv 1707.00788)"
LIFEGUARD_VARIANTS = {
    "SWIM": LIFEGUARD_OFF,
    "LHA-Probe": Lifeguard(probe=True, suspicion=False, buddy=False),
    "LHA-Suspicion": Lifeguard(probe=False, suspicion=True, buddy=False),
    "Buddy System": Lifeguard(probe=False, suspicion=False, buddy=True),
    "Lifeguard": Lifeguard(),
}
"""These are the rows of the paper's tables."""


class BlockingPattern(NamedTuple):
    """Describes an anomaly. The paper calls the fields D, I and C."""

    blocked_ms: int
    free_ms: int
    members: int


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
"""A tally has the counts of `_run_anomaly`, summed over several runs."""

BLOCKED_MS = (128, 512, 2048, 8192, 16384, 32768)
FREE_MS = (1, 4, 16, 64, 256, 1024, 4096, 16384)
"""Both lists are from memory of the paper, and not verified."""
BLOCKED_MEMBERS = (2, 8, 16, 24, 32)
"""The paper has 1 to 32, from memory. This subset already takes minutes."""
ANOMALY_GRID = [
    BlockingPattern(*cell) for cell in itertools.product(BLOCKED_MS, FREE_MS, BLOCKED_MEMBERS)
]
GRID_CAVEAT = (
    "the paper's anomaly grid is from memory, C is a subset, one run a cell and seed instead of ten"
)


def lifeguard_rows(tallies: Mapping[str, Sequence[Tally]]) -> Iterator[ValidationRow]:
    """Yield the rows of the paper's tables, from each variant's tallies, one per seed."""
    measures = (
        ("false positives", "false_positives", within_factor),
        ("false positives at healthy members", "false_positives_at_healthy", within_factor),
        ("messages", "packets", within_share),
        ("bytes", "bytes", within_share),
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
        rng = np.random.default_rng([seed, number])
        total += _run_anomaly(ANOMALY_GRID[number], lifeguard, rng)
    return total


def paper_rules(lifeguard: Lifeguard) -> Rules:
    """Return the rules with which the paper ran its pools."""
    return Rules(timing=Timing(suspicion_mult=PAPER_ALPHA), lifeguard=lifeguard)


def _run_anomaly(anomaly: BlockingPattern, lifeguard: Lifeguard, rng: np.random.Generator) -> Tally:
    """Run a pool whose first members have the anomaly.

    `false_positives` counts the mistakes of all members, and `false_positives_at_healthy` only
    those that members without the anomaly made.
    """
    size = PoolSize(members=PAPER_MEMBERS, members_max=PAPER_MEMBERS)
    pool = GossipPool(size, paper_rules(lifeguard), rng, _blocking_actions(anomaly))
    pool.mark_anomalous(range(anomaly.members))
    pool.run_until(PAPER_RUN_S)

    is_healthy = np.arange(PAPER_MEMBERS) >= anomaly.members
    return Counter(
        false_positives=pool.sum_counter("false_positives"),
        packets=pool.sum_counter("packets"),
        bytes=pool.sum_counter("bytes"),
        false_positives_at_healthy=pool.sum_counter("false_positives", is_healthy),
    )


def _blocking_actions(anomaly: BlockingPattern) -> Iterator[ScriptAction]:
    period_ms = anomaly.blocked_ms + anomaly.free_ms
    for begin_ms in range(1000 * ANOMALIES_BEGIN_S, 1000 * PAPER_RUN_S, period_ms):
        for member in range(anomaly.members):
            yield ScriptAction(begin_ms, script.BLOCK, member, begin_ms + anomaly.blocked_ms)
