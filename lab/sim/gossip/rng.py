"""Draws random numbers (SplitMix64) whose state is in the pool, so that the same seed gives the same run on any machine."""

import numpy as np

from lab.sim.compiled import compiled
from lab.sim.gossip.state import PoolArrays

_SPLITMIX_INCREMENT = np.uint64(0x9E3779B97F4A7C15)
_FIRST_MULTIPLIER = np.uint64(0xBF58476D1CE4E5B9)
_SECOND_MULTIPLIER = np.uint64(0x94D049BB133111EB)
_30, _27, _31, _32, _11 = np.uint64(30), np.uint64(27), np.uint64(31), np.uint64(32), np.uint64(11)


@compiled
def random_bits(pool: PoolArrays) -> np.uint64:
    """Return 64 random bits. Source: Steele, Lea, Flood, "Fast splittable pseudorandom number generators" (2014)."""
    state = pool.chance[0] + _SPLITMIX_INCREMENT
    pool.chance[0] = state
    mixed = (state ^ (state >> _30)) * _FIRST_MULTIPLIER
    mixed = (mixed ^ (mixed >> _27)) * _SECOND_MULTIPLIER
    return np.uint64(mixed ^ (mixed >> _31))


@compiled
def random_below(pool: PoolArrays, bound: int) -> int:
    """Return a random integer from 0 to bound - 1. `bound` must be at least 1 and below 2^32."""
    return int(np.int64(((random_bits(pool) >> _32) * np.uint64(bound)) >> _32))


@compiled
def random_fraction(pool: PoolArrays) -> float:
    """Return a random number in [0, 1)."""
    return float(random_bits(pool) >> _11) / 9007199254740992.0
