"""Counts the log lines that have arrived from a shipper, without any help from the shipper.

Every line of the lab's pods has an id such as `line:app-1:42:`, with its pod and sequence number.
Whoever reads the shipper's destination, such as a Kafka topic, passes the records to
`LineArrivals`, which notes the ids in them. A *gap* is a missing line below a pod's highest number.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby

from lab.adapters.kafka_topic import Batch, Cursor, Partition
from lab.logs.line_ids import Line, find_joined_lines, find_lines, find_sized_lines

UNREADABLE_SAMPLE_BYTES = 400
UNCOUNTED_LINES_MAX = 1_000_000
"""An id further beyond a pod's last count is false. A pod writes at most 50,000 lines a second, so
this allows for a count that is 20 s old."""
UNEXPECTED_IDS_MAX = 200_000
"""Ids of unknown pods are kept, because a new pod's lines can arrive before `expect` names it."""

MISSING = 0
ARRIVED = 1


class LineArrivals:
    """Tracks which lines of each pod have arrived from one shipper, with one byte per line.

    Only the pods that `expect` has named are counted, so a text that merely looks like a line's id
    changes nothing. Only one thread at a time may call `expect` and `add`. Others may call
    `counted_lines` and `unread_lines` meanwhile.

    Args:
        now_s: the time at which the count begins.
        sized: whether each line includes its length, so that a cut line can be recognised.
    """

    def __init__(self, now_s: float = 0.0, *, sized: bool = False) -> None:
        # For each pod, `ARRIVED` or `MISSING` at each sequence number up to the highest. Index 0
        # is unused and always `ARRIVED`, so the bytes 1, 1, 0, 1 mean that line 2 is missing.
        self.seen: dict[str, bytearray] = {}

        # By pod: how many different lines arrived, and how many arrived again.
        self.distinct: Counter[str] = Counter()
        self.repeated: Counter[str] = Counter()

        # By pod: the lines that arrived only in part, and those appended to another line.
        self.cut: defaultdict[str, set[int]] = defaultdict(set)
        self.joined: defaultdict[str, set[int]] = defaultdict(set)

        self.arrived_s = now_s  # When a new line last arrived.
        self.gaps_changed_s = now_s  # When the number of gaps last changed.
        self.unreadable = b""  # The start of the latest batch that had no id.

        # The reader of the destination sets these: the first for Kafka, the others for HTTP.
        self.cursors: dict[Partition, Cursor] = {}
        self.first_rejection = ""  # The first error that the server has answered.
        self.senders: Mapping[str, Sequence[str]] | None = None  # The sending nodes, by pod.

        self._sized = sized
        self._line_count_by_pod: dict[bytes, int] = {}
        self._unexpected: deque[Line] = deque(maxlen=UNEXPECTED_IDS_MAX)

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
        pods_before = len(self._line_count_by_pod)
        self._line_count_by_pod |= {pod.encode(): lines for pod, lines in written.items()}

        if len(self._line_count_by_pod) > pods_before and self._unexpected:
            waiting = list(self._unexpected)
            self._unexpected.clear()
            self._count(waiting, now_s)

    def add(self, batches: Iterable[Batch], now_s: float) -> None:
        lines = []
        for batch in batches:
            if self._sized:
                in_batch = find_sized_lines(batch.payload)
                self._note_joined_lines(batch.payload)
            else:
                in_batch = find_lines(batch.payload, known_pods=self._line_count_by_pod)

            if batch.records and not in_batch:
                self.unreadable = batch.payload[:UNREADABLE_SAMPLE_BYTES]
            lines += self._without_copies(in_batch, batch.records)

        if lines:
            self._count(lines, now_s)

    def _without_copies(self, lines: list[Line], records: int) -> list[Line]:
        """Count a line once if its record has it both raw and parsed, which is no duplicate."""
        if len(lines) <= records:
            return lines

        # Ids of unknown pods may be mere text. They are kept apart, so that they neither separate
        # two copies nor make a real duplicate look like a copy.
        known: list[Line] = []
        unknown: list[Line] = []
        for line in lines:
            pod, _, _ = line
            if pod in self._line_count_by_pod:
                known.append(line)
            else:
                unknown.append(line)
        return _merge_neighbours(known, records) + _merge_neighbours(unknown, records)

    def _note_joined_lines(self, payload: bytes) -> None:
        for pod, number in find_joined_lines(payload):
            if pod in self._line_count_by_pod:
                self.joined[pod.decode()].add(number)

    def _count(self, lines: Iterable[Line], now_s: float) -> None:
        lines_before = self.distinct.total()
        gaps_before = self._count_gaps()

        by_pod: defaultdict[bytes, list[tuple[int, bool]]] = defaultdict(list)
        for pod, number, is_whole in lines:
            if pod in self._line_count_by_pod:
                by_pod[pod].append((number, is_whole))
            else:
                self._unexpected.append((pod, number, is_whole))

        for pod, arrived in by_pod.items():
            highest_known = max(self._line_count_by_pod[pod], self.highest_number(pod.decode()))
            number_max = highest_known + UNCOUNTED_LINES_MAX
            plausible = [(number, whole) for number, whole in arrived if 0 < number <= number_max]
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
        added_numbers = max(number for number, _ in lines) - self.highest_number(pod)
        if added_numbers > 0:
            seen.extend(bytes([MISSING]) * added_numbers)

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


def _merge_neighbours(lines: list[Line], records: int) -> list[Line]:
    """Merge adjacent lines with the same id, but only if there are more lines than records."""
    if len(lines) <= records:
        return lines

    merged = []
    for (pod, number), copies in groupby(lines, key=lambda line: line[:2]):
        merged.append((pod, number, any(is_whole for _, _, is_whole in copies)))
    return merged
