"""Implements a timer wheel with one slot per millisecond. A timer is in at most one slot, so setting, moving and cancelling take constant
time.

Timers of one millisecond fire last set first; the order is part of the run and the same each time.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import INDIRECT_NODES_MAX
from lab.sim.gossip.state import NONE, WHEEL_MS, Arrays

PROBE, EXCHANGE, RECONNECT, WAKE, RELAYS = range(5)
"""A member has timers for its probe step, push/pull, reconnect, the end of a blocked window, and its relays' nacks. Those of suspicions
come after them."""
OWN_TIMERS = RELAYS + INDIRECT_NODES_MAX


@compiled
def own_timer(pool: Arrays, kind: int, member: int) -> int:
    """Return the number of a member's own timer; relay q has kind RELAYS + q."""
    return kind * len(pool.members) + member


@compiled
def suspicion_timer(pool: Arrays, place: int) -> int:
    """Return the number of the timer of the suspicion at `place`."""
    return OWN_TIMERS * len(pool.members) + place


@compiled
def cancel(pool: Arrays, timer: int) -> None:
    """Cancel the timer if it is set."""
    entry = pool.timers[timer]
    if entry.due_ms == 0:
        return
    if entry.previous == NONE:
        pool.slots[entry.due_ms & (WHEEL_MS - 1)] = entry.next
    else:
        pool.timers[entry.previous].next = entry.next
    if entry.next != NONE:
        pool.timers[entry.next].previous = entry.previous
    entry.due_ms = 0


@compiled
def set_timer(pool: Arrays, timer: int, due_ms: int) -> None:
    """Fire `timer` at `due_ms`: as soon as possible if that is in the past, and after WHEEL_MS at the latest. A timer that is already
    set is moved.
    """
    cancel(pool, timer)
    clock, entry = pool.clock[0], pool.timers[timer]
    entry.due_ms = max(1, min(max(due_ms, clock.now + 1 - clock.timers_open), clock.now + WHEEL_MS - 1))
    slot = entry.due_ms & (WHEEL_MS - 1)
    entry.previous, entry.next = NONE, pool.slots[slot]
    if entry.next != NONE:
        pool.timers[entry.next].previous = timer
    pool.slots[slot] = timer


@compiled
def pop(pool: Arrays) -> int:
    """Remove and return a timer that is due now, or NONE if there is none."""
    timer = pool.slots[pool.clock[0].now & (WHEEL_MS - 1)]
    if timer != NONE:
        cancel(pool, timer)
    return int(timer)
