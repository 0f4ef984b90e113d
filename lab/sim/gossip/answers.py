"""Handles the packets of a probe where they arrive: at the target, at a relay, and at the prober.

The *prober* checks whether its *target* is up (probe.py). If a direct ping gets no ack, it asks a
few *relays* to try. A relay that gets no ack either says so with a *nack*:

    direct:    prober --PING--> target --ACK--> prober
    indirect:  prober --INDIRECT_PING--> relay --PING--> target --ACK--> relay --ACK--> prober
    failed:    prober --INDIRECT_PING--> relay --PING--> (silence), then relay --NACK--> prober

Each packet also carries gossip. It lies in one of two buffers, its *slot*, and the answer is built
in the other. `send_with_gossip` returns True if the receiver reads the packet at once, and the
sending code then calls the receiver's handler. Otherwise the packet is lost, or waits in a socket.

Source: memberlist net.go handlePing and handleIndirectPing.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import ACK_BYTES, NACK_BYTES, PING_BYTES, RELAY_DELAY_MS
from lab.sim.gossip.network import handle_gossip, send_with_gossip
from lab.sim.gossip.packet import ACK, FIRST_SLOT, HEAD, NACK, PING, open_packet, other_slot
from lab.sim.gossip.rules import change_health_score
from lab.sim.gossip.state import NONE, PoolArrays
from lab.sim.gossip.wheel import NACK_TIMER, PROBE_TIMER, cancel_member_timer, set_member_timer

IDLE, PING_DUE, PING_SENT, RELAYS_DUE, RELAYS_ASKED = range(5)
"""A probe goes through these phases in order. Only a prober without CPU stays in a DUE phase."""


@compiled
def handle_probe_packet(pool: PoolArrays, slot: int, member: int) -> None:
    """Let the member handle a ping, an ack, a nack or a request for an indirect ping."""
    head = pool.packets[slot, HEAD]
    if head.kind == PING:
        handle_ping(pool, slot, member)
    elif head.kind == ACK:
        _handle_ack(pool, slot, member)
    elif head.kind == NACK:
        _count_nack(pool, member, head.serial)
    else:
        relay_ping(pool, slot, member)


@compiled
def handle_ping(pool: PoolArrays, slot: int, target: int) -> None:
    """Answer a ping with an ack, and then read the gossip that came with the ping."""
    ping = pool.packets[slot, HEAD]
    ack_slot = other_slot(slot)
    open_packet(pool, ack_slot, ACK, target, ping.prober, ping.relay_number, ping.serial)

    is_read = send_with_gossip(pool, ack_slot, ping.sender, ACK_BYTES)
    handle_gossip(pool, slot, target)
    if is_read:
        _handle_ack(pool, ack_slot, ping.sender)


@compiled
def relay_ping(pool: PoolArrays, slot: int, relay: int) -> None:
    """Ping the target on behalf of the prober, and plan a nack in case no ack comes."""
    head = pool.packets[slot, HEAD]
    ping_slot = other_slot(slot)
    open_packet(pool, ping_slot, PING, relay, head.prober, head.relay_number, head.serial)

    is_read = send_with_gossip(pool, ping_slot, head.target, PING_BYTES)
    handle_gossip(pool, slot, relay)

    # Nacks are a part of Lifeguard. The prober may have begun another probe meanwhile.
    request = pool.relay_requests[head.prober, head.relay_number]
    if pool.lifeguard.probe and request.serial == head.serial and request.relay == relay:
        due_ms = pool.clock[0].now_ms + pool.timing.nack_ms + RELAY_DELAY_MS
        set_member_timer(pool, NACK_TIMER + head.relay_number, head.prober, due_ms)

    if is_read:
        handle_ping(pool, ping_slot, head.target)


@compiled
def handle_nack_timer(pool: PoolArrays, prober: int, relay_number: int) -> None:
    """Let a relay tell the prober that the target has not answered in time."""
    request = pool.relay_requests[prober, relay_number]
    relay = pool.members[request.relay]
    if not relay.running or request.is_answered:
        return

    if relay.blocked:  # It gets no CPU, so it sends the nack when it wakes up.
        set_member_timer(pool, NACK_TIMER + relay_number, prober, relay.blocked_until_ms + 1)
        return

    open_packet(pool, FIRST_SLOT, NACK, request.relay, prober, NONE, request.serial)
    if send_with_gossip(pool, FIRST_SLOT, prober, NACK_BYTES):
        handle_gossip(pool, FIRST_SLOT, prober)
        _count_nack(pool, prober, request.serial)


@compiled
def finish_probe(pool: PoolArrays, member: int) -> None:
    """End the member's probe. If the next one is overdue, let it start at once."""
    prober = pool.members[member]
    prober.phase = IDLE
    if prober.has_missed_probe_tick:
        set_member_timer(pool, PROBE_TIMER, member, pool.clock[0].now_ms)
    else:
        cancel_member_timer(pool, PROBE_TIMER, member)


@compiled
def _handle_ack(pool: PoolArrays, slot: int, member: int) -> None:
    """Handle an ack at the prober, or at a relay, which passes it on to the prober."""
    ack = pool.packets[slot, HEAD]
    handle_gossip(pool, slot, member)
    if ack.relay_number == NONE:
        _accept_ack(pool, member, ack.serial)
        return

    # The ack may have waited in a socket, and a later probe may have replaced the request.
    prober = ack.prober
    request = pool.relay_requests[prober, ack.relay_number]
    if request.relay != member or request.serial != ack.serial or request.is_answered:
        return
    request.is_answered = True
    cancel_member_timer(pool, NACK_TIMER + ack.relay_number, prober)

    open_packet(pool, slot, ACK, member, prober, NONE, request.serial)
    if send_with_gossip(pool, slot, prober, ACK_BYTES):
        handle_gossip(pool, slot, prober)
        _accept_ack(pool, prober, request.serial)


@compiled
def _accept_ack(pool: PoolArrays, member: int, serial: int) -> None:
    """End the member's probe with success, unless the ack is late or for an earlier probe."""
    prober = pool.members[member]
    is_awaited = prober.serial == serial and prober.phase not in (IDLE, PING_DUE)
    if is_awaited and pool.clock[0].now_ms <= prober.deadline_ms:
        change_health_score(pool, member, -1)
        finish_probe(pool, member)


@compiled
def _count_nack(pool: PoolArrays, member: int, serial: int) -> None:
    prober = pool.members[member]
    if prober.phase == RELAYS_ASKED and prober.serial == serial:
        prober.nacks += 1
