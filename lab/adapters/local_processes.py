"""Finds and kills processes on the machine that runs `lab`. The node agent handles processes on the nodes' machine."""

import contextlib
import os
import sys
from collections.abc import Callable, Sequence

import psutil

from lab.agent import processes

_INACCESSIBLE_PROCESS_ERRORS = (psutil.Error, OSError)
"""These errors mean that a process has exited or belongs to another user."""


def process_tree(pid: int) -> dict[int, tuple[str, float]]:
    """Return the command line and CPU seconds of a process and all its descendants, by pid."""
    if sys.platform == "linux":  # psutil would read every process of the machine, including those of all nodes.
        return {member: (argv, processes.cpu_used_s(member)) for member, argv in processes.process_tree(pid).items() if argv}
    members: dict[int, tuple[str, float]] = {}
    for process in _process_and_descendants(pid):
        with contextlib.suppress(*_INACCESSIBLE_PROCESS_ERRORS):
            used = process.cpu_times()
            members[process.pid] = (" ".join(process.cmdline()), used.user + used.system)
    return members


def _process_and_descendants(pid: int) -> list[psutil.Process]:
    try:
        process = psutil.Process(pid)
        return [process, *process.children(recursive=True)]
    except _INACCESSIBLE_PROCESS_ERRORS:
        return []


def find_by_command_line(predicate: Callable[[Sequence[str]], bool]) -> dict[int, list[str]]:
    """Return the command line of each process that `predicate` accepts, by pid."""
    lines = {process.pid: process.info["cmdline"] or [] for process in psutil.process_iter(["cmdline"])}
    return {pid: argv for pid, argv in lines.items() if predicate(argv)}


def kill_process_tree(pid: int) -> None:
    """Kill a process and all its descendants."""
    for member in _process_and_descendants(pid):
        with contextlib.suppress(*_INACCESSIBLE_PROCESS_ERRORS):
            member.kill()


def own_start_time_s() -> float:
    """Return the start time of this process in seconds since the epoch."""
    return float(psutil.Process(os.getpid()).create_time())


def count_tcp_connections(pid: int) -> int:
    """Return the number of established TCP connections of a process, which is 0 if it has exited."""
    try:
        return sum(connection.status == psutil.CONN_ESTABLISHED for connection in psutil.Process(pid).net_connections("tcp"))
    except psutil.NoSuchProcess:
        return 0
