"""Implements memberlist's broadcast queue, which holds the news that a member has to pass on.

A queue has at most one message about each other member, the message's *subject*. Messages that were
sent least often go first, then *long* ones (alive) before *short* ones (suspect, dead, left), then
newer ones. A message is deleted once it has been sent often enough.

To find the next message without a search, a queue consists of doubly linked lists, each with its
newest message first. `queue_lists[member, 2, LONG]` has the alive messages that were sent twice,
and bit 2 of the member's `long_lists` says that this list is not empty. The messages of all members
are entries of `pool.broadcasts`, and link to each other by index.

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
from lab.sim.gossip.packet import append_message
from lab.sim.gossip.rng import random_fraction
from lab.sim.gossip.state import ALIVE, NO_ENTRY, NONE, PoolArrays

TRANSMISSIONS_MAX = 32
"""A message is sent 4 x ceil(log10(n + 1)) times, so this is enough for 10^8 members."""
LONG, SHORT = range(2)
QUEUE_LISTS_SHAPE = (TRANSMISSIONS_MAX + 1, 2)

BLOCK_SIZE = 16
"""A member takes entries of the shared array in blocks of this size (512 bytes), and reuses free
ones first. In a calm pool it has about this many queued, so they stay in the processor's cache."""


@compiled
def enqueue(
    pool: PoolArrays, member: int, subject: int, kind: int, incarnation: int, accuser: int
) -> None:
    """Add a message to the member's queue, in place of an older one about the same subject."""
    pair = pool.pairs[member, subject]
    if pair.broadcast_index == NO_ENTRY:
        pair.broadcast_index = _allocate_entry(pool, member)
    else:
        _unlink(pool, member, pair.broadcast_index)

    process = pool.members[member]
    process.last_message_number += 1

    message = pool.broadcasts[pair.broadcast_index]
    message.number = process.last_message_number
    message.subject = subject
    message.kind = kind
    message.incarnation = incarnation
    message.accuser = accuser
    _link(pool, member, pair.broadcast_index, times_sent=0)


@compiled
def fill_packet(pool: PoolArrays, member: int, slot: int, room_bytes: int) -> int:
    """Append queued messages to the packet that is being built in `slot`. Return their bytes.

    A large pool simulates only one member in `scale` (thinned.py). Each queued message then stands
    for `scale` - 1 unsimulated ones, and those that would go first also take room in the packet.
    """
    process = pool.members[member]
    queued = process.queue_length
    transmissions = pool.by_list_length[process.list_length].transmissions
    # A simulated message has a random place among those that it stands for.
    jitter = random_fraction(pool) if pool.scale > 1 and queued > 0 else 0.0

    packed = 0
    times_sent = 0
    used_bytes = 0
    unsimulated_bytes = 0.0
    while packed < queued and pool.packet_rows[slot] < COMPOUND_MESSAGES_MAX:
        free_bytes = room_bytes - used_bytes - int(unsimulated_bytes) - COMPOUND_MESSAGE_BYTES
        index = _next_fitting_message(pool, member, times_sent, free_bytes)
        if index == NONE:
            break

        message = pool.broadcasts[index]
        times_sent = message.times_sent
        content_bytes = ALIVE_BYTES if message.kind == ALIVE else ACCUSATION_BYTES
        size_bytes = content_bytes + COMPOUND_MESSAGE_BYTES

        # With a scale of 10, about 9 x 2 unsimulated messages go before the one in position 2. But
        # only those that were sent less often can go first, so a new message has few ahead of it.
        sent_less_often = queued * (times_sent + jitter) / transmissions
        position = min(packed + jitter, sent_less_often)
        unsimulated_bytes = max(unsimulated_bytes, size_bytes * (pool.scale - 1) * position)
        if used_bytes + unsimulated_bytes + size_bytes > room_bytes:
            break

        # The message stays out of the queue until the packet is full, so it is not packed twice.
        _unlink(pool, member, index)
        append_message(
            pool, slot, message.kind, message.subject, message.incarnation, message.accuser
        )
        pool.packed_broadcasts[packed] = index
        packed += 1
        used_bytes += size_bytes

    for number in range(packed):
        _requeue_or_delete(pool, member, pool.packed_broadcasts[number], transmissions)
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
            return int(pool.queue_lists[member, times_sent, LONG].first)
        if process.short_lists & bit:
            return int(pool.queue_lists[member, times_sent, SHORT].first)
        times_sent += 1
    return NONE


@compiled
def _requeue_or_delete(pool: PoolArrays, member: int, index: int, transmissions: int) -> None:
    """Put a message that was just sent back into the queue, unless that was its last time."""
    message = pool.broadcasts[index]
    if message.times_sent + 1 < transmissions:
        _link(pool, member, index, message.times_sent + 1)
    else:
        pool.pairs[member, message.subject].broadcast_index = NO_ENTRY
        _free_entry(pool, member, index)


@compiled
def _allocate_entry(pool: PoolArrays, member: int) -> int:
    """Take one of the member's free entries of `pool.broadcasts`, and return its index."""
    process = pool.members[member]
    if process.first_free_broadcast == NONE:
        usage = pool.usage[0]
        usage.broadcasts += BLOCK_SIZE
        for from_end in range(1, BLOCK_SIZE + 1):
            _free_entry(pool, member, usage.broadcasts - from_end)

    index = process.first_free_broadcast
    process.first_free_broadcast = pool.broadcasts[index].next
    return int(index)


@compiled
def _free_entry(pool: PoolArrays, member: int, index: int) -> None:
    process = pool.members[member]
    pool.broadcasts[index].next = process.first_free_broadcast
    process.first_free_broadcast = index


@compiled
def _link(pool: PoolArrays, member: int, index: int, times_sent: int) -> None:
    """Insert a message by its age into the list of those that were sent `times_sent` times."""
    process = pool.members[member]
    message = pool.broadcasts[index]
    is_long = message.kind == ALIVE
    queue = pool.queue_lists[member, times_sent, LONG if is_long else SHORT]

    # Find the two neighbours. The messages of one packet end up side by side, so the search starts
    # at the last insertion, and goes first towards newer messages and then towards older ones.
    newer = queue.last_inserted
    while newer != NONE and pool.broadcasts[newer].number < message.number:
        newer = pool.broadcasts[newer].previous
    older = queue.first if newer == NONE else pool.broadcasts[newer].next
    while older != NONE and pool.broadcasts[older].number > message.number:
        newer = older
        older = pool.broadcasts[older].next

    queue.last_inserted = index
    message.times_sent = times_sent
    message.previous = newer
    message.next = older
    if newer == NONE:
        queue.first = index
    else:
        pool.broadcasts[newer].next = index
    if older == NONE:
        queue.last = index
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
    queue = pool.queue_lists[member, message.times_sent, LONG if is_long else SHORT]

    if message.previous == NONE:
        queue.first = message.next
    else:
        pool.broadcasts[message.previous].next = message.next
    if message.next == NONE:
        queue.last = message.previous
    else:
        pool.broadcasts[message.next].previous = message.previous
    if queue.last_inserted == index:
        queue.last_inserted = message.previous if message.next == NONE else message.next

    if queue.first == NONE:
        if is_long:
            process.long_lists &= ~(1 << message.times_sent)
        else:
            process.short_lists &= ~(1 << message.times_sent)
    process.queue_length -= 1
