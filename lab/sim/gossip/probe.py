"""Implements a member's probe loop, which detects failures.

In each interval, the *prober* pings the next *target* of its shuffled list. If no ack comes within
the time-out, it asks a few *relays* to ping the target, and also tries TCP. A relay passes the ack
on, or else sends a *nack*, which shows that the prober itself can still be reached. If nothing has
come from the target by the deadline, the prober suspects it.

    phase          ends with                        next phase
    IDLE           the interval's tick              PING_DUE
    PING_DUE       sending the ping                 PING_SENT
    PING_SENT      the time-out (PROBE_TIMER)       RELAYS_DUE
    RELAYS_DUE     asking the relays                RELAYS_ASKED
    RELAYS_ASKED   the deadline (PROBE_TIMER)       IDLE

An ack ends the probe early (answers.py), often within the call that sends the ping. If a tick came
during the probe, `finish_probe` sets PROBE_TIMER to start the next one at once.

Only a *blocked* member, which gets no CPU, stays in a DUE phase. When it wakes up, its deadline may
have passed, and it then accuses a healthy target. *Lifeguard* is memberlist's remedy for that.

Source: memberlist state.go:232-521 probe and probeNode.
"""

from lab.sim import constants
from lab.sim.compiled import compiled
from lab.sim.gossip import answers, state, views
from lab.sim.gossip.network import keys_match, send_packet, send_with_gossip
from lab.sim.gossip.packet import FIRST_SLOT, HEAD, INDIRECT_PING, PING, append_message, open_packet
from lab.sim.gossip.rules import HEALTH_PENALTY, HEALTH_REWARD, change_health_score, handle_message
from lab.sim.gossip.state import ALIVE, NONE, SUSPECT, PoolArrays
from lab.sim.gossip.wheel import PROBE_TIMER, set_member_timer


@compiled
def handle_probe_tick(pool: PoolArrays, member: int) -> None:
    """Start this interval's probe, or note that one is due if the last is still running."""
    if pool.members[member].probe_phase == state.IDLE:
        _start_probe(pool, member)
    else:
        pool.members[member].has_missed_probe_tick = True


@compiled
def handle_probe_timer(pool: PoolArrays, member: int) -> None:
    """Take the next step after a missed tick, after the ping's time-out, or at the deadline."""
    prober = pool.members[member]
    if prober.probe_phase == state.IDLE and prober.has_missed_probe_tick:
        prober.has_missed_probe_tick = False
        _start_probe(pool, member)
    elif prober.probe_phase == state.PING_SENT:
        prober.probe_phase = state.RELAYS_DUE
        if not prober.is_blocked:
            _ask_relays(pool, member)
    elif prober.probe_phase == state.RELAYS_ASKED:
        _decide_at_deadline(pool, member)


@compiled
def resume_blocked_probe(pool: PoolArrays, member: int) -> None:
    """Send what the member's probe was about to send while the member was blocked."""
    phase = pool.members[member].probe_phase
    if phase == state.PING_DUE:
        _send_ping(pool, member)
    elif phase == state.RELAYS_DUE:
        _ask_relays(pool, member)


@compiled
def _start_probe(pool: PoolArrays, member: int) -> None:
    target = _advance_to_next_target(pool, member)
    if target == NONE:
        return

    prober = pool.members[member]
    prober.target = target
    prober.target_incarnation = views.incarnation_of(pool, member, target)
    prober.target_state = views.state_of(pool, member, target)
    prober.serial += 1
    prober.nacks_expected = 0
    prober.nacks = 0

    # A prober with a bad health score may be slow itself, so it gives the target more time:
    # one interval with the best score of 0, and eight with the worst of 7.
    duration_ms = pool.timing.probe_interval_ms * (prober.health_score + 1)
    prober.deadline_ms = pool.clock[0].now_ms + duration_ms

    prober.probe_phase = state.PING_DUE
    if not prober.is_blocked:
        _send_ping(pool, member)


@compiled
def _advance_to_next_target(pool: PoolArrays, member: int) -> int:
    """Move on in the member's list to another member that is not dead. Return it, or NONE.

    As in memberlist, it gives up after as many steps as the list has entries, and the return to the
    start counts as a step.
    """
    prober = pool.members[member]
    steps = 0
    while steps < prober.list_length:
        steps += 1
        if prober.list_position >= prober.list_length:
            _finish_pass(pool, member)
            continue

        subject = pool.member_lists[member, prober.list_position]
        prober.list_position += 1
        if subject != member and views.state_of(pool, member, subject) in (ALIVE, SUSPECT):
            return int(subject)
    return NONE


@compiled
def _finish_pass(pool: PoolArrays, member: int) -> None:
    prober = pool.members[member]
    prober.list_position = 0

    # If only one member in `scale` is simulated, the real list would last for `scale` passes.
    prober.passes = (prober.passes + 1) % pool.scale
    if prober.passes == 0:
        views.prune_and_shuffle_list(pool, member)


@compiled
def _send_ping(pool: PoolArrays, member: int) -> None:
    prober = pool.members[member]
    prober.pings += 1
    prober.probe_phase = state.PING_SENT

    is_read_at_once = _send_ping_packet(pool, member)
    if is_read_at_once:
        answers.handle_ping(pool, FIRST_SLOT, prober.target)

    if prober.probe_phase != state.PING_SENT:  # The ack has already ended the probe.
        return
    now_ms = pool.clock[0].now_ms
    if now_ms >= prober.deadline_ms:  # The prober was blocked for the whole probe.
        _ask_relays(pool, member)
    else:
        due_ms = min(now_ms + pool.timing.probe_timeout_ms, prober.deadline_ms)
        set_member_timer(pool, PROBE_TIMER, member, due_ms)


@compiled
def _send_ping_packet(pool: PoolArrays, member: int) -> bool:
    """Send the ping with gossip. Lifeguard tells a suspect of the accusation instead."""
    prober = pool.members[member]
    target = prober.target
    open_packet(pool, FIRST_SLOT, PING, sender=member, prober=member, serial=prober.serial)

    if pool.lifeguard.buddy and prober.target_state == SUSPECT:
        append_message(pool, FIRST_SLOT, SUSPECT, target, prober.target_incarnation, accuser=member)
        payload_bytes = constants.PING_BYTES + constants.ACCUSATION_BYTES
        return send_packet(pool, FIRST_SLOT, target, payload_bytes)
    return send_with_gossip(pool, FIRST_SLOT, target, constants.PING_BYTES)


@compiled
def _ask_relays(pool: PoolArrays, member: int) -> None:
    """Ask for indirect pings. Whether the ping over TCP succeeds is worked out at the deadline."""
    prober = pool.members[member]
    prober.probe_phase = state.RELAYS_ASKED
    prober.relays_asked_ms = pool.clock[0].now_ms

    relay_count = _choose_relays(pool, member)
    prober.nacks_expected = relay_count if pool.lifeguard.probe else 0
    for position in range(relay_count):
        open_packet(pool, FIRST_SLOT, INDIRECT_PING, member, prober=member, serial=prober.serial)
        head = pool.packets[FIRST_SLOT, HEAD]
        head.relay_position = position
        head.target = prober.target

        relay = pool.relay_requests[member, position].relay
        is_read_at_once = send_with_gossip(pool, FIRST_SLOT, relay, constants.INDIRECT_PING_BYTES)
        if is_read_at_once:
            answers.relay_ping(pool, FIRST_SLOT, relay)

    if prober.probe_phase != state.RELAYS_ASKED:  # A relayed ack has already ended the probe.
        return
    if pool.clock[0].now_ms >= prober.deadline_ms:
        _decide_at_deadline(pool, member)
    else:
        set_member_timer(pool, PROBE_TIMER, member, prober.deadline_ms)


@compiled
def _choose_relays(pool: PoolArrays, member: int) -> int:
    """Fill the member's `relay_requests` with random members that seem alive. Return how many."""
    prober = pool.members[member]
    chosen = 0
    for _ in range(views.DRAWS_PER_MEMBER * prober.list_length):
        if chosen >= pool.timing.relays:
            break

        relay = views.random_listed_member(pool, member)
        if relay in (member, prober.target) or views.state_of(pool, member, relay) != ALIVE:
            continue
        if relay in pool.relay_requests[member, :chosen]["relay"]:
            continue

        request = pool.relay_requests[member, chosen]
        request.relay = relay
        request.serial = prober.serial
        request.is_answered = False
        chosen += 1
    return chosen


@compiled
def _decide_at_deadline(pool: PoolArrays, member: int) -> None:
    if _has_answered_over_tcp(pool, member):
        change_health_score(pool, member, HEALTH_REWARD)
    else:
        _suspect_target(pool, member)
    answers.finish_probe(pool, member)


@compiled
def _suspect_target(pool: PoolArrays, member: int) -> None:
    prober = pool.members[member]
    if prober.nacks_expected > 0:
        # A missing nack suggests that the prober itself is slow.
        missing_nacks = prober.nacks_expected - prober.nacks
        change_health_score(pool, member, missing_nacks * HEALTH_PENALTY)
    else:
        change_health_score(pool, member, HEALTH_PENALTY)

    # A member handles its own accusation like one from another member.
    handle_message(pool, member, SUSPECT, prober.target, prober.target_incarnation, accuser=member)


@compiled
def _has_answered_over_tcp(pool: PoolArrays, member: int) -> bool:
    """Return whether the target worked at some time between the ping over TCP and the deadline."""
    prober = pool.members[member]
    if prober.is_blocked or prober.relays_asked_ms >= prober.deadline_ms:
        return False

    target = pool.members[prober.target]
    if not target.is_running or not keys_match(pool, member, prober.target):
        return False
    return not target.is_blocked or target.woke_ms >= prober.relays_asked_ms
