"""Sorts the numbered lines that one pod has written by what became of them."""

import re
from collections.abc import Collection

from lab.logs.arrivals import LineArrivals

_ARRIVED = b"\1"
_ABSENT = b"\0"
_GAP = re.compile(_ABSENT + b"+")


class PodLines:
    """Counts the fates of a pod's lines 1 to `written`. Each line has exactly one.

    `undeliverable` has the numbers of the lines that the destination always rejects.

    Attributes:
        whole: how many lines arrived complete.
        excused: how many undeliverable lines did not arrive complete.
        cut: how many deliverable lines arrived only in part.
        absent: how many deliverable lines did not arrive at all.
    """

    def __init__(
        self, arrivals: LineArrivals, pod: str, written: int, undeliverable: Collection[int]
    ) -> None:
        # Byte N says whether line N has arrived, whole or in part. Byte 0 is always set.
        seen = arrivals.seen.get(pod, bytearray(_ARRIVED))
        self._seen = seen[: written + 1].ljust(written + 1, _ABSENT)
        self._undeliverable = {number for number in undeliverable if number <= written}
        self._last_arrived = min(written, arrivals.highest_number(pod))
        self._written = written

        partial = {number for number in arrivals.cut[pod] if number <= written}
        undeliverable_absent = {number for number in self._undeliverable if not self._seen[number]}
        self.whole = self._seen[1:].count(_ARRIVED) - len(partial)
        self.excused = len(undeliverable_absent) + len(partial & self._undeliverable)
        self.cut = len(partial - self._undeliverable)
        self.absent = written - self.whole - self.excused - self.cut

    def gaps(self) -> list[range]:
        """Return each run of absent lines. If 1, 2 and 6 of 6 arrived, that is `[range(3, 6)]`."""
        seen = self._seen.copy()
        for number in self._undeliverable:
            seen[number] = ord(_ARRIVED)
        return [range(gap.start(), gap.end()) for gap in _GAP.finditer(seen)]

    def absent_at_end(self) -> int:
        """Return the number of absent lines after the last one that arrived."""
        undeliverable_at_end = sum(number > self._last_arrived for number in self._undeliverable)
        return self._written - self._last_arrived - undeliverable_at_end
