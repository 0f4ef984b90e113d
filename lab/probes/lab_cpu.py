"""Measures the lab's own CPU use, because the lab shares the cores with what it measures.

`lab_cpu_cores` covers the runner, its children and the node agent. The programs that generate load
are children too, but count separately, as `locust_cpu_cores`.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Reading
from lab.probes.polling import FIRST_READING, reason
from lab.probes.snapshots import CounterTracker

Processes = Mapping[int, tuple[str, float]]
"""This maps each pid to the process's command line and its CPU seconds, without its children's."""

LOAD_COMMAND_PATTERN = re.compile(r"\bloadtests/\w+[.]py\b")
"""This matches the command lines of Locust and of the program that keeps blocking queries open."""
DOCKER_COMMAND_PATTERN = re.compile(r"\S*\b(dockerd|containerd|docker-proxy)\s")
"""This matches Docker's own programs, which are children of the lab if it started the daemon."""


@dataclass(slots=True)
class LabCpuProbe:
    """Measures the cores that the lab's processes have used since the previous sample.

    CPU time has steps of 10 ms, so over an interval of 10 s the error is 0.1 % of a core.
    """

    read_processes: Callable[[], Processes]
    clock: Clock
    interval_s: float = 10.0
    timeout_s: float = 2.0
    name: str = "lab_cpu"
    _seen: Processes = field(default_factory=dict)
    _tracker: CounterTracker[Processes] = field(init=False)

    def __post_init__(self) -> None:
        self._tracker = CounterTracker(self.clock)

    def sample(self) -> Sequence[Reading]:
        try:
            change = self._tracker.read_change("lab", self._read_all_seen)
        except Unavailable as error:
            return _missing_readings(reason(error))
        if change is None:
            return _missing_readings(FIRST_READING)

        # A new process counts from 0, and one that has ended does not count.
        lab_s = 0.0
        load_s = 0.0
        for pid, (command, cpu_s) in change.now.items():
            _, cpu_before_s = change.before.get(pid, (command, 0.0))
            used_s = max(0.0, cpu_s - cpu_before_s)
            if LOAD_COMMAND_PATTERN.search(command):
                load_s += used_s
            elif not DOCKER_COMMAND_PATTERN.match(command):
                lab_s += used_s

        return [
            Reading("lab_cpu_cores", "lab", round(lab_s / change.elapsed_s, 4)),
            Reading("locust_cpu_cores", "locust", round(load_s / change.elapsed_s, 4)),
        ]

    def _read_all_seen(self) -> Processes:
        """Keep every process seen so far, so that one that is missed once does not restart at 0."""
        self._seen = {**self._seen, **self.read_processes()}
        return self._seen


def _missing_readings(why: str) -> list[Reading]:
    return [
        Reading("lab_cpu_cores", "lab", None, why),
        Reading("locust_cpu_cores", "locust", None, why),
    ]
