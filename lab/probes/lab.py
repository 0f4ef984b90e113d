"""Measures the lab's own CPU use, because the lab shares the cores with what it measures."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Reading
from lab.probes.polling import FIRST_READING, reason

ReadProcessTree = Callable[[], Mapping[int, tuple[str, float]]]
"""This function returns the lab's processes: it maps each pid to the command line and the CPU seconds used, excluding children."""
LOAD_COMMAND_PATTERN = re.compile(r"\bloadtests/\w+[.]py\b")
"""This matches the command lines of Locust and of the program that keeps blocking queries open."""
ENGINE_COMMAND_PATTERN = re.compile(r"\S*\b(dockerd|containerd|docker-proxy)\s")
"""This matches the programs of a container engine, which are children of the lab if it started the engine."""


@dataclass(slots=True)
class LabCpu:
    """Measures the cores used by the runner, its children and the node agent, and separately by the load generators.

    CPU time has steps of 10 ms, so over an interval of 10 s the error is 0.1 % of a core.
    """

    family: ReadProcessTree
    clock: Clock
    interval_s: float = 10.0
    timeout_s: float = 2.0
    name: str = "lab_cpu"
    _last: tuple[float, Mapping[int, float]] | None = field(default=None)
    """This holds the time of the last reading and the CPU seconds of every process seen so far, so that one missed once does not restart
    at zero.
    """

    def sample(self) -> Sequence[Reading]:
        """Return `lab_cpu_cores` and `locust_cpu_cores`."""
        try:
            family = self.family()
        except Unavailable as error:
            return _missing_readings(reason(error))
        now = self.clock.now_s(), {pid: used_s for pid, (_, used_s) in family.items()}
        last, self._last = self._last, (now[0], {**(self._last[1] if self._last else {}), **now[1]})
        if last is None or now[0] <= last[0]:
            return _missing_readings(FIRST_READING)
        load = {pid for pid, (command, _) in family.items() if LOAD_COMMAND_PATTERN.search(command)}
        engine = {pid for pid, (command, _) in family.items() if ENGINE_COMMAND_PATTERN.match(command)}
        return [
            Reading("lab_cpu_cores", "lab", _cores_between(last, now, family.keys() - load - engine)),
            Reading("locust_cpu_cores", "locust", _cores_between(last, now, load)),
        ]


def _missing_readings(why: str) -> list[Reading]:
    return [Reading("lab_cpu_cores", "lab", None, why), Reading("locust_cpu_cores", "locust", None, why)]


def _cores_between(last: tuple[float, Mapping[int, float]], now: tuple[float, Mapping[int, float]], pids: Collection[int]) -> float:
    """Return the cores used between two readings. A new process counts from zero, and one that ended is not counted."""
    used_s = sum(max(0.0, now[1][pid] - last[1].get(pid, 0.0)) for pid in pids if pid in now[1])
    return round(used_s / (now[0] - last[0]), 4)
