"""Maintains what one member knows of another: its view, the member list, and what serf lists."""

from lab.sim.compiled import compiled
from lab.sim.gossip.rng import random_below
from lab.sim.gossip.state import ABSENT, ALIVE, CONFIRMED_BIT, DEAD, INCARNATION_SHIFT, NONE, STATE_BITS, SUSPECT, PoolArrays


@compiled
def state_of(pool: PoolArrays, member: int, subject: int) -> int:
    """Return the state of the view: ABSENT, ALIVE, SUSPECT or DEAD."""
    return int(pool.heard[member, subject]) & STATE_BITS


@compiled
def changes_view(heard: int, kind: int, inc: int) -> bool:
    """Return whether this message changes what the receiver believes about a member (`heard`), or confirms a suspicion.

    Most messages do neither, because each update reaches each member a dozen times.
    """
    state, heard_inc = heard & STATE_BITS, heard >> INCARNATION_SHIFT
    if kind == ALIVE:
        return state == ABSENT or inc > heard_inc
    if inc < heard_inc:
        return False
    if kind == SUSPECT:
        return state == ALIVE or (state == SUSPECT and heard & CONFIRMED_BIT == 0)
    return state in (ALIVE, SUSPECT)


@compiled
def is_gossip_target(pool: PoolArrays, member: int, target: int) -> bool:
    """Return whether the member gossips to the target, which must be alive, suspect, or only recently dead."""
    if target == member:
        return False
    state = state_of(pool, member, target)
    if state in (ALIVE, SUSPECT):
        return True
    lately_ms = pool.clock[0].now - pool.pairs[member, target].changed_ms
    return bool(state == DEAD and lately_ms <= pool.setting[0].gossip_to_dead_ms)


@compiled
def keys_match(pool: PoolArrays, member: int, other: int) -> bool:
    """Return whether each of the two members accepts the other's gossip key."""
    mine, theirs = pool.members[member], pool.members[other]
    return bool((theirs.accepts >> mine.key) & 1 and (mine.accepts >> theirs.key) & 1)


@compiled
def set_view(pool: PoolArrays, member: int, subject: int, state: int, inc: int) -> None:
    """Change what one member knows about the state of another."""
    if state_of(pool, member, subject) != state:
        pool.pairs[member, subject].changed_ms = pool.clock[0].now
    pool.heard[member, subject] = inc << INCARNATION_SHIFT | state


@compiled
def add_to_probe_list(pool: PoolArrays, member: int, subject: int) -> None:
    """Insert a name at a random position of a member's probe list, so that a new member is probed soon on average.

    Source: memberlist state.go aliveNode, util.go randomOffset.
    """
    owner = pool.members[member]
    last = owner.list_n
    place = random_below(pool, max(1, last))
    pool.order[member, last] = pool.order[member, place]
    pool.order[member, place] = subject
    owner.list_n = last + 1


@compiled
def reset_probe_list(pool: PoolArrays, member: int) -> None:
    """Remove long-dead members from a member's probe list after each pass, and shuffle the rest.

    Source: memberlist state.go:565 resetNodes, util.go moveDeadNodes and shuffleNodes.
    """
    owner, kept = pool.members[member], 0
    for place in range(owner.list_n):
        subject = pool.order[member, place]
        dead_ms = pool.clock[0].now - pool.pairs[member, subject].changed_ms
        if state_of(pool, member, subject) >= DEAD and dead_ms > pool.setting[0].gossip_to_dead_ms:
            pool.heard[member, subject] = ABSENT
        else:
            pool.order[member, kept] = subject
            kept += 1
    owner.list_n = kept
    for place in range(kept - 1, 0, -1):
        other = random_below(pool, place + 1)
        pool.order[member, place], pool.order[member, other] = pool.order[member, other], pool.order[member, place]


@compiled
def notify_serf(pool: PoolArrays, member: int, subject: int, event: int) -> None:
    """Tell serf that a member is alive (again), has failed (DEAD), or has left."""
    pair, owner, about = pool.pairs[member, subject], pool.members[member], pool.members[subject]
    if event == ALIVE and pair.serf == ALIVE:
        return
    owner.alive_n += int(event == ALIVE) - int(pair.serf == ALIVE)
    owner.failed_n += int(event == DEAD) - int(pair.serf == DEAD)
    pair.serf = event
    if event == ALIVE and about.ended_ms != NONE:
        owner.resurrections += 1
    elif event == DEAD and about.ended_ms != NONE and about.first_failed_ms == NONE:
        about.first_failed_ms = pool.clock[0].now
    elif event == DEAD and about.running and not about.anomalous:
        owner.false_positives += 1
    if owner.observer and pool.clock[0].log_n < len(pool.log):
        line = pool.log[pool.clock[0].log_n]
        line[0], line[1], line[2], line[3] = pool.clock[0].now, member, subject, event
        pool.clock[0].log_n += 1
