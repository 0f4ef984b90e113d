"""Finds, measures and kills processes on the machine that runs `lab`, which may be a Mac.

The nodes may run on another machine. Their processes are the job of the node agent (`lab.agent`).
"""

import contextlib
import os
import sys
from collections.abc import Callable, Sequence

import psutil

from lab.agent import processes

_INACCESSIBLE_PROCESS_ERRORS = (psutil.Error, OSError)
"""These errors mean that a process has exited, or belongs to another user."""


def process_tree(pid: int) -> dict[int, tuple[str, float]]:
    """Return the command line and the CPU seconds of a process and its descendants, by pid."""
    # psutil would read every process of the machine, which on Linux includes those of all nodes.
    if sys.platform == "linux":
        return {
            member_pid: (command_line, processes.cpu_used_s(member_pid))
            for member_pid, command_line in processes.process_tree(pid).items()
            if command_line  # A process that has exited has none.
        }

    tree: dict[int, tuple[str, float]] = {}
    for process in _process_and_descendants(pid):
        with contextlib.suppress(*_INACCESSIBLE_PROCESS_ERRORS):
            times = process.cpu_times()
            tree[process.pid] = (" ".join(process.cmdline()), times.user + times.system)
    return tree


def find_by_command_line(predicate: Callable[[Sequence[str]], bool]) -> dict[int, list[str]]:
    """Return the arguments of each process for which `predicate` accepts them, by pid."""
    argv_by_pid = {}
    for process in psutil.process_iter(["cmdline"]):
        argv = process.info["cmdline"] or []  # psutil gives None if it may not read them.
        if predicate(argv):
            argv_by_pid[process.pid] = argv
    return argv_by_pid


def kill_process_tree(pid: int) -> None:
    """Send SIGKILL to a process and all its descendants, as far as they still exist."""
    for process in _process_and_descendants(pid):
        with contextlib.suppress(*_INACCESSIBLE_PROCESS_ERRORS):
            process.kill()


def own_start_time_s() -> float:
    """Return the Unix time at which this process started."""
    return float(psutil.Process(os.getpid()).create_time())


def count_tcp_connections(pid: int) -> int:
    """Count the established TCP connections of a process. One that has exited has none."""
    try:
        connections = psutil.Process(pid).net_connections("tcp")
    except psutil.NoSuchProcess:
        return 0
    return sum(connection.status == psutil.CONN_ESTABLISHED for connection in connections)


def _process_and_descendants(pid: int) -> list[psutil.Process]:
    try:
        process = psutil.Process(pid)
        return [process, *process.children(recursive=True)]
    except _INACCESSIBLE_PROCESS_ERRORS:
        return []
