"""The nodes: their first process, their control group, and programs that run in them but use no CPU of theirs."""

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

from .failure import Failed, Gone
from .processes import GROUPS, PROC, used_s

PODS = "kubelet.slice/kubelet-kubepods.slice"
KUBELET = "kubelet.slice/kubelet.service"
RUNTIME = "system.slice"
"""These are the cgroups of all pods, of the kubelet and of the container runtime, relative to a kind node's cgroup."""
KILLED = 137
"""Exit code after SIGKILL, which `timeout` sends when the time is up."""
CONTAINERS = Path("/var/lib/lab-engine/containers")
"""What the engine knows about each container, read-only (moby daemon/container/container.go, `config.v2.json`)."""
FULL_ID = re.compile(r"[0-9a-f]{64}")
CLUSTER_LABEL = "io.x-k8s.kind.cluster"
OURS = "cascade-lab"
"""Beginning of the names of the lab's clusters."""


@dataclass(frozen=True, slots=True)
class CpuCounters:
    """Holds the CPU counters of a node since it started.

    Args:
        used_s: counts the CPU seconds of the whole node.
        periods: counts the scheduling periods in which the node was runnable.
        throttled_periods: counts the periods in which its cap throttled it.
        pods_used_s: counts the part of `used_s` that its pods used. It is None until the kubelet has created the pods' cgroup.
        services_used_s: counts the CPU seconds of kubelet and runtime. It is None on kind, where a node runs nothing else but pods.
        uncapped_cores: gives the cores of an existing cluster's node that has no CPU cap, and so is never throttled.
    """

    used_s: float
    periods: int
    throttled_periods: int
    pods_used_s: float | None = None
    services_used_s: float | None = None
    uncapped_cores: float | None = None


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
def require_lab_node(container: str, containers: Path = CONTAINERS) -> None:
    """Check that a container is a node of the lab, by kind's label. One that the engine does not know passes: it has no processes to reach.

    Raises:
        Failed: it is somebody else's, or this is not the full id of a container.
    """
    if not FULL_ID.fullmatch(container):
        raise Failed(f"reach the container {container!r}", "this is not a full id")
    try:
        settings = json.loads((containers / container / "config.v2.json").read_text(encoding="utf-8"))
    except FileNotFoundError:
        return
    if not str((settings["Config"]["Labels"] or {}).get(CLUSTER_LABEL, "")).startswith(OURS):
        raise Failed(f"reach the container {container[:12]}", "it is not a node of the lab")


class Node:
    """One node, found by the full id of its container; cgroup v1 and v2.

    Raises:
        Gone: it is not running.
    """

    _pods = PODS

    def __init__(self, container: str, proc: Path = PROC, groups: Path = GROUPS) -> None:
        self._container = container
        self.pid = _first(container, proc)
        self._groups = proc / str(self.pid) / "cgroup"
        self.root = proc / str(self.pid) / "root"
        self.files = self.root
        """The files that its programs (`command`) see."""
        own = dict(line.split(":", 2)[1:] for line in self._groups.read_text(encoding="utf-8").splitlines())
        v1_path = next((path for names, path in own.items() if "cpu" in names.split(",")), None)
        self._v1 = v1_path is not None
        path = _cut(v1_path if v1_path is not None else own.get("", "/"), container)
        self._folder = (groups / "cpu" if self._v1 else groups) / path
        self._cpuset = groups / "cpuset" / path if self._v1 else self._folder
        self._usage = groups / "cpuacct" / path / "cpuacct.usage"

    def is_running(self) -> bool:
        """Is its first process still the same?"""
        try:
            return self._container in self._groups.read_text(encoding="utf-8")
        except OSError:
            return False

    def cpu(self) -> CpuCounters:
        pods_used_s = None
        with contextlib.suppress(Failed):
            pods_used_s = self._accounted_s(self._pods)  # before the whole, which must not be smaller
        stat = dict(line.split() for line in _read(self._folder / "cpu.stat").splitlines())
        used_s = self._accounted_s() if self._v1 else int(stat["usage_usec"]) / 1e6
        periods, throttled = (int(stat.get(name, 0)) for name in ("nr_periods", "nr_throttled"))
        return CpuCounters(used_s, periods, throttled, pods_used_s)

    def cpu_settings(self) -> CpuSettings:
        return CpuSettings(*self._cap(), self._effective_cpus(self._cpuset), self._effective_cpus(self._cpuset.parent))

    def write_cap(self, cap_cores: float, period_s: float) -> None:
        """Write the CPU quota and period to the node's cgroup. A cap of 0 removes the quota.

        Raises:
            OSError: the kernel refused the values, and the previous cap still applies.
        """
        period_us, quota_us = round(period_s * 1e6), round(cap_cores * period_s * 1e6)
        if cap_cores and quota_us <= 0:
            raise ValueError(f"a cap of {cap_cores:g} cores in {period_s:g} s leaves no CPU time")
        if not self._v1:
            (self._folder / "cpu.max").write_text(f"{quota_us or 'max'} {period_us}", encoding="ascii")
            return
        quota, period = self._folder / "cpu.cfs_quota_us", self._folder / "cpu.cfs_period_us"

        def write(*values: object) -> None:
            # The kernel checks each write against the caps of child cgroups, so the quota is lifted while the period changes.
            for file, value in zip((quota, period, quota), (-1, *values), strict=True):
                file.write_text(str(value), encoding="ascii")

        before = _read(period), _read(quota)
        try:
            write(period_us, quota_us or -1)
        except OSError:
            write(*before)
            raise

    def _cap(self) -> tuple[float, float]:
        """Return the cap in cores, or 0 without one, and its period in seconds."""
        names = ("cpu.cfs_quota_us", "cpu.cfs_period_us") if self._v1 else ("cpu.max",)
        quota, period = (value for name in names for value in _read(self._folder / name).split())
        return 0.0 if quota in ("max", "-1") else int(quota) / int(period), int(period) / 1e6

    def _effective_cpus(self, cgroup: Path) -> tuple[int, ...]:
        """Return the cores that a cgroup may use. Without the cpuset controller, a cgroup inherits them from an ancestor."""
        name = "cpuset.effective_cpus" if self._v1 else "cpuset.cpus.effective"
        folder = next((folder for folder in (cgroup, *cgroup.parents) if (folder / name).exists()), cgroup)
        spans = [span.split("-") for span in _read(folder / name).strip().split(",")]
        return tuple(core for span in spans for core in range(int(span[0]), int(span[-1]) + 1))

    def cgroup_used_s(self, group: str) -> float:
        """CPU seconds used by a control group within the node."""
        if self._v1 and not (self._usage.parent / group).is_dir():  # with cpu and cpuacct apart, systemd makes groups in the first only
            pids = [pid for file in (self._folder / group).rglob("cgroup.procs") for pid in _read(file).split()]
            return sum(used_s(int(pid)) for pid in pids)
        return self._accounted_s(group)

    def _accounted_s(self, group: str = "") -> float:
        """CPU seconds that the kernel has counted for a control group within the node, or for the node."""
        if self._v1:
            return int(_read(self._usage.parent / group / "cpuacct.usage")) / 1e9
        return int(dict(line.split() for line in _read(self._folder / group / "cpu.stat").splitlines())["usage_usec"]) / 1e6

    def weight(self, group: str) -> float:
        """CPU weight of a control group within the node, in systemd's CPUWeight units (default 100) on both cgroup versions."""
        weight = int(_read(self._folder / group / ("cpu.shares" if self._v1 else "cpu.weight")))
        return weight * 100 / 1024 if self._v1 else float(weight)

    def pin(self, number: int | None) -> None:
        """Run all its processes on one core, counted round the cores that containers may use; on all of them again for None."""
        cores = self._effective_cpus(self._cpuset.parent)
        wanted = ",".join(map(str, cores)) if number is None else str(cores[number % len(cores)])
        # On cgroup v1 each group has its own list, which must be within that of its parent at any time.
        for folder, _, _ in os.walk(self._cpuset, topdown=number is None) if self._v1 else ():
            with contextlib.suppress(OSError):  # its container has ended
                Path(folder, "cpuset.cpus").write_text(wanted, encoding="ascii")
        (self._cpuset / "cpuset.cpus").write_text(wanted, encoding="ascii")

    def charge(self, pid: int, group: str) -> None:
        """Let a process use the CPU share of a control group within the node."""
        folder = self._folder / group / "lab-load"  # on cgroup v2 a group with groups below it has no processes of its own
        folder.mkdir(exist_ok=True)
        (folder / "cgroup.procs").write_text(str(pid), encoding="ascii")

    def command(self, argv: Sequence[str]) -> list[str]:
        """The command that runs `argv` with the node's files, network, processes and host name."""
        return ["nsenter", f"--target={self.pid}", "--mount", "--uts", "--ipc", "--net", "--pid", "--", *argv]

    def run(self, argv: Sequence[str], timeout_s: float) -> tuple[int, str]:
        """Run a program in the node and wait until it ends; returns its exit code and combined output.

        Raises:
            Failed: it did not end in time; it was killed.
        """
        bounded = ["timeout", "-s", "KILL", f"{timeout_s:g}", *argv]
        ran = subprocess.run(self.command(bounded), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        if ran.returncode in (KILLED, -9):
            raise Failed(f"run {' '.join(argv)[:300]}", f"timed out after {timeout_s:g} s")
        return ran.returncode, ran.stdout.decode(errors="replace")


def thaw(container: str, freezer: Path = GROUPS / "freezer") -> int:
    """Thaw every frozen control group below a container, on cgroup v1; returns their number.

    runc freezes a group while it changes its devices. If runc is killed at that moment, the group stays frozen, and neither its processes
    nor its container can be killed. Cgroup v2 does not have this problem.
    """
    thawed = 0
    for folder, _, files in os.walk(freezer):  # unlike glob, it tolerates groups that vanish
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


def _first(container: str, proc: Path) -> int:
    """The container's first process. Those of the pods in a node are the first of their own container, one level deeper."""
    for name in sorted((name for name in os.listdir(proc) if name.isdigit()), key=int):  # noqa: PTH208  # a Path for each costs five times as much
        with contextlib.suppress(OSError):
            if container in (proc / name / "cgroup").read_text(encoding="utf-8"):
                status = (proc / name / "status").read_text(encoding="utf-8", errors="replace")
                pids = next(line.split()[1:] for line in status.splitlines() if line.startswith("NSpid:"))
                if len(pids) == 2 and pids[1] == "1":
                    return int(name)
    raise Gone(f"find the node {container[:12]}", "it is not running")


def _cut(path: str, container: str) -> str:
    """`path` without its leading slash, up to and including the container's name."""
    parts = path.strip("/").split("/")
    last = next((number for number, part in enumerate(parts) if container in part), len(parts) - 1)
    return "/".join(parts[: last + 1])


def _read(file: Path) -> str:
    try:
        return file.read_text(encoding="ascii")
    except OSError as error:
        raise Failed(f"read {file}", error.strerror or str(error)) from error
