"""Implements a member's probe loop, which detects failures.

In each interval, the *prober* pings the next *target* of its shuffled list. If no ack comes within
the time-out, it asks a few *relays* to ping the target, and also tries TCP. A relay passes the ack
on, or else sends a *nack*, which shows that the prober itself can still be reached. If nothing has
come from the target by the deadline, the prober suspects it.

A *blocked* member gets no CPU. Its loop stops before it sends, but its timers keep running. When it
wakes up, its deadline may have passed, and it then accuses a healthy target.

A packet is built in one of two *slots* (packet.py). Sending returns True if the receiver reads the
packet at once, and the sending code then calls the receiver's handler. So a whole probe can end
within the call that sends its ping. Each probe has a *serial*, which tells late answers apart.

Source: memberlist state.go:232-521 probe and probeNode; net.go handleIndirectPing.
"""

from lab.sim import constants
from lab.sim.compiled import compiled
from lab.sim.gossip import packet, views
from lab.sim.gossip.network import handle_gossip, keys_match, send_packet, send_with_gossip
from lab.sim.gossip.packet import ACK, FIRST_SLOT, HEAD, INDIRECT_PING, NACK, PING, open_packet
from lab.sim.gossip.rules import change_health_score, handle_message
from lab.sim.gossip.state import ALIVE, NONE, SUSPECT, PoolArrays
from lab.sim.gossip.wheel import (
    FIRST_NACK_TIMER,
    PROBE_TIMER,
    cancel_timer,
    member_timer,
    set_timer,
)

IDLE, PING_DUE, PING_SENT, RELAYS_DUE, RELAYS_ASKED = range(5)
"""A probe goes through these phases in order. Only a blocked prober stays in one that is DUE."""


@compiled
def handle_probe_tick(pool: PoolArrays, member: int) -> None:
    """Start this interval's probe, or note that one is due if the last is still running."""
    if pool.members[member].phase == IDLE:
        _start_probe(pool, member)
    else:
        pool.members[member].probe_tick_kept = True


@compiled
def handle_probe_timer(pool: PoolArrays, member: int) -> None:
    """Take the next step after a kept tick, after the ping's time-out, or at the deadline."""
    prober = pool.members[member]
    if prober.phase == IDLE and prober.probe_tick_kept:
        prober.probe_tick_kept = False
        _start_probe(pool, member)
    elif prober.phase == PING_SENT:
        prober.phase = RELAYS_DUE
        if not prober.blocked:
            _ask_relays(pool, member)
    elif prober.phase == RELAYS_ASKED:
        _decide_at_deadline(pool, member)


@compiled
def handle_probe_packet(pool: PoolArrays, slot: int, member: int) -> None:
    """Let the member handle a ping, an ack, a nack or a request for an indirect ping."""
    kind = pool.packets[slot, HEAD, packet.KIND]
    if kind == PING:
        _handle_ping(pool, slot, member)
    elif kind == ACK:
        _handle_ack(pool, slot, member)
    elif kind == NACK:
        _count_nack(pool, member, pool.packets[slot, HEAD, packet.SERIAL])
    elif kind == INDIRECT_PING:
        _relay_ping(pool, slot, member)


@compiled
def resume_blocked_probe(pool: PoolArrays, member: int) -> None:
    """Send what the member's probe was about to send while the member was blocked."""
    phase = pool.members[member].phase
    if phase == PING_DUE:
        _send_ping(pool, member)
    elif phase == RELAYS_DUE:
        _ask_relays(pool, member)


# The prober's steps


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

    # A prober with a bad health score may be slow itself, so it gives the target more time.
    duration_ms = pool.settings[0].probe_interval_ms * (prober.health_score + 1)
    prober.deadline_ms = pool.clock[0].now_ms + duration_ms

    prober.phase = PING_DUE
    if not prober.blocked:
        _send_ping(pool, member)


@compiled
def _advance_to_next_target(pool: PoolArrays, member: int) -> int:
    """Move on in the member's list to another member that is not dead. Return it, or NONE."""
    prober = pool.members[member]
    steps = 0
    while steps < prober.list_length:
        steps += 1
        if prober.list_position >= prober.list_length:
            _finish_lap(pool, member)
            continue

        subject = pool.member_lists[member, prober.list_position]
        prober.list_position += 1
        if subject != member and views.state_of(pool, member, subject) in (ALIVE, SUSPECT):
            return int(subject)
    return NONE


@compiled
def _finish_lap(pool: PoolArrays, member: int) -> None:
    prober = pool.members[member]
    prober.list_position = 0

    # If only one member in `scale` is simulated, a complete lap takes that many over this list.
    prober.laps = (prober.laps + 1) % pool.settings[0].scale
    if prober.laps == 0:
        views.reset_member_list(pool, member)


@compiled
def _send_ping(pool: PoolArrays, member: int) -> None:
    """Ping the target directly, and start the time-out unless the ack comes at once."""
    prober = pool.members[member]
    settings = pool.settings[0]
    prober.pings += 1
    prober.phase = PING_SENT

    open_packet(pool, FIRST_SLOT, PING, member, member, NONE, prober.serial)
    if settings.buddy and prober.target_state == SUSPECT:
        # Lifeguard's Buddy System tells a suspect of the accusation, in place of other gossip.
        accusation = pool.packets[FIRST_SLOT, HEAD + 1]
        accusation[packet.KIND] = SUSPECT
        accusation[packet.SUBJECT] = prober.target
        accusation[packet.INCARNATION] = prober.target_incarnation
        accusation[packet.ACCUSER] = member
        pool.packet_rows[FIRST_SLOT] += 1
        payload_bytes = constants.PING_BYTES + constants.ACCUSATION_BYTES
        is_read = send_packet(pool, FIRST_SLOT, prober.target, payload_bytes)
    else:
        is_read = send_with_gossip(pool, FIRST_SLOT, prober.target, constants.PING_BYTES)
    if is_read:
        _handle_ping(pool, FIRST_SLOT, prober.target)

    if prober.phase != PING_SENT:  # The ack has already ended the probe.
        return
    now_ms = pool.clock[0].now_ms
    if now_ms >= prober.deadline_ms:
        _ask_relays(pool, member)
    else:
        due_ms = min(now_ms + settings.probe_timeout_ms, prober.deadline_ms)
        set_timer(pool, member_timer(pool, PROBE_TIMER, member), due_ms)


@compiled
def _ask_relays(pool: PoolArrays, member: int) -> None:
    """Ask for indirect pings. Whether the ping over TCP succeeds is worked out at the deadline."""
    prober = pool.members[member]
    prober.phase = RELAYS_ASKED
    prober.relays_asked_ms = pool.clock[0].now_ms

    relay_count = _choose_relays(pool, member)
    prober.nacks_expected = relay_count if pool.settings[0].lha_probe else 0
    for number in range(relay_count):
        relay = pool.relay_requests[member, number].relay
        open_packet(pool, FIRST_SLOT, INDIRECT_PING, member, prober.target, number, prober.serial)
        if send_with_gossip(pool, FIRST_SLOT, relay, constants.INDIRECT_BYTES):
            _relay_ping(pool, FIRST_SLOT, relay)

    if prober.phase != RELAYS_ASKED:  # An ack through a relay has already ended the probe.
        return
    if pool.clock[0].now_ms >= prober.deadline_ms:
        _decide_at_deadline(pool, member)
    else:
        set_timer(pool, member_timer(pool, PROBE_TIMER, member), prober.deadline_ms)


@compiled
def _choose_relays(pool: PoolArrays, member: int) -> int:
    """Fill the member's `relay_requests` with random members that seem alive. Return how many."""
    prober = pool.members[member]
    chosen = 0
    for _ in range(views.DRAWS_PER_NAME * prober.list_length):
        if chosen >= pool.settings[0].relays:
            break

        relay = views.random_listed_name(pool, member)
        if relay in (member, prober.target) or views.state_of(pool, member, relay) != ALIVE:
            continue
        if _is_chosen_relay(pool, member, relay, chosen):
            continue

        request = pool.relay_requests[member, chosen]
        request.relay = relay
        request.serial = prober.serial
        request.is_answered = False
        chosen += 1
    return chosen


@compiled
def _is_chosen_relay(pool: PoolArrays, member: int, relay: int, chosen: int) -> bool:
    is_chosen = False
    for number in range(chosen):  # Numba cannot compile `any` with a generator.
        is_chosen |= pool.relay_requests[member, number].relay == relay
    return is_chosen


@compiled
def _accept_ack(pool: PoolArrays, member: int, serial: int) -> None:
    prober = pool.members[member]
    is_awaited = prober.serial == serial and prober.phase >= PING_SENT
    if is_awaited and pool.clock[0].now_ms <= prober.deadline_ms:
        change_health_score(pool, member, -1)
        _finish_probe(pool, member)


@compiled
def _count_nack(pool: PoolArrays, member: int, serial: int) -> None:
    prober = pool.members[member]
    if prober.phase == RELAYS_ASKED and prober.serial == serial:
        prober.nacks += 1


@compiled
def _decide_at_deadline(pool: PoolArrays, member: int) -> None:
    prober = pool.members[member]
    if _has_answered_over_tcp(pool, member):
        change_health_score(pool, member, -1)
    else:
        # A missing nack suggests that the prober itself is slow, so each raises its score. If no
        # nacks were expected, the failed probe counts once.
        penalty = prober.nacks_expected - prober.nacks if prober.nacks_expected > 0 else 1
        change_health_score(pool, member, penalty)
        handle_message(pool, member, SUSPECT, prober.target, prober.target_incarnation, member)
    _finish_probe(pool, member)


@compiled
def _has_answered_over_tcp(pool: PoolArrays, member: int) -> bool:
    """Return whether the target worked at some time between the ping over TCP and the deadline."""
    prober = pool.members[member]
    if prober.blocked or prober.relays_asked_ms >= prober.deadline_ms:
        return False

    target = pool.members[prober.target]
    if not target.running or not keys_match(pool, member, prober.target):
        return False
    return not target.blocked or target.woke_ms >= prober.relays_asked_ms


@compiled
def _finish_probe(pool: PoolArrays, member: int) -> None:
    """Let the loop wait for its next tick, or go on at once if it has kept one."""
    prober = pool.members[member]
    prober.phase = IDLE

    timer = member_timer(pool, PROBE_TIMER, member)
    if prober.probe_tick_kept:
        set_timer(pool, timer, pool.clock[0].now_ms)
    else:
        cancel_timer(pool, timer)


# The steps of the target and of the relays


@compiled
def _handle_ping(pool: PoolArrays, slot: int, member: int) -> None:
    """Answer a ping with an ack, and then read the gossip that came with the ping."""
    sender = pool.packets[slot, HEAD, packet.SENDER]
    prober = pool.packets[slot, HEAD, packet.PROBER]
    relay_number = pool.packets[slot, HEAD, packet.RELAY_NUMBER]
    serial = pool.packets[slot, HEAD, packet.SERIAL]

    ack_slot = packet.other_slot(slot)
    open_packet(pool, ack_slot, ACK, member, prober, relay_number, serial)
    is_read = send_with_gossip(pool, ack_slot, sender, constants.ACK_BYTES)
    handle_gossip(pool, slot, member)
    if is_read:
        _handle_ack(pool, ack_slot, sender)


@compiled
def _handle_ack(pool: PoolArrays, slot: int, member: int) -> None:
    """Handle an ack at the prober, or at a relay, which passes it on to the prober."""
    prober = pool.packets[slot, HEAD, packet.PROBER]
    relay_number = pool.packets[slot, HEAD, packet.RELAY_NUMBER]
    serial = pool.packets[slot, HEAD, packet.SERIAL]

    handle_gossip(pool, slot, member)
    if relay_number == NONE:
        _accept_ack(pool, member, serial)
        return

    # The ack may have waited in a socket, and a later probe may have replaced the request.
    request = pool.relay_requests[prober, relay_number]
    if request.relay != member or request.serial != serial or request.is_answered:
        return
    request.is_answered = True
    cancel_timer(pool, member_timer(pool, FIRST_NACK_TIMER + relay_number, prober))

    open_packet(pool, slot, ACK, member, prober, NONE, serial)
    if send_with_gossip(pool, slot, prober, constants.ACK_BYTES):
        handle_gossip(pool, slot, prober)
        _accept_ack(pool, prober, serial)


@compiled
def _relay_ping(pool: PoolArrays, slot: int, member: int) -> None:
    """Ping the target on behalf of the prober, and plan a nack in case no ack comes."""
    prober = pool.packets[slot, HEAD, packet.SENDER]
    target = pool.packets[slot, HEAD, packet.TARGET]
    relay_number = pool.packets[slot, HEAD, packet.RELAY_NUMBER]
    serial = pool.packets[slot, HEAD, packet.SERIAL]

    ping_slot = packet.other_slot(slot)
    open_packet(pool, ping_slot, PING, member, prober, relay_number, serial)
    is_read = send_with_gossip(pool, ping_slot, target, constants.PING_BYTES)
    handle_gossip(pool, slot, member)

    settings = pool.settings[0]
    request = pool.relay_requests[prober, relay_number]
    if settings.lha_probe and request.serial == serial and request.relay == member:
        due_ms = pool.clock[0].now_ms + settings.nack_ms + constants.RELAY_DELAY_MS
        set_timer(pool, member_timer(pool, FIRST_NACK_TIMER + relay_number, prober), due_ms)

    if is_read:
        _handle_ping(pool, ping_slot, target)


@compiled
def handle_nack_timer(pool: PoolArrays, prober: int, relay_number: int) -> None:
    """Let a relay tell the prober that the target has not answered in time."""
    request = pool.relay_requests[prober, relay_number]
    relay = pool.members[request.relay]
    if not relay.running or request.is_answered:
        return

    if relay.blocked:
        timer = member_timer(pool, FIRST_NACK_TIMER + relay_number, prober)
        set_timer(pool, timer, relay.blocked_until_ms + 1)
        return

    open_packet(pool, FIRST_SLOT, NACK, request.relay, prober, NONE, request.serial)
    if send_with_gossip(pool, FIRST_SLOT, prober, constants.NACK_BYTES):
        handle_gossip(pool, FIRST_SLOT, prober)
        _count_nack(pool, prober, request.serial)
