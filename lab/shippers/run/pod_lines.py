"""Sorts the numbered lines that one pod has written by what became of them."""

import re
from collections.abc import Collection

from lab.logs.arrivals import LineArrivals

_ARRIVED = 1
_ABSENT = b"\0"
_GAP = re.compile(_ABSENT + b"+")


class PodLines:
    """Counts the fates of a pod's lines 1 to `written`. Each line has exactly one.

    Attributes:
        whole: the lines that arrived complete.
        excused: the other lines, if the destination never takes them. These are `undeliverable`.
        cut: the other lines of which a part arrived.
        absent: the rest.
    """

    def __init__(
        self, arrivals: LineArrivals, pod: str, written: int, undeliverable: Collection[int]
    ) -> None:
        # Byte N says whether line N has arrived. There is no line 0, so byte 0 is always set.
        seen = arrivals.seen.get(pod, bytearray([_ARRIVED]))
        self._seen = seen[: written + 1].ljust(written + 1, _ABSENT)
        self._undeliverable = {number for number in undeliverable if number <= written}
        self._highest_arrived = arrivals.highest_number(pod)
        self._written = written

        cut = {number for number in arrivals.cut[pod] if number <= written}
        rejected = {number for number in self._undeliverable if not self._seen[number]}
        self.whole = self._seen.count(_ARRIVED, 1) - len(cut)
        self.excused = len(rejected) + len(cut & self._undeliverable)
        self.cut = len(cut - self._undeliverable)
        self.absent = written - self.whole - self.excused - self.cut

    def gaps(self) -> list[range]:
        """Return each run of absent lines. If 1, 2 and 6 of 6 arrived, that is `[range(3, 6)]`."""
        seen = self._seen.copy()
        for number in self._undeliverable:
            seen[number] = _ARRIVED
        return [range(gap.start(), gap.end()) for gap in _GAP.finditer(seen)]

    def absent_at_end(self) -> int:
        """Return the number of absent lines after the last one that arrived."""
        excused = sum(number > self._highest_arrived for number in self._undeliverable)
        return max(0, self._written - self._highest_arrived) - excused
