"""Compares the simulated gossip pool with published results for `lab validate`, within tolerances that were fixed beforehand.

A row that does not pass stays in the table. The simulator must not be tuned to a row.
"""

import itertools
import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from numpy.random import default_rng
from numpy.typing import NDArray

from lab.sim import formulas
from lab.sim.constants import ALIVE_BYTES, LIFEGUARD_OFF, Lifeguard, Rules, Timing
from lab.sim.gossip import script
from lab.sim.gossip.pool import Action, GossipPool, PoolSize

TOLERANCE_FACTOR = 2.0
"""False positives, as a ratio to SWIM, must lie within this factor of the paper's."""
TOLERANCE_SHARE = 0.10
"""Messages and bytes, as a ratio to SWIM, and rates must lie within this share."""

FALSE_POSITIVE_RATIOS = {"LHA-Probe": 0.6772, "LHA-Suspicion": 0.0300, "Buddy System": 0.9408, "Lifeguard": 0.0153}
HEALTHY_FALSE_POSITIVE_RATIOS = {"LHA-Probe": 0.3288, "LHA-Suspicion": 0.0671, "Buddy System": 0.4457, "Lifeguard": 0.0189}
MESSAGE_RATIOS = {"LHA-Probe": 0.9846, "LHA-Suspicion": 1.1131, "Buddy System": 1.0007, "Lifeguard": 1.1059}
BYTE_RATIOS = {"LHA-Probe": 0.9003, "LHA-Suspicion": 1.0652, "Buddy System": 0.9901, "Lifeguard": 0.9797}
"""These ratios to SWIM are from the tables of false positives and of message load in Lifeguard (arXiv 1707.00788), alpha 5, beta 6."""

ANOMALY_LENGTHS_MS = (128, 512, 2048, 8192, 16384, 32768)
ANOMALY_INTERVALS_MS = (1, 4, 16, 64, 256, 1024, 4096, 16384)
"""These are the paper's lists of anomaly lengths and intervals, from memory and not verified."""
ANOMALY_COUNTS = (2, 8, 16, 24, 32)
"""The grid uses only these numbers of concurrent anomalies, so that it takes minutes. The paper's list is, from memory, 1 to 32."""
GRID_CAVEAT = "the paper's anomaly grid is from memory, C is a subset, one run a cell and seed instead of ten"

COVERAGE_CAVEAT = "the law gives every carrier the same number of transmissions; here who has heard less sends each more often"
LATE_FORMULA_CAVEAT = "written after the rows above had been seen; it explains them and is no independent target"
MESSAGES_PER_S = 15 * 6 + 6 + 5
"""A member can send this many alive messages a second: 15 gossip packets of 6, a ping with 6, and an ack with 5 (sizes in constants.py)."""

PAPER_MEMBERS = 128
"""Lifeguard (arXiv 1707.00788) used 128 agents."""
PAPER_ALPHA = 5
"""The paper's tables use this suspicion multiplier; their beta of 6 is `suspicion_max_mult`."""
PAPER_RUN_S = 120.0
"""One run lasts this long. The figure is from memory of the paper ("about two minutes") and not verified."""
PAPER_START_S = 5.0
"""Anomalies begin when the first probes are under way."""

LIFEGUARD_VARIANTS = {
    "SWIM": LIFEGUARD_OFF,
    "LHA-Probe": Lifeguard(probe=True, suspicion=False, buddy=False),
    "LHA-Suspicion": Lifeguard(probe=False, suspicion=True, buddy=False),
    "Buddy System": Lifeguard(probe=False, suspicion=False, buddy=True),
    "Lifeguard": Lifeguard(),
}
"""These are the rows of the paper's tables."""


def paper_rules(lifeguard: Lifeguard) -> Rules:
    """Return the LAN timing with the paper's suspicion multiplier."""
    return Rules(timing=Timing(suspicion_mult=PAPER_ALPHA), lifeguard=lifeguard)


Tally = Counter[str]
"""A tally has sums over one or more runs. `false_positives` counts failures noted about healthy members, `healthy` those of them noted
at healthy members, and `packets` and `bytes` what was sent."""


class BlockingPattern(NamedTuple):
    """Describes members that are blocked repeatedly, all at the same time.

    Args:
        blocked_ms: length of a blocked window (the paper's D).
        free_ms: between two windows (the paper's I).
        members: how many at once (the paper's C).
    """

    blocked_ms: int
    free_ms: int
    members: int


ANOMALY_GRID = [BlockingPattern(*cell) for cell in itertools.product(ANOMALY_LENGTHS_MS, ANOMALY_INTERVALS_MS, ANOMALY_COUNTS)]
"""The grid has every anomaly of the interval experiment."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """Holds one line of the table.

    Args:
        target: what is compared.
        published: the value to compare with.
        source: of that value.
        low, high: limits of what passes.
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
        """Return the mean over the seeds."""
        return float(np.mean(self.simulated))

    @property
    def confidence_interval(self) -> tuple[float, float]:
        """Return the 95 % interval of the mean by Student's t. It is infinite with fewer than two seeds."""
        count = len(self.simulated)
        if count < 2:
            return -math.inf, math.inf
        quantile = _STUDENT_T_QUANTILES[min(count - 1, len(_STUDENT_T_QUANTILES)) - 1]
        half = quantile * float(np.std(self.simulated, ddof=1)) / math.sqrt(count)
        return self.mean - half, self.mean + half

    @property
    def passes(self) -> bool:
        """Return whether the mean lies within the tolerance."""
        return self.low <= self.mean <= self.high

    @property
    def relative_error(self) -> float:
        """Return the relative difference between the simulated and the published value."""
        return self.mean / self.published - 1 if self.published else math.inf


_STUDENT_T_QUANTILES = (12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131)
"""These are the 97.5 % quantiles for 1, 2 ... degrees of freedom. The last one is used for all higher degrees."""

TalliesByVariant = Mapping[str, Sequence[Tally]]
"""Each configuration has one tally per seed, summed over the grid."""


def swim_rows(seeds: Sequence[int]) -> Iterator[Comparison]:
    """Yield the rows for SWIM (DSN 2002) section 5: message load and time to first detection, both independent of the pool's size."""
    source = "SWIM (DSN 2002) 5"
    for members in (8, 28, 55):
        sent = [packets_per_period(members, 40, default_rng(seed)) for seed in seeds]
        means = tuple(float(packets.mean()) for packets in sent)
        yield Comparison(f"messages per member and period, N = {members}", 2.0, source, *_relative_bounds(2), means)
        if members == 28:
            share = tuple(float((packets < 5).mean()) for packets in sent)
            yield Comparison("share of periods with fewer than 5 messages, N = 28", 0.99, source, 0.985, 1.0, share)
    expected = formulas.first_detection_periods() + 0.5
    for members in (8, 28, 55):
        periods = _mean_detection_periods(members, seeds)
        caveat = "the formula counts whole periods; half a period is added for a death within one"
        target = f"periods until first detection, N = {members}"
        yield Comparison(target, expected, source + ", e / (e - 1)", *_relative_bounds(expected), periods, caveat)


def timer_rows(seeds: Sequence[int]) -> Iterator[Comparison]:
    """Yield the rows for suspicion timers and push/pull periods, measured in complete pools."""
    rules = paper_rules(LIFEGUARD_OFF)
    noted_s = tuple(measure_detection_s(128, rules, default_rng(seed), 40)[1] for seed in seeds)
    expected = formulas.suspicion_timeout_ms(128, 1000, 5) / 1000 + 1.75
    caveat = "derived: shortest suspicion and 1.5 to 2 s for the probe"
    yield Comparison("first death noted, N = 128, alpha 5, s", expected, "physics 3.2", *_relative_bounds(expected), noted_s, caveat)
    for members in (128, 1000):
        published = members / (formulas.push_pull_interval_ms(members, Timing().push_pull_ms) / 1000)
        rates = tuple(exchanges_per_s(members, 360, default_rng(seed)) for seed in seeds[:3])
        yield Comparison(f"push/pulls per second, N = {members}", published, "memberlist util.go:95", *_relative_bounds(published), rates)


def capacity_rows(seeds: Sequence[int]) -> Iterator[Comparison]:
    """Yield the rows for the capacity law. Below its capacity a pool hears all updates and its queues stay short; above, coverage falls
    as a branching process says and they fill.
    """
    members, law = 128, "capacity law, derived"
    capacity = formulas.updates_per_s_max(members, ALIVE_BYTES, 15)
    coverage, growth = zip(*(measure_coverage(members, capacity / 2, 120, default_rng(seed)) for seed in seeds[:5]), strict=True)
    yield Comparison("coverage at half the capacity", 1.0, law, 0.99, 1.001, coverage)
    yield Comparison("queue at the end over half way, half the capacity", 1.0, law, 0.0, 1.5, growth)
    for transmissions in (1.2, 2.0, 3.0):
        rate = 15 * formulas.messages_per_packet(ALIVE_BYTES) / transmissions
        above = tuple(measure_coverage(members, rate, 60, default_rng(seed))[0] for seed in seeds[:5])
        expected = formulas.rumour_coverage(transmissions)
        target = f"coverage at {transmissions:g} transmissions a carrier"
        yield Comparison(target, expected, law, *_absolute_bounds(expected), above, COVERAGE_CAVEAT)
        corrected, target = formulas.coverage_at_load(MESSAGES_PER_S, rate), f"the same against 1 - exp(-c / u), {transmissions:g}"
        yield Comparison(target, corrected, "derived after the first run", *_absolute_bounds(corrected), above, LATE_FORMULA_CAVEAT)


def lifeguard_rows(cells: TalliesByVariant) -> Iterator[Comparison]:
    """Yield the rows of the paper's two tables, as ratios to SWIM."""
    source = "Lifeguard (arXiv 1707.00788)"
    wanted: list[tuple[str, str, dict[str, float], Callable[[float], tuple[float, float]]]] = [
        ("false positives", "false_positives", FALSE_POSITIVE_RATIOS, _factor_bounds),
        ("false positives at healthy members", "healthy", HEALTHY_FALSE_POSITIVE_RATIOS, _factor_bounds),
        ("messages", "packets", MESSAGE_RATIOS, _relative_bounds),
        ("bytes", "bytes", BYTE_RATIOS, _relative_bounds),
    ]
    for title, name, published, bounds in wanted:
        for configuration, ratio in published.items():
            pairs = zip(cells[configuration], cells["SWIM"], strict=True)
            simulated = tuple(of[name] / max(1, swim[name]) for of, swim in pairs)
            yield Comparison(f"{title}, {configuration} / SWIM", ratio, source, *bounds(ratio), simulated, GRID_CAVEAT)


def simulate_anomalies(configuration: str, seed: int, part: range) -> Tally:
    """Simulate a part of the grid for one configuration and seed. Every configuration meets the same anomalies, and the tallies of all
    parts add up.
    """
    return sum(
        (simulate_anomaly(ANOMALY_GRID[number], LIFEGUARD_VARIANTS[configuration], default_rng([seed, number])) for number in part), Tally()
    )


def blocking_actions(anomaly: BlockingPattern, until_s: float) -> Iterator[Action]:
    """Yield the blocked windows of the first `anomaly.members` members."""
    period_ms = anomaly.blocked_ms + anomaly.free_ms
    for begin_ms in range(round(PAPER_START_S * 1000), round(until_s * 1000), period_ms):
        for member in range(anomaly.members):
            yield Action(begin_ms, script.BLOCK, member, begin_ms + anomaly.blocked_ms)


def simulate_anomaly(anomaly: BlockingPattern, lifeguard: Lifeguard, rng: np.random.Generator) -> Tally:
    """Simulate one run of the paper's interval experiment."""
    size = PoolSize(members=PAPER_MEMBERS, names=PAPER_MEMBERS)
    pool = GossipPool(size, paper_rules(lifeguard), rng, blocking_actions(anomaly, PAPER_RUN_S))
    anomalous = np.arange(PAPER_MEMBERS) < anomaly.members
    pool.mark_anomalous(range(anomaly.members))
    pool.run_until(PAPER_RUN_S)
    counts = {name: pool.sum_counter(name) for name in ("false_positives", "packets", "bytes")}
    return Counter({**counts, "healthy": pool.sum_counter("false_positives", ~anomalous)})


SWIM_RULES = Rules(Timing(probe_interval_ms=2000, relays=1, gossip_nodes=0, retransmit_mult=3), LIFEGUARD_OFF)
"""These rules are SWIM as its paper ran it: period 2 s, one relay, updates only on pings and acks (DSN 2002 section 5)."""
SWIM_PERIOD_S = SWIM_RULES.timing.probe_interval_ms / 1000


def packets_per_period(members: int, periods: int, rng: np.random.Generator) -> NDArray[np.int64]:
    """Return the (periods, members) packets sent by each member in each protocol period of a quiet pool."""
    pool = GossipPool(PoolSize(members, members), SWIM_RULES, rng)
    sent = [pool.arrays.members["packets"].copy()]
    for period in range(1, periods + 1):
        pool.run_until(period * SWIM_PERIOD_S)
        sent.append(pool.arrays.members["packets"].copy())
    return np.asarray(np.diff(sent, axis=0), np.int64)


def measure_detection_s(members: int, rules: Rules, rng: np.random.Generator, watch_s: float) -> tuple[float, float]:
    """Return the seconds from the death of one member until it is first suspected and first declared dead; NaN if that did not happen."""
    at_s = 2.0 + float(rng.uniform(0, rules.timing.probe_interval_ms / 1000))
    actions = [Action(round(at_s * 1000), script.KILL, 0)]
    pool = GossipPool(PoolSize(members, members), rules, rng, actions)
    pool.run_until(at_s + watch_s)
    name = pool.arrays.members[0]
    first, failed = (float("nan") if name[of] < 0 else int(name[of]) / 1000 - at_s for of in ("first_suspected_ms", "first_failed_ms"))
    return first, failed


def measure_coverage(members: int, updates_per_s: float, seconds: int, rng: np.random.Generator) -> tuple[float, float]:
    """Let the members announce themselves again in turn, `updates_per_s` times a second in all.

    Return the share of it that the others hear, and the length of their queues at the end, divided by that half way.
    """
    count = round(updates_per_s * seconds)
    actions = [Action(round(1000 * number / updates_per_s), script.ANNOUNCE, number % members) for number in range(count)]
    pool = GossipPool(PoolSize(members, members), Rules(), rng, actions)
    queued = []
    for at_s in (seconds // 2, seconds):
        pool.run_until(at_s)
        queued.append(pool.sum_counter("queued_n") / members)
    heard = pool.sum_counter("updates") / (count * (members - 1))
    return heard, queued[1] / max(1.0, queued[0])


def exchanges_per_s(members: int, seconds: int, rng: np.random.Generator) -> float:
    """Return the push/pulls of a quiet pool, per second of simulated time."""
    pool = GossipPool(PoolSize(members, members), Rules(), rng)
    pool.run_until(seconds)
    return pool.sum_counter("exchanges") / seconds


KNOWN_DEVIATIONS = {
    "share of periods with fewer than 5 messages, N = 28": "98.1 % if members are probed at random: 1 + a Poisson number of acks",
    "periods until first detection, N = 8": "7 others in round robin find it after 7 / 8 + 1 periods, less than chance would take",
    "coverage at 1.2 transmissions a carrier": "the law gives every carrier the same number of transmissions; see the row after it",
    "false positives, LHA-Suspicion / SWIM": "most come from free windows of 1 and 4 ms, "
    "where they depend on how many messages an agent reads in a millisecond (50 is assumed)",
    "false positives, Lifeguard / SWIM": "as for LHA-Suspicion",
    "false positives at healthy members, Lifeguard / SWIM": "a few events over the grid, too few for a ratio; "
    "the paper has 25 in a larger one",
}
"""These rows are known not to pass, for the reason given. Any other row that does not pass is a defect."""


def render_table(rows: Sequence[Comparison]) -> str:
    """Return the table as text, one line a row."""
    lines = ["target | published | simulated | 95 % interval | passes from .. to | verdict"]
    lines += [" | ".join(format_cells(row)) for row in rows]
    return "\n".join(lines) + "\n"


def format_cells(row: Comparison) -> tuple[str, ...]:
    """Return one row of the table in words."""
    low, high = row.confidence_interval
    verdict = "pass" if row.passes else f"NOT passing, {100 * row.relative_error:+.0f} %"
    return row.target, f"{row.published:.4g}", f"{row.mean:.4g}", f"{low:.4g} .. {high:.4g}", f"{row.low:.4g} .. {row.high:.4g}", verdict


def unexplained_failures(rows: Sequence[Comparison]) -> list[Comparison]:
    """Return the rows that should pass and do not."""
    return [row for row in rows if not row.passes and row.target not in KNOWN_DEVIATIONS]


QUICK_COMPARISONS = {"SWIM: messages and detection": swim_rows, "timers of whole pools": timer_rows, "capacity": capacity_rows}
"""These are the quick parts of the table, by title."""


def _mean_detection_periods(members: int, seeds: Sequence[int]) -> tuple[float, ...]:
    """Return the mean periods until first detection, with one value per seed over 20 deaths."""
    delays_s = [[measure_detection_s(members, SWIM_RULES, default_rng([seed, number]), 40)[0] for number in range(20)] for seed in seeds]
    return tuple(float(np.mean(of_seed)) / SWIM_PERIOD_S for of_seed in delays_s)


def _factor_bounds(ratio: float) -> tuple[float, float]:
    return ratio / TOLERANCE_FACTOR, ratio * TOLERANCE_FACTOR


def _relative_bounds(ratio: float) -> tuple[float, float]:
    return ratio * (1 - TOLERANCE_SHARE), ratio * (1 + TOLERANCE_SHARE)


def _absolute_bounds(share: float) -> tuple[float, float]:
    return share - 0.1, share + 0.1
