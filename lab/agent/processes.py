"""The processes of this machine: those of nodes, Consul's agents, and the lab's own.

Nodes are containers here, so all their processes are in this machine's process table, and reading it needs no CPU of the nodes.
"""

import contextlib
import os
import re
import signal
import threading
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from .failure import Failed

PROC = Path("/proc")
GROUPS = Path("/sys/fs/cgroup")
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
LOOK_S = 0.05
"""Chosen: one scan takes 0.1 s of CPU with 500 processes."""
NEW_S = 10.0
"""How long a new process is checked again. Chosen: on a starved node a container's first process is `runc` for seconds before it becomes
the agent. Longer costs more file reads."""
POD = re.compile(r"[-/]pod([0-9a-f_-]{36})\b")
"""A pod's control group; systemd replaces `-` in the pod's uid by `_`."""
LOOP = "lab-"
"""Beginning of the names of loops."""
ENDED = ("Z", "X")
"""States of a process that has ended (proc(5), stat). A zombie stays until its parent reads its exit code."""
_PARENT, _SESSION, _USER, _SYSTEM, _STARTED = 1, 3, 11, 12, 19
"""Places in `stat`, counted from the state."""


@dataclass(frozen=True, slots=True)
class Process:
    """A running process: its pid here, its state, and the uid of its pod, if any."""

    pid: int
    state: str
    pod: str = ""


def of_program(containers: Collection[str], program: str, proc: Path = PROC) -> list[Process]:
    """Processes of `program` in these containers (ids), in any pod."""
    return list(_found(containers, proc, lambda process: _text(process / "comm") == program))


def named(program: str, proc: Path = PROC) -> list[int]:
    """Pids of all processes of `program`, the oldest first."""
    return sorted(int(process.name) for process in _all(proc) if _text(process / "comm") == program)


def words(pid: int, proc: Path = PROC) -> list[str]:
    """The command line of a process."""
    return _words(proc / str(pid))


def agent_name(pid: int, proc: Path = PROC) -> str | None:
    """The name of a Consul agent. As in Consul, the last `-node=` counts."""
    return next((word.split("=", 1)[1] for word in reversed(words(pid, proc)) if word.lstrip("-").startswith("node=")), None)


def shells(name: str, proc: Path = PROC) -> dict[int, int]:
    """The shells of the loop `name` (lab/agent/loops.py), and the session of each. What they start is in the same one.

    Raises:
        Failed: this is not the name of a loop: `sh -c SCRIPT NAME` is how many programs start a shell.
    """
    if not name.startswith(LOOP):
        raise Failed(f"look for the loop {name!r}", f"names of loops begin with {LOOP}")
    pids = {int(process.name) for process in _all(proc) if _words(process)[3:] == [name] and _words(process)[1:2] == ["-c"]}
    return {pid: int(fields[_SESSION]) for pid in pids if (fields := _fields(proc / str(pid)))}


def in_sessions(sessions: Collection[int], proc: Path = PROC) -> list[Process]:
    """The running processes in these sessions, also those whose parents have ended."""
    stats = ((int(process.name), _fields(process)) for process in _all(proc)) if sessions else ()
    return [Process(pid, fields[0]) for pid, fields in stats if fields and int(fields[_SESSION]) in sessions and fields[0] not in ENDED]


def pods(containers: Collection[str], proc: Path = PROC) -> set[str]:
    """Uids of the pods with a running process in these containers, including pods that Kubernetes has deleted."""
    return {process.pod for process in _found(containers, proc, lambda _: True)} - {""}


def send_signal(processes: Iterable[Process], number: int) -> None:
    """Send a signal to each process; ended ones are ignored."""
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, number)


def end(look: Callable[[], list[Process]], within_s: float) -> list[Process]:
    """SIGKILL all processes that `look` finds, until it finds none or the time is up; returns those that are left.

    A killed process needs CPU to end, so each is moved out of its node's cap.
    """
    until_s = time.monotonic() + within_s
    while pids := look():
        send_signal(pids, signal.SIGKILL)
        for process in pids:
            _free(process.pid)
        if time.monotonic() >= until_s:
            break
        time.sleep(LOOK_S)
    return pids


def process_tree(pid: int, proc: Path = PROC) -> dict[int, str]:
    """A process and all its running descendants, with their command lines."""
    children: dict[int, list[int]] = {}
    for process in _all(proc):
        if fields := _fields(process):
            children.setdefault(int(fields[_PARENT]), []).append(int(process.name))
    commands: dict[int, str] = {}
    waiting = [pid]
    while waiting:
        parent = waiting.pop()
        commands[parent] = " ".join(_words(proc / str(parent)))
        waiting += children.get(parent, [])
    return commands


def used_s(pid: int, proc: Path = PROC) -> float:
    """CPU seconds that a process has used, without its children; 0 if it has ended."""
    fields = _fields(proc / str(pid))
    return (int(fields[_USER]) + int(fields[_SYSTEM])) / TICKS_PER_S if fields else 0.0


def started_s(pid: int, proc: Path = PROC) -> float:
    """When a process was started, in seconds since 1970; 0 if it has ended."""
    fields = _fields(proc / str(pid))
    booted_s = next(int(line.split()[1]) for line in _text(proc / "stat").splitlines() if line.startswith("btime"))
    return booted_s + int(fields[_STARTED]) / TICKS_PER_S if fields else 0.0


class ConsulAgents:
    """Names of the Consul agents whose processes run here.

    Each process is examined once; later scans only read the command lines of the agents. Thread-safe.
    """

    def __init__(self, proc: Path = PROC, now_s: Callable[[], float] = time.monotonic) -> None:
        self._proc = proc
        self._now_s = now_s
        self._agents: set[str] = set()
        self._strangers: dict[str, float] = {}
        self._lock = threading.Lock()

    def running(self) -> set[str]:
        """The `-node=` names of the running `consul` processes. Zombies are ignored."""
        with self._lock:
            pids = {name for name in os.listdir(self._proc) if name.isdigit()}  # noqa: PTH208  # a Path for each of a thousand costs five times as much
            self._strangers = {pid: since_s for pid, since_s in self._strangers.items() if pid in pids}
            old_s = self._now_s() - NEW_S
            names = {pid: self._name(pid) for pid in pids - {pid for pid, since_s in self._strangers.items() if since_s < old_s}}
            self._agents = {pid for pid, name in names.items() if name}
            return {name for name in names.values() if name}

    def _name(self, pid: str) -> str | None:
        if pid not in self._agents and _text(self._proc / pid / "comm") != "consul":
            self._strangers.setdefault(pid, self._now_s())
            return None
        self._strangers.pop(pid, None)
        return agent_name(int(pid), self._proc)


def _free(pid: int, groups: Path = GROUPS) -> None:
    """Move a process out of its container's CPU cap; harmless if it has ended."""
    root = groups / "cpu" if (groups / "cpu").is_dir() else groups
    with contextlib.suppress(OSError):
        (root / "cgroup.procs").write_text(str(pid), encoding="ascii")


def _found(containers: Collection[str], proc: Path, wanted: Callable[[Path], bool]) -> Iterator[Process]:
    for process in _all(proc):
        groups = _text(process / "cgroup")
        if not any(container in groups for container in containers) or not wanted(process):
            continue
        if (fields := _fields(process)) and fields[0] not in ENDED:
            pod = POD.search(groups)
            yield Process(int(process.name), fields[0], pod[1].replace("_", "-") if pod else "")


def _all(proc: Path) -> Iterator[Path]:
    return (proc / name for name in os.listdir(proc) if name.isdigit())  # noqa: PTH208  # as above


def _fields(process: Path) -> list[str]:
    """The fields of `stat` from the state on, or nothing if it has ended; the program's name before them can have spaces."""
    return _text(process / "stat").rpartition(")")[2].split()


def _words(process: Path) -> list[str]:
    return _text(process / "cmdline").rstrip("\0").split("\0")


def _text(file: Path) -> str:
    """The text of a small file; "" if its process has ended."""
    try:
        return _read(file).strip("\n")
    except OSError:
        return ""


def _read(file: Path) -> str:
    """The text of a file, read without a buffer, because that takes less CPU.

    Raises:
        OSError: its process has ended.
    """
    with file.open("rb", buffering=0) as opened:
        return opened.read().decode(errors="replace")
