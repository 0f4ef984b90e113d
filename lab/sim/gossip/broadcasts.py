"""Implements the broadcast queue of a member. It has one message per name, and sends those with the fewest transmissions first, then larger
ones, then newer ones.

Source: memberlist queue.go at 1b4c746. Before 2019-01-03 (PR #167) ties between equal transmission counts had no stated order; the same is
used.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import ACCUSATION_BYTES, ALIVE_BYTES, COMPOUND_MESSAGE_BYTES, COMPOUND_MESSAGES_MAX
from lab.sim.gossip.rng import random_fraction
from lab.sim.gossip.state import ALIVE, NONE, QUEUE_BLOCK_SIZE, TRANSMISSIONS, PoolArrays


@compiled
def _remove_from_queue(pool: PoolArrays, member: int, place: int) -> None:
    """Take the message at `place` out of its list."""
    message, owner = pool.queued[place], pool.members[member]
    long = message.kind == ALIVE
    ends = pool.ends[member, message.level, 0 if long else 1]
    if message.previous == NONE:
        ends[0] = message.next
        if message.next == NONE and long:
            owner.long_levels ^= 1 << message.level
        elif message.next == NONE:
            owner.short_levels ^= 1 << message.level
    else:
        pool.queued[message.previous].next = message.next
    if message.next == NONE:
        ends[1] = message.previous
    else:
        pool.queued[message.next].previous = message.previous
    if ends[2] == place:
        ends[2] = message.previous if message.next == NONE else message.next
    owner.queued_n -= 1


@compiled
def _insert_into_queue(pool: PoolArrays, member: int, place: int, level: int) -> None:
    """Put the message at `place` into the list of those sent `level` times, newest first.

    Messages of one packet are inserted next to each other, so the search starts at the last insertion.
    """
    message, owner = pool.queued[place], pool.members[member]
    long = message.kind == ALIVE
    ends = pool.ends[member, level, 0 if long else 1]
    before = ends[2]
    while before != NONE and pool.queued[before].number < message.number:
        before = pool.queued[before].previous
    after = ends[0] if before == NONE else pool.queued[before].next
    while after != NONE and pool.queued[after].number > message.number:
        before, after = after, pool.queued[after].next
    ends[2] = place
    message.level, message.previous, message.next = level, before, after
    if before == NONE:
        ends[0] = place
    else:
        pool.queued[before].next = place
    if after == NONE:
        ends[1] = place
    else:
        pool.queued[after].previous = place
    if long:
        owner.long_levels |= 1 << level
    else:
        owner.short_levels |= 1 << level
    owner.queued_n += 1


@compiled
def enqueue(pool: PoolArrays, member: int, subject: int, kind: int, inc: int, accuser: int) -> None:
    """Broadcast a message; an older one about the same name is dropped."""
    place, owner = pool.pairs[member, subject].message - 1, pool.members[member]
    if place == NONE:
        place = _allocate_queue_entry(pool, member)
        pool.pairs[member, subject].message = place + 1
    else:
        _remove_from_queue(pool, member, place)
    owner.queued_id += 1
    message = pool.queued[place]
    message.number, message.subject, message.kind = owner.queued_id, subject, kind
    message.inc, message.accuser = inc, accuser
    _insert_into_queue(pool, member, place, 0)


@compiled
def _allocate_queue_entry(pool: PoolArrays, member: int) -> int:
    """Return a free place of this member, allocating a new block if it has none."""
    owner = pool.members[member]
    if owner.free_place == 0:
        first = pool.clock[0].places_made
        pool.clock[0].places_made = first + QUEUE_BLOCK_SIZE
        for place in range(first, first + QUEUE_BLOCK_SIZE):
            pool.queued[place].next = place + 2 if place + 1 < first + QUEUE_BLOCK_SIZE else 0
        owner.free_place = first + 1
    place = owner.free_place - 1
    owner.free_place = pool.queued[place].next
    return int(place)


@compiled
def fill_packet(pool: PoolArrays, member: int, slot: int, room: int) -> int:
    """Append queued messages to the packet in `slot`, whose `room` bytes are free, and return the bytes that are taken.

    In a thinned pool (see `ThinnedPool`) k - 1 times as many messages about names that are not kept are in the complete queue, and some of
    them go first. For the j-th message of n that are queued here, sent l times of at most m, these are (k - 1) min(j, n l / m): as many as
    its place in this queue tells, but few if it is new.
    """
    owner, others = pool.members[member], pool.setting[0].scale - 1
    queued, limit = owner.queued_n, pool.tables[owner.list_n, TRANSMISSIONS]
    first = at = pool.packet_n[slot]
    used, level, before = 0, 0, 0.0
    between = random_fraction(pool) if others > 0 and queued > 0 else 0.0
    while at - first < queued and at < COMPOUND_MESSAGES_MAX:
        free = room - used - int(before) - COMPOUND_MESSAGE_BYTES
        if free < ACCUSATION_BYTES:
            break
        long, short = owner.long_levels >> level, owner.short_levels >> level
        if long | short == 0:
            break
        while (long | short) & 1 == 0:
            long, short, level = long >> 1, short >> 1, level + 1
        if long & 1 and free >= ALIVE_BYTES:
            place, size = pool.ends[member, level, 0, 0], ALIVE_BYTES + COMPOUND_MESSAGE_BYTES
        elif short & 1:
            place, size = pool.ends[member, level, 1, 0], ACCUSATION_BYTES + COMPOUND_MESSAGE_BYTES
        else:
            level += 1
            continue
        before = max(before, size * others * min(at - first + between, queued * (level + between) / limit))
        if used + before + size > room:
            break
        message, line = pool.queued[place], pool.packets[slot, at]
        line[0], line[1], line[2], line[3] = message.kind, message.subject, message.inc, message.accuser
        line[4], line[5] = message.level, place
        _remove_from_queue(pool, member, place)
        at += 1
        used += size
    pool.packet_n[slot] = at
    _requeue_sent_messages(pool, member, slot, first)
    return int(min(room, used + before))


@compiled
def _requeue_sent_messages(pool: PoolArrays, member: int, slot: int, first: int) -> None:
    """Move each message of the packet to the next list, and delete it at the limit."""
    owner = pool.members[member]
    limit = pool.tables[owner.list_n, TRANSMISSIONS]
    for at in range(first, pool.packet_n[slot]):
        subject, level, place = pool.packets[slot, at, 1], pool.packets[slot, at, 4] + 1, pool.packets[slot, at, 5]
        if level < limit:
            _insert_into_queue(pool, member, place, level)
        else:
            pool.pairs[member, subject].message = 0
            pool.queued[place].next = owner.free_place
            owner.free_place = place + 1
