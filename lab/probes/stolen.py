"""Measures the machine's *steal time*, which is 0 on a physical machine.

Steal time is CPU time that a virtual machine wanted and did not get. Its hypervisor gave the time
to other machines, or withheld it because a quota was used up. An idle core has no steal time, so
idle cores would hide the loss of those that the nodes are pinned to.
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
    """Measures the stolen share of the CPU time since the previous sample.

    CPU time has steps of 10 ms, so over an interval of 5 s the error is 0.1 % on 2 cores.

    Args:
        read_counters: returns the sum of the given cores' counters, or of all for no cores.
        core_groups: the groups of cores that nodes are pinned to, of which the worst counts.
            Without any, the whole machine counts.
    """

    read_counters: Callable[[Sequence[int]], MachineCpu]
    core_groups: Sequence[Sequence[int]] = ()
    interval_s: float = 5.0
    timeout_s: float = 2.0
    name: str = "stolen"
    _previous: Sequence[MachineCpu] = ()

    def sample(self) -> Sequence[Reading]:
        try:
            counters = [self.read_counters(cores) for cores in self.core_groups or [()]]
        except Unavailable as error:
            return [Reading(SERIES, "host", None, reason(error))]

        stolen_shares = [
            (now.stolen_s - before.stolen_s) / (now.all_s - before.all_s)
            for before, now in zip(self._previous, counters, strict=False)
            if now.all_s > before.all_s
        ]
        self._previous = counters
        if not stolen_shares:
            return [Reading(SERIES, "host", None, FIRST_READING)]
        return [Reading(SERIES, "host", round(max(stolen_shares), 4))]
