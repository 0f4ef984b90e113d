"""Checks this machine before anything starts, and says how to fix each problem.

`read_host` collects the facts in a `Host`, and `check_host` turns them into the findings that
`lab doctor` prints and that `lab up` acts on. `check_host` reads nothing itself, so each finding
can be tested. If the engine (the Docker daemon) runs elsewhere, such as in a virtual machine, its
cores and memory count instead of this machine's.
"""

import math
import os
import platform
import resource
import shutil
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Literal

from lab.adapters import packages, shell
from lab.adapters.capabilities import CAPABILITY_NAMES, missing_capabilities, usable_cores
from lab.adapters.engine_address import address
from lab.adapters.engine_products import (
    OTHER_ENGINE,
    SYSTEM_DAEMON,
    EngineProduct,
    find_product,
    system_daemon,
)
from lab.adapters.forwarder import is_port_free
from lab.adapters.packages import Distribution
from lab.clusters.kind import kernel, memory
from lab.clusters.kind.disks import EngineDisk, nearest_existing_path, read_engine_disks
from lab.clusters.kind.engine import KERNEL_LOG, has_kernel_log
from lab.clusters.kind.obstacles import Obstacle, is_remote
from lab.clusters.kind.power import PowerSaving, find_power_saving
from lab.core import paths
from lab.core.endpoints import DEFAULT_ENDPOINTS, TUNNELED_CONSUL_PORT
from lab.core.errors import Command, Refused, edit_message, join_messages
from lab.experiments.experiment import Experiment
from lab.faults.slow_network import KERNEL_OPTION

GIB = memory.GIB
CORES_NEEDED = 2

OPEN_FILES_NEEDED = 8192
"""containerd and the kubelet open under 2,000 files each. Containers inherit dockerd's limit."""

REQUIRED_PORTS = (16443, *sorted(DEFAULT_ENDPOINTS.services))
"""kind-config.yaml publishes these ports on the host: the API server's, and the services'."""

REQUIRED_CONTROLLERS = {
    "cpu": ("CpuCfsQuota", "CPUShares"),
    "cpuset": ("CPUSet",),
    "memory": ("MemoryLimit",),
    "pids": ("PidsLimit",),
}
"""The nodes need these cgroup controllers. Without one, its fields of `docker info` are false."""

CONFLICT_ADVICE = {
    "container": Command("docker rm {name}"),
    "network": Command("docker network rm {name}"),
    "volume": Command("docker volume rm {name}"),
    "route": "end the VPN, proxy or network with the route {name}",
}
"""How to remove each kind of foreign object that is in the lab's way."""

Level = Literal["ok", "warn", "missing"]
"""A "missing" stops `lab up`. A "warn" is only reported, or is something that `lab up` fixes."""


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """Holds one line of `lab doctor`: what was checked, its level, what was seen, and the fix."""

    subject: str
    level: Level
    saw: str
    fix: str = ""


@dataclass(frozen=True, slots=True)
class Host:
    """Holds what `read_host` found. Sizes are in bytes, and a fact that is not known yet is None.

    Args:
        disk_free: the free space at the lab's cache.
        cgroup: "v1" or "v2", or "" if no engine is running.
        has_kernel_log: whether the nodes get /dev/kmsg.
        engine: the engine's version, "installed" if it is not running, or "" if there is none.
        obstacle: why the lab can neither use the selected engine nor start its own.
        conflicts: foreign objects that are in the lab's way, such as "network NAME".
        images_made: whether the cache has all images.
        disk_to_pull: the space for the cluster and the missing images, if these are pulled.
        disk_to_build: the same, if the images are built.
        disk_for_nodes: the cluster's part of those two figures.
        product: what provides the engine, such as Docker Desktop. It decides which advice fits.
    """

    root: bool
    distribution: Distribution
    cores: int
    memory: int
    disk_free: int
    cgroup: str
    controllers_missing: tuple[str, ...]
    has_kernel_log: bool | None
    capabilities_withheld: tuple[int, ...]
    open_files: int
    engine: str
    engine_address: str
    engine_is_elsewhere: bool
    obstacle: Obstacle | None
    conflicts: tuple[str, ...]
    lab_is_up: bool
    ports_taken: tuple[int, ...]
    tools_missing: tuple[str, ...]
    kubectl_missing: bool
    images_made: bool
    disk_to_pull: int
    disk_to_build: int
    has_netfilter_queue: bool | None = None
    disk_for_nodes: int = 0
    engine_disks: tuple[EngineDisk, ...] = ()
    is_cache_writable: bool = True
    is_mac: bool = False
    product: EngineProduct = SYSTEM_DAEMON
    power_saving: PowerSaving | None = None

    @property
    def engine_answers(self) -> bool:
        """Return whether an engine is running."""
        return self.engine not in ("", "installed")

    def has_disk_for(self, needed_bytes: int) -> bool:
        """Return whether the cache and the engine have room for a start that needs this much."""
        if self.disk_free < needed_bytes:
            return False
        return all(
            disk.free_bytes >= self.needed_on(disk, needed_bytes) for disk in self.engine_disks
        )

    def needed_on(self, disk: EngineDisk, needed_bytes: int) -> int:
        """Return the part of a start's disk space that this disk of the engine must have."""
        return needed_bytes if disk.has_nodes else needed_bytes - self.disk_for_nodes


def read_host(
    engine_info: Mapping[str, Any],
    obstacle: Obstacle | None,
    *,
    conflicts: Sequence[str],
    lab_is_up: bool,
    tools_missing: Sequence[str],
    images_made: bool,
    disk: tuple[int, int, int],
) -> Host:
    """Read the state of the machine without changing it, and add what the caller knows.

    `engine_info` is the engine's `docker info`, or empty if none is running. The other arguments
    become fields of the `Host`.
    """
    disk_to_pull, disk_to_build, disk_for_nodes = disk
    cache_folder = nearest_existing_path(paths.cache())
    engine_is_elsewhere = is_remote(engine_info)
    cgroup_version = engine_info.get("CgroupVersion")

    # This kernel's configuration says nothing about an engine with another kernel.
    shares_kernel = engine_info.get("KernelVersion") in (None, platform.release())
    # A virtual machine on this computer runs at this CPU's clock too.
    shares_cpu = address().host.startswith("unix://")

    return Host(
        root=os.geteuid() == 0,
        distribution=packages.host_distribution(),
        cores=engine_info.get("NCPU") or usable_cores(),
        memory=_memory_bytes(engine_info),
        disk_free=shutil.disk_usage(cache_folder).free,
        cgroup=f"v{cgroup_version}" if cgroup_version else "",
        controllers_missing=_missing_controllers(engine_info),
        has_kernel_log=lab_is_up or _nodes_would_get_kernel_log(engine_info, obstacle),
        capabilities_withheld=() if engine_is_elsewhere else tuple(missing_capabilities()),
        open_files=_open_files_hard_limit(),
        engine=_engine_state(engine_info, tools_missing),
        engine_address=address().description,
        engine_is_elsewhere=engine_is_elsewhere,
        obstacle=obstacle,
        conflicts=tuple(conflicts),
        lab_is_up=lab_is_up,
        ports_taken=() if lab_is_up else _taken_ports(_ports_needed(engine_info)),
        tools_missing=tuple(tools_missing),
        kubectl_missing=_kubectl_missing(engine_info),
        images_made=images_made,
        disk_to_pull=disk_to_pull,
        disk_to_build=disk_to_build,
        has_netfilter_queue=kernel.has_netfilter_queue() if shares_kernel else None,
        disk_for_nodes=disk_for_nodes,
        engine_disks=read_engine_disks(engine_info),
        is_cache_writable=os.access(cache_folder, os.W_OK),
        is_mac=sys.platform == "darwin",
        product=_product_of(engine_info),
        power_saving=find_power_saving() if shares_cpu else None,
    )


def check_host(host: Host, *, light: bool = False) -> list[Diagnosis]:
    """Return the findings for a host, in the order in which they are shown.

    With `light`, the host only has to run shipper tests.
    """
    return [
        _check_cores(host),
        *_check_power_mode(host),
        _check_start_memory(host, light=light),
        _check_cache_disk(host),
        *_check_engine_disks(host),
        _check_engine(host),
        _check_tools(host),
        *_check_kubectl(host),
        _check_cgroup(host),
        _check_kernel_log(host),
        _check_netfilter_queue(host),
        _check_capabilities(host),
        _check_open_files(host),
        _check_ports(host),
        _check_conflicts(host),
    ]


def require_free_ports(ports: Sequence[int], wanted: str) -> None:
    """Check that these ports are free for the action `wanted`, such as "create the clusters".

    Raises:
        Refused: a port is in use.
    """
    taken = _taken_ports(ports)
    if taken:
        finding = _taken_ports_finding(taken, is_mac=sys.platform == "darwin")
        raise Refused(wanted, finding.saw, finding.fix)


def require_memory(experiment: Experiment, engine_info: Mapping[str, Any]) -> None:
    """Check the memory of the engine's machine, or of this one if no engine is running.

    Raises:
        Refused: the machine has too little memory for the experiment.
    """
    needed_bytes = memory.needed_bytes_for(experiment)
    finding = _check_memory(_memory_bytes(engine_info), needed_bytes, _product_of(engine_info))
    if finding.level == "missing":
        raise Refused(
            f"run {experiment.name} with {experiment.workload.pods} pods",
            f"memory: {finding.saw}",
            f"run fewer pods with --set workload.pods=N, or {finding.fix}",
        )


def install_advice(host: Host, programs: Sequence[str]) -> str:
    """Return the command that installs these programs, or else a sentence that names them."""
    if host.is_mac:
        formulas = ["maven" if program == "mvn" else program for program in programs]
        return Command(f"brew install {' '.join(formulas)}")

    advice = packages.install_command(programs, host.distribution)
    return Command(f"sudo {advice}") if host.distribution.install else advice


# Reading the machine


def _memory_bytes(engine_info: Mapping[str, Any]) -> int:
    if engine_info.get("MemTotal"):
        return int(engine_info["MemTotal"])
    return os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")


def _missing_controllers(engine_info: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the required cgroup controllers that the engine reports as missing on its machine."""
    missing = []
    for controller, fields in REQUIRED_CONTROLLERS.items():
        if any(engine_info.get(field) is False for field in fields):
            missing.append(controller)
    return tuple(missing)


def _nodes_would_get_kernel_log(
    engine_info: Mapping[str, Any], obstacle: Obstacle | None
) -> bool | None:
    if not engine_info or obstacle:
        return None  # There is no usable engine to ask.
    return has_kernel_log(engine_info)


def _open_files_hard_limit() -> int:
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    is_unlimited = hard_limit < 0
    return 2**31 if is_unlimited else hard_limit


def _engine_state(engine_info: Mapping[str, Any], tools_missing: Sequence[str]) -> str:
    """Return the value of `Host.engine`."""
    if engine_info.get("ServerVersion"):
        return str(engine_info["ServerVersion"])
    return "" if "dockerd" in tools_missing else "installed"


def _ports_needed(engine_info: Mapping[str, Any]) -> tuple[int, ...]:
    if is_remote(engine_info):
        return (*REQUIRED_PORTS, TUNNELED_CONSUL_PORT)
    return REQUIRED_PORTS


def _taken_ports(ports: Sequence[int]) -> tuple[int, ...]:
    return tuple(port for port in ports if not is_port_free(port))


def _kubectl_missing(engine_info: Mapping[str, Any]) -> bool:
    """Return whether the user must install kubectl, because the nodes' copy cannot run here."""
    nodes_architecture = engine_info.get("Architecture", platform.machine())
    nodes_copy_runs_here = sys.platform == "linux" and nodes_architecture == platform.machine()
    if nodes_copy_runs_here:
        return False

    cached_copy = paths.cache() / "bin" / "kubectl"
    return not shell.which("kubectl") and not os.access(cached_copy, os.F_OK)


def _product_of(engine_info: Mapping[str, Any]) -> EngineProduct:
    product = find_product(address().host, engine_info)
    if engine_info and product in (system_daemon(), OTHER_ENGINE):
        # A socket's path does not show whether its daemon runs on this machine.
        return OTHER_ENGINE if is_remote(engine_info) else system_daemon()
    return product


# The checks. One that returns a list may have nothing to show.


def _check_cores(host: Host) -> Diagnosis:
    if host.cores < CORES_NEEDED:
        advice = host.product.set_cores.format(amount=CORES_NEEDED)
        return Diagnosis("processor", "missing", f"{host.cores} core", advice)
    return Diagnosis("processor", "ok", f"{host.cores} cores")


def _check_power_mode(host: Host) -> list[Diagnosis]:
    if host.power_saving is None:
        return []

    saw = (
        f"the CPU saves power ({host.power_saving.setting}), so its clock changes with the load, "
        "which can stop a run with CPU caps or spoil its result"
    )
    command = Command(host.power_saving.command)
    advice = "plug a laptop in, and select the performance mode: " + command
    return [Diagnosis("power mode", "warn", saw, advice)]


def _check_start_memory(host: Host, *, light: bool) -> Diagnosis:
    """Check the memory for one kind of start, and say so if it is enough only for shipper tests."""
    for_experiments = _check_memory(host.memory, memory.needed_bytes(), host.product)
    for_shippers = _check_memory(host.memory, memory.needed_bytes_for_shipper_test(), host.product)
    if for_experiments.level == for_shippers.level:
        return for_shippers if light else for_experiments

    advice = (
        f"this is enough for lab shipper test; for lab up and experiments, {for_experiments.fix}"
    )
    if light:
        return replace(for_shippers, level="warn", fix=advice)
    return replace(for_experiments, fix=advice)


def _check_memory(total_bytes: int, needed_bytes: int, product: EngineProduct) -> Diagnosis:
    # Rounding in opposite directions keeps the two figures of a refusal apart.
    total_gib = math.floor(total_bytes / GIB * 10) / 10
    needed_gib = math.ceil(needed_bytes / GIB * 10) / 10
    saw = f"{total_gib:.1f} GiB, {needed_gib:.1f} GiB needed"

    if total_bytes < needed_bytes:
        advice = product.set_memory.format(amount=memory.recommended_machine_gb(needed_bytes))
        return Diagnosis("memory", "missing", saw, advice)
    return Diagnosis("memory", "ok", saw)


def _check_cache_disk(host: Host) -> Diagnosis:
    if not host.is_cache_writable:
        advice = "make the folder yours, or set CASCADE_LAB_CACHE to another one"
        return Diagnosis("disk", "missing", f"your user may not write to {paths.cache()}", advice)

    saw = f"{_whole_gib(host.disk_free)} free at {paths.cache()}"
    if host.disk_free < host.disk_to_pull:
        advice = f"free up to {_whole_gib(host.disk_to_pull)}"
        # If the engine writes to the same disk, moving the cache does not make room for the images.
        if not any(disk.has_cache for disk in host.engine_disks):
            advice += ", or set CASCADE_LAB_CACHE to a folder on a larger disk"
        return Diagnosis("disk", "missing", saw, advice)

    if host.disk_free < host.disk_to_build:
        needed = _whole_gib(host.disk_to_build)
        advice = f"enough to pull the images; building them without a registry needs {needed}"
        return Diagnosis("disk", "warn", saw, advice)
    return Diagnosis("disk", "ok", saw)


def _check_engine_disks(host: Host) -> list[Diagnosis]:
    if host.engine_is_elsewhere:
        saw = f"not visible here; Docker's machine needs {_whole_gib(host.disk_to_pull)} free"
        return [Diagnosis("engine disk", "ok", saw)]
    return [_check_engine_disk(host, disk) for disk in host.engine_disks]


def _check_engine_disk(host: Host, disk: EngineDisk) -> Diagnosis:
    saw = f"{_whole_gib(disk.free_bytes)} free at {disk.folder}"
    needed_bytes = host.needed_on(disk, host.disk_to_pull)
    if disk.free_bytes >= needed_bytes:
        return Diagnosis("engine disk", "ok", saw)

    advice = (
        f"free space there, or move the folder to a larger disk ({disk.setting})\n"
        "see what Docker stores: " + Command("docker system df")
    )
    return Diagnosis("engine disk", "missing", f"{saw}, {_whole_gib(needed_bytes)} needed", advice)


def _check_engine(host: Host) -> Diagnosis:
    if host.obstacle:
        return Diagnosis("engine", "missing", host.obstacle.why, host.obstacle.fix)

    if host.engine_answers:
        saw = f"Docker {host.engine} at {host.engine_address}"
        if host.engine_is_elsewhere:
            saw += "; processor and memory are those of its machine"
        return Diagnosis("engine", "ok", saw)
    return _absent_engine_finding(host)


def _absent_engine_finding(host: Host) -> Diagnosis:
    """Say how to get a running engine. For root, `lab up` can start and usually install one."""
    if host.engine == "installed":
        if host.root:
            return Diagnosis("engine", "warn", "Docker is not running", "lab up starts it")
        return Diagnosis("engine", "missing", "Docker is not running", host.product.start)

    saw = "Docker is not installed"
    if host.root and host.distribution.has_apt:
        return Diagnosis("engine", "warn", saw, "lab up installs and starts it")

    install = install_advice(host, ["docker", "dockerd"])
    if host.distribution.install:
        return Diagnosis("engine", "missing", saw, Command(f"{install} && {host.product.start}"))
    return Diagnosis("engine", "missing", saw, f"{install}; then: {host.product.start}")


def _check_tools(host: Host) -> Diagnosis:
    # With an obstacle, the engine's finding says what to do, and that is never a second Docker.
    unneeded: set[str] = set()
    if host.images_made or host.obstacle or host.is_mac:
        unneeded.update(packages.BUILD_TOOLS)
    if host.engine_answers or host.obstacle:
        unneeded.update(packages.DAEMON_ONLY_TOOLS)

    missing = [name for name in host.tools_missing if name not in unneeded]
    if not missing:
        return Diagnosis("tools", "ok", "none is missing" if host.obstacle else "all installed")

    saw = f"missing: {' '.join(missing)}"
    if "docker" in missing and host.product.has_own_cli:
        advice = f"add the docker command of {host.product.name} to your PATH"
        return Diagnosis("tools", "missing", saw, advice)
    if host.root and host.distribution.has_apt:
        return Diagnosis("tools", "warn", saw, "lab up installs them")

    install = install_advice(host, missing)
    if all(name in packages.BUILD_TOOLS for name in missing):
        advice = "only needed to build images without a container registry: " + install
        return Diagnosis("tools", "warn", saw, advice)
    return Diagnosis("tools", "missing", saw, install)


def _check_kubectl(host: Host) -> list[Diagnosis]:
    if not host.kubectl_missing:
        return []

    saw = "not installed, and the nodes' own does not run here"
    return [Diagnosis("kubectl", "missing", saw, "install it; on a Mac: brew install kubectl")]


def _check_cgroup(host: Host) -> Diagnosis:
    if not host.cgroup:
        return Diagnosis("cgroups", "ok", "known once Docker is running")

    if host.controllers_missing:
        names = ", ".join(host.controllers_missing)
        saw = f"Docker's machine lacks these controllers of cgroup {host.cgroup}: {names}"
        advice = (
            "enable them on the kernel's command line (cgroup_enable=NAME), "
            "or delegate them to the container that Docker runs in"
        )
        return Diagnosis("cgroups", "missing", saw, advice)

    if host.cgroup == "v1":
        return Diagnosis("cgroups", "ok", "cgroup v1: works by default with Kubernetes up to 1.34")
    return Diagnosis("cgroups", "ok", f"cgroup {host.cgroup}")


def _check_kernel_log(host: Host) -> Diagnosis:
    if host.has_kernel_log is None:
        return Diagnosis(
            "kernel log", "ok", "known once Docker is running and has the lab's images"
        )
    if host.has_kernel_log:
        return Diagnosis("kernel log", "ok", f"the nodes get {KERNEL_LOG}")

    saw = f"Docker's machine has no device {KERNEL_LOG}, without which no kubelet starts"
    command = Command(f"sudo mknod {KERNEL_LOG} c 1 11")
    advice = f"in an LXC container, pass the host's {KERNEL_LOG} in; elsewhere: " + command
    return Diagnosis("kernel log", "missing", saw, advice)


def _check_netfilter_queue(host: Host) -> Diagnosis:
    if host.has_netfilter_queue is None:
        saw = "not known; a run with slow-network checks the kernel first"
        return Diagnosis("packet delay", "ok", saw)
    if host.has_netfilter_queue:
        return Diagnosis(
            "packet delay", "ok", "the kernel has the netfilter queue for slow-network"
        )

    advice = f"only slow-network needs a kernel with {KERNEL_OPTION}"
    return Diagnosis("packet delay", "warn", "the kernel has no netfilter queue", advice)


def _check_capabilities(host: Host) -> Diagnosis:
    if not host.capabilities_withheld:
        return Diagnosis("capabilities", "ok", "full set")

    names = ", ".join(f"CAP_{CAPABILITY_NAMES[number]}" for number in host.capabilities_withheld)
    saw = f"the host withholds {names}, which privileged containers ask for"
    advice = "nothing to do: the lab's engine starts containers without them (scripts/boundcaps)"
    return Diagnosis("capabilities", "warn", saw, advice)


def _check_open_files(host: Host) -> Diagnosis:
    saw = f"hard limit {host.open_files}"
    if host.open_files < OPEN_FILES_NEEDED:
        return Diagnosis("open files", "missing", saw, f"ulimit -Hn {OPEN_FILES_NEEDED}")
    return Diagnosis("open files", "ok", saw)


def _check_ports(host: Host) -> Diagnosis:
    if host.ports_taken:
        return _taken_ports_finding(host.ports_taken, is_mac=host.is_mac)
    return Diagnosis("ports", "ok", "in use by the lab" if host.lab_is_up else "free on 127.0.0.1")


def _taken_ports_finding(ports: Sequence[int], *, is_mac: bool) -> Diagnosis:
    numbers = [str(port) for port in ports]
    if is_mac:
        command = f"lsof -nP -sTCP:LISTEN -iTCP:{','.join(numbers)}"
    else:
        command = f"ss -ltnp | grep -E ':({'|'.join(numbers)}) '"

    saw = f"in use on 127.0.0.1: {', '.join(numbers)}"
    return Diagnosis("ports", "missing", saw, "find the processes: " + Command(command))


def _check_conflicts(host: Host) -> Diagnosis:
    if not host.conflicts:
        saw = "no container, network, volume or route of others is in the way"
        return Diagnosis("conflicts", "ok", saw)

    removals = []
    for conflict in host.conflicts:
        kind, _, name = conflict.partition(" ")
        removals.append(edit_message(partial(str.format, name=name), CONFLICT_ADVICE[kind]))

    saw = f"not the lab's: {', '.join(host.conflicts)}"
    advice = "if you do not need them: " + join_messages("; ", removals)
    return Diagnosis("conflicts", "missing", saw, advice)


def _whole_gib(size_bytes: int) -> str:
    return f"{size_bytes / GIB:.0f} GiB"
