"""Measures the lab's own CPU use, because the lab shares the cores with what it measures.

`lab_cpu_cores` covers the runner, its children and the node agent. The programs that generate load
are children too, but count separately, as `locust_cpu_cores`.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Reading
from lab.probes.polling import FIRST_READING, Snapshot, reason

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
    _previous: Snapshot[dict[int, float]] | None = None

    def sample(self) -> Sequence[Reading]:
        try:
            processes = self.read_processes()
        except Unavailable as error:
            return _missing_readings(reason(error))
        now_s = self.clock.now_s()

        # Every process seen so far is kept, so that one that is missed once does not restart at 0.
        before = self._previous
        cpu_s_by_pid = dict(before.counters) if before else {}
        cpu_s_by_pid.update({pid: cpu_s for pid, (_, cpu_s) in processes.items()})
        self._previous = Snapshot(now_s, cpu_s_by_pid)
        if before is None or now_s <= before.at_s:
            return _missing_readings(FIRST_READING)

        # A new process counts from 0, and one that has ended does not count.
        lab_s = 0.0
        load_s = 0.0
        for pid, (command, cpu_s) in processes.items():
            used_s = max(0.0, cpu_s - before.counters.get(pid, 0.0))
            if LOAD_COMMAND_PATTERN.search(command):
                load_s += used_s
            elif not DOCKER_COMMAND_PATTERN.match(command):
                lab_s += used_s

        elapsed_s = now_s - before.at_s
        return [
            Reading("lab_cpu_cores", "lab", round(lab_s / elapsed_s, 4)),
            Reading("locust_cpu_cores", "locust", round(load_s / elapsed_s, 4)),
        ]


def _missing_readings(why: str) -> list[Reading]:
    return [
        Reading("lab_cpu_cores", "lab", None, why),
        Reading("locust_cpu_cores", "locust", None, why),
    ]
