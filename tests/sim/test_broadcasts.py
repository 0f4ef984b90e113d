"""Tests the broadcast queue, message by message."""

import numpy as np
import pytest

from lab.sim.compiled import compiled_entry_point
from lab.sim.constants import Rules
from lab.sim.gossip import broadcasts
from lab.sim.gossip.pool import GossipPool, PoolSize
from lab.sim.gossip.state import ALIVE, DEAD, SUSPECT

pytestmark = pytest.mark.slow

ROOM = 1398


@compiled_entry_point
def enqueue(pool, member, subject, kind, inc, accuser):
    broadcasts.enqueue(pool, member, subject, kind, inc, accuser)


@compiled_entry_point
def fill(pool, member, slot, room):
    return broadcasts.fill_packet(pool, member, slot, room)


class Queue:
    """Wraps the broadcast queue of the first of 99 members."""

    def __init__(self) -> None:
        self.pool = GossipPool(PoolSize(99, 99), Rules(), np.random.default_rng(1))

    def add(self, subject: int, kind: int = ALIVE) -> None:
        enqueue(self.pool.handle, 0, subject, kind, 2, subject)

    def packet(self, room: int = ROOM) -> list[int]:
        """Return the names in the next packet."""
        arrays = self.pool.arrays
        arrays.packet_rows[0] = 1
        fill(self.pool.handle, 0, 0, room)
        return [int(subject) for subject in arrays.packets[0, 1 : arrays.packet_rows[0]]["subject"]]


def test_queue_sends_least_sent_first_then_larger_then_newer() -> None:
    queue = Queue()
    for subject in (1, 2, 3):
        queue.add(subject)
    assert queue.packet() == [3, 2, 1]
    queue.add(4)
    queue.add(5, DEAD)
    assert queue.packet() == [4, 5, 3, 2, 1]


def test_a_packet_takes_what_fits_and_fills_the_rest_with_short_messages() -> None:
    queue = Queue()
    for subject in range(1, 9):
        queue.add(subject)
    queue.add(20, SUSPECT)
    assert queue.packet() == [8, 7, 6, 5, 4, 3, 20]
    assert queue.packet(70) == []


def test_a_newer_message_about_the_same_name_replaces_the_older_and_is_sent_as_often_as_the_limit_says() -> (
    None
):
    queue = Queue()
    queue.add(1, SUSPECT)
    queue.add(1, DEAD)
    assert [queue.packet() for _ in range(12)] == [[1]] * 8 + [[]] * 4
    assert queue.pool.arrays.packets[0, 1]["kind"] == DEAD


def test_queue_stays_sorted_under_random_operations() -> None:
    queue, chance, longest = Queue(), np.random.default_rng(5), 0
    arrays = queue.pool.arrays
    for _ in range(300):
        for subject in chance.integers(1, 99, chance.integers(0, 12)):
            queue.add(subject, int(chance.choice([ALIVE, SUSPECT, DEAD])))
        queue.packet(int(chance.integers(100, ROOM)))
        total = 0
        for first, _ in arrays.buckets[0].ravel():
            numbers, place, before = [], first, -1
            while place >= 0:
                assert arrays.broadcasts[place]["newer"] == before
                numbers.append(arrays.broadcasts[place]["number"])
                place, before = arrays.broadcasts[place]["older"], place
            assert numbers == sorted(numbers, reverse=True)
            total, longest = total + len(numbers), max(longest, len(numbers))
        assert total == arrays.members[0]["queue_length"]
    assert longest > 10
