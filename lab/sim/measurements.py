"""Runs small experiments on a simulated gossip pool, each of which measures one property.

validate.py repeats them with several seeds, and compares the results with published ones. Those of
*the paper* are about Lifeguard (arXiv 1707.00788), which keeps slow members from accusing others.
"""

import math
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.constants import Lifeguard, Rules, Timing
from lab.sim.gossip import script
from lab.sim.gossip.pool import GossipPool, PoolSize, ScriptAction
from lab.sim.gossip.state import NONE

DETECTION_WATCH_S = 40
"""The pool has this long to detect a death."""

PAPER_MEMBERS = 128
PAPER_ALPHA = 5
"""The paper's tables use this suspicion multiplier. Their beta of 6 is `suspicion_max_mult`."""
PAPER_RUN_S = 120
"""The length of a run is from memory of the paper ("about two minutes"), and not verified."""
ANOMALIES_BEGIN_S = 5
"""The anomalies begin when the first probes are under way."""


class BlockingPattern(NamedTuple):
    """Describes an *anomaly*: some members get no CPU again and again, all at the same time.

    Args:
        blocked_ms: the length of a blocked window (the paper's D).
        free_ms: the time between two windows (the paper's I).
        members: the number of blocked members (the paper's C).
    """

    blocked_ms: int
    free_ms: int
    members: int


class Detection(NamedTuple):
    """Says how long after its death a member was first suspected, and first declared dead.

    A time is NaN if that did not happen.
    """

    suspected_after_s: float
    failed_after_s: float


class Spreading(NamedTuple):
    """Says how well a pool kept up with a steady stream of updates.

    Args:
        coverage: the share of the other members that heard an update, on average.
        queue_growth: the mean length of the queues at the end, divided by that at half time.
    """

    coverage: float
    queue_growth: float


def count_packets_per_period(
    members: int, rules: Rules, periods: int, rng: np.random.Generator
) -> NDArray[np.int64]:
    """Return the packets that a quiet pool sends, by probe interval and member."""
    pool = GossipPool(PoolSize(members, members), rules, rng)
    period_s = rules.timing.probe_interval_ms / 1000

    totals = [pool.arrays.members["packets"].copy()]
    for period in range(1, periods + 1):
        pool.run_until(period * period_s)
        totals.append(pool.arrays.members["packets"].copy())
    return np.asarray(np.diff(totals, axis=0), np.int64)


def measure_detection(members: int, rules: Rules, rng: np.random.Generator) -> Detection:
    """Kill one member at a random point of a probe interval, and see when the others notice."""
    killed_at_s = 2.0 + float(rng.uniform(0, rules.timing.probe_interval_ms / 1000))
    kill = ScriptAction(round(killed_at_s * 1000), script.KILL, member=0)
    pool = GossipPool(PoolSize(members, members), rules, rng, [kill])
    pool.run_until(killed_at_s + DETECTION_WATCH_S)

    def after_death_s(at_ms: int) -> float:
        return math.nan if at_ms == NONE else int(at_ms) / 1000 - killed_at_s

    victim = pool.arrays.members[kill.member]
    return Detection(
        suspected_after_s=after_death_s(victim["first_suspected_ms"]),
        failed_after_s=after_death_s(victim["first_failed_ms"]),
    )


def measure_spreading(
    members: int, updates_per_s: float, duration_s: int, rng: np.random.Generator
) -> Spreading:
    """Let the members announce themselves in turn, `updates_per_s` times a second in total."""
    updates = round(updates_per_s * duration_s)
    announcements = [
        ScriptAction(round(1000 * number / updates_per_s), script.ANNOUNCE, number % members)
        for number in range(updates)
    ]
    pool = GossipPool(PoolSize(members, members), Rules(), rng, announcements)

    pool.run_until(duration_s // 2)
    queued_at_half_time = pool.sum_counter("queue_length") / members
    pool.run_until(duration_s)
    queued_at_end = pool.sum_counter("queue_length") / members

    return Spreading(
        coverage=pool.sum_counter("updates") / (updates * (members - 1)),
        queue_growth=queued_at_end / max(1.0, queued_at_half_time),
    )


def measure_push_pulls_per_s(members: int, duration_s: int, rng: np.random.Generator) -> float:
    """Return how many push/pulls all members of a quiet pool make in a second."""
    pool = GossipPool(PoolSize(members, members), Rules(), rng)
    pool.run_until(duration_s)
    return pool.sum_counter("exchanges") / duration_s


def measure_anomaly(
    anomaly: BlockingPattern, lifeguard: Lifeguard, rng: np.random.Generator
) -> Counter[str]:
    """Run the paper's *interval experiment*, in which the pool's first members have the anomaly.

    The result counts how often any member marked a healthy one as failed (`false_positives`), how
    often a healthy member did (`false_positives_at_healthy`), and the `packets` and `bytes` sent.
    """
    size = PoolSize(members=PAPER_MEMBERS, names=PAPER_MEMBERS)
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


def paper_rules(lifeguard: Lifeguard) -> Rules:
    """Return the rules with which the Lifeguard paper ran its pools."""
    return Rules(timing=Timing(suspicion_mult=PAPER_ALPHA), lifeguard=lifeguard)
