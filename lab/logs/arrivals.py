"""Counts the log lines that have arrived from a shipper, without any help from the shipper.

Every line of the lab's pods has an id such as `line:app-1:42:`, with its pod and sequence number.
`LineArrivals` searches the raw bytes of the records for these ids, so the shipper's format does
not matter. `lab.logs.follower` feeds it from the shippers' Kafka topics.
"""

import re
from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby

from lab.adapters.kafka_topic import Batch, Cursor, Partition

LINE_ID_PATTERN = re.compile(rb"line:([a-z0-9.-]{1,253}):([0-9]{1,9}):")
"""The message of each line starts with its pod and sequence number (images/workload/app.py).

JSON, MessagePack and protobuf all store these characters unchanged, at any depth and in any order
of fields.
"""
LINE_START_PATTERN = re.compile(rb'\{"pod": "([a-z0-9.-]{1,253})", "seq": ([0-9]{1,9}), "at": ')
"""A logger that drops the message can still be counted if it keeps the start of the line."""

# The lines of a shipper test (scenarios/writer.py) group their digits, as in `line:app-1:12_345:`.
_GROUPED_NUMBER = rb"([0-9]{1,9}(?:_[0-9]{3}){0,2})"
_GROUPED_ID = rb"line:([a-z0-9.-]{1,253}):" + _GROUPED_NUMBER + b":"
SIZED_LINE_PATTERN = re.compile(_GROUPED_ID + b"(?:" + _GROUPED_NUMBER + rb":([a-z ,]*\.)?)?")
"""In a shipper test, the id is followed by the length of the remaining text, which ends with a full
stop: `line:app-1:42:8:one two.`"""
JOINED_LINE_PATTERN = re.compile(
    rb'"\}(?:\\{1,4}[nr]|\s){0,4}'  # The previous line ends.
    rb"(?:[0-9][0-9TZ:.+-]{18,40} stdout F )?"  # The container runtime's prefix may follow.
    rb'\{\\{0,7}"level[^{}]{20,90}?' + _GROUPED_ID
)
"""A joined line directly follows another in one text, with or without JSON's escapes."""

UNREADABLE_SAMPLE_BYTES = 400
UNCOUNTED_LINES_MAX = 1_000_000
"""An id further beyond a pod's last count is false: pods write at most 50,000 lines a second."""
UNEXPECTED_IDS_MAX = 200_000
"""Ids of unknown pods are kept, because a new pod's lines can arrive before `expect` names it."""

MISSING = 0
ARRIVED = 1

Checkpoint = tuple[float, Mapping[str, int]]
"""A checkpoint is a time in seconds, and the number of lines that each pod had written by then."""
_Line = tuple[bytes, bytes, bool]
"""A line is `(pod, number, is_whole)`. It is a plain tuple, because there can be millions."""


class LineArrivals:
    """Tracks which lines of each pod have arrived from one shipper, with one byte per line.

    Only the pods that `expect` has named are counted, so a text that merely looks like a line's id
    changes nothing.

    Args:
        now_s: the time at which the count begins.
        sized: whether the lines state their length, so that a cut line can be recognised.

    Attributes:
        seen: for each pod, `ARRIVED` or `MISSING` at each sequence number up to the highest. Index
            0 is unused and always `ARRIVED`, so the bytes 1, 1, 0, 1 mean that line 2 is missing.
        distinct: the number of different lines of each pod.
        repeated: the number of each pod's lines that arrived again.
        cut: the sequence numbers of each pod's lines that have only arrived in part.
        joined: the sequence numbers of each pod's lines that arrived appended to another line, as
            under a multiline rule.
        cursors: the position in each partition.
        unreadable: the start of the latest batch without any line of the app.
        first_rejection: the first error that the server has answered, if the lab sees its answers.
        senders: the nodes that sent each pod's lines, or None if the server does not tell (Kafka).
        arrived_s: when a new line last arrived.
        gaps_changed_s: when the number of missing lines below the highest last changed.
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
        self._unexpected: deque[_Line] = deque(maxlen=UNEXPECTED_IDS_MAX)

    @property
    def duplicates(self) -> int:
        return self.repeated.total()

    def highest_number(self, pod: str) -> int:
        """Return the highest sequence number of this pod that arrived, or 0."""
        return len(self.seen[pod]) - 1 if pod in self.seen else 0

    def count_between(self, pod: str, *, first: int, last: int) -> int:
        """Return how many of a pod's lines from `first` to `last`, inclusive, have arrived."""
        return self.seen.get(pod, b"").count(ARRIVED, first, last + 1)

    def count_skipped(self, pod: str, *, after: int = 0) -> int:
        """Return how many of a pod's lines are missing although a later line has arrived."""
        return self.seen.get(pod, b"").count(MISSING, after + 1)

    def unread_lines(self) -> int:
        """Estimate the lines that are in the topics but not counted yet.

        Many shippers together can write faster than the lab reads.
        """
        cursors = list(self.cursors.values())
        unread_records = sum(max(0, cursor.end_offset - cursor.offset) for cursor in cursors)
        counted_lines = self.counted_lines()
        read_records = sum(cursor.offset for cursor in cursors)
        return unread_records * counted_lines // max(1, read_records)

    def counted_lines(self) -> int:
        """Return the number of counted lines, with duplicates."""
        # Sum copies, because the polling thread may add a pod in the meantime.
        return self.distinct.copy().total() + self.repeated.copy().total()

    def expect(self, written: Mapping[str, int], now_s: float) -> None:
        """Note how many lines each pod has written, and count what has arrived from new pods."""
        pods_before = len(self._written)
        self._written |= {pod.encode(): lines for pod, lines in written.items()}

        if len(self._written) > pods_before and self._unexpected:
            waiting = list(self._unexpected)
            self._unexpected.clear()
            self._count(waiting, now_s)

    def add(self, batches: Iterable[Batch], now_s: float) -> None:
        lines = [line for batch in batches for line in self._find_lines(batch)]
        if lines:
            self._count(lines, now_s)

    def _find_lines(self, batch: Batch) -> list[_Line]:
        if self._sized:
            lines = _find_sized_lines(batch.payload)
            self._note_joined_lines(batch.payload)
        else:
            lines = self._find_unsized_lines(batch.payload)

        if batch.records and not lines:
            self.unreadable = batch.payload[:UNREADABLE_SAMPLE_BYTES]
        if len(lines) <= batch.records:
            return lines

        expected: list[_Line] = []
        unexpected: list[_Line] = []
        for line in lines:
            pod, _, _ = line
            if pod in self._written:
                expected.append(line)
            else:
                unexpected.append(line)
        return _merge_copies(expected, batch.records) + _merge_copies(unexpected, batch.records)

    def _find_unsized_lines(self, payload: bytes) -> list[_Line]:
        """Find the lines by their ids or, if no id names an expected pod, by their starts."""
        ids = LINE_ID_PATTERN.findall(payload)
        if not any(pod in self._written for pod, _ in ids):
            ids = LINE_START_PATTERN.findall(payload) or ids
        return [(pod, number, True) for pod, number in ids]

    def _note_joined_lines(self, payload: bytes) -> None:
        for pod, number in JOINED_LINE_PATTERN.findall(payload):
            if pod in self._written:
                self.joined[pod.decode()].add(int(number))

    def _count(self, lines: Iterable[_Line], now_s: float) -> None:
        lines_before = self.distinct.total()
        gaps_before = self._count_gaps()

        by_pod: defaultdict[bytes, list[tuple[int, bool]]] = defaultdict(list)
        for pod, number, is_whole in lines:
            if pod in self._written:
                by_pod[pod].append((int(number), is_whole))
            else:
                self._unexpected.append((pod, number, is_whole))

        for pod, arrived in by_pod.items():
            highest_known = max(self._written[pod], self.highest_number(pod.decode()))
            number_max = highest_known + UNCOUNTED_LINES_MAX
            plausible = [line for line in arrived if 0 < line[0] <= number_max]
            if plausible:
                self._mark_arrived(pod.decode(), plausible)

        if self.distinct.total() > lines_before:
            self.arrived_s = now_s
        if self._count_gaps() != gaps_before:
            self.gaps_changed_s = now_s

    def _mark_arrived(self, pod: str, lines: list[tuple[int, bool]]) -> None:
        """Record the arrival of a pod's lines, each given as `(number, is_whole)`."""
        seen = self.seen.setdefault(pod, bytearray([ARRIVED]))
        cut = self.cut[pod]
        highest, _ = max(lines)
        seen += bytes([MISSING]) * (highest - self.highest_number(pod))

        new_lines = 0
        for number, is_whole in lines:
            if seen[number] == MISSING:
                new_lines += 1
                seen[number] = ARRIVED
                if not is_whole:
                    cut.add(number)
            elif is_whole:
                cut.discard(number)

        self.distinct[pod] += new_lines
        self.repeated[pod] += len(lines) - new_lines

    def _count_gaps(self) -> int:
        return sum(map(self.highest_number, self.seen)) - self.distinct.total()


def _find_sized_lines(payload: bytes) -> list[_Line]:
    """Find the lines of a shipper test. A line is whole if its text has the stated length."""
    return [
        (pod, number, bool(size) and len(text) == int(size))
        for pod, number, size, text in SIZED_LINE_PATTERN.findall(payload)
    ]


def _merge_copies(lines: list[_Line], records: int) -> list[_Line]:
    """Merge equal neighbours if there are more lines than records.

    A record may have its line both raw and parsed, which is no duplicate.
    """
    if len(lines) <= records:
        return lines

    merged = []
    for (pod, number), copies in groupby(lines, key=lambda line: line[:2]):
        merged.append((pod, number, any(is_whole for _, _, is_whole in copies)))
    return merged
