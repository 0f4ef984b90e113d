"""Counts the log lines that have arrived in Kafka, by following each shipper's topics. It needs nothing from the shipper."""

import re
import threading
from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby

from lab.adapters.kafka_topic import Batch, Cursor, Partition, TopicReader
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.logs.table import Shipper

LINE_ID_PATTERN = re.compile(rb"line:([a-z0-9.-]{1,253}):([0-9]{1,9}):")
"""The message of each line starts with its pod and sequence number (images/workload/app.py). JSON, MessagePack and protobuf all store
these characters unchanged, at any depth and in any order of fields."""
LINE_START_PATTERN = re.compile(rb'\{"pod": "([a-z0-9.-]{1,253})", "seq": ([0-9]{1,9}), "at": ')
"""A logger that drops the message can still be counted if it keeps the start of the line."""
_GROUPED_NUMBER = rb"([0-9]{1,9}(?:_[0-9]{3}){0,2})"
_GROUPED_ID = rb"line:([a-z0-9.-]{1,253}):" + _GROUPED_NUMBER + b":"
SIZED_LINE_PATTERN = re.compile(_GROUPED_ID + b"(?:" + _GROUPED_NUMBER + rb":([a-z ,]*\.)?)?")
"""In a shipper test, the id is followed by the length of the remaining text, which ends with a full stop (scenarios/writer.py)."""
JOINED_LINE_PATTERN = re.compile(
    rb'"\}(?:\\{1,4}[nr]|\s){0,4}(?:[0-9][0-9TZ:.+-]{18,40} stdout F )?\{\\{0,7}"level[^{}]{20,90}?' + _GROUPED_ID
)
"""This finds a line that directly follows another in one text, with or without JSON's escapes and the runtime's prefix."""
UNREADABLE_SAMPLE_BYTES = 400
CHECKPOINT_INTERVAL_S = 3.0
"""The time at which a lost line was written is known to this precision."""
UNCOUNTED_LINES_MAX = 1_000_000
"""A pod cannot be further ahead of the last reading of its tally: a flood has at most 50,000 lines a second."""
UNEXPECTED_IDS_MAX = 200_000
"""This many ids of unknown pods are kept, because a new pod's lines can arrive before its tally is read."""

_LineId = tuple[bytes, bytes]


class LineArrivals:
    """Tracks which lines of each pod have arrived from one shipper, with one byte per line.

    Only the pods that `expect` has named are counted, so a text that merely looks like a line's id changes nothing.

    Args:
        now_s: the time at which the count begins.
        sized: whether the lines state their length, so that a cut line can be recognised.

    Attributes:
        seen: has for each pod a 1 at the sequence number of each line that arrived, up to the highest. Index 0 is unused and always 1.
        distinct: counts the different lines of each pod.
        repeated: counts the lines of each pod that arrived again.
        cut: has the numbers of each pod's lines that have only arrived in part.
        joined: has the numbers of each pod's lines that arrived appended to another line, as a multiline rule does it.
        cursors: has the position in each partition.
        unreadable: holds the start of the latest batch without any line of the app.
        first_rejection: holds the first error that the server has answered, if the lab can see its answers.
        senders: has the nodes from which each pod's lines were sent. It is None if the server does not tell, as with Kafka.
        arrived_s: gives the time at which a new line last arrived.
        gaps_changed_s: gives the time at which the number of missing lines below the highest last changed.
    """

    def __init__(self, now_s: float = 0.0, *, sized: bool = False) -> None:
        self.seen: dict[str, bytearray] = {}
        self.distinct: Counter[str] = Counter()
        self.repeated: Counter[str] = Counter()
        self.cut: defaultdict[str, set[int]] = defaultdict(set)
        self.joined: defaultdict[str, set[int]] = defaultdict(set)
        self.cursors: dict[Partition, Cursor] = {}
        self.unreadable = b""
        self.first_rejection = ""
        self.senders: Mapping[str, Sequence[str]] | None = None
        self.arrived_s = self.gaps_changed_s = now_s
        self._sized = sized
        self._written: dict[bytes, int] = {}
        self._unexpected: deque[tuple[_LineId, bool]] = deque(maxlen=UNEXPECTED_IDS_MAX)

    @property
    def duplicates(self) -> int:
        """Return the number of lines that arrived again."""
        return self.repeated.total()

    def highest_number(self, pod: str) -> int:
        """Return the highest sequence number of this pod that arrived, or 0."""
        return len(self.seen.get(pod, b"\1")) - 1

    def unread_lines(self) -> int:
        """Estimate the lines that are in the topics but not counted yet. Many shippers together can write faster than the lab reads."""
        cursors = list(self.cursors.values())
        unread = sum(max(0, cursor.end_offset - cursor.offset) for cursor in cursors)
        return unread * self.counted_lines() // max(1, sum(cursor.offset for cursor in cursors))

    def counted_lines(self) -> int:
        """Return the number of counted lines, with duplicates."""
        return self.distinct.copy().total() + self.repeated.copy().total()

    def expect(self, written: Mapping[str, int], now_s: float) -> None:
        """Note how many lines each pod has written, and count what has already arrived from new pods."""
        known = len(self._written)
        self._written |= {pod.encode(): lines for pod, lines in written.items()}
        if len(self._written) > known and self._unexpected:
            waiting = list(self._unexpected)
            self._unexpected.clear()
            self._count(waiting, now_s)

    def add(self, batches: Iterable[Batch], now_s: float) -> None:
        """Count the lines in these batches."""
        if lines := [line for batch in batches for line in self._find_lines(batch)]:
            self._count(lines, now_s)

    def _find_lines(self, batch: Batch) -> list[tuple[_LineId, bool]]:
        """Return the id of each line in the batch, and whether the line is whole."""
        if self._sized:
            found = SIZED_LINE_PATTERN.findall(batch.payload)
            lines = [((pod, number), bool(size) and len(text) == int(size)) for pod, number, size, text in found]
            for pod, number in JOINED_LINE_PATTERN.findall(batch.payload):
                if pod in self._written:
                    self.joined[pod.decode()].add(int(number))
        else:
            lines = [(line, True) for line in LINE_ID_PATTERN.findall(batch.payload)]
        if not self._sized and not any(pod in self._written for (pod, _), _ in lines):
            lines = [(line, True) for line in LINE_START_PATTERN.findall(batch.payload)] or lines
        if batch.records and not lines:
            self.unreadable = batch.payload[:UNREADABLE_SAMPLE_BYTES]
        if len(lines) <= batch.records:
            return lines
        expected = [line for line in lines if line[0][0] in self._written]
        others = [line for line in lines if line[0][0] not in self._written]
        return _merge_copies(expected, batch.records) + _merge_copies(others, batch.records)

    def _count(self, lines: Iterable[tuple[_LineId, bool]], now_s: float) -> None:
        lines_before, gaps_before = self.distinct.total(), self._count_gaps()
        by_pod: defaultdict[bytes, list[tuple[int, bool]]] = defaultdict(list)
        for (pod, number), whole in lines:
            if pod in self._written:
                by_pod[pod].append((int(number), whole))
            else:
                self._unexpected.append(((pod, number), whole))
        for pod, arrived in by_pod.items():
            limit = max(self._written[pod], self.highest_number(pod.decode())) + UNCOUNTED_LINES_MAX
            if plausible := [line for line in arrived if 0 < line[0] <= limit]:
                self._mark_arrived(pod.decode(), plausible)
        if self.distinct.total() > lines_before:
            self.arrived_s = now_s
        if self._count_gaps() != gaps_before:
            self.gaps_changed_s = now_s

    def _mark_arrived(self, pod: str, lines: list[tuple[int, bool]]) -> None:
        seen, cut = self.seen.setdefault(pod, bytearray(b"\1")), self.cut[pod]
        seen.extend(bytes(max(0, max(lines)[0] + 1 - len(seen))))
        new = 0
        for number, whole in lines:
            if not seen[number]:
                new += 1
                seen[number] = 1
                if not whole:
                    cut.add(number)
            elif whole:
                cut.discard(number)
        self.distinct[pod] += new
        self.repeated[pod] += len(lines) - new

    def _count_gaps(self) -> int:
        return sum(map(self.highest_number, self.seen)) - self.distinct.total()


def _merge_copies(lines: list[tuple[_LineId, bool]], records: int) -> list[tuple[_LineId, bool]]:
    """Merge equal neighbours if there are more lines than records. A record that has a line both raw and parsed has no duplicate."""
    if len(lines) <= records:
        return lines
    return [(line_id, any(whole for _, whole in copies)) for line_id, copies in groupby(lines, lambda line: line[0])]


class TopicFollower:
    """Reads each committed record of the shippers' topics once. One thread may poll while others read the counts.

    Args:
        shippers: the shippers to follow.
        reader: the connection to the broker.
        clock: for time-outs and the times of arrival.
        topics: regular expressions for all topics of a shipper, by its name, if it has others than `Shipper.topic`.
        sized: whether the lines state their length.

    Attributes:
        arrivals: holds the counts of each shipper, by name.
        checkpoints: lists times, each with the number of lines that every pod had written by then.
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
        self.arrivals = {shipper.name: LineArrivals(clock.now_s(), sized=sized) for shipper in shippers}
        self.checkpoints: list[tuple[float, Mapping[str, int]]] = []
        self._patterns = {shipper.name: (topics or {}).get(shipper.name) or [re.escape(shipper.topic)] for shipper in shippers}
        self._written: Mapping[str, int] = {}
        self._reader = reader
        self._clock = clock
        self._lock = threading.Lock()

    def expect(self, written: Mapping[str, int]) -> None:
        """Count the lines of these pods from the next poll on. The values are the numbers of lines that they have written."""
        self._written = {**self._written, **written}

    def partitions(self) -> list[tuple[str, Partition]]:
        """Return the existing partitions that the shippers write to, each with the name of its shipper.

        Raises:
            Unavailable: the broker does not answer.
        """
        return [
            (name, partition)
            for partition in self._reader.partitions()
            for name, patterns in self._patterns.items()
            if any(re.fullmatch(pattern, partition.topic) for pattern in patterns)
        ]

    def poll(self, timeout_s: float) -> None:
        """Read all partitions up to their current ends, taking turns so that no shipper seems slower than another.

        Each turn includes the partitions that were read to their end, because a shipper that returns late would otherwise seem later still.

        Raises:
            Unavailable: the broker does not answer, or the time is up. The next call continues where this one stopped.
        """
        with self._lock:
            deadline_s = self._clock.now_s() + timeout_s
            for arrivals in self.arrivals.values():
                arrivals.expect(self._written, self._clock.now_s())
            ends: dict[Partition, int] = {}
            while True:
                behind = []
                for name, partition in self.partitions():
                    cursor = self.arrivals[name].cursors.setdefault(partition, Cursor())
                    raw, cursor.end_offset = self._reader.fetch(partition, cursor.offset)
                    self.arrivals[name].add(cursor.committed_batches(raw), self._clock.now_s())
                    if cursor.offset < ends.setdefault(partition, cursor.end_offset):
                        behind.append((partition.topic, cursor.offset))
                if not behind:
                    return
                if self._clock.now_s() > deadline_s:
                    progress = f"at offset {behind[0][1]} after {timeout_s:g} s"
                    raise Unavailable(f"read topic {behind[0][0]}", progress, "run it again when the machine is less busy")

    def record_checkpoint(self, written: Mapping[str, int]) -> None:
        """Expect these lines, and remember how many each pod has written, at most every `CHECKPOINT_INTERVAL_S`."""
        self.expect(written)
        if not self.checkpoints or self._clock.now_s() - self.checkpoints[-1][0] >= CHECKPOINT_INTERVAL_S:
            self.checkpoints.append((self._clock.now_s(), written))

    def count_lines(self) -> int:
        """Return the number of lines that arrived in all topics, with duplicates."""
        return sum(arrivals.counted_lines() + arrivals.unread_lines() for arrivals in self.arrivals.values())

    def close(self) -> None:
        """Close the connection to the broker."""
        self._reader.close()
