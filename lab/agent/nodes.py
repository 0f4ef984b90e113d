"""Finds a kind node's init process and cgroup, and runs programs in the node without using its CPU."""

import contextlib
import errno
import json
import os
import re
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from .failure import CommandFailed, NodeGone
from .processes import CGROUPS, PROC, all_pids, cpu_used_s

PODS = "kubelet.slice/kubelet-kubepods.slice"
KUBELET = "kubeletd.slice"
RUNTIME = "system.slice"
"""These are the cgroups of all pods, of the kubelet and of the container runtime, relative to the cgroup of an app node on kind."""
PODS_SLICE = "kubelet.slice"
"""This parent of `PODS` has the pods' weight, because the kubelet writes its own weight to `PODS`."""
SIGKILL_EXIT_CODE = 137
"""A program has this exit code after SIGKILL, which `timeout` sends when the time is up."""
DOCKER_CONTAINERS_DIR = Path("/var/lib/lab-engine/containers")
"""The Docker daemon's state of each container is mounted here, read-only (moby daemon/container/container.go, `config.v2.json`)."""
CONTAINER_ID_PATTERN = re.compile(r"[0-9a-f]{64}")
FULL_PRESSURE_PATTERN = re.compile(r"^full .*total=(\d+)", re.MULTILINE)
CPUS_DIR = Path("/sys/devices/system/cpu")
CLUSTER_LABEL = "io.x-k8s.kind.cluster"
CLUSTER_PREFIX = "cascade-lab"


@dataclass(frozen=True, slots=True)
class CpuCounters:
    """Holds the CPU counters of a node since it started.

    Args:
        used_s: counts the CPU seconds of the whole node.
        periods: counts the scheduling periods in which the node was runnable.
        throttled_periods: counts the periods in which its cap throttled it.
        pods_used_s: counts the part of `cpu_used_s` that its pods used. It is None until the kubelet has created the pods' cgroup.
        services_used_s: counts the CPU seconds of kubelet and runtime. It is None on kind, where a node runs nothing else but pods.
    """

    used_s: float
    periods: int
    throttled_periods: int
    pods_used_s: float | None = None
    services_used_s: float | None = None


@dataclass(frozen=True, slots=True)
class CpuStalls:
    """Holds the times in which a node could not run its work, since it started.

    Args:
        stalled_s: counts the seconds in which it had runnable processes and none ran (PSI "full", Linux 5.13), or is None without PSI.
        throttled_s: counts the throttled seconds of each cgroup that has any. The node itself is ".".
    """

    stalled_s: float | None
    throttled_s: dict[str, float]


@dataclass(frozen=True, slots=True)
class CpuSettings:
    """Holds the CPU settings that the kernel applies to a node.

    Args:
        cap_cores: gives the CPU cap, or 0 without one.
        period_s: gives the period over which the cap is enforced.
        cpus: lists the cores that the node may run on (its effective cpuset).
        machine_cpus: lists the cores that containers may use.
    """

    cap_cores: float
    period_s: float
    cpus: tuple[int, ...]
    machine_cpus: tuple[int, ...]

    def __post_init__(self) -> None:
        for name in ("cpus", "machine_cpus"):  # JSON turns tuples into lists.
            object.__setattr__(self, name, tuple(getattr(self, name)))


@cache
def require_lab_node(container: str, containers: Path = DOCKER_CONTAINERS_DIR) -> None:
    """Check kind's label to make sure that a container is a node of the lab. An unknown container passes, as it has no processes.

    Raises:
        CommandFailed: the container is not a node of the lab, or the id is not a full container id.
    """
    if not CONTAINER_ID_PATTERN.fullmatch(container):
        raise CommandFailed(f"reach the container {container!r}", "this is not a full id")
    try:
        settings = json.loads((containers / container / "config.v2.json").read_text(encoding="utf-8"))
    except FileNotFoundError:
        return
    if not str((settings["Config"]["Labels"] or {}).get(CLUSTER_LABEL, "")).startswith(CLUSTER_PREFIX):
        raise CommandFailed(f"reach the container {container[:12]}", "it is not a node of the lab")


class Node:
    """Represents one node on cgroup v1 or v2, found by the full id of its container.

    Raises:
        NodeGone: the node is not running.
    """

    _pods = PODS

    def __init__(self, container: str, proc: Path = PROC, groups: Path = CGROUPS) -> None:
        self._container = container
        self.pid = _init_pid(container, proc)
        self._cgroup_file = proc / str(self.pid) / "cgroup"
        self.root = proc / str(self.pid) / "root"
        self.files = self.root
        """Programs that `command_in_node` starts see this folder as their root."""
        own = dict(line.split(":", 2)[1:] for line in self._cgroup_file.read_text(encoding="utf-8").splitlines())
        v1_path = next((path for names, path in own.items() if "cpu" in names.split(",")), None)
        self._v1 = v1_path is not None
        path = _container_cgroup(v1_path if v1_path is not None else own.get("", "/"), container)
        self._folder = (groups / "cpu" if self._v1 else groups) / path
        self._cpuset = groups / "cpuset" / path if self._v1 else self._folder
        self._usage = groups / "cpuacct" / path / "cpuacct.usage"
        self._pressure = (groups / "unified" if self._v1 else groups) / path / "cpu.pressure"

    def is_running(self) -> bool:
        """Return whether the node still has the same init process."""
        try:
            return self._container in self._cgroup_file.read_text(encoding="utf-8")
        except OSError:
            return False

    def cpu(self) -> CpuCounters:
        pods_used_s = None
        with contextlib.suppress(CommandFailed):
            pods_used_s = self._accounted_cpu_s(self._pods)  # Reading this first keeps it below the node's total.
        periods, throttled = self._read_periods("")
        return CpuCounters(self._accounted_cpu_s(), periods, throttled, pods_used_s)

    def cgroup_cpu(self, group: str) -> CpuCounters:
        """Return the counters of a cgroup within the node."""
        return CpuCounters(self.cgroup_used_s(group), *self._read_periods(group))

    def _read_periods(self, group: str) -> tuple[int, int]:
        stat = dict(line.split() for line in _read_cgroup_file(self._folder / group / "cpu.stat").splitlines())
        return int(stat.get("nr_periods", 0)), int(stat.get("nr_throttled", 0))

    def cpu_stalls(self) -> CpuStalls:
        """Return how long the node has had work without running any, and how long caps have throttled it and the cgroups in it."""
        stalled_s = None
        with contextlib.suppress(OSError):  # PSI may be off, and cgroup v1 has it only in a unified hierarchy.
            if full := FULL_PRESSURE_PATTERN.search(self._pressure.read_text(encoding="ascii")):
                stalled_s = int(full[1]) / 1e6
        throttled_s = {}
        for folder, _, _ in os.walk(self._folder):
            with contextlib.suppress(OSError):  # The container may have exited.
                stat = dict(line.split() for line in Path(folder, "cpu.stat").read_text(encoding="ascii").splitlines())
                if seconds := int(stat.get("throttled_time", 0)) / 1e9 + int(stat.get("throttled_usec", 0)) / 1e6:
                    throttled_s[os.path.relpath(folder, self._folder)] = seconds
        return CpuStalls(stalled_s, throttled_s)

    def cpu_settings(self, group: str = "") -> CpuSettings:
        """Return the node's cores, and the cap of the node or of a cgroup within it."""
        return CpuSettings(*self._read_cpu_cap(group), self._effective_cpus(self._cpuset), self._effective_cpus(self._cpuset.parent))

    def write_cap(self, cap_cores: float, period_s: float, group: str = "") -> None:
        """Write the CPU quota and period to the node's cgroup, or to one within it. A cap of 0 removes the quota.

        A cgroup within the node may save the unused quota of one period for a burst, if the kernel is at least 5.14.

        Raises:
            OSError: the kernel refused the values, and the previous cap still applies.
        """
        period_us, quota_us = round(period_s * 1e6), round(cap_cores * period_s * 1e6)
        if cap_cores and quota_us <= 0:
            raise ValueError(f"a cap of {cap_cores:g} cores in {period_s:g} s leaves no CPU time")
        burst = self._folder / group / ("cpu.cfs_burst_us" if self._v1 else "cpu.max.burst")
        may_burst = bool(group) and burst.exists()
        if may_burst:
            burst.write_text("0", encoding="ascii")  # The kernel refuses a quota below the burst.
        self._write_quota(quota_us, period_us, group)
        if may_burst:
            burst.write_text(str(quota_us), encoding="ascii")

    def _write_quota(self, quota_us: int, period_us: int, group: str) -> None:
        if not self._v1:
            (self._folder / group / "cpu.max").write_text(f"{quota_us or 'max'} {period_us}", encoding="ascii")
            return
        quota, period = self._folder / group / "cpu.cfs_quota_us", self._folder / group / "cpu.cfs_period_us"

        def write(*values: object) -> None:
            # The kernel checks each write against the caps of child cgroups, so the quota is lifted while the period changes.
            for file, value in zip((quota, period, quota), (-1, *values), strict=True):
                file.write_text(str(value), encoding="ascii")

        before = _read_cgroup_file(period), _read_cgroup_file(quota)
        try:
            write(period_us, quota_us or -1)
        except OSError:
            write(*before)
            raise

    def _read_cpu_cap(self, group: str = "") -> tuple[float, float]:
        """Return the cap in cores, or 0 without one, and its period in seconds."""
        names = ("cpu.cfs_quota_us", "cpu.cfs_period_us") if self._v1 else ("cpu.max",)
        quota, period = (value for name in names for value in _read_cgroup_file(self._folder / group / name).split())
        return 0.0 if quota in ("max", "-1") else int(quota) / int(period), int(period) / 1e6

    def _effective_cpus(self, cgroup: Path) -> tuple[int, ...]:
        """Return the cores that a cgroup may use. Without the cpuset controller, a cgroup inherits them from an ancestor."""
        name = "cpuset.effective_cpus" if self._v1 else "cpuset.cpus.effective"
        folder = next((folder for folder in (cgroup, *cgroup.parents) if (folder / name).exists()), cgroup)
        spans = [span.split("-") for span in _read_cgroup_file(folder / name).strip().split(",")]
        return tuple(core for span in spans for core in range(int(span[0]), int(span[-1]) + 1))

    def find_cgroups(self, names: Sequence[str]) -> dict[str, str]:
        """Return the path within the node of each cgroup whose own name contains one of `names`, such as a container's id."""
        folders = (Path(parent, child) for parent, children, _ in os.walk(self._folder) for child in children if "conmon" not in child)
        return {name: str(folder.relative_to(self._folder)) for folder in folders for name in names if name in folder.name}

    def cgroup_memory_bytes(self, group: str) -> int | None:
        """Return the anonymous memory of a cgroup within the node, or None if the kernel does not count it."""
        folder = Path(*("memory" if self._v1 and part == "cpu" else part for part in self._folder.parts), group)
        with contextlib.suppress(CommandFailed):
            return int(
                dict(line.split() for line in _read_cgroup_file(folder / "memory.stat").splitlines())["total_rss" if self._v1 else "anon"]
            )
        return None

    def cgroup_pids(self, group: str) -> list[int]:
        """Return the processes of a cgroup within the node. Raise `CommandFailed` if the cgroup is gone."""
        folder = self._folder / group
        return [
            int(pid) for file in (folder / "cgroup.procs", *folder.glob("*/**/cgroup.procs")) for pid in _read_cgroup_file(file).split()
        ]

    def cgroup_used_s(self, group: str) -> float:
        """Return the CPU seconds that a cgroup within the node has used."""
        if self._v1 and not (self._usage.parent / group).is_dir():  # systemd skips a separately mounted cpuacct.
            pids = [pid for file in (self._folder / group).rglob("cgroup.procs") for pid in _read_cgroup_file(file).split()]
            return sum(cpu_used_s(int(pid)) for pid in pids)
        return self._accounted_cpu_s(group)

    def _accounted_cpu_s(self, group: str = "") -> float:
        """Return the CPU seconds that the kernel has counted for a cgroup within the node, or for the whole node."""
        if self._v1:
            return int(_read_cgroup_file(self._usage.parent / group / "cpuacct.usage")) / 1e9
        return int(dict(line.split() for line in _read_cgroup_file(self._folder / group / "cpu.stat").splitlines())["usage_usec"]) / 1e6

    def cpu_weight(self, group: str) -> float:
        """Return the CPU weight of a cgroup within the node, in systemd's CPUWeight units (default 100) on both cgroup versions."""
        weight = int(_read_cgroup_file(self._folder / group / ("cpu.shares" if self._v1 else "cpu.weight")))
        return weight * 100 / 1024 if self._v1 else float(weight)

    def write_cpu_weight(self, group: str, weight: float) -> None:
        """Write the weight of a cgroup within the node, in the units of `cpu_weight`."""
        name, value = ("cpu.shares", weight * 1024 / 100) if self._v1 else ("cpu.weight", weight)
        (self._folder / group / name).write_text(str(round(value)), encoding="ascii")

    def pin(self, number: int | None, count: int = 1) -> None:
        """Pin the node to `count` of the containers' cores from this number on, or unpin it for None. The numbers wrap around."""
        cores = siblings_last(self._effective_cpus(self._cpuset.parent))
        chosen = cores if number is None else {cores[(number + offset) % len(cores)] for offset in range(count)}
        wanted = ",".join(map(str, sorted(chosen)))
        # On cgroup v1, each cgroup has its own cpuset, which must stay within its parent's at all times.
        for folder, _, _ in os.walk(self._cpuset, topdown=number is None) if self._v1 else ():
            with contextlib.suppress(OSError):  # The container may have exited.
                Path(folder, "cpuset.cpus").write_text(wanted, encoding="ascii")
        (self._cpuset / "cpuset.cpus").write_text(wanted, encoding="ascii")

    def move_to_cgroup(self, pid: int, group: str) -> None:
        """Move a process into a cgroup within the node, so that it uses that cgroup's CPU share and the node's cores."""
        leaves = [self._folder / group / "lab-load"]  # On cgroup v2, only a leaf cgroup can have processes.
        if self._v1 and (self._usage.parent / group).is_dir():  # Cgroup v1 can count the CPU time in a separate hierarchy.
            leaves.append(self._usage.parent / group / "lab-load")
        for leaf in leaves:
            leaf.mkdir(exist_ok=True)
        for cgroup in (*leaves, self._cpuset) if self._v1 else leaves:
            (cgroup / "cgroup.procs").write_text(str(pid), encoding="ascii")

    def command_in_node(self, argv: Sequence[str]) -> list[str]:
        """Return the command line that runs `argv` in the node's namespaces."""
        return ["nsenter", f"--target={self.pid}", "--mount", "--uts", "--ipc", "--net", "--pid", "--", *argv]

    def run(self, argv: Sequence[str], timeout_s: float) -> tuple[int, str]:
        """Run a program in the node, and return its exit code and combined output.

        Raises:
            CommandFailed: the program did not exit in time and was killed.
        """
        bounded = ["timeout", "-s", "KILL", f"{timeout_s:g}", *argv]
        result = subprocess.run(
            self.command_in_node(bounded), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False
        )
        if result.returncode in (SIGKILL_EXIT_CODE, -9):
            raise CommandFailed(f"run {' '.join(argv)[:300]}", f"timed out after {timeout_s:g} s")
        return result.returncode, result.stdout.decode(errors="replace")


def siblings_last(cpus: Sequence[int], cpus_dir: Path = CPUS_DIR) -> list[int]:
    """Return one CPU of each physical core, followed by their hyperthread siblings. Without a topology, each CPU counts as a core."""
    first_by_core: dict[str, int] = {}
    for cpu in cpus:
        file = cpus_dir / f"cpu{cpu}/topology/thread_siblings_list"
        first_by_core.setdefault(file.read_text(encoding="ascii") if file.exists() else str(cpu), cpu)
    return sorted(cpus, key=lambda cpu: cpu not in first_by_core.values())


def thaw_frozen_cgroups(container: str, freezer: Path = CGROUPS / "freezer") -> int:
    """Thaw every frozen cgroup below a container on cgroup v1, and return how many there were.

    runc freezes a group while it changes its devices. If runc is killed at that moment, the group stays frozen, and neither its processes
    nor its container can be killed. Cgroup v2 does not have this problem.
    """
    thawed = 0
    for folder, _, files in os.walk(freezer):  # Unlike glob, this tolerates cgroups that vanish.
        if container not in folder or "freezer.state" not in files:
            continue
        state = Path(folder) / "freezer.state"
        try:
            if state.read_text(encoding="ascii").strip() != "THAWED":
                state.write_text("THAWED", encoding="ascii")
                thawed += 1
        except OSError as gone:
            if gone.errno not in {errno.ENOENT, errno.ENODEV}:
                raise
    return thawed


def _init_pid(container: str, proc: Path) -> int:
    """Return the container's init process. The init processes of the node's pods are one pid namespace deeper."""
    for name in map(str, sorted(all_pids(proc))):
        with contextlib.suppress(OSError):
            if container in (proc / name / "cgroup").read_text(encoding="utf-8"):
                status = (proc / name / "status").read_text(encoding="utf-8", errors="replace")
                pids = next(line.split()[1:] for line in status.splitlines() if line.startswith("NSpid:"))
                if len(pids) == 2 and pids[1] == "1":
                    return int(name)
    raise NodeGone(f"find the node {container[:12]}", "it is not running")


def _container_cgroup(path: str, container: str) -> str:
    """Return `path` without its leading slash, up to and including the container's own cgroup."""
    parts = path.strip("/").split("/")
    last = next((number for number, part in enumerate(parts) if container in part), len(parts) - 1)
    return "/".join(parts[: last + 1])


def _read_cgroup_file(file: Path) -> str:
    try:
        return file.read_text(encoding="ascii")
    except OSError as error:
        raise CommandFailed(f"read {file}", error.strerror or str(error)) from error
