"""Keeps the timers of all members in a timer wheel.

The wheel is a ring with one slot per millisecond, and each slot begins a doubly linked list of the
timers that are due then. So it takes constant time to set, move or cancel a timer. Within a slot,
the timer that was set last fires first. That order affects the run, and is the same each time.

Each timer has a fixed number, which is its index in `pool.timers`. The members' own timers come
first, kind by kind, and then one for each suspicion. With 100 members, the probe timers are 0 to
99, the push/pull timers 100 to 199, and so on, and the timers of suspicions begin at 800.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import RELAYS_MAX
from lab.sim.gossip.state import NONE, PoolArrays

WHEEL_MS = 1 << 19
"""The wheel covers 524 s. With 41,000 members, a push/pull is due every 360 s, and the longest
suspicion lasts 111 s."""
_SLOT_MASK = WHEEL_MS - 1
"""The wheel's length is a power of two, so `time & _SLOT_MASK` is the time modulo that length."""
_NOT_SET = 0
"""A timer that is not in the wheel has this due time, because the array of timers starts as zeros.
So no timer can be due at time 0."""

PROBE_TIMER, PUSH_PULL_TIMER, RECONNECT_TIMER, UNBLOCK_TIMER, NACK_TIMER = range(5)
"""A member has one timer of each kind, and one for the nack of each relay of its probe (probe.py).
That of relay r has the kind NACK_TIMER + r."""
TIMERS_PER_MEMBER = NACK_TIMER + RELAYS_MAX


@compiled
def set_member_timer(pool: PoolArrays, kind: int, member: int, due_ms: int) -> None:
    """Set the member's timer of this kind, or move it if it is already set."""
    set_timer(pool, kind * len(pool.members) + member, due_ms)


@compiled
def cancel_member_timer(pool: PoolArrays, kind: int, member: int) -> None:
    """Cancel the member's timer of this kind, if it is set."""
    cancel_timer(pool, kind * len(pool.members) + member)


@compiled
def suspicion_timer(pool: PoolArrays, index: int) -> int:
    """Return the number of the timer that ends the suspicion with this index."""
    return TIMERS_PER_MEMBER * len(pool.members) + index


@compiled
def set_timer(pool: PoolArrays, number: int, due_ms: int) -> None:
    """Set a timer, or move it if it is already set.

    A time in the past means as soon as possible. A time beyond the wheel means the wheel's end.
    """
    cancel_timer(pool, number)

    # Once this millisecond's timers have fired, its slot is not read again for a whole turn.
    clock = pool.clock[0]
    earliest_ms = clock.now_ms if clock.is_firing_timers else clock.now_ms + 1
    latest_ms = clock.now_ms + WHEEL_MS - 1
    timer = pool.timers[number]
    timer.due_ms = min(max(due_ms, earliest_ms, _NOT_SET + 1), latest_ms)

    slot = timer.due_ms & _SLOT_MASK
    timer.previous = NONE
    timer.next = pool.wheel[slot]
    if timer.next != NONE:
        pool.timers[timer.next].previous = number
    pool.wheel[slot] = number


@compiled
def cancel_timer(pool: PoolArrays, number: int) -> None:
    """Take a timer out of the wheel, if it is set."""
    timer = pool.timers[number]
    if timer.due_ms == _NOT_SET:
        return

    if timer.previous == NONE:
        pool.wheel[timer.due_ms & _SLOT_MASK] = timer.next
    else:
        pool.timers[timer.previous].next = timer.next
    if timer.next != NONE:
        pool.timers[timer.next].previous = timer.previous
    timer.due_ms = _NOT_SET


@compiled
def pop_due_timer(pool: PoolArrays) -> int:
    """Take a timer that is due now out of the wheel. Return its number, or NONE."""
    number = pool.wheel[pool.clock[0].now_ms & _SLOT_MASK]
    if number != NONE:
        cancel_timer(pool, number)
    return int(number)
