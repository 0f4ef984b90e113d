"""Keeps the timers of all members in a timer wheel.

The wheel is a ring with one slot per millisecond, and each slot begins a doubly linked list of the
timers that are due then. So it takes constant time to set, move or cancel a timer. Within a slot,
the timer that was set last fires first. That order affects the run, and is the same each time.

Each timer has a fixed number, which is its index in `pool.timers`. The members' own timers come
first, kind by kind, and then one for each suspicion. With 100 members, the probe timers are 0 to
99, the push/pull timers 100 to 199, and so on. After 4 + 4 kinds, those of suspicions begin at 800.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import RELAYS_MAX
from lab.sim.gossip.state import NONE, PoolArrays, Record

WHEEL_MS = 1 << 19
"""The wheel covers 524 s. With 41,000 members, a push/pull is due every 360 s, and the longest
suspicion lasts 111 s."""
_SLOT_MASK = WHEEL_MS - 1
"""The wheel's length is a power of two, so `time & _SLOT_MASK` is the time modulo that length."""
_NOT_SET = 0
"""A timer that is not in the wheel has this due time, since the array of timers starts as zeros."""
_DUE_MS_MIN = 1

PROBE_TIMER, PUSH_PULL_TIMER, RECONNECT_TIMER, UNBLOCK_TIMER, FIRST_NACK_TIMER = range(5)
"""A member has one timer of each of the first four kinds, and a nack timer for each of the up to
four relays that help with its probe (probe.py)."""
TIMERS_PER_MEMBER = FIRST_NACK_TIMER + RELAYS_MAX


@compiled
def set_member_timer(pool: PoolArrays, kind: int, member: int, due_ms: int) -> None:
    """Set the member's timer of this kind, or move it if it is already set."""
    set_timer(pool, kind * len(pool.members) + member, due_ms)


@compiled
def cancel_member_timer(pool: PoolArrays, kind: int, member: int) -> None:
    """Cancel the member's timer of this kind, if it is set."""
    cancel_timer(pool, kind * len(pool.members) + member)


@compiled
def kind_and_member_of(pool: PoolArrays, number: int) -> tuple[int, int]:
    """Decode the number of a member's timer."""
    return divmod(number, len(pool.members))


@compiled
def nack_timer(relay_position: int) -> int:
    """Return the kind of the timer for a probe's first (0), second (1) ... relay."""
    return FIRST_NACK_TIMER + relay_position


@compiled
def first_awake_ms(process: Record) -> int:
    """Return a time for which a timer is sure to fire after the member's UNBLOCK_TIMER."""
    return int(process.blocked_until_ms) + 1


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

    # A millisecond applies the script, fires its timers, and then runs tickers and sockets. During
    # the last two, this slot is not read again for a whole turn of the wheel.
    clock = pool.clock[0]
    earliest_ms = clock.now_ms + 1
    if clock.accepts_timers_for_now:
        earliest_ms = max(clock.now_ms, _DUE_MS_MIN)
    latest_ms = clock.now_ms + WHEEL_MS - 1
    timer = pool.timers[number]
    timer.due_ms = min(max(due_ms, earliest_ms), latest_ms)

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
