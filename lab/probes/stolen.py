"""Measures the machine's *steal time*, which is 0 on a physical machine.

Steal time is CPU time that a virtual machine wanted and did not get. Its hypervisor gave the time
to other machines, or withheld it because a quota was used up.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.core.errors import Unavailable
from lab.core.nodes import MachineCpu
from lab.core.protocols import Reading
from lab.probes.polling import FIRST_READING, reason

SERIES = "host_stolen_ratio"


@dataclass(slots=True)
class StealTimeProbe:
    """Measures the stolen share of all CPU time since the previous sample.

    CPU time has steps of 10 ms, so over an interval of 5 s the error is 0.1 % on 2 cores.
    """

    read_counters: Callable[[], MachineCpu]
    interval_s: float = 5.0
    timeout_s: float = 2.0
    name: str = "stolen"
    _previous: MachineCpu | None = None

    def sample(self) -> Sequence[Reading]:
        try:
            now = self.read_counters()
        except Unavailable as error:
            return [Reading(SERIES, "host", None, reason(error))]

        before = self._previous
        self._previous = now
        if before is None or now.all_s <= before.all_s:
            return [Reading(SERIES, "host", None, FIRST_READING)]

        stolen_share = (now.stolen_s - before.stolen_s) / (now.all_s - before.all_s)
        return [Reading(SERIES, "host", round(stolen_share, 4))]
