"""Finds and kills processes on the machine that runs `lab`. The node agent handles processes on the nodes' machine."""

import contextlib
import os
from collections.abc import Callable, Sequence

import psutil

_GONE_OR_HIDDEN = (psutil.Error, OSError)
"""These errors mean that a process has exited or belongs to another user."""


def family(pid: int) -> dict[int, tuple[str, float]]:
    """Return the command line and CPU seconds of a process and of each descendant, by pid."""
    children: dict[int, list[psutil.Process]] = {}
    for process in psutil.process_iter(["ppid"]):
        children.setdefault(process.info["ppid"], []).append(process)
    members: dict[int, tuple[str, float]] = {}
    with contextlib.suppress(*_GONE_OR_HIDDEN):
        waiting = [psutil.Process(pid)]
        while waiting:
            process = waiting.pop()
            waiting += children.get(process.pid, [])
            with contextlib.suppress(*_GONE_OR_HIDDEN):
                used = process.cpu_times()
                members[process.pid] = (" ".join(process.cmdline()), used.user + used.system)
    return members


def matching(predicate: Callable[[Sequence[str]], bool]) -> dict[int, list[str]]:
    """Return the command line of each process that `predicate` accepts, by pid."""
    lines = {process.pid: process.info["cmdline"] or [] for process in psutil.process_iter(["cmdline"])}
    return {pid: argv for pid, argv in lines.items() if predicate(argv)}


def kill(pid: int) -> None:
    """Kill a process and all its descendants."""
    for member in family(pid):
        with contextlib.suppress(*_GONE_OR_HIDDEN):
            psutil.Process(member).kill()


def started_s() -> float:
    """Return the start time of this process in seconds since the epoch."""
    return float(psutil.Process(os.getpid()).create_time())
