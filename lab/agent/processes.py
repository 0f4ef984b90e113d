"""Finds and signals the processes of this machine: those of nodes, Consul's agents, and the lab's own.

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

from .failure import CommandFailed

PROC = Path("/proc")
CGROUPS = Path("/sys/fs/cgroup")
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
POLL_INTERVAL_S = 0.05
RECHECK_DURATION_S = 10.0
"""A new process is rechecked for this long, because on a starved node a container runs `runc` for seconds before it becomes Consul."""
POD_CGROUP_PATTERN = re.compile(r"[-/]pod([0-9a-f_-]{36})\b")
"""This matches the uid in a pod's cgroup, where systemd replaces `-` by `_`."""
LOOP_PREFIX = "lab-"
ENDED_STATES = ("Z", "X")
"""A process in one of these states (proc(5)) has exited. A zombie stays until its parent reaps it."""
_STAT_PPID, _STAT_SID, _STAT_UTIME, _STAT_STIME, _STAT_STARTTIME = 1, 3, 11, 12, 19
"""These are indexes into /proc/PID/stat, counted from the state."""


@dataclass(frozen=True, slots=True)
class Process:
    """Describes a running process: its pid on this machine, its state, and the uid of its pod, if any."""

    pid: int
    state: str
    pod: str = ""


def find_by_program(containers: Collection[str], program: str, proc: Path = PROC) -> list[Process]:
    """Return the running processes of `program` whose cgroup contains one of these ids."""
    return list(_filter_by_container(pids_named(program, proc), containers, proc))


def find_by_variable(containers: Collection[str], variable: str, proc: Path = PROC) -> list[Process]:
    """Return the running processes in these containers that have this environment variable."""
    inside = _filter_by_container(all_pids(proc), containers, proc)
    return [process for process in inside if f"\0{variable}=" in "\0" + _read_proc_file(proc, process.pid, "environ")]


def pids_named(program: str, proc: Path = PROC) -> list[int]:
    """Return the pids of all processes of `program`, lowest first."""
    return sorted(pid for pid in all_pids(proc) if _read_proc_file(proc, pid, "comm") == program)


def all_pids(proc: Path = PROC) -> list[int]:
    """Return the pids of all processes, in no particular order."""
    return [int(name) for name in os.listdir(proc) if name.isdigit()]  # noqa: PTH208  # A Path for each entry costs five times as much.


def cmdline(pid: int, proc: Path = PROC) -> list[str]:
    """Return the arguments of a process, or one empty string if it has exited."""
    return _read_proc_file(proc, pid, "cmdline").rstrip("\0").split("\0")


def agent_name(pid: int, proc: Path = PROC) -> str | None:
    """Return the name of a Consul agent. As in Consul, the last `-node=` option wins."""
    return next((arg.split("=", 1)[1] for arg in reversed(cmdline(pid, proc)) if arg.lstrip("-").startswith("node=")), None)


def loop_shells(name: str, proc: Path = PROC) -> dict[int, int]:
    """Map the pid of each shell of a background script (`loops.py`) to its session id, which its children share.

    Raises:
        CommandFailed: the name lacks the lab's prefix. Many other programs start a shell as `sh -c SCRIPT NAME` too.
    """
    if not name.startswith(LOOP_PREFIX):
        raise CommandFailed(f"look for the loop {name!r}", f"names of loops begin with {LOOP_PREFIX}")
    pids = (pid for pid in all_pids(proc) if (argv := cmdline(pid, proc))[3:] == [name] and argv[1] == "-c")
    return {pid: int(fields[_STAT_SID]) for pid in pids if (fields := _read_stat(pid, proc))}


def find_by_session(sessions: Collection[int], proc: Path = PROC) -> list[Process]:
    """Return the running processes in these sessions, including orphans."""
    stats = ((pid, _read_stat(pid, proc)) for pid in all_pids(proc)) if sessions else ()
    return [
        Process(pid, fields[0]) for pid, fields in stats if fields and int(fields[_STAT_SID]) in sessions and fields[0] not in ENDED_STATES
    ]


def find_in_pods(containers: Collection[str], proc: Path = PROC) -> list[Process]:
    """Return the running processes of all pods in these containers."""
    return [process for process in _filter_by_container(all_pids(proc), containers, proc) if process.pod]


def running_pod_uids(containers: Collection[str], proc: Path = PROC) -> set[str]:
    """Return the uids of the pods with a running process in these containers, including pods that Kubernetes has deleted."""
    return {process.pod for process in find_in_pods(containers, proc)}


def send_signal(processes: Iterable[Process], number: int) -> None:
    """Send a signal to each process that still exists."""
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, number)


def kill_all(find: Callable[[], list[Process]], within_s: float) -> list[Process]:
    """Send SIGKILL to what `find` returns until it finds nothing or the time is up, and return the survivors.

    A killed process needs CPU to exit, so each is moved out of its node's cap.
    """
    until_s = time.monotonic() + within_s
    while found := find():
        send_signal(found, signal.SIGKILL)
        for process in found:
            _move_to_root_cgroup(process.pid)
        if time.monotonic() >= until_s:
            break
        time.sleep(POLL_INTERVAL_S)
    return found


def process_tree(root: int, proc: Path = PROC) -> dict[int, str]:
    """Return the command lines of a process and all its descendants, by pid."""
    has_child_lists = (proc / f"{root}/task/{root}/children").exists()  # Without CONFIG_PROC_CHILDREN, all processes must be read.
    children: dict[int, list[int]] = {}
    for pid in () if has_child_lists else all_pids(proc):
        if fields := _read_stat(pid, proc):
            children.setdefault(int(fields[_STAT_PPID]), []).append(pid)
    tree: dict[int, str] = {}
    pending = [root]
    while pending:
        parent = pending.pop()
        tree[parent] = " ".join(cmdline(parent, proc))
        pending += _child_pids(parent, proc) if has_child_lists else children.get(parent, [])
    return tree


def cpu_used_s(pid: int, proc: Path = PROC) -> float:
    """Return the CPU seconds that a process has used, without its children, or 0 if it has exited."""
    fields = _read_stat(pid, proc)
    return (int(fields[_STAT_UTIME]) + int(fields[_STAT_STIME])) / TICKS_PER_S if fields else 0.0


def start_time_s(pid: int, proc: Path = PROC) -> float:
    """Return the Unix time at which a process started, or 0 if it has exited."""
    fields = _read_stat(pid, proc)
    lines = (proc / "stat").read_text(encoding="ascii").splitlines()
    booted_s = next(int(line.split()[1]) for line in lines if line.startswith("btime"))
    return booted_s + int(fields[_STAT_STARTTIME]) / TICKS_PER_S if fields else 0.0


class ConsulAgents:
    """Finds the Consul agents that run on this machine. It is thread-safe.

    Other processes are examined only while they are new, so later scans read little more than the agents' command lines.
    """

    def __init__(self, proc: Path = PROC, now_s: Callable[[], float] = time.monotonic) -> None:
        self._proc = proc
        self._now_s = now_s
        self._agents: set[int] = set()
        self._others_since_s: dict[int, float] = {}
        self._lock = threading.Lock()

    def running(self) -> set[str]:
        """Return the `-node=` names of the running `consul` processes, without zombies."""
        with self._lock:
            pids = set(all_pids(self._proc))
            self._others_since_s = {pid: since_s for pid, since_s in self._others_since_s.items() if pid in pids}
            old_s = self._now_s() - RECHECK_DURATION_S
            names = {
                pid: self._agent_name_of(pid) for pid in pids - {pid for pid, since_s in self._others_since_s.items() if since_s < old_s}
            }
            self._agents = {pid for pid, name in names.items() if name}
            return {name for name in names.values() if name}

    def _agent_name_of(self, pid: int) -> str | None:
        if pid not in self._agents and _read_proc_file(self._proc, pid, "comm") != "consul":
            self._others_since_s.setdefault(pid, self._now_s())
            return None
        self._others_since_s.pop(pid, None)
        return agent_name(pid, self._proc)


def _move_to_root_cgroup(pid: int, groups: Path = CGROUPS) -> None:
    root = groups / "cpu" if (groups / "cpu").is_dir() else groups
    with contextlib.suppress(OSError):  # The process may have exited.
        (root / "cgroup.procs").write_text(str(pid), encoding="ascii")


def _filter_by_container(pids: Iterable[int], containers: Collection[str], proc: Path) -> Iterator[Process]:
    for pid in pids:
        cgroups = _read_proc_file(proc, pid, "cgroup")
        if any(container in cgroups for container in containers) and (fields := _read_stat(pid, proc)) and fields[0] not in ENDED_STATES:
            pod = POD_CGROUP_PATTERN.search(cgroups)
            yield Process(pid, fields[0], pod[1].replace("_", "-") if pod else "")


def _child_pids(pid: int, proc: Path) -> list[int]:
    try:
        threads = all_pids(proc / f"{pid}/task")
    except OSError:  # The process has exited.
        return []
    return [int(child) for thread in threads for child in _read_proc_file(proc, pid, f"task/{thread}/children").split()]


def _read_stat(pid: int, proc: Path) -> list[str]:
    """Return the fields of `stat` from the state on, or nothing if the process has exited. The name before them may contain spaces."""
    return _read_proc_file(proc, pid, "stat").rpartition(")")[2].split()


def _read_proc_file(proc: Path, pid: int, name: str) -> str:
    """Return the text of a file of a process, which is empty if the process has exited.

    A scan reads a thousand files, and `Path` and file objects would cost several times as much CPU as these system calls.
    """
    content = b""
    try:
        descriptor = os.open(f"{proc}/{pid}/{name}", os.O_RDONLY)
        try:
            while chunk := os.read(descriptor, 8192):
                content += chunk
        finally:
            os.close(descriptor)
    except OSError:
        return ""
    return content.decode(errors="replace").strip("\n")
