"""Draws the gossip pool's random numbers.

The generator is SplitMix64: it adds a constant to a counter, and scrambles the sum with shifts and
multiplications. The counter is part of the pool, so a seed gives the same run on every machine.
The three constants and the shifts by 30, 27 and 31 bits are those of the algorithm.

Source: Steele, Lea and Flood, "Fast splittable pseudorandom number generators" (2014).
"""

import numpy as np

from lab.sim.compiled import compiled
from lab.sim.gossip.state import PoolArrays

_INCREMENT = np.uint64(0x9E3779B97F4A7C15)
_FIRST_MULTIPLIER = np.uint64(0xBF58476D1CE4E5B9)
_SECOND_MULTIPLIER = np.uint64(0x94D049BB133111EB)
_FLOAT_BITS = 53
"""A float holds an integer of this many bits exactly."""


@compiled
def _random_bits(pool: PoolArrays) -> np.uint64:
    counter = pool.rng_state[0] + _INCREMENT
    pool.rng_state[0] = counter

    mixed = (counter ^ (counter >> np.uint64(30))) * _FIRST_MULTIPLIER
    mixed = (mixed ^ (mixed >> np.uint64(27))) * _SECOND_MULTIPLIER
    return np.uint64(mixed ^ (mixed >> np.uint64(31)))


@compiled
def random_below(pool: PoolArrays, bound: int) -> int:
    """Return a random integer from 0 to `bound` - 1. The bound must be from 1 to 2^32 - 1."""
    # The upper 32 bits are read as a fraction of 2^32, and the bound is multiplied by it.
    numerator = _random_bits(pool) >> np.uint64(32)
    scaled = (numerator * np.uint64(bound)) >> np.uint64(32)
    return int(np.int64(scaled))


@compiled
def random_fraction(pool: PoolArrays) -> float:
    """Return a random number that is at least 0 and below 1."""
    numerator = _random_bits(pool) >> np.uint64(64 - _FLOAT_BITS)
    return float(numerator) / float(1 << _FLOAT_BITS)
