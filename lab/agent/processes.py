"""Finds and signals the processes of this machine, by reading /proc.

kind's nodes are containers, so all their processes are in this machine's process table, and reading
it needs no CPU of the nodes. A process belongs to a node or a pod if the path of its cgroup has a
*marker* in it, which is the id of the node's container or the uid of the pod.
"""

import contextlib
import os
import re
import signal
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from .failure import CommandFailed

PROC = Path("/proc")
CGROUPS = Path("/sys/fs/cgroup")
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
POLL_INTERVAL_S = 0.05
START_TIME_TOLERANCE_S = 2.0
"""The kernel recomputes its boot time when the clock is corrected, so start times can shift."""
POD_CGROUP_PATTERN = re.compile(r"[-/]pod([0-9a-f_-]{36})\b")
"""This matches the uid in a pod's cgroup, where systemd replaces `-` by `_`."""
LOOP_PREFIX = "lab-"
"""A *loop* is a shell script that a fault keeps running (`loops`). Its name begins with this."""
ENDED_STATES = ("Z", "X")
"""A process in one of these states has exited. A zombie stays until its parent reaps it."""

# These are indexes into the fields that `_read_stat` returns.
_STAT_STATE = 0
_STAT_PARENT = 1
_STAT_SESSION = 3
_STAT_USER_TICKS = 11
_STAT_SYSTEM_TICKS = 12
_STAT_START_TICKS = 19


@dataclass(frozen=True, slots=True)
class Process:
    """Holds the pid of a process, its state as in proc(5), and the uid of its pod, if any."""

    pid: int
    state: str
    pod: str = ""


def all_pids(proc: Path = PROC) -> list[int]:
    """Return the pids of all processes, in no particular order."""
    # A Path for each entry would cost five times as much CPU.
    return [int(name) for name in os.listdir(proc) if name.isdigit()]  # noqa: PTH208


def pids_named(program: str, proc: Path = PROC) -> list[int]:
    """Return the pids of all processes of `program`, lowest first."""
    return sorted(pid for pid in all_pids(proc) if read_proc_file(proc, pid, "comm") == program)


def find_by_program(markers: Collection[str], program: str, proc: Path = PROC) -> list[Process]:
    """Return the running processes of `program` in the nodes or pods with these markers."""
    return list(_filter_by_markers(pids_named(program, proc), markers, proc))


def find_by_variable(markers: Collection[str], variable: str, proc: Path = PROC) -> list[Process]:
    """Return the running processes with these markers that have this environment variable."""
    matches = []
    for process in _filter_by_markers(all_pids(proc), markers, proc):
        # With a separator before the first entry too, only whole names match.
        environment = "\0" + read_proc_file(proc, process.pid, "environ")
        if f"\0{variable}=" in environment:
            matches.append(process)
    return matches


def find_in_pods(markers: Collection[str], proc: Path = PROC) -> list[Process]:
    """Return the running processes with these markers that belong to a pod."""
    return [process for process in _filter_by_markers(all_pids(proc), markers, proc) if process.pod]


def running_pod_uids(markers: Collection[str], proc: Path = PROC) -> set[str]:
    """Return the uids of the pods with a running process, even if Kubernetes has deleted them."""
    return {process.pod for process in find_in_pods(markers, proc)}


def find_by_session(session_ids: Collection[int], proc: Path = PROC) -> list[Process]:
    """Return the running processes in these Unix sessions, including orphans."""
    if not session_ids:
        return []

    members = []
    for pid in all_pids(proc):
        stat = _read_stat(pid, proc)
        if _is_running(stat) and int(stat[_STAT_SESSION]) in session_ids:
            members.append(Process(pid, stat[_STAT_STATE]))
    return members


def loop_shells(name: str, proc: Path = PROC) -> dict[int, int]:
    """Map the pid of each shell of a loop to its session id, which its children share.

    Raises:
        CommandFailed: the name lacks the lab's prefix. Many other programs start a shell as
            `sh -c SCRIPT NAME` too.
    """
    if not name.startswith(LOOP_PREFIX):
        cause = f"names of loops begin with {LOOP_PREFIX}"
        raise CommandFailed(f"look for the loop {name!r}", cause)

    session_by_pid = {}
    for pid in all_pids(proc):
        argv = cmdline(pid, proc)
        if argv[3:] == [name] and argv[1] == "-c":  # This is sh -c SCRIPT NAME.
            stat = _read_stat(pid, proc)
            if stat:
                session_by_pid[pid] = int(stat[_STAT_SESSION])
    return session_by_pid


def process_tree(root: int, proc: Path = PROC) -> dict[int, str]:
    """Return the command lines of the process `root` and of all its descendants, by pid."""
    # A kernel without CONFIG_PROC_CHILDREN lists no children, so all processes must be read.
    has_child_lists = (proc / f"{root}/task/{root}/children").exists()
    children_by_parent = {} if has_child_lists else _scan_children_by_parent(proc)

    command_lines = {}
    pending = [root]
    while pending:
        pid = pending.pop()
        command_lines[pid] = " ".join(cmdline(pid, proc))
        if has_child_lists:
            pending += _read_child_lists(pid, proc)
        else:
            pending += children_by_parent.get(pid, [])
    return command_lines


def cmdline(pid: int, proc: Path = PROC) -> list[str]:
    """Return the arguments of a process, or one empty string if it has exited."""
    return read_proc_file(proc, pid, "cmdline").rstrip("\0").split("\0")


def cpu_used_s(pid: int, proc: Path = PROC) -> float:
    """Return the CPU seconds of a process without its children, or 0 if it has exited."""
    stat = _read_stat(pid, proc)
    if not stat:
        return 0.0
    ticks = int(stat[_STAT_USER_TICKS]) + int(stat[_STAT_SYSTEM_TICKS])
    return ticks / TICKS_PER_S


def start_time_s(pid: int, proc: Path = PROC) -> float:
    """Return the Unix time at which a process started, or 0 if it has exited."""
    stat = _read_stat(pid, proc)
    if not stat:
        return 0.0

    machine_lines = (proc / "stat").read_text(encoding="ascii").splitlines()
    boot_line = next(line for line in machine_lines if line.startswith("btime"))
    booted_s = int(boot_line.split()[1])
    return booted_s + int(stat[_STAT_START_TICKS]) / TICKS_PER_S


def is_process(pid: int, started_s: float) -> bool:
    """Return whether this machine has a process with this pid and this start time."""
    return abs(started_s - start_time_s(pid)) < START_TIME_TOLERANCE_S


def send_signal(processes: Iterable[Process], number: int) -> None:
    """Send a signal to each process that still exists."""
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, number)


def kill_all(find: Callable[[], list[Process]], within_s: float) -> list[Process]:
    """Kill what `find` returns, until it finds nothing or the time is up. Return the survivors."""
    deadline_s = time.monotonic() + within_s
    while targets := find():
        send_signal(targets, signal.SIGKILL)
        # A killed process needs CPU to exit, so it is moved out of its node's CPU quota.
        for process in targets:
            _move_to_root_cgroup(process.pid)

        if time.monotonic() >= deadline_s:
            break
        time.sleep(POLL_INTERVAL_S)
    return targets


def read_proc_file(proc: Path, pid: int, name: str) -> str:
    """Return the text of the file /proc/PID/NAME, which is empty if the process has exited."""
    # A scan reads a thousand files, and `Path` and file objects would cost several times as much
    # CPU as these system calls.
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


def _read_stat(pid: int, proc: Path) -> list[str]:
    """Return the fields of /proc/PID/stat from the state on, or none if the process has exited."""
    # The program's name comes before the state, in parentheses, and may contain spaces.
    return read_proc_file(proc, pid, "stat").rpartition(")")[2].split()


def _is_running(stat: list[str]) -> bool:
    return bool(stat) and stat[_STAT_STATE] not in ENDED_STATES


def _filter_by_markers(
    pids: Iterable[int], markers: Collection[str], proc: Path
) -> Iterator[Process]:
    for pid in pids:
        cgroups = read_proc_file(proc, pid, "cgroup")
        if not any(marker in cgroups for marker in markers):
            continue

        stat = _read_stat(pid, proc)
        if _is_running(stat):
            match = POD_CGROUP_PATTERN.search(cgroups)
            pod_uid = match[1].replace("_", "-") if match else ""
            yield Process(pid, stat[_STAT_STATE], pod_uid)


def _read_child_lists(pid: int, proc: Path) -> list[int]:
    """Return the children of a process, which the kernel lists for each of its threads."""
    try:
        threads = all_pids(proc / f"{pid}/task")
    except OSError:  # The process has exited.
        return []

    children: list[int] = []
    for thread in threads:
        children += map(int, read_proc_file(proc, pid, f"task/{thread}/children").split())
    return children


def _scan_children_by_parent(proc: Path) -> dict[int, list[int]]:
    children_by_parent: dict[int, list[int]] = {}
    for pid in all_pids(proc):
        stat = _read_stat(pid, proc)
        if stat:
            children_by_parent.setdefault(int(stat[_STAT_PARENT]), []).append(pid)
    return children_by_parent


def _move_to_root_cgroup(pid: int) -> None:
    v1_root = CGROUPS / "cpu"
    root = v1_root if v1_root.is_dir() else CGROUPS
    with contextlib.suppress(OSError):  # The process may have exited.
        (root / "cgroup.procs").write_text(str(pid), encoding="ascii")
