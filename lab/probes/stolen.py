"""Measures CPU steal time, which the hypervisor gave to other machines or withheld because a quota was used up."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from lab.core.errors import Unavailable
from lab.core.nodes import MachineCpu
from lab.core.protocols import Reading
from lab.probes.polling import FIRST_READING, reason


@dataclass(slots=True)
class StealTimeProbe:
    """Measures `host_stolen_ratio`, the stolen share of all CPU time since the last reading. It is 0 on a physical machine.

    Args:
        read: returns the machine's CPU counters.
        interval_s: keeps the error at 0.1 % on 2 cores, because CPU time has steps of 10 ms.
    """

    read: Callable[[], MachineCpu]
    interval_s: float = 5.0
    timeout_s: float = 2.0
    name: str = "stolen"
    _last: MachineCpu | None = field(default=None)

    def sample(self) -> Sequence[Reading]:
        """Return one reading, which has no value on the first call."""
        try:
            now = self.read()
        except Unavailable as error:
            return [Reading("host_stolen_ratio", "host", None, reason(error))]
        last, self._last = self._last, now
        if last is None or now.all_s <= last.all_s:
            return [Reading("host_stolen_ratio", "host", None, FIRST_READING)]
        return [Reading("host_stolen_ratio", "host", round((now.stolen_s - last.stolen_s) / (now.all_s - last.all_s), 4))]
