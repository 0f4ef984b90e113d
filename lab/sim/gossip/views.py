"""Maintains what one member knows of the others.

A *view* is what a member believes about another, the *subject*: a state and an *incarnation*, the
subject's version number.

As in Consul, there are two layers. Memberlist has the views, and the list of members from which it
takes the targets of probes and gossip. It forgets a dead member after a while. Serf, on top of it,
hears only that a member is alive, has failed or has left. A simulation's results are counted there.
"""

from lab.sim.compiled import compiled
from lab.sim.gossip.rng import random_below
from lab.sim.gossip.state import ABSENT, ALIVE, DEAD, NONE, SUSPECT, PoolArrays

STATE_BITS = 0b0111
CONFIRMED_BIT = 0b1000
INCARNATION_SHIFT = 4
"""A view is packed into one int32, so that sixteen fit into a cache line. CONFIRMED_BIT is set if a
suspicion needs no more confirmations. For example, 0b101_0_010 is incarnation 5 and SUSPECT."""

DRAWS_PER_MEMBER = 3
"""A caller of `random_listed_member` that looks for suitable members gives up after this many draws
per entry of the list (memberlist util.go kRandomNodes)."""


@compiled
def state_of(pool: PoolArrays, member: int, subject: int) -> int:
    """Return the state in the member's view of the subject: ABSENT, ALIVE, SUSPECT or DEAD."""
    return int(pool.views[member, subject]) & STATE_BITS


@compiled
def incarnation_of(pool: PoolArrays, member: int, subject: int) -> int:
    """Return the incarnation in the member's view of the subject."""
    return int(pool.views[member, subject]) >> INCARNATION_SHIFT


@compiled
def unpack_view(view: int) -> tuple[int, int]:
    """Return a view's state and incarnation."""
    return view & STATE_BITS, view >> INCARNATION_SHIFT


@compiled
def mark_confirmed(pool: PoolArrays, member: int, subject: int) -> None:
    """Note that the member's suspicion of the subject needs no more confirmations."""
    pool.views[member, subject] |= CONFIRMED_BIT


@compiled
def set_view(pool: PoolArrays, member: int, subject: int, state: int, incarnation: int) -> None:
    """Replace the view with an unconfirmed one, and record the time if the state changes."""
    if state_of(pool, member, subject) != state:
        pool.pairs[member, subject].changed_ms = pool.clock[0].now_ms
    pool.views[member, subject] = (incarnation << INCARNATION_SHIFT) | state


@compiled
def is_news(view: int, kind: int, incarnation: int) -> bool:
    """Return whether a message that claims the state `kind` changes or may confirm this view.

    Most messages do neither, because each update reaches each member a dozen times. If the view is
    ALIVE with incarnation 2, then SUSPECT 2 and ALIVE 3 are news, but ALIVE 2 and DEAD 1 are not.
    """
    known_state, known_incarnation = unpack_view(view)
    if kind == ALIVE:  # Only a higher incarnation overrides what is known.
        return known_state == ABSENT or incarnation > known_incarnation
    if incarnation < known_incarnation:  # The subject has already refuted this accusation.
        return False
    if kind == SUSPECT and known_state == SUSPECT:  # It counts while confirmations are wanted.
        return (view & CONFIRMED_BIT) == 0

    # A first suspicion, a death or a departure applies to anyone who is not yet dead or forgotten.
    return known_state in (ALIVE, SUSPECT)


@compiled
def random_listed_member(pool: PoolArrays, member: int) -> int:
    """Return a random entry of the member's list, which may be dead or the member itself."""
    position = random_below(pool, pool.members[member].list_length)
    return int(pool.member_lists[member, position])


@compiled
def add_to_member_list(pool: PoolArrays, member: int, subject: int) -> None:
    """Insert the subject at a random position, so that a new member is probed soon on average.

    Source: memberlist state.go aliveNode, util.go randomOffset.
    """
    length = pool.members[member].list_length
    position = random_below(pool, max(1, length))

    # The entry that had this position moves to the end.
    pool.member_lists[member, length] = pool.member_lists[member, position]
    pool.member_lists[member, position] = subject
    pool.members[member].list_length = length + 1


@compiled
def prune_and_shuffle_list(pool: PoolArrays, member: int) -> None:
    """Let the member forget those that have long been dead, and shuffle the others.

    Source: memberlist state.go:565 resetNodes, util.go moveDeadNodes and shuffleNodes.
    """
    process = pool.members[member]
    member_list = pool.member_lists[member]

    # The entries that stay move to the front of the list.
    kept = 0
    for position in range(process.list_length):
        subject = member_list[position]
        unchanged_ms = pool.clock[0].now_ms - pool.pairs[member, subject].changed_ms
        is_dead = state_of(pool, member, subject) == DEAD
        if is_dead and unchanged_ms > pool.timing.gossip_to_dead_ms:
            pool.views[member, subject] = ABSENT  # This forgets the incarnation too.
        else:
            member_list[kept] = subject
            kept += 1
    process.list_length = kept

    # This is the Fisher-Yates shuffle.
    for position in range(kept - 1, 0, -1):
        drawn = random_below(pool, position + 1)
        member_list[position], member_list[drawn] = member_list[drawn], member_list[position]


@compiled
def notify_serf(pool: PoolArrays, member: int, subject: int, state: int) -> None:
    """Tell the member's serf that the subject is ALIVE, has failed (DEAD) or has LEFT."""
    pair = pool.pairs[member, subject]
    if state == ALIVE and pair.serf_state == ALIVE:
        return

    process = pool.members[member]
    if pair.serf_state == ALIVE:
        process.serf_alive_count -= 1
    elif pair.serf_state == DEAD:
        process.serf_failed_count -= 1

    pair.serf_state = state
    if state == ALIVE:
        process.serf_alive_count += 1
    elif state == DEAD:
        process.serf_failed_count += 1

    _record_mistake_or_detection(pool, member, subject, state)
    if process.is_observer:
        _append_to_log(pool, member, subject, state)


@compiled
def _record_mistake_or_detection(pool: PoolArrays, member: int, subject: int, state: int) -> None:
    subject_record = pool.members[subject]
    has_ended = subject_record.ended_ms != NONE
    is_healthy = subject_record.is_running and not subject_record.is_disturbed

    if state == ALIVE and has_ended:
        pool.members[member].resurrections += 1
    elif state == DEAD and is_healthy:
        pool.members[member].false_positives += 1
    elif state == DEAD and has_ended and subject_record.first_failed_ms == NONE:
        subject_record.first_failed_ms = pool.clock[0].now_ms


@compiled
def _append_to_log(pool: PoolArrays, observer: int, subject: int, state: int) -> None:
    usage = pool.usage[0]
    if usage.log_row_count < len(pool.log):
        row = (pool.clock[0].now_ms, observer, subject, state)  # These are the LOG_COLUMNS.
        for column, value in enumerate(row):
            pool.log[usage.log_row_count, column] = value
        usage.log_row_count += 1
