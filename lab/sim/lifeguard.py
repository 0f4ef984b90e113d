"""Repeats the *interval experiment* of the Lifeguard paper (arXiv 1707.00788) on a simulated pool.

In the gossip protocol SWIM, a slow member misses answers, and marks healthy members as failed.
Lifeguard adds three mechanisms against these *false positives*. The experiment measures them with
*anomalies*: some of 128 members get no CPU again and again, for example 8 of them for 16 s at a
time with 64 ms in between.

Each variant of the protocol runs through a grid of such anomalies. Its false positives, packets and
bytes are summed and divided by those of plain SWIM, and these ratios are compared with the paper's.
`lab sim validate` calls `simulate_anomalies` in parallel, and passes the sums to `lifeguard_rows`.
"""

import itertools
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from lab.sim.constants import LIFEGUARD_OFF, Lifeguard, Rules, Timing
from lab.sim.gossip import script
from lab.sim.gossip.pool import GossipPool, PoolSize, ScriptAction
from lab.sim.validation_table import ValidationRow, row_within_factor, row_within_share


class Anomaly(NamedTuple):
    """Says that so many members get no CPU for `blocked_ms`, then run for `free_ms`, and so on."""

    blocked_ms: int
    free_ms: int
    members: int


PAPER_MEMBERS = 128
PAPER_SUSPICION_MULT = 5
"""The paper calls this alpha."""
PAPER_RUN_S = 120
"""The length of a run is from memory of the paper ("about two minutes"), and not verified."""
ANOMALIES_BEGIN_S = 5
"""The anomalies begin when the first probes are under way."""

BLOCKED_MS = (128, 512, 2048, 8192, 16384, 32768)
FREE_MS = (1, 4, 16, 64, 256, 1024, 4096, 16384)
"""Both lists are from memory of the paper, and not verified."""
BLOCKED_MEMBERS = (2, 8, 16, 24, 32)
"""The paper calls this C, and has 1 to 32, from memory. This subset already takes minutes."""
ANOMALY_GRID = [Anomaly(*row) for row in itertools.product(BLOCKED_MS, FREE_MS, BLOCKED_MEMBERS)]
GRID_CAVEAT = (
    "the paper's anomaly grid is from memory, C is a subset, one run a cell and seed instead of ten"
)

LIFEGUARD_SOURCE = "Lifeguard (arXiv 1707.00788)"
LIFEGUARD_VARIANTS = {
    "SWIM": LIFEGUARD_OFF,
    "LHA-Probe": Lifeguard(probe=True, suspicion=False, buddy=False),
    "LHA-Suspicion": Lifeguard(probe=False, suspicion=True, buddy=False),
    "Buddy System": Lifeguard(probe=False, suspicion=False, buddy=True),
    "Lifeguard": Lifeguard(),
}
"""These are the rows of the paper's tables. LHA stands for "local health aware"."""

Tally = Counter[str]
"""A tally has the counts of `_run_anomaly`, summed over several runs."""


class _PaperColumn(NamedTuple):
    """Describes one column of the paper's tables."""

    title: str
    tally_key: str
    build_row: Callable[[str, float, str, Sequence[float], str], ValidationRow]
    published_ratios: tuple[float, ...]  # These follow `COMPARED_VARIANTS`.


COMPARED_VARIANTS = ("LHA-Probe", "LHA-Suspicion", "Buddy System", "Lifeguard")
_MEASURES = (
    _PaperColumn(
        "false positives", "false_positives", row_within_factor, (0.6772, 0.03, 0.9408, 0.0153)
    ),
    _PaperColumn(
        "false positives at healthy members",
        "false_positives_at_healthy",
        row_within_factor,
        (0.3288, 0.0671, 0.4457, 0.0189),
    ),
    _PaperColumn("messages", "packets", row_within_share, (0.9846, 1.1131, 1.0007, 1.1059)),
    _PaperColumn("bytes", "bytes", row_within_share, (0.9003, 1.0652, 0.9901, 0.9797)),
)
"""The ratios to SWIM are copied from the paper's tables of false positives and of message load."""


def simulate_anomalies(variant: str, seed: int, grid_indices: range) -> Tally:
    """Simulate a part of `ANOMALY_GRID` with one of the `LIFEGUARD_VARIANTS`.

    Each anomaly has its own seed, so the tallies of parts add up, however the grid is divided.
    """
    lifeguard = LIFEGUARD_VARIANTS[variant]
    total = Tally()
    for index in grid_indices:
        rng = np.random.default_rng([seed, index])
        total += _run_anomaly(ANOMALY_GRID[index], lifeguard, rng)
    return total


def lifeguard_rows(tallies: Mapping[str, Sequence[Tally]]) -> Iterator[ValidationRow]:
    """Yield the rows of the paper's tables, from each variant's tallies, one per seed."""
    for measure in _MEASURES:
        key = measure.tally_key
        for variant, published in zip(COMPARED_VARIANTS, measure.published_ratios, strict=True):
            pairs = zip(tallies[variant], tallies["SWIM"], strict=True)
            ratios = [tally[key] / max(1, swim[key]) for tally, swim in pairs]
            title = f"{measure.title}, {variant} / SWIM"
            yield measure.build_row(title, published, LIFEGUARD_SOURCE, ratios, GRID_CAVEAT)


def paper_rules(lifeguard: Lifeguard) -> Rules:
    """Return the rules with which the paper ran its pools."""
    return Rules(timing=Timing(suspicion_mult=PAPER_SUSPICION_MULT), lifeguard=lifeguard)


def _run_anomaly(anomaly: Anomaly, lifeguard: Lifeguard, rng: np.random.Generator) -> Tally:
    """Run a pool whose first members have the anomaly.

    `false_positives` counts the mistakes of all members, and `false_positives_at_healthy` only
    those that members without the anomaly made.
    """
    size = PoolSize(members=PAPER_MEMBERS, members_max=PAPER_MEMBERS)
    pool = GossipPool(size, paper_rules(lifeguard), rng, _blocking_actions(anomaly))
    pool.exclude_from_false_positives(range(anomaly.members))
    pool.run_until(PAPER_RUN_S)

    is_healthy = np.arange(PAPER_MEMBERS) >= anomaly.members
    return Counter(
        false_positives=pool.sum_counter("false_positives"),
        packets=pool.sum_counter("packets"),
        bytes=pool.sum_counter("bytes"),
        false_positives_at_healthy=pool.sum_counter("false_positives", is_healthy),
    )


def _blocking_actions(anomaly: Anomaly) -> Iterator[ScriptAction]:
    period_ms = anomaly.blocked_ms + anomaly.free_ms
    for begin_ms in range(1000 * ANOMALIES_BEGIN_S, 1000 * PAPER_RUN_S, period_ms):
        for member in range(anomaly.members):
            yield ScriptAction(begin_ms, script.BLOCK, member, begin_ms + anomaly.blocked_ms)
