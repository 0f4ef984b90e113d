"""Implements memberlist's broadcast queue, which holds the news that a member has to pass on.

A queue has at most one message about each other member, the message's *subject*. Messages that were
sent least often go first, then *long* ones (alive) before *short* ones (suspect, dead, left), then
newer ones. A message is deleted once it has been sent often enough.

To find the next message without a search, a queue is divided into *buckets*, which are doubly
linked lists with the newest message first. `buckets[member, 2, LONG]` has the alive messages that
were sent twice, and bit 2 of the member's `long_buckets` says that this bucket is not empty.

The messages of all members are entries of `pool.broadcasts`, and link to each other by index. A
record such as `process = pool.members[member]` is no copy: assigning to it changes the array.

Source: memberlist queue.go at 1b4c746. Before PR #167 (2019-01-03), messages that were sent equally
often had no stated order. The model uses the same order for those versions.
"""

from lab.sim import constants
from lab.sim.compiled import compiled
from lab.sim.constants import ACCUSATION_BYTES, ALIVE_BYTES, MESSAGE_OVERHEAD_BYTES
from lab.sim.gossip.packet import append_message
from lab.sim.gossip.rng import random_fraction
from lab.sim.gossip.state import ALIVE, NO_ENTRY, NONE, PoolArrays, Record

TRANSMISSIONS_MAX = 32
"""A message is sent 4 x ceil(log10(n + 1)) times, so this is enough for 10^8 members."""
LONG, SHORT = range(2)
BUCKETS_SHAPE = (TRANSMISSIONS_MAX + 1, 2)

BLOCK_SIZE = 16
"""A member takes entries of the shared array in blocks of this size (512 bytes), and reuses free
ones first. In a calm pool it has about this many queued, so they stay in the processor's cache."""


@compiled
def enqueue(
    pool: PoolArrays, member: int, subject: int, kind: int, incarnation: int, accuser: int
) -> None:
    """Add a message to the member's queue, in place of an older one about the same subject."""
    pair = pool.pairs[member, subject]
    if pair.broadcast_index == NO_ENTRY:  # `pairs` starts as zeros, so it cannot use NONE (-1).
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
    """Append queued messages to the packet in the buffer `slot`, and return the room they take.

    In a thinned pool (thinned.py), that includes the room of messages that are not simulated.
    """
    process = pool.members[member]
    if process.queue_length == 0:
        return 0
    is_thinned = pool.scale > 1
    jitter = random_fraction(pool) if is_thinned else 0.0

    packed_count = 0
    times_sent_min = 0  # The search for the next message continues in these buckets.
    packed_bytes = 0
    unsimulated_bytes = 0.0
    while process.queue_length > 0 and pool.packet_rows[slot] < constants.COMPOUND_MESSAGES_MAX:
        free_bytes = room_bytes - packed_bytes - int(unsimulated_bytes) - MESSAGE_OVERHEAD_BYTES
        index = _next_fitting_message(pool, member, times_sent_min, free_bytes)
        if index == NONE:
            break
        message = pool.broadcasts[index]
        size_bytes = _size_bytes(message.kind)

        if is_thinned:
            ahead_bytes = _unsimulated_bytes_ahead(pool, member, index, packed_count, jitter)
            unsimulated_bytes = max(unsimulated_bytes, ahead_bytes)
            if packed_bytes + unsimulated_bytes + size_bytes > room_bytes:
                break  # The packet would be full before this message gets its turn.

        # The message stays out of the queue until the packet is full, so it is not packed twice.
        _unlink(pool, member, index)
        append_message(
            pool, slot, message.kind, message.subject, message.incarnation, message.accuser
        )
        pool.packed_broadcasts[packed_count] = index
        packed_count += 1
        packed_bytes += size_bytes
        times_sent_min = message.times_sent

    for position in range(packed_count):
        _requeue_or_delete(pool, member, pool.packed_broadcasts[position])
    return int(min(room_bytes, packed_bytes + unsimulated_bytes))


@compiled
def _next_fitting_message(
    pool: PoolArrays, member: int, times_sent_min: int, free_bytes: int
) -> int:
    """Return the index of the first message in the queue's order that fits, or NONE."""
    if free_bytes < ACCUSATION_BYTES:
        return NONE

    process = pool.members[member]
    times_sent = times_sent_min
    nonempty_buckets = process.long_buckets | process.short_buckets
    while nonempty_buckets >> times_sent:  # A bucket of this or a higher count has messages.
        bit = 1 << times_sent
        if process.long_buckets & bit and free_bytes >= ALIVE_BYTES:
            return int(pool.buckets[member, times_sent, LONG].newest)
        if process.short_buckets & bit:
            return int(pool.buckets[member, times_sent, SHORT].newest)
        times_sent += 1
    return NONE


@compiled
def _size_bytes(kind: int) -> int:
    return (ALIVE_BYTES if kind == ALIVE else ACCUSATION_BYTES) + MESSAGE_OVERHEAD_BYTES


@compiled
def _unsimulated_bytes_ahead(
    pool: PoolArrays, member: int, index: int, packed_count: int, jitter: float
) -> float:
    """Estimate the bytes of unsimulated messages that would be packed before the one at `index`.

    Each simulated message stands for `scale` messages, and `jitter` (0 to 1) is its place among
    them. With a scale of 10, 2 packed messages and a jitter of 0.5, 9 x 2.5 go before it.

    But only messages that were sent less often can go first. The queue is assumed to be spread
    evenly over the counts: if 12 messages are each sent 12 times, a new one has only 9 x 0.5 ahead.
    """
    process = pool.members[member]
    message = pool.broadcasts[index]
    transmissions_max = pool.limits_by_list_length[process.list_length].transmissions_max

    message_count = process.queue_length + packed_count
    sent_less_often = message_count * (message.times_sent + jitter) / transmissions_max
    simulated_ahead = min(packed_count + jitter, sent_less_often)
    return float(_size_bytes(message.kind) * (pool.scale - 1) * simulated_ahead)


@compiled
def _requeue_or_delete(pool: PoolArrays, member: int, index: int) -> None:
    message = pool.broadcasts[index]
    limits = pool.limits_by_list_length[pool.members[member].list_length]
    if message.times_sent + 1 < limits.transmissions_max:
        _link(pool, member, index, message.times_sent + 1)
    else:
        pool.pairs[member, message.subject].broadcast_index = NO_ENTRY
        _free_entry(pool, member, index)


@compiled
def _allocate_entry(pool: PoolArrays, member: int) -> int:
    process = pool.members[member]
    if process.first_free_broadcast == NONE:
        # Claim a new block. Its entries are freed last to first, so that the first is taken next.
        usage = pool.usage[0]
        usage.first_unused_broadcast += BLOCK_SIZE
        for from_end in range(1, BLOCK_SIZE + 1):
            _free_entry(pool, member, usage.first_unused_broadcast - from_end)

    index = process.first_free_broadcast
    process.first_free_broadcast = pool.broadcasts[index].older
    return int(index)


@compiled
def _free_entry(pool: PoolArrays, member: int, index: int) -> None:
    process = pool.members[member]
    pool.broadcasts[index].older = process.first_free_broadcast  # The free list reuses this link.
    process.first_free_broadcast = index


@compiled
def _link(pool: PoolArrays, member: int, index: int, times_sent: int) -> None:
    """Insert a message by its age into the bucket of those that were sent `times_sent` times."""
    process = pool.members[member]
    message = pool.broadcasts[index]
    is_long = message.kind == ALIVE
    bucket = pool.buckets[member, times_sent, LONG if is_long else SHORT]

    message.times_sent = times_sent
    message.newer, message.older = _find_neighbours(pool, bucket, message.number)
    bucket.last_inserted = index
    if message.newer == NONE:
        bucket.newest = index
    else:
        pool.broadcasts[message.newer].older = index
    if message.older != NONE:
        pool.broadcasts[message.older].newer = index

    if is_long:
        process.long_buckets |= 1 << times_sent
    else:
        process.short_buckets |= 1 << times_sent
    process.queue_length += 1


@compiled
def _find_neighbours(pool: PoolArrays, bucket: Record, number: int) -> tuple[int, int]:
    """Return the next newer and the next older message, or NONE. A higher number is newer.

    The messages of one packet end up side by side, so the search starts at the last insertion.
    """
    newer = bucket.last_inserted
    while newer != NONE and pool.broadcasts[newer].number < number:
        newer = pool.broadcasts[newer].newer

    older = bucket.newest if newer == NONE else pool.broadcasts[newer].older
    while older != NONE and pool.broadcasts[older].number > number:
        newer = older
        older = pool.broadcasts[older].older
    return newer, older


@compiled
def _unlink(pool: PoolArrays, member: int, index: int) -> None:
    """Take a message out of its bucket. Its entry stays allocated."""
    process = pool.members[member]
    message = pool.broadcasts[index]
    is_long = message.kind == ALIVE
    bucket = pool.buckets[member, message.times_sent, LONG if is_long else SHORT]

    if message.newer == NONE:
        bucket.newest = message.older
    else:
        pool.broadcasts[message.newer].older = message.older
    if message.older != NONE:
        pool.broadcasts[message.older].newer = message.newer
    if bucket.last_inserted == index:
        bucket.last_inserted = message.newer if message.older == NONE else message.older

    if bucket.newest == NONE:
        if is_long:
            process.long_buckets &= ~(1 << message.times_sent)
        else:
            process.short_buckets &= ~(1 << message.times_sent)
    process.queue_length -= 1
