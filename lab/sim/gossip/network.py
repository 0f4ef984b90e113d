"""Sends packets, buffers them at the receiver, and reads them.

While the listener is blocked, packets wait in the socket, which is bounded in bytes. Source: memberlist net.go packetListen, packetHandler.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import (
    COMPOUND_HEADER_BYTES,
    COMPOUND_MESSAGE_BYTES,
    ENCRYPTION_BYTES,
    PACKET_OVERHEAD_BYTES,
    SOCKET_BUFFER_BYTES,
    UDP_BUFFER_BYTES,
)
from lab.sim.gossip.broadcasts import fill_packet
from lab.sim.gossip.rules import handle_message
from lab.sim.gossip.state import NONE, PoolArrays


@compiled
def open_packet(pool: PoolArrays, slot: int, kind: int, sender: int, origin: int, relay: int, serial: int) -> None:
    """Start a packet with its head; `kind` is NONE for plain gossip."""
    head = pool.packets[slot, 0]
    head[0], head[1], head[2], head[3], head[4] = kind, sender, origin, relay, serial
    pool.packet_n[slot] = 1


@compiled
def send_with_gossip(pool: PoolArrays, slot: int, target: int, head_bytes: int) -> bool:
    """Fill the rest of a packet with broadcasts, and send it; `head_bytes` is 0 for plain gossip. Return whether it is read at once.

    Source: memberlist net.go:802 sendMsg: pings and acks carry gossip in the room that they leave.
    """
    sender = pool.packets[slot, 0, 1]
    room = UDP_BUFFER_BYTES - COMPOUND_HEADER_BYTES
    if pool.members[sender].key > 0:
        room -= ENCRYPTION_BYTES
    if head_bytes > 0:
        room -= head_bytes + COMPOUND_MESSAGE_BYTES
    return transmit_packet(pool, slot, target, head_bytes + fill_packet(pool, sender, slot, room))


@compiled
def transmit_packet(pool: PoolArrays, slot: int, target: int, payload_bytes: int) -> bool:
    """Count the packet, then lose it, put it into the receiver's socket, or return True if the receiver reads it at once."""
    sender, receiver = pool.members[pool.packets[slot, 0, 1]], pool.members[target]
    size = payload_bytes + COMPOUND_HEADER_BYTES
    if sender.key > 0:
        size += ENCRYPTION_BYTES
    sender.packets += 1
    sender.bytes += size
    if not receiver.running or not (receiver.accepts >> sender.key) & 1:
        return False
    if receiver.blocked or receiver.waiting:
        _buffer_packet(pool, slot, target, size + PACKET_OVERHEAD_BYTES)
        return False
    return True


@compiled
def _buffer_packet(pool: PoolArrays, slot: int, member: int, charge_bytes: int) -> None:
    """Put the packet into the socket's buffer. If it does not fit, it is lost."""
    receiver, lines, ring = pool.members[member], pool.packet_n[slot], pool.inbox.shape[1]
    if receiver.inbox_bytes + charge_bytes > SOCKET_BUFFER_BYTES or receiver.inbox_n + lines > ring:
        return
    for line in range(0 if pool.packets[slot, 0, 0] != NONE else 1, lines):
        place = (receiver.inbox_at + receiver.inbox_n) % ring
        for column in range(5):
            pool.inbox[member, place, column] = pool.packets[slot, line, column]
        pool.inbox[member, place, 5] = charge_bytes if line == lines - 1 else 0
        receiver.inbox_n += 1
    receiver.inbox_bytes += charge_bytes
    receiver.waiting = 1
    mark_socket_pending(pool, member)


@compiled
def mark_socket_pending(pool: PoolArrays, member: int) -> None:
    """Mark a member whose socket is not empty, so that it is checked each millisecond."""
    if not pool.members[member].busy:
        pool.members[member].busy = 1
        pool.busy[pool.clock[0].busy_n] = member
        pool.clock[0].busy_n += 1


@compiled
def handle_gossip(pool: PoolArrays, slot: int, member: int) -> None:
    """Let a member handle the messages of a packet, in order."""
    for line in range(1, pool.packet_n[slot]):
        message = pool.packets[slot, line]
        handle_message(pool, member, message[0], message[1], message[2], message[3])
