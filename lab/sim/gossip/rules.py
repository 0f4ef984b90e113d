"""Handles the messages alive, suspect and dead. These rules decide whether a pool forgets its dead or sees them as alive again.

Source: memberlist state.go at 1b4c746, aliveNode (:940), suspectNode (:1210), deadNode, refute (:921), mergeState (:1311); suspicion.go.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import TIMEOUT_SCALE_MAX
from lab.sim.gossip.broadcasts import enqueue
from lab.sim.gossip.state import (
    ABSENT,
    ACCUSERS,
    ALIVE,
    CONFIRMATIONS,
    CONFIRMED_BIT,
    DEAD,
    INCARNATION_SHIFT,
    LIST_LENGTH,
    NONE,
    OWNER_COLUMN,
    STATE_BITS,
    SUBJECT_COLUMN,
    SUSPECT,
    SUSPICION_MS,
    PoolArrays,
)
from lab.sim.gossip.views import add_to_probe_list, changes_view, notify_serf, set_view, state_of
from lab.sim.gossip.wheel import cancel_timer, set_timer, suspicion_timer


@compiled
def handle_message(pool: PoolArrays, member: int, kind: int, subject: int, inc: int, accuser: int) -> None:
    """Handle one message, and pass it on if it is news. A member refutes what is said of itself, unless it is leaving."""
    if not changes_view(pool.heard[member, subject], kind, inc):
        return
    if subject == member:
        if not pool.members[member].leaving:
            change_health_score(pool, member, 1)
            announce_alive(pool, member, max(pool.members[member].inc, inc) + 1)
    elif kind == ALIVE:
        _handle_alive(pool, member, subject, inc)
    elif kind == SUSPECT:
        _handle_suspect(pool, member, subject, inc, accuser)
    else:
        _drop_suspicion(pool, member, subject)
        _declare_dead(pool, member, subject, inc, kind)


@compiled
def merge_remote_state(pool: PoolArrays, member: int, subject: int, heard: int) -> None:
    """Merge one entry of a push/pull. The receiver only suspects a member that is dead in the other list, as if it accused it itself."""
    kind = ALIVE if heard & STATE_BITS == ALIVE else SUSPECT
    handle_message(pool, member, kind, subject, heard >> INCARNATION_SHIFT, member)


@compiled
def change_health_score(pool: PoolArrays, member: int, delta: int) -> None:
    """Change the health score within 0 to 7. It stays 0 without LHA-Probe.

    Source: memberlist awareness.go:32 ApplyDelta.
    """
    if pool.setting[0].probe_lha:
        pool.members[member].score = min(TIMEOUT_SCALE_MAX - 1, max(0, pool.members[member].score + delta))


@compiled
def announce_alive(pool: PoolArrays, member: int, inc: int) -> None:
    """Broadcast that a member is alive, with a new incarnation number."""
    pool.members[member].inc = inc
    pool.heard[member, member] = inc << INCARNATION_SHIFT | pool.heard[member, member] & STATE_BITS
    enqueue(pool, member, member, ALIVE, inc, member)


@compiled
def _handle_alive(pool: PoolArrays, member: int, subject: int, inc: int) -> None:
    """Handle an alive message. An unknown name is added whatever its incarnation."""
    was = state_of(pool, member, subject)
    if was == ABSENT:
        add_to_probe_list(pool, member, subject)
    _drop_suspicion(pool, member, subject)
    enqueue(pool, member, subject, ALIVE, inc, subject)
    pool.members[member].updates += 1
    set_view(pool, member, subject, ALIVE, inc)
    if was not in (ALIVE, SUSPECT):
        notify_serf(pool, member, subject, ALIVE)


@compiled
def _handle_suspect(pool: PoolArrays, member: int, subject: int, inc: int, accuser: int) -> None:
    """Start a suspicion, or confirm the one that runs."""
    if state_of(pool, member, subject) == SUSPECT:
        if _confirm_suspicion(pool, member, subject, accuser):
            enqueue(pool, member, subject, SUSPECT, inc, accuser)
        return
    enqueue(pool, member, subject, SUSPECT, inc, accuser)
    about = pool.members[subject]
    if about.ended_ms != NONE and about.first_suspected_ms == NONE:
        about.first_suspected_ms = pool.clock[0].now
    set_view(pool, member, subject, SUSPECT, inc)
    _begin_suspicion(pool, member, subject, accuser)


@compiled
def _declare_dead(pool: PoolArrays, member: int, subject: int, inc: int, kind: int) -> None:
    """Mark a member as dead or left, and pass it on."""
    enqueue(pool, member, subject, kind, inc, NONE)
    set_view(pool, member, subject, DEAD, inc)
    notify_serf(pool, member, subject, kind)


@compiled
def expire_suspicion(pool: PoolArrays, place: int) -> None:
    """Declare a suspect dead, because nobody refuted the suspicion in time."""
    member, subject = pool.suspicions[place, OWNER_COLUMN], pool.suspicions[place, SUBJECT_COLUMN]
    _drop_suspicion(pool, member, subject)
    if pool.members[member].running:
        _declare_dead(pool, member, subject, pool.heard[member, subject] >> INCARNATION_SHIFT, DEAD)


@compiled
def _begin_suspicion(pool: PoolArrays, member: int, subject: int, accuser: int) -> None:
    """Start the timer of a suspicion. The view is already SUSPECT."""
    place, clock = pool.clock[0].suspicions_free - 1, pool.clock[0]
    if place == NONE:
        place = clock.suspicions_made
        clock.suspicions_made += 1
    else:
        clock.suspicions_free = pool.suspicions[place, OWNER_COLUMN]
    suspicion, sized = pool.suspicions[place], pool.members[member].list_n
    suspicion[OWNER_COLUMN], suspicion[SUBJECT_COLUMN], suspicion[LIST_LENGTH], suspicion[CONFIRMATIONS] = member, subject, sized, 0
    suspicion[ACCUSERS] = accuser
    pool.pairs[member, subject].suspicion = place + 1
    if _confirmations_wanted(pool, sized) == 0:
        pool.heard[member, subject] |= CONFIRMED_BIT
    set_timer(pool, suspicion_timer(pool, place), clock.now + pool.tables[sized, SUSPICION_MS])


@compiled
def _confirm_suspicion(pool: PoolArrays, member: int, subject: int, accuser: int) -> bool:
    """Let a new accuser confirm and shorten the suspicion, until it has enough confirmations. Return whether it did; the message is then
    passed on.
    """
    pair = pool.pairs[member, subject]
    suspicion = pool.suspicions[pair.suspicion - 1]
    for number in range(suspicion[CONFIRMATIONS] + 1):
        if suspicion[ACCUSERS + number] == accuser:
            return False
    suspicion[CONFIRMATIONS] += 1
    confirmed, sized = suspicion[CONFIRMATIONS], suspicion[LIST_LENGTH]
    suspicion[ACCUSERS + confirmed] = accuser
    if confirmed >= _confirmations_wanted(pool, sized):
        pool.heard[member, subject] |= CONFIRMED_BIT
    set_timer(pool, suspicion_timer(pool, pair.suspicion - 1), pair.changed_ms + pool.tables[sized, SUSPICION_MS + confirmed])
    return True


@compiled
def _drop_suspicion(pool: PoolArrays, member: int, subject: int) -> None:
    """End the suspicion, if there is one, whatever its result."""
    pair = pool.pairs[member, subject]
    place = pair.suspicion - 1
    if place == NONE:
        return
    cancel_timer(pool, suspicion_timer(pool, place))
    pair.suspicion = 0
    pool.suspicions[place, OWNER_COLUMN] = pool.clock[0].suspicions_free
    pool.clock[0].suspicions_free = place + 1


@compiled
def _confirmations_wanted(pool: PoolArrays, sized: int) -> int:
    """Return the number of confirmations that make a suspicion shortest in a list of this length."""
    wanted = pool.setting[0].wanted
    return int(wanted) if sized - 2 >= wanted else 0
