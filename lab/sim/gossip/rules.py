"""Applies memberlist's rules for the messages alive, suspect, dead and left.

A message is about one member, its *subject*, and names an *incarnation*: a version number that only
the subject raises. The receiver ignores a message that adds nothing to its *view* of the subject.
Otherwise it updates the view, and passes the message on.

An accusation holds only for its incarnation, so the accused refutes it by announcing a higher one.
For example, "suspect 7, incarnation 2" overrides "alive 7, incarnation 2", and is overridden by
"alive 7, incarnation 3".

A subject that the receiver has forgotten is accepted with any incarnation. So a dead member comes
back as soon as a peer that has missed the death reports it as alive.

Source: memberlist state.go at 1b4c746: aliveNode (:940), suspectNode (:1210), deadNode, refute
(:921) and mergeState (:1311).
"""

from lab.sim.compiled import compiled
from lab.sim.constants import TIMEOUT_SCALE_MAX
from lab.sim.gossip import suspicions, views
from lab.sim.gossip.broadcasts import enqueue
from lab.sim.gossip.state import ABSENT, ALIVE, DEAD, NONE, SUSPECT, PoolArrays

HEALTH_SCORE_MAX = TIMEOUT_SCALE_MAX - 1
"""A member's *health score* is 0 if it is healthy. Each point lengthens its probes."""
HEALTH_REWARD = -1
HEALTH_PENALTY = 1


@compiled
def handle_message(
    pool: PoolArrays, member: int, kind: int, subject: int, incarnation: int, accuser: int
) -> None:
    """Let the member handle a message whose `kind` is ALIVE, SUSPECT, DEAD or LEFT.

    Only a SUSPECT message has an `accuser`. The other kinds ignore it.
    """
    if not views.is_news(pool.views[member, subject], kind, incarnation):
        return

    if subject == member:
        _refute(pool, member, incarnation)
    elif kind == ALIVE:
        _handle_alive(pool, member, subject, incarnation)
    elif kind == SUSPECT:
        _handle_suspect(pool, member, subject, incarnation, accuser)
    else:
        suspicions.drop_suspicion(pool, member, subject)
        _declare_dead(pool, member, subject, incarnation, kind)


@compiled
def merge_remote_view(pool: PoolArrays, member: int, subject: int, remote_view: int) -> None:
    """Let the member handle one entry of the list that a peer sent it (exchange.py).

    A subject that is dead in that list is only suspected, as if the member had accused it itself.
    """
    state, incarnation = views.unpack_view(remote_view)
    kind = ALIVE if state == ALIVE else SUSPECT
    handle_message(pool, member, kind, subject, incarnation, accuser=member)


@compiled
def expire_suspicion(pool: PoolArrays, index: int) -> None:
    """Declare a suspect dead, because it has not refuted the suspicion at `index` in time."""
    member = pool.suspicions[index].owner
    subject = pool.suspicions[index].subject
    suspicions.drop_suspicion(pool, member, subject)

    if pool.members[member].is_running:
        _declare_dead(pool, member, subject, views.incarnation_of(pool, member, subject), DEAD)


@compiled
def announce_alive(pool: PoolArrays, member: int, incarnation: int) -> None:
    """Give the member a new incarnation, and broadcast that it is alive."""
    pool.members[member].incarnation = incarnation
    views.set_view(pool, member, member, views.state_of(pool, member, member), incarnation)
    enqueue(pool, member, subject=member, kind=ALIVE, incarnation=incarnation, accuser=NONE)


@compiled
def change_health_score(pool: PoolArrays, member: int, change: int) -> None:
    """Add to the member's health score, unless the pool's rules switch that feature off.

    Source: memberlist awareness.go:32 ApplyDelta.
    """
    if pool.lifeguard.probe:
        process = pool.members[member]
        process.health_score = min(HEALTH_SCORE_MAX, max(0, process.health_score + change))


@compiled
def _refute(pool: PoolArrays, member: int, accused_incarnation: int) -> None:
    """Contradict a message about the member itself, unless the member is leaving."""
    process = pool.members[member]
    if not process.is_leaving:
        change_health_score(pool, member, HEALTH_PENALTY)
        announce_alive(pool, member, max(process.incarnation, accused_incarnation) + 1)


@compiled
def _handle_alive(pool: PoolArrays, member: int, subject: int, incarnation: int) -> None:
    former_state = views.state_of(pool, member, subject)
    if former_state == ABSENT:
        views.add_to_member_list(pool, member, subject)

    suspicions.drop_suspicion(pool, member, subject)
    enqueue(pool, member, subject, ALIVE, incarnation, accuser=NONE)
    pool.members[member].updates += 1
    views.set_view(pool, member, subject, ALIVE, incarnation)

    # Serf, the layer above memberlist, does not hear of suspicions, so it lists a suspect as alive.
    if former_state not in (ALIVE, SUSPECT):
        views.notify_serf(pool, member, subject, ALIVE)


@compiled
def _handle_suspect(
    pool: PoolArrays, member: int, subject: int, incarnation: int, accuser: int
) -> None:
    if views.state_of(pool, member, subject) == SUSPECT:
        if suspicions.confirm_suspicion(pool, member, subject, accuser):
            enqueue(pool, member, subject, SUSPECT, incarnation, accuser)
        return

    enqueue(pool, member, subject, SUSPECT, incarnation, accuser)
    views.set_view(pool, member, subject, SUSPECT, incarnation)
    suspicions.begin_suspicion(pool, member, subject, accuser)

    # The first suspicion of an ended process is recorded, to measure the time until detection.
    suspect = pool.members[subject]
    if suspect.ended_ms != NONE and suspect.first_suspected_ms == NONE:
        suspect.first_suspected_ms = pool.clock[0].now_ms


@compiled
def _declare_dead(pool: PoolArrays, member: int, subject: int, incarnation: int, kind: int) -> None:
    """Mark the subject as dead, and pass that on. Only serf tells the kinds DEAD and LEFT apart."""
    enqueue(pool, member, subject, kind, incarnation, accuser=NONE)
    views.set_view(pool, member, subject, DEAD, incarnation)
    views.notify_serf(pool, member, subject, kind)
