"""Keeps the running suspicions of all members, with their timers.

A member that suspects another starts a timer, at whose end it declares the suspect dead. With
Lifeguard, the timer starts long, and gets shorter with each *confirmation*, which is the same
accusation from another member. So a slow member cannot quickly declare others dead by itself.
Among 100 members, a suspicion lasts 48 s at first, 23 s after one confirmation, and 8 s after two.

The suspicions of all members share one array, whose freed entries form a list that ends with NONE.
A pair of members refers to its entry by index, or has NO_ENTRY (0, as `pairs` starts as zeros).

Source: memberlist suspicion.go at 1b4c746.
"""

from lab.sim.compiled import compiled
from lab.sim.gossip.state import NO_ENTRY, NONE, PoolArrays
from lab.sim.gossip.views import mark_confirmed
from lab.sim.gossip.wheel import cancel_timer, set_timer, suspicion_timer


@compiled
def begin_suspicion(pool: PoolArrays, member: int, subject: int, accuser: int) -> None:
    """Start the member's suspicion of a subject whose view is already SUSPECT."""
    index = _allocate_entry(pool)
    pool.pairs[member, subject].suspicion_index = index

    suspicion = pool.suspicions[index]
    suspicion.owner = member
    suspicion.subject = subject
    suspicion.began_ms = pool.clock[0].now_ms
    suspicion.list_length = pool.members[member].list_length  # Later joins do not change the timer.
    suspicion.confirmations = 0
    _apply_accusation(pool, index, accuser)


@compiled
def confirm_suspicion(pool: PoolArrays, member: int, subject: int, accuser: int) -> bool:
    """Shorten the member's suspicion of the subject if the accuser is new. Return whether it is."""
    index = pool.pairs[member, subject].suspicion_index
    suspicion = pool.suspicions[index]
    for number in range(suspicion.confirmations + 1):
        if pool.accusers[index, number] == accuser:
            return False

    suspicion.confirmations += 1
    _apply_accusation(pool, index, accuser)
    return True


@compiled
def drop_suspicion(pool: PoolArrays, member: int, subject: int) -> None:
    """End the member's suspicion of the subject, if there is one, whatever its result."""
    pair = pool.pairs[member, subject]
    index = pair.suspicion_index
    if index == NO_ENTRY:
        return

    cancel_timer(pool, suspicion_timer(pool, index))
    pair.suspicion_index = NO_ENTRY

    usage = pool.usage[0]
    pool.suspicions[index].next_free = usage.first_free_suspicion
    usage.first_free_suspicion = index


@compiled
def _allocate_entry(pool: PoolArrays) -> int:
    """Take the entry that was freed last, or else one that was never used. Return its index."""
    usage = pool.usage[0]
    if usage.first_free_suspicion != NONE:
        index = usage.first_free_suspicion
        usage.first_free_suspicion = pool.suspicions[index].next_free
    else:
        index = usage.first_unused_suspicion
        usage.first_unused_suspicion += 1
    return int(index)


@compiled
def _apply_accusation(pool: PoolArrays, index: int, accuser: int) -> None:
    """Record the accuser, and set the timer for the current number of confirmations."""
    suspicion = pool.suspicions[index]
    pool.accusers[index, suspicion.confirmations] = accuser

    limits = pool.limits_by_list_length[suspicion.list_length]
    if suspicion.confirmations >= limits.confirmations_wanted:
        mark_confirmed(pool, suspicion.owner, suspicion.subject)  # Further accusations are ignored.

    duration_ms = pool.suspicion_ms[suspicion.list_length, suspicion.confirmations]
    set_timer(pool, suspicion_timer(pool, index), suspicion.began_ms + duration_ms)
