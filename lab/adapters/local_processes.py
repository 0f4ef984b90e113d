"""The processes of this machine, which need not be the machine of the nodes: those are the node agent's."""

import contextlib
import os
from collections.abc import Callable, Sequence

import psutil

SAW_NOBODY = (psutil.Error, OSError)
"""A process that has ended, or that another user's command line hides."""


def family(pid: int) -> dict[int, tuple[str, float]]:
    """Command line and CPU seconds of a process and all its descendants."""
    children: dict[int, list[psutil.Process]] = {}
    for process in psutil.process_iter(["ppid"]):
        children.setdefault(process.info["ppid"], []).append(process)
    members: dict[int, tuple[str, float]] = {}
    with contextlib.suppress(*SAW_NOBODY):
        waiting = [psutil.Process(pid)]
        while waiting:
            process = waiting.pop()
            waiting += children.get(process.pid, [])
            with contextlib.suppress(*SAW_NOBODY):
                used = process.cpu_times()
                members[process.pid] = (" ".join(process.cmdline()), used.user + used.system)
    return members


def matching(wanted: Callable[[Sequence[str]], bool]) -> dict[int, list[str]]:
    """Pid and command line of each process whose command line is `wanted`."""
    lines = {process.pid: process.info["cmdline"] or [] for process in psutil.process_iter(["cmdline"])}
    return {pid: words for pid, words in lines.items() if wanted(words)}


def kill(pid: int) -> None:
    """End a process and all its descendants."""
    for member in family(pid):
        with contextlib.suppress(*SAW_NOBODY):
            psutil.Process(member).kill()


def started_s() -> float:
    """When this process was started, in seconds since 1970."""
    return float(psutil.Process(os.getpid()).create_time())
