"""Implements a timer wheel with one slot per millisecond. A timer is in at most one slot, so setting, moving and cancelling take constant
time.

Timers of one millisecond fire last set first; the order is part of the run and the same each time.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import INDIRECT_NODES_MAX
from lab.sim.gossip.state import NONE, TIMER_WHEEL_MS, PoolArrays

PROBE_TIMER, PUSH_PULL_TIMER, RECONNECT_TIMER, UNBLOCK_TIMER, RELAY_TIMERS = range(5)
"""A member has timers for its probe step, push/pull, reconnect, the end of a blocked window, and its relays' nacks. Those of suspicions
come after them."""
TIMERS_PER_MEMBER = RELAY_TIMERS + INDIRECT_NODES_MAX


@compiled
def member_timer(pool: PoolArrays, kind: int, member: int) -> int:
    """Return the number of a member's own timer; relay q has kind RELAY_TIMERS + q."""
    return kind * len(pool.members) + member


@compiled
def suspicion_timer(pool: PoolArrays, place: int) -> int:
    """Return the number of the timer of the suspicion at `place`."""
    return TIMERS_PER_MEMBER * len(pool.members) + place


@compiled
def cancel_timer(pool: PoolArrays, timer: int) -> None:
    """Cancel the timer if it is set."""
    entry = pool.timers[timer]
    if entry.due_ms == 0:
        return
    if entry.previous == NONE:
        pool.slots[entry.due_ms & (TIMER_WHEEL_MS - 1)] = entry.next
    else:
        pool.timers[entry.previous].next = entry.next
    if entry.next != NONE:
        pool.timers[entry.next].previous = entry.previous
    entry.due_ms = 0


@compiled
def set_timer(pool: PoolArrays, timer: int, due_ms: int) -> None:
    """Fire `timer` at `due_ms`: as soon as possible if that is in the past, and after TIMER_WHEEL_MS at the latest. A timer that is already
    set is moved.
    """
    cancel_timer(pool, timer)
    clock, entry = pool.clock[0], pool.timers[timer]
    entry.due_ms = max(1, min(max(due_ms, clock.now + 1 - clock.timers_open), clock.now + TIMER_WHEEL_MS - 1))
    slot = entry.due_ms & (TIMER_WHEEL_MS - 1)
    entry.previous, entry.next = NONE, pool.slots[slot]
    if entry.next != NONE:
        pool.timers[entry.next].previous = timer
    pool.slots[slot] = timer


@compiled
def pop_due_timer(pool: PoolArrays) -> int:
    """Remove and return a timer that is due now, or NONE if there is none."""
    timer = pool.slots[pool.clock[0].now & (TIMER_WHEEL_MS - 1)]
    if timer != NONE:
        cancel_timer(pool, timer)
    return int(timer)
