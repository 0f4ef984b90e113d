"""Handles the packets of a probe where they arrive: at the target, at a relay, and at the prober.

The *prober* checks whether its *target* is up (probe.py). If a direct ping gets no ack, it asks a
few *relays* to try. A relay that gets no ack either says so with a *nack*:

    direct:    prober --PING--> target --ACK--> prober
    indirect:  prober --INDIRECT_PING--> relay --PING--> target --ACK--> relay --ACK--> prober
    failed:    prober --INDIRECT_PING--> relay --PING--> (silence), then relay --NACK--> prober

The head of each packet has the probe's `serial` number, by which late answers are recognized, and
`relay_position`: 0 for the probe's first relay, 1 for its second, and NONE in a direct exchange.

Each packet also carries gossip. It lies in one of two buffers, its *slot*. A handler must:

1. build its answer in the other slot, and send it;
2. read the gossip of the incoming packet;
3. call the receiver's handler, if the answer is read at once. This may overwrite both slots.

Source: memberlist net.go handlePing and handleIndirectPing.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import ACK_BYTES, NACK_BYTES, PING_BYTES, RELAY_DELAY_MS
from lab.sim.gossip import packet, wheel
from lab.sim.gossip.network import handle_gossip, send_with_gossip
from lab.sim.gossip.packet import ACK, FIRST_SLOT, HEAD, INDIRECT_PING, NACK, PING, open_packet
from lab.sim.gossip.rules import HEALTH_REWARD, change_health_score
from lab.sim.gossip.state import IDLE, NONE, PING_DUE, RELAYS_ASKED, PoolArrays


@compiled
def handle_probe_packet(pool: PoolArrays, slot: int, member: int) -> None:
    """Let the member handle a packet that it has read from its socket."""
    head = pool.packets[slot, HEAD]
    if head.kind == PING:
        handle_ping(pool, slot, member)
    elif head.kind == ACK:
        _handle_ack(pool, slot, member)
    elif head.kind == NACK:
        _count_nack(pool, member, head.serial)
    elif head.kind == INDIRECT_PING:
        relay_ping(pool, slot, member)


@compiled
def handle_ping(pool: PoolArrays, slot: int, target: int) -> None:
    """Answer a prober's or a relay's ping with an ack."""
    pinger = pool.packets[slot, HEAD].sender
    ack_slot = packet.open_onward_packet(pool, slot, ACK, sender=target)

    is_read_at_once = send_with_gossip(pool, ack_slot, pinger, ACK_BYTES)
    handle_gossip(pool, slot, target)
    if is_read_at_once:
        _handle_ack(pool, ack_slot, pinger)


@compiled
def relay_ping(pool: PoolArrays, slot: int, relay: int) -> None:
    """Ping the target on behalf of the prober, and plan a nack in case no ack comes."""
    head = pool.packets[slot, HEAD]
    target = head.target
    ping_slot = packet.open_onward_packet(pool, slot, PING, sender=relay)

    is_read_at_once = send_with_gossip(pool, ping_slot, target, PING_BYTES)
    handle_gossip(pool, slot, relay)

    # Only Lifeguard, memberlist's extension against false accusations, sends nacks.
    request = pool.relay_requests[head.prober, head.relay_position]
    is_current_probe = request.serial == head.serial and request.relay == relay
    if pool.lifeguard.probe and is_current_probe:
        due_ms = pool.clock[0].now_ms + pool.timing.nack_ms + RELAY_DELAY_MS
        wheel.set_member_timer(pool, wheel.nack_timer(head.relay_position), head.prober, due_ms)

    if is_read_at_once:
        handle_ping(pool, ping_slot, target)


@compiled
def handle_nack_timer(pool: PoolArrays, prober: int, relay_position: int) -> None:
    """Let a relay tell the prober that the target has not answered in time."""
    request = pool.relay_requests[prober, relay_position]
    relay_state = pool.members[request.relay]
    if not relay_state.is_running or request.is_answered:
        return

    if relay_state.is_blocked:  # It gets no CPU, so it sends the nack when it wakes up.
        wheel.set_member_timer(
            pool, wheel.nack_timer(relay_position), prober, wheel.first_awake_ms(relay_state)
        )
        return

    open_packet(pool, FIRST_SLOT, NACK, sender=request.relay, prober=prober, serial=request.serial)
    is_read_at_once = send_with_gossip(pool, FIRST_SLOT, prober, NACK_BYTES)
    if is_read_at_once:
        handle_gossip(pool, FIRST_SLOT, prober)
        _count_nack(pool, prober, request.serial)


@compiled
def finish_probe(pool: PoolArrays, prober: int) -> None:
    """End a probe, on its ack or at its deadline. If the next one is overdue, it starts at once."""
    prober_state = pool.members[prober]
    prober_state.probe_phase = IDLE
    if prober_state.has_missed_probe_tick:
        wheel.set_member_timer(pool, wheel.PROBE_TIMER, prober, pool.clock[0].now_ms)
    else:
        wheel.cancel_member_timer(pool, wheel.PROBE_TIMER, prober)


@compiled
def _handle_ack(pool: PoolArrays, slot: int, member: int) -> None:
    ack = pool.packets[slot, HEAD]
    handle_gossip(pool, slot, member)
    if ack.relay_position == NONE:
        _accept_ack(pool, member, ack.serial)
    else:
        _forward_ack(pool, slot, member)


@compiled
def _forward_ack(pool: PoolArrays, slot: int, relay: int) -> None:
    """Pass the target's ack on to the prober. Its gossip has been read, so its slot is reused."""
    ack = pool.packets[slot, HEAD]
    prober = ack.prober

    # The ack may have waited in a socket, and a later probe may have replaced the request.
    request = pool.relay_requests[prober, ack.relay_position]
    if request.relay != relay or request.serial != ack.serial or request.is_answered:
        return
    request.is_answered = True
    wheel.cancel_member_timer(pool, wheel.nack_timer(ack.relay_position), prober)

    open_packet(pool, slot, ACK, sender=relay, prober=prober, serial=request.serial)
    is_read_at_once = send_with_gossip(pool, slot, prober, ACK_BYTES)
    if is_read_at_once:
        handle_gossip(pool, slot, prober)
        _accept_ack(pool, prober, request.serial)


@compiled
def _accept_ack(pool: PoolArrays, prober: int, serial: int) -> None:
    """End the probe with success, unless the ack is late or for an earlier probe."""
    prober_state = pool.members[prober]
    has_sent_ping = prober_state.probe_phase not in (IDLE, PING_DUE)
    is_in_time = pool.clock[0].now_ms <= prober_state.deadline_ms
    if prober_state.serial == serial and has_sent_ping and is_in_time:
        change_health_score(pool, prober, HEALTH_REWARD)
        finish_probe(pool, prober)


@compiled
def _count_nack(pool: PoolArrays, prober: int, serial: int) -> None:
    prober_state = pool.members[prober]
    if prober_state.probe_phase == RELAYS_ASKED and prober_state.serial == serial:
        prober_state.nacks += 1
