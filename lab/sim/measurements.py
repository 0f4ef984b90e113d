"""Runs small experiments on a simulated gossip pool, each of which measures one property.

The pool is that of Consul's agents, which *probe* each other to find dead members, and pass news
on in small packets. validate.py repeats the experiments with several seeds, and compares the
results with published ones.
"""

import math
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.constants import Rules
from lab.sim.gossip import script
from lab.sim.gossip.pool import GossipPool, PoolSize, ScriptAction
from lab.sim.gossip.state import NONE

DETECTION_WATCH_S = 40
"""The pool has this long to detect a death, or the result is NaN. The longest suspicion that
validate.py measures takes about 11 s."""
KILL_AFTER_S = 2.0
"""A member is killed within one probe interval after this time, when all have begun to probe."""


class Detection(NamedTuple):
    """Says how long after its death a member was first suspected, and first declared dead.

    A time is NaN if that did not happen.
    """

    suspected_after_s: float
    failed_after_s: float


class Spreading(NamedTuple):
    """Says how well a pool kept up with a steady stream of updates."""

    coverage: float  # An update reached this share of the other members, on average.
    queue_growth: float  # At the end, the queues were this many times as long as at half time.


def count_packets_per_period(
    members: int, rules: Rules, periods: int, rng: np.random.Generator
) -> NDArray[np.int64]:
    """Return the packets that a quiet pool sends, as an array of the shape (periods, members).

    A *period* is the interval between two probes of a member.
    """
    pool = GossipPool(PoolSize(members, members_max=members), rules, rng)
    period_s = rules.timing.probe_interval_ms / 1000

    totals = [pool.arrays.members["packets"].copy()]
    for period in range(1, periods + 1):
        pool.run_until(period * period_s)
        totals.append(pool.arrays.members["packets"].copy())
    return np.asarray(np.diff(totals, axis=0), np.int64)


def measure_detection(members: int, rules: Rules, rng: np.random.Generator) -> Detection:
    """Kill one member at a random point of a probe interval, and see when the others notice."""
    killed_at_s = KILL_AFTER_S + float(rng.uniform(0, rules.timing.probe_interval_ms / 1000))
    kill = ScriptAction(round(killed_at_s * 1000), script.KILL, member=0)
    pool = GossipPool(PoolSize(members, members_max=members), rules, rng, [kill])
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
    """Let the members announce themselves in turn. Each announcement is one update."""
    updates_sent = round(updates_per_s * duration_s)
    announcements = [
        ScriptAction(
            at_ms=round(1000 * number / updates_per_s),
            action=script.ANNOUNCE,
            member=number % members,
        )
        for number in range(updates_sent)
    ]
    pool = GossipPool(PoolSize(members, members_max=members), Rules(), rng, announcements)

    pool.run_until(duration_s // 2)
    mean_queue_at_half_time = pool.arrays.members["queue_length"].mean()
    pool.run_until(duration_s)
    mean_queue_at_end = pool.arrays.members["queue_length"].mean()

    # At best, each update is heard by all members but the one that announced it.
    updates_heard = pool.sum_counter("updates")
    return Spreading(
        coverage=updates_heard / (updates_sent * (members - 1)),
        # A queue counts as at least one message, so that an empty one gives no huge ratio.
        queue_growth=float(mean_queue_at_end / max(1.0, mean_queue_at_half_time)),
    )


def measure_push_pulls_per_s(members: int, duration_s: int, rng: np.random.Generator) -> float:
    """Return how many exchanges of whole member lists a quiet pool makes in a second."""
    pool = GossipPool(PoolSize(members, members_max=members), Rules(), rng)
    pool.run_until(duration_s)
    return pool.sum_counter("exchanges") / duration_s
