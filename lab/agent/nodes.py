"""Gives the agent access to one kind node: its cgroups, its files and its namespaces.

A kind node is a container, so the agent can do all that from outside, without using the node's CPU.
That matters because the lab starves nodes with a *cap*, which is a CPU quota on the node's cgroup.
Cgroup v1 has one hierarchy for each controller and other file names than v2; `Node` hides that.
"""

import contextlib
import errno
import json
import os
import re
import signal
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT

from .failure import CommandFailed, NodeGone
from .processes import CGROUPS, PROC, all_pids, cpu_used_s

# These are the cgroups of all pods, of the kubelet and of the container runtime in an app node.
PODS = "kubelet.slice/kubelet-kubepods.slice"
KUBELET = "kubeletd.slice"
RUNTIME = "system.slice"
PODS_SLICE = "kubelet.slice"
"""This parent of `PODS` has the pods' weight, since the kubelet writes its own weight to `PODS`."""

POD_LOGS_DIR = "var/log/pods"
"""In this folder of a node, each pod has a log folder with the name NAMESPACE_NAME_UID."""
CPUS_DIR = Path("/sys/devices/system/cpu")
DOCKER_CONTAINERS_DIR = Path("/var/lib/lab-engine/containers")
"""The Docker daemon's state of each container is mounted here, read-only. The source of its format
is daemon/container/container.go in moby."""

CLUSTER_LABEL = "io.x-k8s.kind.cluster"
CLUSTER_PREFIX = "cascade-lab"
CONTAINER_ID_PATTERN = re.compile(r"[0-9a-f]{64}")
FULL_PRESSURE_PATTERN = re.compile(r"^full .*total=(\d+)", re.MULTILINE)
SIGKILL_EXIT_CODE = 137
"""A program has this exit code after SIGKILL, which `timeout` sends when the time is up."""


@dataclass(frozen=True, slots=True)
class CpuCounters:
    """Holds the CPU counters of a node since it started.

    Args:
        used_s: counts the CPU seconds of the whole node.
        periods: counts the scheduling periods in which the node was runnable.
        throttled_periods: counts the periods in which its cap throttled it.
        pods_used_s: counts the part of `used_s` that its pods used. It is None until the kubelet
            has created the pods' cgroup.
        services_used_s: counts the CPU seconds of kubelet and runtime. It is None on kind, where a
            node runs nothing else but pods.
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
        stalled_s: counts the seconds in which the node had runnable processes and none ran (PSI
            "full", Linux 5.13). It is None without PSI.
        throttled_s: counts the throttled seconds of each cgroup that has any. The node is ".".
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
        # The client builds this record from JSON, which has turned the tuples into lists.
        object.__setattr__(self, "cpus", tuple(self.cpus))
        object.__setattr__(self, "machine_cpus", tuple(self.machine_cpus))


@cache
def require_lab_node(container: str, containers: Path = DOCKER_CONTAINERS_DIR) -> None:
    """Check kind's label to make sure that a container is a node of the lab.

    Raises:
        CommandFailed: the container is not a node of the lab, or the id is not a full one.
    """
    if not CONTAINER_ID_PATTERN.fullmatch(container):
        raise CommandFailed(f"reach the container {container!r}", "this is not a full id")

    try:
        text = (containers / container / "config.v2.json").read_text(encoding="utf-8")
    except FileNotFoundError:
        return  # An unknown container has no processes that a command could harm.

    labels = json.loads(text)["Config"]["Labels"] or {}
    cluster = str(labels.get(CLUSTER_LABEL, ""))
    if not cluster.startswith(CLUSTER_PREFIX):
        raise CommandFailed(f"reach the container {container[:12]}", "it is not a node of the lab")


class Node:
    """Represents one node on cgroup v1 or v2, found by the full id of its container.

    In the methods, `group` is the path of a cgroup within the node, and "" is the whole node.

    Attributes:
        pid: is the node's init process.
        root: is the root of the node's file system.
        program_root: is the folder that the programs of `command_in_node` see as their root.

    Raises:
        NodeGone: the node is not running.
    """

    _pods_group = PODS

    def __init__(self, container: str, proc: Path = PROC, groups: Path = CGROUPS) -> None:
        self._container = container
        self.pid = _find_init_pid(container, proc)
        self.root = proc / str(self.pid) / "root"
        self.program_root = self.root
        self._init_cgroups_file = proc / str(self.pid) / "cgroup"

        # Each line is ID:CONTROLLERS:PATH. The line of cgroup v2 names no controllers.
        lines = self._init_cgroups_file.read_text(encoding="utf-8").splitlines()
        paths = dict(line.split(":", 2)[1:] for line in lines)
        v1_paths = [path for names, path in paths.items() if "cpu" in names.split(",")]
        self._is_v1 = bool(v1_paths)

        if self._is_v1:
            path = _container_cgroup(v1_paths[0], container)
            self._cpu_folder = groups / "cpu" / path
            self._cpuset_folder = groups / "cpuset" / path
            self._pressure_file = groups / "unified" / path / "cpu.pressure"
        else:
            path = _container_cgroup(paths.get("", "/"), container)
            self._cpu_folder = groups / path
            self._cpuset_folder = groups / path
            self._pressure_file = groups / path / "cpu.pressure"
        self._v1_cpuacct_folder = groups / "cpuacct" / path

    def is_running(self) -> bool:
        """Return whether the node still has the same init process."""
        try:
            return self._container in self._init_cgroups_file.read_text(encoding="utf-8")
        except OSError:
            return False

    # Measuring

    def cpu(self) -> CpuCounters:
        # Reading the pods' time first keeps it below the node's total.
        try:
            pods_used_s = self._accounted_cpu_s(self._pods_group)
        except CommandFailed:
            pods_used_s = None

        periods, throttled_periods = self._count_periods()
        return CpuCounters(self._accounted_cpu_s(), periods, throttled_periods, pods_used_s)

    def cgroup_cpu(self, group: str) -> CpuCounters:
        used_s = self.cgroup_used_s(group)
        periods, throttled_periods = self._count_periods(group)
        return CpuCounters(used_s, periods, throttled_periods)

    def cgroup_used_s(self, group: str) -> float:
        if self._is_v1 and not (self._v1_cpuacct_folder / group).is_dir():
            # systemd skips a separately mounted cpuacct, so only the processes have counters.
            pids = _read_pids((self._cpu_folder / group).rglob("cgroup.procs"))
            return sum(cpu_used_s(pid) for pid in pids)
        return self._accounted_cpu_s(group)

    def cpu_stalls(self) -> CpuStalls:
        return CpuStalls(self._stalled_s(), self._throttled_s_by_group())

    def cgroup_memory_bytes(self, group: str) -> int | None:
        """Return the anonymous memory of a cgroup, or None if the kernel does not count it."""
        if self._is_v1:
            # The memory controller has the same path in a hierarchy of its own.
            parts = ["memory" if part == "cpu" else part for part in self._cpu_folder.parts]
            folder = Path(*parts, group)
            counter = "total_rss"
        else:
            folder = self._cpu_folder / group
            counter = "anon"

        try:
            return int(_read_counters(folder / "memory.stat")[counter])
        except CommandFailed:
            return None

    def cgroup_pids(self, group: str) -> list[int]:
        """Return the processes in and below a cgroup. Raise `CommandFailed` if it is gone."""
        folder = self._cpu_folder / group
        return _read_pids([folder / "cgroup.procs", *folder.glob("*/**/cgroup.procs")])

    def find_cgroups(self, names: Sequence[str]) -> dict[str, str]:
        """Map each name, such as a container's id, to the cgroup whose own name contains it."""
        groups = {}
        for parent, children, _ in os.walk(self._cpu_folder):
            for child in children:
                if "conmon" in child:  # CRI-O's monitor has a cgroup with the container's id too.
                    continue
                for name in names:
                    if name in child:
                        groups[name] = str(Path(parent, child).relative_to(self._cpu_folder))
        return groups

    def _accounted_cpu_s(self, group: str = "") -> float:
        """Return the CPU seconds that the kernel has counted for a cgroup."""
        if self._is_v1:
            return int(_read_cgroup_file(self._v1_cpuacct_folder / group / "cpuacct.usage")) / 1e9
        return int(_read_counters(self._cpu_folder / group / "cpu.stat")["usage_usec"]) / 1e6

    def _count_periods(self, group: str = "") -> tuple[int, int]:
        """Count all scheduling periods, and the throttled ones."""
        counters = _read_counters(self._cpu_folder / group / "cpu.stat")
        return int(counters.get("nr_periods", 0)), int(counters.get("nr_throttled", 0))

    def _stalled_s(self) -> float | None:
        try:
            pressure = self._pressure_file.read_text(encoding="ascii")
        except OSError:  # PSI may be off, and cgroup v1 has it only in a unified hierarchy.
            return None

        match = FULL_PRESSURE_PATTERN.search(pressure)
        return int(match[1]) / 1e6 if match else None

    def _throttled_s_by_group(self) -> dict[str, float]:
        seconds_by_group = {}
        for folder, _, _ in os.walk(self._cpu_folder):
            try:
                counters = _read_counters(Path(folder, "cpu.stat"))
            except CommandFailed:  # The container may have exited.
                continue

            v1_seconds = int(counters.get("throttled_time", 0)) / 1e9
            v2_seconds = int(counters.get("throttled_usec", 0)) / 1e6
            seconds = v1_seconds + v2_seconds
            if seconds:
                seconds_by_group[os.path.relpath(folder, self._cpu_folder)] = seconds
        return seconds_by_group

    # Reading and changing the caps, weights and cores

    def cpu_settings(self, group: str = "") -> CpuSettings:
        """Return the node's cores, and the cap of the node or of a cgroup within it."""
        cap_cores, period_s = self._read_cap(group)
        cpus = self._effective_cpus(self._cpuset_folder)
        machine_cpus = self._effective_cpus(self._cpuset_folder.parent)
        return CpuSettings(cap_cores, period_s, cpus, machine_cpus)

    def write_cap(self, cap_cores: float, period_s: float, group: str = "") -> None:
        """Cap the node, or a cgroup within it. A cap of 0 removes the quota.

        A cgroup within the node may save the unused quota of one period for a burst, if the kernel
        is at least 5.14.

        Raises:
            OSError: the kernel refused the values, and the previous cap still applies.
        """
        period_us = round(period_s * 1e6)
        quota_us = round(cap_cores * period_s * 1e6)
        if cap_cores and quota_us <= 0:
            raise ValueError(f"a cap of {cap_cores:g} cores in {period_s:g} s leaves no CPU time")

        folder = self._cpu_folder / group
        burst_file = folder / ("cpu.cfs_burst_us" if self._is_v1 else "cpu.max.burst")
        may_burst = bool(group) and burst_file.exists()
        if may_burst:
            _write_cgroup_file(burst_file, 0)  # The kernel refuses a quota below the burst.

        if self._is_v1:
            _write_v1_quota(folder, quota_us, period_us)
        else:
            quota = quota_us or "max"
            _write_cgroup_file(folder / "cpu.max", f"{quota} {period_us}")

        if may_burst:
            _write_cgroup_file(burst_file, quota_us)

    def cpu_weight(self, group: str) -> float:
        """Return the CPU weight of a cgroup in systemd's CPUWeight units, whose default is 100."""
        folder = self._cpu_folder / group
        if self._is_v1:  # There, the default is 1024 shares.
            return int(_read_cgroup_file(folder / "cpu.shares")) * 100 / 1024
        return float(int(_read_cgroup_file(folder / "cpu.weight")))

    def write_cpu_weight(self, group: str, weight: float) -> None:
        """Write the CPU weight of a cgroup, in the units of `cpu_weight`."""
        folder = self._cpu_folder / group
        if self._is_v1:
            _write_cgroup_file(folder / "cpu.shares", round(weight * 1024 / 100))
        else:
            _write_cgroup_file(folder / "cpu.weight", round(weight))

    def pin(self, first: int | None, count: int = 1) -> None:
        """Let the node run only on `count` of the cores that containers may use.

        Args:
            first: is an index into those cores, in the order of `siblings_last`. None unpins.
            count: cores are taken from that index on. The indexes wrap around.
        """
        cores = siblings_last(self._effective_cpus(self._cpuset_folder.parent))
        if first is not None:
            cores = list({cores[(first + offset) % len(cores)] for offset in range(count)})
        cpuset = ",".join(map(str, sorted(cores)))

        if self._is_v1:
            # Each cgroup has its own cpuset, which must stay within its parent's at all times. So
            # parents grow before their children, and shrink after them.
            for folder, _, _ in os.walk(self._cpuset_folder, topdown=first is None):
                with contextlib.suppress(OSError):  # The container may have exited.
                    _write_cgroup_file(Path(folder, "cpuset.cpus"), cpuset)
        _write_cgroup_file(self._cpuset_folder / "cpuset.cpus", cpuset)

    def _read_cap(self, group: str = "") -> tuple[float, float]:
        """Return the cap in cores, or 0 without one, and its period in seconds."""
        folder = self._cpu_folder / group
        if self._is_v1:
            quota_us = _read_cgroup_file(folder / "cpu.cfs_quota_us").strip()
            period_us = _read_cgroup_file(folder / "cpu.cfs_period_us").strip()
        else:
            quota_us, period_us = _read_cgroup_file(folder / "cpu.max").split()

        is_capped = quota_us not in ("max", "-1")
        cap_cores = int(quota_us) / int(period_us) if is_capped else 0.0
        return cap_cores, int(period_us) / 1e6

    def _effective_cpus(self, cgroup: Path) -> tuple[int, ...]:
        name = "cpuset.effective_cpus" if self._is_v1 else "cpuset.cpus.effective"

        # Without the cpuset controller, a cgroup inherits the cores of an ancestor.
        file = cgroup / name
        for folder in (cgroup, *cgroup.parents):
            if (folder / name).exists():
                file = folder / name
                break
        return parse_cpu_list(_read_cgroup_file(file))

    # Running programs in the node

    def move_to_cgroup(self, pid: int, group: str) -> None:
        """Move a process into a cgroup, so that it uses that cgroup's CPU and the node's cores."""
        # On cgroup v2, only a leaf cgroup can have processes.
        leaves = [self._cpu_folder / group / "lab-load"]
        # Cgroup v1 can count the CPU time in a separate hierarchy.
        if self._is_v1 and (self._v1_cpuacct_folder / group).is_dir():
            leaves.append(self._v1_cpuacct_folder / group / "lab-load")

        for leaf in leaves:
            leaf.mkdir(exist_ok=True)
        for leaf in leaves:
            _write_cgroup_file(leaf / "cgroup.procs", pid)
        if self._is_v1:
            _write_cgroup_file(self._cpuset_folder / "cgroup.procs", pid)

    def command_in_node(self, argv: Sequence[str]) -> list[str]:
        """Return the command line that runs `argv` in the node's namespaces, outside its cap."""
        namespaces = ["--mount", "--uts", "--ipc", "--net", "--pid"]
        return ["nsenter", f"--target={self.pid}", *namespaces, "--", *argv]

    def run(self, argv: Sequence[str], timeout_s: float) -> tuple[int, str]:
        """Run a program in the node, and return its exit code and its combined output.

        Raises:
            CommandFailed: the program did not exit in time, and was killed.
        """
        command = self.command_in_node(["timeout", "-s", "KILL", f"{timeout_s:g}", *argv])
        result = subprocess.run(command, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT, check=False)

        if result.returncode in (SIGKILL_EXIT_CODE, -signal.SIGKILL):
            command_line = " ".join(argv)[:300]
            raise CommandFailed(f"run {command_line}", f"timed out after {timeout_s:g} s")
        return result.returncode, result.stdout.decode(errors="replace")


def siblings_last(cpus: Sequence[int], cpus_dir: Path = CPUS_DIR) -> list[int]:
    """Return one CPU of each physical core, followed by their hyperthread siblings.

    If the machine shows no topology, each CPU counts as a core.
    """
    first_cpu_by_core: dict[str, int] = {}
    for cpu in cpus:
        siblings_file = cpus_dir / f"cpu{cpu}/topology/thread_siblings_list"
        core = siblings_file.read_text(encoding="ascii") if siblings_file.exists() else str(cpu)
        first_cpu_by_core.setdefault(core, cpu)

    first_cpus = first_cpu_by_core.values()
    return sorted(cpus, key=lambda cpu: cpu not in first_cpus)


def thaw_frozen_cgroups(container: str, freezer: Path = CGROUPS / "freezer") -> int:
    """Thaw every frozen cgroup below a container on cgroup v1, and return how many there were.

    runc freezes a cgroup while it changes its devices. If runc is killed at that moment, the cgroup
    stays frozen, and neither its processes nor its container can be killed. Cgroup v2 does not have
    this problem.
    """
    thawed = 0
    for folder, _, files in os.walk(freezer):  # Unlike glob, this tolerates cgroups that vanish.
        if container not in folder or "freezer.state" not in files:
            continue

        state_file = Path(folder, "freezer.state")
        try:
            if state_file.read_text(encoding="ascii").strip() != "THAWED":
                _write_cgroup_file(state_file, "THAWED")
                thawed += 1
        except OSError as error:
            has_vanished = error.errno in {errno.ENOENT, errno.ENODEV}
            if not has_vanished:
                raise
    return thawed


def _find_init_pid(container: str, proc: Path) -> int:
    for pid in sorted(all_pids(proc)):
        with contextlib.suppress(OSError):  # The process may have exited.
            if _is_init_of(container, proc / str(pid)):
                return pid
    raise NodeGone(f"find the node {container[:12]}", "it is not running")


def _is_init_of(container: str, process_folder: Path) -> bool:
    if container not in (process_folder / "cgroup").read_text(encoding="utf-8"):
        return False

    # NSpid has the pid in each namespace, from the machine's inwards. The init processes of the
    # node's pods are one namespace deeper.
    status = (process_folder / "status").read_text(encoding="utf-8", errors="replace")
    line = next(line for line in status.splitlines() if line.startswith("NSpid:"))
    pids = line.split()[1:]
    return len(pids) == 2 and pids[1] == "1"


def _container_cgroup(path: str, container: str) -> str:
    """Cut a cgroup's path after the container: "/docker/ID/init.scope" becomes "docker/ID"."""
    parts = path.strip("/").split("/")
    for depth, part in enumerate(parts, start=1):
        if container in part:
            return "/".join(parts[:depth])
    return "/".join(parts)


def _write_v1_quota(folder: Path, quota_us: int, period_us: int) -> None:
    """Write the quota and the period, or restore both if the kernel refuses one."""
    quota_file = folder / "cpu.cfs_quota_us"
    period_file = folder / "cpu.cfs_period_us"
    no_quota = -1

    def write(quota: int | str, period: int | str) -> None:
        # The kernel checks each write against the caps of child cgroups, so the quota is lifted
        # while the period changes.
        _write_cgroup_file(quota_file, no_quota)
        _write_cgroup_file(period_file, period)
        _write_cgroup_file(quota_file, quota)

    previous_period = _read_cgroup_file(period_file)
    previous_quota = _read_cgroup_file(quota_file)
    try:
        write(quota_us or no_quota, period_us)
    except OSError:
        write(previous_quota, previous_period)
        raise


def parse_cpu_list(text: str) -> tuple[int, ...]:
    """Return (0, 1, 2, 5) for "0-2,5"."""
    cpus: list[int] = []
    for span in text.strip().split(","):
        bounds = span.split("-")
        cpus += range(int(bounds[0]), int(bounds[-1]) + 1)
    return tuple(cpus)


def _read_pids(files: Iterable[Path]) -> list[int]:
    return [int(pid) for file in files for pid in _read_cgroup_file(file).split()]


def _read_counters(file: Path) -> dict[str, str]:
    """Read a file such as cpu.stat, which has a name and a value in each line."""
    return dict(line.split() for line in _read_cgroup_file(file).splitlines())


def _read_cgroup_file(file: Path) -> str:
    try:
        return file.read_text(encoding="ascii")
    except OSError as error:
        raise CommandFailed(f"read {file}", error.strerror or str(error)) from error


def _write_cgroup_file(file: Path, value: int | str) -> None:
    file.write_text(str(value), encoding="ascii")
