"""Implements the broadcast queue, which holds the news that a member still has to pass on.

A queue has at most one message about each other member, the message's *subject*. Messages that were
sent least often go first, then long ones before short ones, then newer ones. An alive message is
*long*, and all others are *short*. A message is deleted once it has been sent often enough.

To find the next message without a search, the queue consists of doubly linked lists: one of long
and one of short messages for each number of transmissions, each with the newest message first. Two
bit masks in the member's record say which lists are not empty. The messages of all members are
entries of one array. A *ref* is an entry's index plus one, so that 0 can mean none.

Source: memberlist queue.go at 1b4c746. Before PR #167 (2019-01-03), messages that were sent equally
often had no stated order. The model uses the same order for those versions.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import (
    ACCUSATION_BYTES,
    ALIVE_BYTES,
    COMPOUND_MESSAGE_BYTES,
    COMPOUND_MESSAGES_MAX,
)
from lab.sim.gossip import packet
from lab.sim.gossip.rng import random_fraction
from lab.sim.gossip.state import ALIVE, NONE, TRANSMISSIONS, PoolArrays

TRANSMISSIONS_MAX = 32
"""A message is sent 4 x ceil(log10(n + 1)) times, so this is enough for 10^8 members."""
LONG, SHORT = range(2)
FIRST, LAST, LAST_INSERTED = range(3)
QUEUE_ENDS_SHAPE = (TRANSMISSIONS_MAX + 1, 2, 3)
"""`queue_ends[member, 2, LONG, FIRST]` is the newest alive message that the member sent twice."""

BLOCK_SIZE = 16
"""A member takes entries of the shared array in blocks of this size (512 bytes), and reuses free
ones first. In a calm pool it has about this many queued, so they stay in the processor's cache."""


@compiled
def enqueue(
    pool: PoolArrays, member: int, subject: int, kind: int, incarnation: int, accuser: int
) -> None:
    """Add a message to the member's queue, in place of an older one about the same subject."""
    pair = pool.pairs[member, subject]
    if pair.message_ref:
        index = pair.message_ref - 1
        _unlink(pool, member, index)
    else:
        index = _allocate_entry(pool, member)
        pair.message_ref = index + 1

    process = pool.members[member]
    process.last_message_number += 1

    message = pool.broadcasts[index]
    message.number = process.last_message_number
    message.subject = subject
    message.kind = kind
    message.incarnation = incarnation
    message.accuser = accuser
    _link(pool, member, index, times_sent=0)


@compiled
def fill_packet(pool: PoolArrays, member: int, slot: int, room_bytes: int) -> int:
    """Append queued messages to the packet in the buffer `slot`. Return the bytes that they take.

    A large pool simulates only one member in `scale` (thinned.py). Each queued message then stands
    for `scale` - 1 unsimulated ones, and those that would go first also take room in the packet.
    """
    process = pool.members[member]
    queued = process.queue_length
    transmissions = pool.by_pool_size[process.list_length, TRANSMISSIONS]
    unsimulated_per_name = pool.settings[0].scale - 1
    # A simulated message has a random place among those that it stands for.
    jitter = random_fraction(pool) if unsimulated_per_name > 0 and queued > 0 else 0.0

    first_row = pool.packet_rows[slot]
    taken = 0
    times_sent = 0
    used_bytes = 0
    unsimulated_bytes = 0.0
    while taken < queued and first_row + taken < COMPOUND_MESSAGES_MAX:
        free_bytes = room_bytes - used_bytes - int(unsimulated_bytes) - COMPOUND_MESSAGE_BYTES
        index = _next_fitting_message(pool, member, times_sent, free_bytes)
        if index == NONE:
            break

        message = pool.broadcasts[index]
        times_sent = message.times_sent
        content_bytes = ALIVE_BYTES if message.kind == ALIVE else ACCUSATION_BYTES
        size_bytes = content_bytes + COMPOUND_MESSAGE_BYTES

        # The unsimulated messages ahead grow with this one's position. But only those that were
        # sent less often go first, so a new message has few ahead of it.
        sent_less_often = queued * (times_sent + jitter) / transmissions
        position = min(taken + jitter, sent_less_often)
        unsimulated_bytes = max(unsimulated_bytes, size_bytes * unsimulated_per_name * position)
        if used_bytes + unsimulated_bytes + size_bytes > room_bytes:
            break

        # The message stays out of the queue until the packet is full, so it is not taken twice.
        _copy_into_packet(pool, index, slot, first_row + taken)
        _unlink(pool, member, index)
        taken += 1
        used_bytes += size_bytes

    pool.packet_rows[slot] = first_row + taken
    _requeue_sent_messages(pool, member, slot, first_row)
    return int(min(room_bytes, used_bytes + unsimulated_bytes))


@compiled
def _next_fitting_message(
    pool: PoolArrays, member: int, times_sent_min: int, free_bytes: int
) -> int:
    """Return the index of the first message in the queue's order that fits, or NONE."""
    if free_bytes < ACCUSATION_BYTES:
        return NONE

    process = pool.members[member]
    times_sent = times_sent_min
    nonempty_lists = process.long_lists | process.short_lists
    while nonempty_lists >> times_sent:  # A list of this or a higher count has messages.
        bit = 1 << times_sent
        if process.long_lists & bit and free_bytes >= ALIVE_BYTES:
            return int(pool.queue_ends[member, times_sent, LONG, FIRST])
        if process.short_lists & bit:
            return int(pool.queue_ends[member, times_sent, SHORT, FIRST])
        times_sent += 1
    return NONE


@compiled
def _copy_into_packet(pool: PoolArrays, index: int, slot: int, row: int) -> None:
    message = pool.broadcasts[index]
    columns = pool.packets[slot, row]
    columns[packet.KIND] = message.kind
    columns[packet.SUBJECT] = message.subject
    columns[packet.INCARNATION] = message.incarnation
    columns[packet.ACCUSER] = message.accuser
    columns[packet.TIMES_SENT] = message.times_sent
    columns[packet.BROADCAST_INDEX] = index


@compiled
def _requeue_sent_messages(pool: PoolArrays, member: int, slot: int, first_row: int) -> None:
    process = pool.members[member]
    transmissions = pool.by_pool_size[process.list_length, TRANSMISSIONS]

    for row in range(first_row, pool.packet_rows[slot]):
        index = pool.packets[slot, row, packet.BROADCAST_INDEX]
        times_sent = pool.packets[slot, row, packet.TIMES_SENT] + 1
        if times_sent < transmissions:
            _link(pool, member, index, times_sent)
        else:
            subject = pool.packets[slot, row, packet.SUBJECT]
            pool.pairs[member, subject].message_ref = 0
            pool.broadcasts[index].next = process.free_message_ref
            process.free_message_ref = index + 1


@compiled
def _allocate_entry(pool: PoolArrays, member: int) -> int:
    """Take an entry from the member's free ones, which `next` chains by ref. Return its index."""
    process = pool.members[member]
    if not process.free_message_ref:
        first = pool.usage[0].broadcasts
        pool.usage[0].broadcasts += BLOCK_SIZE
        for index in range(first + BLOCK_SIZE - 1, first - 1, -1):
            pool.broadcasts[index].next = process.free_message_ref
            process.free_message_ref = index + 1

    index = process.free_message_ref - 1
    process.free_message_ref = pool.broadcasts[index].next
    return int(index)


@compiled
def _link(pool: PoolArrays, member: int, index: int, times_sent: int) -> None:
    """Insert a message by its age into the list of those that were sent `times_sent` times."""
    process = pool.members[member]
    message = pool.broadcasts[index]
    is_long = message.kind == ALIVE
    ends = pool.queue_ends[member, times_sent, LONG if is_long else SHORT]

    # The messages of one packet end up side by side, so the search starts at the last insertion.
    newer = ends[LAST_INSERTED]
    while newer != NONE and pool.broadcasts[newer].number < message.number:
        newer = pool.broadcasts[newer].previous
    older = ends[FIRST] if newer == NONE else pool.broadcasts[newer].next
    while older != NONE and pool.broadcasts[older].number > message.number:
        newer = older
        older = pool.broadcasts[older].next

    ends[LAST_INSERTED] = index
    message.times_sent = times_sent
    message.previous = newer
    message.next = older
    if newer == NONE:
        ends[FIRST] = index
    else:
        pool.broadcasts[newer].next = index
    if older == NONE:
        ends[LAST] = index
    else:
        pool.broadcasts[older].previous = index

    if is_long:
        process.long_lists |= 1 << times_sent
    else:
        process.short_lists |= 1 << times_sent
    process.queue_length += 1


@compiled
def _unlink(pool: PoolArrays, member: int, index: int) -> None:
    """Take a message out of its list. Its entry stays allocated."""
    process = pool.members[member]
    message = pool.broadcasts[index]
    is_long = message.kind == ALIVE
    ends = pool.queue_ends[member, message.times_sent, LONG if is_long else SHORT]

    if message.previous == NONE:
        ends[FIRST] = message.next
    else:
        pool.broadcasts[message.previous].next = message.next
    if message.next == NONE:
        ends[LAST] = message.previous
    else:
        pool.broadcasts[message.next].previous = message.previous
    if ends[LAST_INSERTED] == index:
        ends[LAST_INSERTED] = message.previous if message.next == NONE else message.next

    if ends[FIRST] == NONE:
        if is_long:
            process.long_lists &= ~(1 << message.times_sent)
        else:
            process.short_lists &= ~(1 << message.times_sent)
    process.queue_length -= 1
