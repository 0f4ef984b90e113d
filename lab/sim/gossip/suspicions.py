"""Keeps the running suspicions of all members, with their timers.

A member that suspects another starts a timer, at whose end it declares the suspect dead. With
Lifeguard, the timer starts long, and gets shorter with each *confirmation*, which is the same
accusation from another member. So a slow member cannot quickly declare others dead by itself.

Each suspicion is a row of `pool.suspicions`, and a *ref* is a row's index plus one, or 0 for none.
Once a suspicion has all the confirmations it wants, `CONFIRMED_BIT` is set in the member's view of
the suspect, and further accusations are ignored before they get here (`is_news` in views.py).

Source: memberlist suspicion.go at 1b4c746.
"""

from lab.sim.compiled import compiled
from lab.sim.gossip.state import CONFIRMED_BIT, SUSPICION_MS, PoolArrays
from lab.sim.gossip.wheel import cancel_timer, set_timer, suspicion_timer

OWNER, SUBJECT, LIST_LENGTH, CONFIRMATIONS, FIRST_ACCUSER = range(5)
"""A suspicion's row says who suspects whom, how long the owner's list was at the start, and how
many confirmations came. The accusers follow: the first one, and then one per confirmation."""
NEXT_FREE_REF = OWNER
"""A free row has no owner, so that column holds the ref of the next free row."""


@compiled
def begin_suspicion(pool: PoolArrays, member: int, subject: int, accuser: int) -> None:
    """Start the member's suspicion of a subject whose view is already SUSPECT."""
    index = _allocate_row(pool)
    pool.pairs[member, subject].suspicion_ref = index + 1

    list_length = pool.members[member].list_length
    suspicion = pool.suspicions[index]
    suspicion[OWNER] = member
    suspicion[SUBJECT] = subject
    suspicion[LIST_LENGTH] = list_length
    suspicion[CONFIRMATIONS] = 0
    suspicion[FIRST_ACCUSER] = accuser
    if _confirmations_wanted(pool, list_length) == 0:
        pool.views[member, subject] |= CONFIRMED_BIT

    duration_ms = pool.by_pool_size[list_length, SUSPICION_MS]
    set_timer(pool, suspicion_timer(pool, index), pool.clock[0].now_ms + duration_ms)


@compiled
def confirm_suspicion(pool: PoolArrays, member: int, subject: int, accuser: int) -> bool:
    """Shorten the member's suspicion of the subject if the accuser is new. Return whether it is."""
    pair = pool.pairs[member, subject]
    index = pair.suspicion_ref - 1
    suspicion = pool.suspicions[index]
    for number in range(suspicion[CONFIRMATIONS] + 1):
        if suspicion[FIRST_ACCUSER + number] == accuser:
            return False

    confirmations = suspicion[CONFIRMATIONS] + 1
    suspicion[CONFIRMATIONS] = confirmations
    suspicion[FIRST_ACCUSER + confirmations] = accuser
    if confirmations >= _confirmations_wanted(pool, suspicion[LIST_LENGTH]):
        pool.views[member, subject] |= CONFIRMED_BIT

    # The new duration counts from the start of the suspicion, when the view last changed.
    duration_ms = pool.by_pool_size[suspicion[LIST_LENGTH], SUSPICION_MS + confirmations]
    set_timer(pool, suspicion_timer(pool, index), pair.changed_ms + duration_ms)
    return True


@compiled
def drop_suspicion(pool: PoolArrays, member: int, subject: int) -> None:
    """End the member's suspicion of the subject, if there is one, whatever its result."""
    pair = pool.pairs[member, subject]
    if not pair.suspicion_ref:
        return

    index = pair.suspicion_ref - 1
    cancel_timer(pool, suspicion_timer(pool, index))
    pair.suspicion_ref = 0

    pool.suspicions[index, NEXT_FREE_REF] = pool.usage[0].free_suspicion_ref
    pool.usage[0].free_suspicion_ref = index + 1


@compiled
def _allocate_row(pool: PoolArrays) -> int:
    """Take the row that was freed last, or else one that was never used. Return its index."""
    usage = pool.usage[0]
    if usage.free_suspicion_ref:
        index = usage.free_suspicion_ref - 1
        usage.free_suspicion_ref = pool.suspicions[index, NEXT_FREE_REF]
    else:
        index = usage.suspicions
        usage.suspicions += 1
    return int(index)


@compiled
def _confirmations_wanted(pool: PoolArrays, list_length: int) -> int:
    """Return how many confirmations give a suspicion its shortest length."""
    wanted = pool.settings[0].confirmations_wanted
    possible = list_length - 2  # The owner and the suspect cannot confirm.
    return int(wanted) if possible >= wanted else 0
