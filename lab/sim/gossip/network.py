"""Delivers UDP packets from one member of the gossip pool to another.

The sender builds a packet in a *slot*, one of two scratch buffers. A packet consists of *rows*: a
head with the ping, ack or nack, if any, and then one row per message of gossip (packet.py).

A packet arrives in the millisecond in which it is sent. Usually the receiver reads it at once, and
the code that sent it calls the receiver's handler. If the receiver is *blocked* (it gets no CPU) or
has older packets to read, the rows wait in its socket, a ring buffer, until it gets to read them.
The reader handles each row by itself, so the socket needs no boundaries between packets.

A packet is lost if the socket is full, if the receiver does not run, or if the receiver does not
accept the sender's encryption key. Keys are small numbers, and `PLAINTEXT` counts as one of them.

Source: memberlist net.go packetListen and packetHandler.
"""

from lab.sim import constants
from lab.sim.compiled import compiled
from lab.sim.gossip.broadcasts import fill_packet
from lab.sim.gossip.packet import HEAD
from lab.sim.gossip.rules import handle_message
from lab.sim.gossip.state import NONE, PLAINTEXT, PoolArrays, Record

SOCKET_ROWS_MAX = 1024
"""The ring buffer has a fixed length, which limits a socket in addition to its bytes. The bytes
last for about 500 small packets, so this limit only applies if packets average over two rows."""


@compiled
def send_with_gossip(pool: PoolArrays, slot: int, target: int, head_bytes: int) -> bool:
    """Fill the packet with queued gossip, send it, and return whether the target reads it at once.

    `head_bytes` is the size of the ping, ack or nack, or 0 for a packet with nothing but gossip.

    Source: memberlist net.go:802 sendMsg.
    """
    sender = pool.packets[slot, HEAD].sender
    room_bytes = constants.UDP_BUFFER_BYTES - _framing_bytes(pool.members[sender].key)
    if head_bytes > 0:
        room_bytes -= head_bytes + constants.MESSAGE_OVERHEAD_BYTES

    gossip_bytes = fill_packet(pool, sender, slot, room_bytes)
    return send_packet(pool, slot, target, head_bytes + gossip_bytes)


@compiled
def send_packet(pool: PoolArrays, slot: int, target: int, payload_bytes: int) -> bool:
    """Send the packet in `slot`, and return whether the target reads it at once.

    If so, the caller must call the target's handler. If not, the packet is lost or in the socket,
    which the sender cannot tell apart, and nothing is left to do.
    """
    process = pool.members[pool.packets[slot, HEAD].sender]
    size_bytes = payload_bytes + _framing_bytes(process.key)
    process.packets += 1
    process.bytes += size_bytes

    receiver = pool.members[target]
    if not receiver.is_running or not _includes_key(receiver.accepted_keys, process.key):
        return False

    if receiver.is_blocked or receiver.has_unread:
        _put_into_socket(pool, slot, target, size_bytes + constants.PACKET_OVERHEAD_BYTES)
        return False
    return True


@compiled
def handle_gossip(pool: PoolArrays, slot: int, member: int) -> None:
    """Let the member handle the messages that follow the packet's head, in their order."""
    for number in range(HEAD + 1, pool.packet_rows[slot]):
        row = pool.packets[slot, number]
        handle_message(pool, member, row.kind, row.subject, row.incarnation, row.accuser)


@compiled
def pop_socket_row(pool: PoolArrays, member: int) -> Record:
    """Take the oldest row out of the member's socket, which must not be empty."""
    process = pool.members[member]
    row = pool.sockets[member, process.socket_start]
    process.socket_start = (process.socket_start + 1) % SOCKET_ROWS_MAX
    process.socket_rows -= 1
    process.socket_bytes -= row.buffer_bytes
    process.has_unread = process.socket_rows > 0
    return row


@compiled
def mark_socket_pending(pool: PoolArrays, member: int) -> None:
    """Add the member to the list of sockets that the event loop reads, unless it is in it."""
    process = pool.members[member]
    if not process.is_socket_pending:
        process.is_socket_pending = True
        pool.pending_sockets[pool.usage[0].pending_socket_count] = member
        pool.usage[0].pending_socket_count += 1


@compiled
def keys_match(pool: PoolArrays, member: int, peer: int) -> bool:
    """Return whether two members can talk over TCP, for which each must accept the other's key."""
    process = pool.members[member]
    peer_process = pool.members[peer]
    member_accepts = _includes_key(process.accepted_keys, peer_process.key)
    peer_accepts = _includes_key(peer_process.accepted_keys, process.key)
    return member_accepts and peer_accepts


@compiled
def _framing_bytes(key: int) -> int:
    """Return what a packet that is sent with this key takes in addition to its messages."""
    return constants.COMPOUND_HEADER_BYTES + (0 if key == PLAINTEXT else constants.ENCRYPTION_BYTES)


@compiled
def _includes_key(accepted_keys: int, key: int) -> bool:
    """Return whether the key is in a bit mask. For example, 0b101 includes the keys 0 and 2."""
    return bool((accepted_keys >> key) & 1)


@compiled
def _put_into_socket(pool: PoolArrays, slot: int, member: int, buffer_bytes: int) -> None:
    """Copy the packet into the member's socket, or drop it if it does not fit.

    `buffer_bytes` is what the packet takes of the socket's buffer, with the kernel's overhead.
    """
    receiver = pool.members[member]
    rows = pool.packet_rows[slot]
    if receiver.socket_bytes + buffer_bytes > constants.SOCKET_BUFFER_BYTES:
        return
    if receiver.socket_rows + rows > SOCKET_ROWS_MAX:
        return

    # A packet with nothing but gossip has an empty head, which the reader does not need. But in a
    # thinned pool none of its messages may be simulated, and only a row can free its bytes.
    keeps_head = pool.packets[slot, HEAD].kind != NONE or rows == 1
    first_row = HEAD if keeps_head else HEAD + 1
    for row in range(first_row, rows):
        position = (receiver.socket_start + receiver.socket_rows) % SOCKET_ROWS_MAX
        pool.sockets[member, position] = pool.packets[slot, row]
        receiver.socket_rows += 1

        # The packet takes its bytes of the buffer until its last row is read.
        is_last = row == rows - 1
        pool.sockets[member, position].buffer_bytes = buffer_bytes if is_last else 0

    receiver.socket_bytes += buffer_bytes
    receiver.has_unread = True
    mark_socket_pending(pool, member)
