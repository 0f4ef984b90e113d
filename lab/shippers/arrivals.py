"""Counts the log lines that have arrived in Kafka, by following each shipper's topic. It needs nothing from the shipper."""

import re
import threading
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from itertools import groupby

from lab.adapters.kafka_topic import Batch, TopicReader, split_batches
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.shippers.table import Shipper

LINE_ID_PATTERN = re.compile(rb"line:([a-z0-9.-]{1,253}):([0-9]{1,9}):")
"""The message of each line starts with its pod and sequence number (images/workload/app.py). JSON, MessagePack and protobuf all store
these characters unchanged, at any depth and in any order of fields."""
LINE_START_PATTERN = re.compile(rb'\{"pod": "([a-z0-9.-]{1,253})", "seq": ([0-9]{1,9}), "at": ')
"""A logger that drops the message can still be counted if it keeps the start of the line."""
UNREADABLE_SAMPLE_BYTES = 400
CHECKPOINT_INTERVAL_S = 3.0
"""The time at which a lost line was written is known to this precision."""


class LineArrivals:
    """Tracks which lines of each pod are in one topic, with one byte per line.

    Attributes:
        seen: has for each pod a 1 at the sequence number of each line that arrived, up to the highest. Index 0 is unused and always 1.
        distinct: counts the different lines of each pod.
        duplicates: counts the lines that arrived again.
        offset: gives the next offset to read.
        end_offset: gives the end of the topic at the latest fetch.
        unreadable: holds the start of the latest batch without any line of the app.
        arrived_s: gives the time at which a new line last arrived.
        gaps_changed_s: gives the time at which the number of missing lines below the highest last changed.
    """

    def __init__(self, now_s: float = 0.0) -> None:
        self.seen: dict[str, bytearray] = {}
        self.distinct: Counter[str] = Counter()
        self.duplicates = self.offset = self.end_offset = 0
        self.unreadable = b""
        self.arrived_s = self.gaps_changed_s = now_s

    def highest_number(self, pod: str) -> int:
        """Return the highest sequence number of this pod that arrived, or 0."""
        return len(self.seen.get(pod, b"\1")) - 1

    def unread_lines(self) -> int:
        """Estimate the lines that are in the topic but not counted yet. Many shippers together can write faster than the lab reads."""
        return max(0, self.end_offset - self.offset) * self.counted_lines() // max(1, self.offset)

    def counted_lines(self) -> int:
        """Return the number of counted lines, with duplicates."""
        return sum(self.distinct.copy().values()) + self.duplicates

    def add(self, raw: bytes, now_s: float) -> None:
        """Count the lines in the batches of one fetch."""
        lines_before, gaps_before = self.distinct.total(), self._count_gaps()
        numbers: defaultdict[bytes, list[int]] = defaultdict(list)
        offset = self.offset
        for batch in split_batches(raw):
            for pod, number in self._find_line_ids(batch):
                numbers[pod].append(int(number))
            offset = batch.next_offset
        for pod, arrived in numbers.items():
            self._mark_arrived(pod.decode(), arrived)
        self.offset = offset
        if self.distinct.total() > lines_before:
            self.arrived_s = now_s
        if self._count_gaps() != gaps_before:
            self.gaps_changed_s = now_s

    def forget_pods_except(self, pods: Collection[str]) -> None:
        """Stop counting the lines of all other pods."""
        for pod in self.seen.keys() - pods:
            del self.seen[pod], self.distinct[pod]

    def _find_line_ids(self, batch: Batch) -> list[tuple[bytes, bytes]]:
        lines = LINE_ID_PATTERN.findall(batch.payload) or LINE_START_PATTERN.findall(batch.payload)
        if batch.records and not lines:
            self.unreadable = batch.payload[:UNREADABLE_SAMPLE_BYTES]
        # A record that has a line both raw and parsed has its marker twice in a row, which is no duplicate.
        return lines if len(lines) <= batch.records else [line for line, _ in groupby(lines)]

    def _mark_arrived(self, pod: str, numbers: list[int]) -> None:
        seen = self.seen.setdefault(pod, bytearray(b"\1"))
        seen.extend(bytes(max(0, max(numbers) + 1 - len(seen))))
        new = 0
        for number in numbers:
            new += not seen[number]
            seen[number] = 1
        self.distinct[pod] += new
        self.duplicates += len(numbers) - new

    def _count_gaps(self) -> int:
        return sum(map(self.highest_number, self.seen)) - self.distinct.total()


class TopicFollower:
    """Reads each record of the shippers' topics once. One thread may poll while others read the counts.

    Attributes:
        arrivals: holds the counts of each shipper, by name.
        checkpoints: lists times, each with the number of lines that every pod had written by then.
    """

    def __init__(self, shippers: Sequence[Shipper], reader: TopicReader, clock: Clock) -> None:
        self.shippers = shippers
        self.arrivals = {shipper.name: LineArrivals(clock.now_s()) for shipper in shippers}
        self.checkpoints: list[tuple[float, Mapping[str, int]]] = []
        self._reader = reader
        self._clock = clock
        self._lock = threading.Lock()

    def poll(self, timeout_s: float) -> None:
        """Read all topics up to their current ends, taking turns so that no shipper seems slower than another.

        Each turn includes the topics that were read to their end, because a shipper that returns late would otherwise seem later still.

        Raises:
            Unavailable: the broker does not answer, or the time is up. The next call continues where this one stopped.
        """
        with self._lock:
            deadline_s = self._clock.now_s() + timeout_s
            ends: dict[str, int] = {}
            behind = list(self.shippers)
            while behind:
                if self._clock.now_s() > deadline_s:
                    progress = f"at offset {self.arrivals[behind[0].name].offset} after {timeout_s:g} s"
                    raise Unavailable(f"read topic {behind[0].topic}", progress, "run it again when the machine is less busy")
                for shipper in self.shippers:
                    arrivals = self.arrivals[shipper.name]
                    raw, end = self._reader.fetch(shipper.topic, arrivals.offset)
                    ends.setdefault(shipper.name, end)
                    arrivals.add(raw, self._clock.now_s())
                    arrivals.end_offset = end
                behind = [shipper for shipper in behind if self.arrivals[shipper.name].offset < ends[shipper.name]]

    def record_checkpoint(self, written: Mapping[str, int]) -> None:
        """Remember how many lines each pod has written, at most every `CHECKPOINT_INTERVAL_S`."""
        if not self.checkpoints or self._clock.now_s() - self.checkpoints[-1][0] >= CHECKPOINT_INTERVAL_S:
            self.checkpoints.append((self._clock.now_s(), written))

    def count_lines(self) -> int:
        """Return the number of lines that arrived in all topics, with duplicates."""
        return sum(arrivals.counted_lines() + arrivals.unread_lines() for arrivals in self.arrivals.values())

    def close(self) -> None:
        """Close the connection to the broker."""
        self._reader.close()
