"""Follows the shippers' Kafka topics while a run lasts, and counts the log lines in them."""

import re
import threading
from collections.abc import Mapping, Sequence

from lab.adapters.kafka_topic import Cursor, Partition, TopicReader
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.logs.arrivals import Checkpoint, LineArrivals
from lab.logs.table import Shipper

CHECKPOINT_INTERVAL_S = 3.0
"""The time at which a lost line was written is known to this precision."""


class TopicFollower:
    """Reads each committed record of the shippers' topics once.

    One thread may poll while others read the counts. The lock only keeps two polls apart.

    Args:
        topics: regular expressions for a shipper's topics, by its name. They replace its `topic`.
        sized: whether the lines state their length.

    Attributes:
        arrivals: the counts of each shipper, by name.
        checkpoints: the pods' progress over time, which tells when a lost line was written.
    """

    def __init__(
        self,
        shippers: Sequence[Shipper],
        reader: TopicReader,
        clock: Clock,
        topics: Mapping[str, Sequence[str]] | None = None,
        *,
        sized: bool = False,
    ) -> None:
        self.shippers = shippers
        self.arrivals = {
            shipper.name: LineArrivals(clock.now_s(), sized=sized) for shipper in shippers
        }
        self.checkpoints: list[Checkpoint] = []

        topics = topics or {}
        self._patterns = {
            shipper.name: topics.get(shipper.name) or [re.escape(shipper.topic)]
            for shipper in shippers
        }
        self._written: Mapping[str, int] = {}
        self._reader = reader
        self._clock = clock
        self._lock = threading.Lock()

    def expect(self, written: Mapping[str, int]) -> None:
        """Count these pods' lines from the next poll on, given how many each has written."""
        self._written = {**self._written, **written}

    def partitions(self) -> list[tuple[str, Partition]]:
        """Return the existing partitions that the shippers write to, each with its shipper's name.

        Raises:
            Unavailable: the broker does not answer.
        """
        partitions = []
        for partition in self._reader.partitions():
            for name, patterns in self._patterns.items():
                if any(re.fullmatch(pattern, partition.topic) for pattern in patterns):
                    partitions.append((name, partition))
        return partitions

    def poll(self, timeout_s: float) -> None:
        """Read all partitions up to their current ends, in turns, so that no shipper seems slower.

        Raises:
            Unavailable: the broker does not answer, or the time is up. The next call continues
                where this one stopped.
        """
        with self._lock:
            deadline_s = self._clock.now_s() + timeout_s
            for arrivals in self.arrivals.values():
                arrivals.expect(self._written, self._clock.now_s())

            end_offsets: dict[Partition, int] = {}
            while unfinished := self._fetch_each_partition(end_offsets):
                if self._clock.now_s() > deadline_s:
                    topic, offset = unfinished[0]
                    raise Unavailable(
                        f"read topic {topic}",
                        f"at offset {offset} after {timeout_s:g} s",
                        "run it again when the machine is less busy",
                    )

    def _fetch_each_partition(self, end_offsets: dict[Partition, int]) -> list[tuple[str, int]]:
        """Take one turn, and return the topic and offset of each partition that has more to read.

        `end_offsets` remembers where each partition ended in its first turn. Finished partitions
        are fetched too, because a shipper that returns late would otherwise seem later still.
        """
        unfinished = []
        for name, partition in self.partitions():
            arrivals = self.arrivals[name]
            cursor = arrivals.cursors.setdefault(partition, Cursor())
            raw, cursor.end_offset = self._reader.fetch(partition, cursor.offset)
            arrivals.add(cursor.committed_batches(raw), self._clock.now_s())

            if cursor.offset < end_offsets.setdefault(partition, cursor.end_offset):
                unfinished.append((partition.topic, cursor.offset))
        return unfinished

    def record_checkpoint(self, written: Mapping[str, int]) -> None:
        """Expect these lines, and add a checkpoint at most every `CHECKPOINT_INTERVAL_S`."""
        self.expect(written)
        if self.checkpoints:
            latest_s, _ = self.checkpoints[-1]
            if self._clock.now_s() - latest_s < CHECKPOINT_INTERVAL_S:
                return
        self.checkpoints.append((self._clock.now_s(), written))

    def count_lines(self) -> int:
        """Return the lines in all topics, with duplicates and an estimate of the unread ones."""
        return sum(
            arrivals.counted_lines() + arrivals.unread_lines()
            for arrivals in self.arrivals.values()
        )

    def close(self) -> None:
        self._reader.close()
