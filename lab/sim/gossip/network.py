"""Delivers UDP packets from one member to another.

A packet arrives in the millisecond in which it is sent. Usually the receiver reads it at once, and
the code that sent it calls the receiver's handler. If the receiver is blocked or has older packets
to read, the packet waits in its socket until loop.py reads it. A packet is lost if the socket is
full, if the receiver does not run, or if the receiver does not accept the sender's gossip key.

Source: memberlist net.go packetListen and packetHandler.
"""

from lab.sim import constants
from lab.sim.compiled import compiled
from lab.sim.gossip import packet
from lab.sim.gossip.broadcasts import fill_packet
from lab.sim.gossip.rules import handle_message
from lab.sim.gossip.state import NONE, PoolArrays

SOCKET_ROWS_MAX = 1024
"""A socket holds this many rows. The packets that fit into its bytes have fewer, unless all of them
are full."""


@compiled
def send_with_gossip(pool: PoolArrays, slot: int, target: int, head_bytes: int) -> bool:
    """Fill the packet with the sender's broadcasts, and send it like `send_packet`.

    `head_bytes` is the size of the ping, ack or nack, or 0 for a packet with nothing but gossip.

    Source: memberlist net.go:802 sendMsg.
    """
    sender = pool.packets[slot, packet.HEAD, packet.SENDER]

    room_bytes = constants.UDP_BUFFER_BYTES - constants.COMPOUND_HEADER_BYTES
    if pool.members[sender].key > 0:
        room_bytes -= constants.ENCRYPTION_BYTES
    if head_bytes > 0:
        room_bytes -= head_bytes + constants.COMPOUND_MESSAGE_BYTES

    gossip_bytes = fill_packet(pool, sender, slot, room_bytes)
    return send_packet(pool, slot, target, head_bytes + gossip_bytes)


@compiled
def send_packet(pool: PoolArrays, slot: int, target: int, payload_bytes: int) -> bool:
    """Send the packet in `slot`, and return whether the target reads it at once.

    If it does, the caller must let the target handle the packet.
    """
    sender = pool.members[pool.packets[slot, packet.HEAD, packet.SENDER]]
    size_bytes = payload_bytes + constants.COMPOUND_HEADER_BYTES
    if sender.key > 0:
        size_bytes += constants.ENCRYPTION_BYTES
    sender.packets += 1
    sender.bytes += size_bytes

    receiver = pool.members[target]
    accepts_key = (receiver.accepted_keys >> sender.key) & 1
    if not receiver.running or not accepts_key:
        return False

    if receiver.blocked or receiver.has_unread:
        _put_into_socket(pool, slot, target, size_bytes + constants.PACKET_OVERHEAD_BYTES)
        return False
    return True


@compiled
def handle_gossip(pool: PoolArrays, slot: int, member: int) -> None:
    """Let the member handle the messages that follow the packet's head, in their order."""
    for row in range(packet.HEAD + 1, pool.packet_rows[slot]):
        message = pool.packets[slot, row]
        kind = message[packet.KIND]
        subject = message[packet.SUBJECT]
        incarnation = message[packet.INCARNATION]
        handle_message(pool, member, kind, subject, incarnation, message[packet.ACCUSER])


@compiled
def mark_socket_pending(pool: PoolArrays, member: int) -> None:
    """Add the member to those whose socket is checked in each millisecond."""
    process = pool.members[member]
    if not process.is_socket_pending:
        process.is_socket_pending = True
        pool.pending_sockets[pool.usage[0].pending_sockets] = member
        pool.usage[0].pending_sockets += 1


@compiled
def keys_match(pool: PoolArrays, member: int, peer: int) -> bool:
    """Return whether two members can talk over TCP, for which each must accept the other's key."""
    process = pool.members[member]
    peer_process = pool.members[peer]
    member_accepts = (process.accepted_keys >> peer_process.key) & 1
    peer_accepts = (peer_process.accepted_keys >> process.key) & 1
    return bool(member_accepts and peer_accepts)


@compiled
def _put_into_socket(pool: PoolArrays, slot: int, member: int, charged_bytes: int) -> None:
    """Copy the packet into the member's socket. If it does not fit, it is lost."""
    receiver = pool.members[member]
    rows = pool.packet_rows[slot]
    if receiver.socket_bytes + charged_bytes > constants.SOCKET_BUFFER_BYTES:
        return
    if receiver.socket_rows + rows > SOCKET_ROWS_MAX:
        return

    has_head = pool.packets[slot, packet.HEAD, packet.KIND] != NONE
    first_row = packet.HEAD if has_head else packet.HEAD + 1
    for row in range(first_row, rows):
        position = (receiver.socket_start + receiver.socket_rows) % SOCKET_ROWS_MAX
        for column in range(packet.CHARGED_BYTES):
            pool.sockets[member, position, column] = pool.packets[slot, row, column]
        # The packet takes its bytes of the buffer until its last row is read.
        is_last = row == rows - 1
        pool.sockets[member, position, packet.CHARGED_BYTES] = charged_bytes if is_last else 0
        receiver.socket_rows += 1

    receiver.socket_bytes += charged_bytes
    receiver.has_unread = True
    mark_socket_pending(pool, member)
