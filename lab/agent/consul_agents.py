"""Finds the Consul agents that run on this machine, by looking at its processes.

The answer does not depend on Consul, so the lab can compare it with Consul's own list of members.
"""

import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from .priority import LAB_ADDRESS_PREFIX
from .processes import PROC, all_pids, cmdline, cpu_used_s, read_proc_file

RECHECK_DURATION_S = 10.0
"""A new process is rechecked for this long, because on a starved node a container runs `runc` for
seconds before it becomes Consul."""


def agent_name(pid: int, proc: Path = PROC) -> str | None:
    """Return NAME from the option `-node=NAME` of a process."""
    return _option(pid, "node", proc)


def gossip_address(pid: int, proc: Path = PROC) -> str | None:
    """Return the address on which a Consul process gossips, if that is one of the lab's."""
    address = _option(pid, "bind", proc)
    return address if address and address.startswith(LAB_ADDRESS_PREFIX) else None


def _option(pid: int, name: str, proc: Path) -> str | None:
    """Return the value of an option of a process. As in Consul, the last one wins."""
    for argument in reversed(cmdline(pid, proc)):
        if argument.lstrip("-").startswith(f"{name}="):
            return argument.partition("=")[2]
    return None


class ConsulAgents:
    """Scans the process table for Consul agents. The class is thread-safe.

    Other processes are examined only while they are new, so later scans read little more than the
    agents' command lines.
    """

    def __init__(self, proc: Path = PROC, now_s: Callable[[], float] = time.monotonic) -> None:
        self._proc = proc
        self._now_s = now_s
        self._agent_pids: set[int] = set()
        self._others_first_seen_s: dict[int, float] = {}
        self._lock = threading.Lock()

    def running(self) -> set[str]:
        """Return the names of the running agents. A zombie does not count."""
        with self._lock:
            name_by_pid = {}
            for pid in self._prune_and_list_candidates():
                name = self._examine(pid)
                if name:
                    name_by_pid[pid] = name

            self._agent_pids = set(name_by_pid)
            return set(name_by_pid.values())

    def cpu_used_s(self, containers: Sequence[str]) -> list[dict[str, float]]:
        """Return the CPU seconds of the agents in each of these nodes, by their process ids."""
        self.running()

        used_by_container: dict[str, dict[str, float]] = {container: {} for container in containers}
        for pid in self._agent_pids:
            cgroups = read_proc_file(self._proc, pid, "cgroup")
            for container in containers:
                if container in cgroups:
                    used_by_container[container][str(pid)] = cpu_used_s(pid, self._proc)
        return list(used_by_container.values())

    def _prune_and_list_candidates(self) -> set[int]:
        """Forget ended processes, and return those that are agents or new enough to become one."""
        pids = set(all_pids(self._proc))
        self._others_first_seen_s = {
            pid: seen_s for pid, seen_s in self._others_first_seen_s.items() if pid in pids
        }

        cutoff_s = self._now_s() - RECHECK_DURATION_S
        ruled_out = {pid for pid, seen_s in self._others_first_seen_s.items() if seen_s < cutoff_s}
        return pids - ruled_out

    def _examine(self, pid: int) -> str | None:
        """Return the name of an agent. For any other process, note when it was first seen."""
        is_consul = pid in self._agent_pids or read_proc_file(self._proc, pid, "comm") == "consul"
        if not is_consul:
            self._others_first_seen_s.setdefault(pid, self._now_s())
            return None

        self._others_first_seen_s.pop(pid, None)
        return agent_name(pid, self._proc)
