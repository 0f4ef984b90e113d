"""Follows the shippers' Kafka topics while a run lasts, and counts the log lines in them."""

import re
import threading
from collections.abc import Mapping, Sequence

from lab.adapters.kafka_topic import Cursor, Partition, TopicReader
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.logs.accounting import Checkpoint
from lab.logs.arrivals import LineArrivals
from lab.logs.table import Shipper

CHECKPOINT_INTERVAL_S = 3.0
"""The time at which a lost line was written is known to this precision."""


class TopicFollower:
    """Reads each committed record of the shippers' topics once.

    One thread may poll while others read the counts. The lock only keeps two polls apart.

    Args:
        topic_patterns_by_shipper: regular expressions such as `{"own": ["logs-.*"]}`. A shipper
            that is not listed is read from its `topic`.
        sized: whether each line includes its length, so that a cut line can be recognised.

    Attributes:
        arrivals: the counts of each shipper, by name.
        checkpoints: the pods' progress over time, which tells when a lost line was written.
    """

    def __init__(
        self,
        shippers: Sequence[Shipper],
        reader: TopicReader,
        clock: Clock,
        topic_patterns_by_shipper: Mapping[str, Sequence[str]] | None = None,
        *,
        sized: bool = False,
    ) -> None:
        self.shippers = shippers
        self.arrivals = {
            shipper.name: LineArrivals(clock.now_s(), sized=sized) for shipper in shippers
        }
        self.checkpoints: list[Checkpoint] = []

        given_patterns = topic_patterns_by_shipper or {}
        self._patterns = {
            shipper.name: given_patterns.get(shipper.name) or [re.escape(shipper.topic)]
            for shipper in shippers
        }
        self._line_count_by_pod: Mapping[str, int] = {}
        self._reader = reader
        self._clock = clock
        self._lock = threading.Lock()

    def expect(self, line_count_by_pod: Mapping[str, int]) -> None:
        """Count these pods' lines from the next poll on, given how many each has written."""
        # The mapping is replaced and not updated, because the polling thread may be reading it.
        self._line_count_by_pod = {**self._line_count_by_pod, **line_count_by_pod}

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
                arrivals.expect(self._line_count_by_pod, self._clock.now_s())

            target_offsets: dict[Partition, int] = {}
            while unfinished := self._advance_each_partition(target_offsets):
                if self._clock.now_s() > deadline_s:
                    topic, offset = unfinished[0]
                    raise Unavailable(
                        f"read topic {topic}",
                        f"at offset {offset} after {timeout_s:g} s",
                        "run it again when the machine is less busy",
                    )

    def _advance_each_partition(
        self, target_offsets: dict[Partition, int]
    ) -> list[tuple[str, int]]:
        """Fetch once from each partition. Return the topic and offset of those below their target.

        A partition's target is its end at its first fetch, and is added to `target_offsets`.
        Finished partitions are fetched too, because a line's arrival is timed when it is fetched.
        """
        unfinished = []
        for name, partition in self.partitions():
            arrivals = self.arrivals[name]
            cursor = arrivals.cursors.setdefault(partition, Cursor())
            raw, end_offset = self._reader.fetch(partition, cursor.offset)
            cursor.end_offset = end_offset
            target_offsets.setdefault(partition, end_offset)

            batches = cursor.committed_batches(raw)  # This moves `cursor.offset` past them.
            arrivals.add(batches, self._clock.now_s())
            if cursor.offset < target_offsets[partition]:
                unfinished.append((partition.topic, cursor.offset))
        return unfinished

    def record_checkpoint(self, line_count_by_pod: Mapping[str, int]) -> None:
        """Expect these lines, and add a checkpoint at most every `CHECKPOINT_INTERVAL_S`."""
        self.expect(line_count_by_pod)
        if self.checkpoints:
            latest_s, _ = self.checkpoints[-1]
            if self._clock.now_s() - latest_s < CHECKPOINT_INTERVAL_S:
                return
        self.checkpoints.append((self._clock.now_s(), line_count_by_pod))

    def count_lines(self) -> int:
        """Return all lines, with duplicates. If polling lags, the unread ones are estimated."""
        return sum(
            arrivals.counted_lines() + arrivals.unread_lines()
            for arrivals in self.arrivals.values()
        )

    def close(self) -> None:
        self._reader.close()
