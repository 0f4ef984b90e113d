"""Checks this machine before anything starts, and shows how to fix each problem.

`read_host` reads the machine; `check_host` is pure, so each finding can be tested.
"""

import math
import os
import platform
import resource
import shutil
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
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
from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.faults.slow_network import KERNEL_OPTION

GIB = memory.GIB
CORES_NEEDED = 2
OPEN_FILES_NEEDED = 8192
"""containerd and the kubelet open fewer than 2,000 files each; containers inherit dockerd's limit."""
REQUIRED_PORTS = (16443, *sorted(DEFAULT_ENDPOINTS.services))
"""kind-config.yaml publishes these ports on the host."""
REQUIRED_CONTROLLERS = {
    "cpu": ("CpuCfsQuota", "CPUShares"),
    "cpuset": ("CPUSet",),
    "memory": ("MemoryLimit",),
    "pids": ("PidsLimit",),
}
"""The nodes need these cgroup controllers. If the engine lacks one, these fields of `docker info` are false."""

Level = Literal["ok", "warn", "missing"]


@dataclass(frozen=True, slots=True)
class Finding:
    """Holds one line of `lab doctor`: what was checked, its state, the value found, and how to fix it."""

    subject: str
    level: Level
    saw: str
    fix: str = ""


@dataclass(frozen=True, slots=True)
class Host:
    """A Host holds what `read_host` found. Sizes are in bytes. `engine` is the engine's version, "installed" if it is not running, or
    empty.

    `cgroup` is v1 or v2, or "" if no engine is running. `obstacle` is why the lab can neither use the selected engine nor start its own.
    `has_kernel_log` says whether the nodes get /dev/kmsg. It and `has_netfilter_queue` are None if that is not known yet.
    `conflicts` are foreign containers, networks and routes that are in the lab's way, as `network NAME`.
    `disk_to_pull` and `disk_to_build` are the disk space for the cluster and the missing images, if these are pulled or built.
    `disk_for_nodes` is the cluster's part of that. `product` provides the engine, and decides
    which advice fits.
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
        return bool(self.engine) and self.engine != "installed"

    def has_disk_for(self, needed_bytes: int) -> bool:
        """Return whether the cache and the engine have room for a start that needs this much."""
        if self.disk_free < needed_bytes:
            return False
        return all(disk.free_bytes >= self.needed_on(disk, needed_bytes) for disk in self.engine_disks)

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
    """Read the state of the machine without changing it.

    Args:
        engine_info: what the container engine tells about itself; empty if none is running.
        obstacle: as for `Host`.
        conflicts: as for `Host`.
        lab_is_up: does the lab have a cluster?
        tools_missing: programs that are not installed.
        images_made: does the cache have all images?
        disk: bytes needed to pull the images, to build them, and for the nodes alone.
    """
    ports = (*REQUIRED_PORTS, TUNNELED_CONSUL_PORT) if is_remote(engine_info) else REQUIRED_PORTS
    cache_folder = nearest_existing_path(paths.cache())
    # A virtual machine on this computer has its clock too.
    is_on_this_computer = address().host.startswith("unix://")
    return Host(
        root=os.geteuid() == 0,
        distribution=packages.host_distribution(),
        cores=engine_info.get("NCPU") or usable_cores(),
        memory=_memory_bytes(engine_info),
        disk_free=shutil.disk_usage(cache_folder).free,
        cgroup=f"v{engine_info['CgroupVersion']}" if engine_info.get("CgroupVersion") else "",
        controllers_missing=missing_controllers(engine_info),
        has_kernel_log=lab_is_up or (has_kernel_log(engine_info) if engine_info and not obstacle else None),
        capabilities_withheld=() if is_remote(engine_info) else tuple(missing_capabilities()),
        open_files=_hard_open_files(),
        engine=str(engine_info.get("ServerVersion") or ("" if "dockerd" in tools_missing else "installed")),
        engine_address=address().description,
        engine_is_elsewhere=is_remote(engine_info),
        obstacle=obstacle,
        conflicts=tuple(conflicts),
        lab_is_up=lab_is_up,
        ports_taken=() if lab_is_up else tuple(port for port in ports if not is_port_free(port)),
        tools_missing=tuple(tools_missing),
        kubectl_missing=_kubectl_missing(engine_info),
        images_made=images_made,
        disk_to_pull=disk[0],
        disk_to_build=disk[1],
        has_netfilter_queue=kernel.has_netfilter_queue() if engine_info.get("KernelVersion") in (None, platform.release()) else None,
        disk_for_nodes=disk[2],
        engine_disks=read_engine_disks(engine_info),
        is_cache_writable=os.access(cache_folder, os.W_OK),
        is_mac=sys.platform == "darwin",
        product=_product_of(engine_info),
        power_saving=find_power_saving() if is_on_this_computer else None,
    )


def check_host(host: Host, *, light: bool = False) -> list[Finding]:
    """Return the findings for a host. `missing` stops `lab up`, unless it can fix the problem itself; `warn` is only reported.

    With `light`, the host only has to run shipper tests.
    """
    return [
        _check_cores(host),
        *_check_power_mode(host),
        _check_start_memory(host, light=light),
        _check_disk(host),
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
        _check_name_conflicts(host),
    ]


def require_free_ports(ports: Sequence[int], wanted: str) -> None:
    """Check that these ports are free.

    Raises:
        Refused: a port is in use; `wanted` says what it is needed for.
    """
    if taken := [port for port in ports if not is_port_free(port)]:
        raise Refused(wanted, *_describe_busy_ports(taken, is_mac=sys.platform == "darwin"))


def require_memory(experiment: Experiment, engine_info: Mapping[str, Any]) -> None:
    """Check that the engine's machine, or this one if no engine is running, has enough memory for the experiment.

    Raises:
        Refused: it has too little.
    """
    needed_bytes = memory.needed_bytes_for(experiment)
    finding = _check_memory(_memory_bytes(engine_info), needed_bytes, _product_of(engine_info))
    if finding.level == "missing":
        advice = f"run fewer pods with --set workload.pods=N, or {finding.fix}"
        raise Refused(f"run {experiment.name} with {experiment.workload.pods} pods", f"memory: {finding.saw}", advice)


def missing_controllers(engine_info: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the cgroup controllers that the nodes need, and that the engine reports as missing on its machine."""
    return tuple(name for name, fields in REQUIRED_CONTROLLERS.items() if any(engine_info.get(field) is False for field in fields))


def install_advice(host: Host, programs: Sequence[str]) -> str:
    """Return the command that installs these programs, or else a sentence that names them."""
    if host.is_mac:
        formulas = ["maven" if program == "mvn" else program for program in programs]
        return f"brew install {' '.join(formulas)}"
    command = packages.install_command(programs, host.distribution)
    return f"sudo {command}" if host.distribution.install else command


def _product_of(engine_info: Mapping[str, Any]) -> EngineProduct:
    product = find_product(address().host, engine_info)
    if product in (system_daemon(), OTHER_ENGINE) and engine_info:
        # A socket's path does not show whether its daemon runs on this machine.
        return OTHER_ENGINE if is_remote(engine_info) else system_daemon()
    return product


def _memory_bytes(engine_info: Mapping[str, Any]) -> int:
    return int(engine_info.get("MemTotal") or os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"))


def _kubectl_missing(engine_info: Mapping[str, Any]) -> bool:
    """Return whether the user must install kubectl, because the copy in the node image cannot run on this machine."""
    same_platform = sys.platform == "linux" and engine_info.get("Architecture", platform.machine()) == platform.machine()
    return not (same_platform or shell.which("kubectl") or (paths.cache() / "bin" / "kubectl").exists())


def _check_kubectl(host: Host) -> list[Finding]:
    fix = "install it; on a Mac: brew install kubectl"
    return [Finding("kubectl", "missing", "not installed, and the nodes' own does not run here", fix)] if host.kubectl_missing else []


def _check_cores(host: Host) -> Finding:
    if host.cores < CORES_NEEDED:
        advice = host.product.set_cores.format(amount=CORES_NEEDED)
        return Finding("processor", "missing", f"{host.cores} core", advice)
    return Finding("processor", "ok", f"{host.cores} cores")


def _check_power_mode(host: Host) -> list[Finding]:
    if host.power_saving is None:
        return []
    saw = (
        f"the CPU saves power ({host.power_saving.setting}), so its clock changes with the load, "
        "which can stop a run with CPU caps or spoil its result"
    )
    advice = f"plug a laptop in, and select the performance mode: {host.power_saving.command}"
    return [Finding("power mode", "warn", saw, advice)]


def _check_start_memory(host: Host, *, light: bool) -> Finding:
    """Check the memory for one kind of start, and say so if it is only enough for a shipper test."""
    for_all, for_shippers = (
        _check_memory(host.memory, needed, host.product) for needed in (memory.needed_bytes(), memory.needed_bytes_for_shipper_test())
    )
    if for_all.level == for_shippers.level:
        return for_shippers if light else for_all
    fix = f"this is enough for lab shipper test; for lab up and experiments, {for_all.fix}"
    return replace(for_shippers, level="warn", fix=fix) if light else replace(for_all, fix=fix)


def _check_memory(total_bytes: int, needed_bytes: int, product: EngineProduct) -> Finding:
    # Rounding in opposite directions keeps the two figures of a refusal apart.
    saw = f"{math.floor(total_bytes / GIB * 10) / 10:.1f} GiB, {math.ceil(needed_bytes / GIB * 10) / 10:.1f} GiB needed"
    if total_bytes < needed_bytes:
        advice = product.set_memory.format(amount=memory.recommended_machine_gb(needed_bytes))
        return Finding("memory", "missing", saw, advice)
    return Finding("memory", "ok", saw)


def _check_disk(host: Host) -> Finding:
    if not host.is_cache_writable:
        advice = "make the folder yours, or set CASCADE_LAB_CACHE to another one"
        return Finding("disk", "missing", f"your user may not write to {paths.cache()}", advice)

    saw = f"{host.disk_free / GIB:.0f} GiB free at {paths.cache()}"
    if host.disk_free < host.disk_to_pull:
        advice = f"free up to {host.disk_to_pull / GIB:.0f} GiB"
        # If the engine writes to the same disk, moving the cache does not make room for the images.
        if not any(disk.has_cache for disk in host.engine_disks):
            advice += ", or set CASCADE_LAB_CACHE to a folder on a larger disk"
        return Finding("disk", "missing", saw, advice)
    if host.disk_free < host.disk_to_build:
        return Finding(
            "disk",
            "warn",
            saw,
            f"enough to pull the images; building them without a registry needs {host.disk_to_build / GIB:.0f} GiB",
        )
    return Finding("disk", "ok", saw)


def _check_engine_disks(host: Host) -> list[Finding]:
    if host.engine_is_elsewhere:
        saw = f"not visible here; Docker's machine needs {host.disk_to_pull / GIB:.0f} GiB free"
        return [Finding("engine disk", "ok", saw)]
    return [_check_engine_disk(host, disk) for disk in host.engine_disks]


def _check_engine_disk(host: Host, disk: EngineDisk) -> Finding:
    saw = f"{disk.free_bytes / GIB:.0f} GiB free at {disk.folder}"
    needed_bytes = host.needed_on(disk, host.disk_to_pull)
    if disk.free_bytes >= needed_bytes:
        return Finding("engine disk", "ok", saw)

    advice = f"free space there, or move the folder to a larger disk ({disk.setting})"
    advice += "\nsee what Docker stores: docker system df"
    return Finding("engine disk", "missing", f"{saw}, {needed_bytes / GIB:.0f} GiB needed", advice)


def _check_engine(host: Host) -> Finding:
    if host.obstacle:
        return Finding("engine", "missing", host.obstacle.why, host.obstacle.fix)
    if host.engine_answers:
        apart = "; processor and memory are those of its machine" if host.engine_is_elsewhere else ""
        return Finding("engine", "ok", f"Docker {host.engine} at {host.engine_address}{apart}")

    saw = "Docker is not running" if host.engine else "Docker is not installed"
    if host.root and (host.engine or host.distribution.has_apt):
        advice = "lab up starts it" if host.engine else "lab up installs and starts it"
        return Finding("engine", "warn", saw, advice)
    if host.engine:
        return Finding("engine", "missing", saw, host.product.start)

    install = install_advice(host, ["docker", "dockerd"])
    separator = " && " if host.distribution.install else "; then: "
    return Finding("engine", "missing", saw, f"{install}{separator}{host.product.start}")


def _check_tools(host: Host) -> Finding:
    # With an obstacle, the engine's finding says what to do, and that is never a second Docker.
    unneeded: set[str] = set()
    if host.images_made or host.obstacle or host.is_mac:
        unneeded.update(packages.BUILD_TOOLS)
    if host.engine_answers or host.obstacle:
        unneeded.update(packages.DAEMON_ONLY_TOOLS)

    needed = [name for name in host.tools_missing if name not in unneeded]
    if not needed:
        return Finding("tools", "ok", "none is missing" if host.obstacle else "all installed")

    saw = f"missing: {' '.join(needed)}"
    fix = install_advice(host, needed)
    if "docker" in needed and host.product.has_own_cli:
        advice = f"add the docker command of {host.product.name} to your PATH"
        return Finding("tools", "missing", saw, advice)
    if host.root and host.distribution.has_apt:
        return Finding("tools", "warn", saw, "lab up installs them")
    if set(needed) <= set(packages.BUILD_TOOLS):
        return Finding("tools", "warn", saw, f"only needed to build images without a container registry: {fix}")
    return Finding("tools", "missing", saw, fix)


def _check_cgroup(host: Host) -> Finding:
    if not host.cgroup:
        return Finding("cgroups", "ok", "known once Docker is running")
    if host.controllers_missing:
        return Finding(
            "cgroups",
            "missing",
            f"Docker's machine lacks these controllers of cgroup {host.cgroup}: {', '.join(host.controllers_missing)}",
            "enable them on the kernel's command line (cgroup_enable=NAME), or delegate them to the container that Docker runs in",
        )
    return Finding(
        "cgroups", "ok", f"cgroup {host.cgroup}" + (": works by default with Kubernetes up to 1.34" if host.cgroup == "v1" else "")
    )


def _check_netfilter_queue(host: Host) -> Finding:
    if host.has_netfilter_queue is None:
        return Finding("packet delay", "ok", "not known; a run with slow-network checks the kernel first")
    if not host.has_netfilter_queue:
        return Finding(
            "packet delay", "warn", "the kernel has no netfilter queue", f"only slow-network needs a kernel with {KERNEL_OPTION}"
        )
    return Finding("packet delay", "ok", "the kernel has the netfilter queue for slow-network")


def _check_kernel_log(host: Host) -> Finding:
    if host.has_kernel_log is None:
        return Finding("kernel log", "ok", "known once Docker is running and has the lab's images")
    if not host.has_kernel_log:
        return Finding(
            "kernel log",
            "missing",
            f"Docker's machine has no device {KERNEL_LOG}, without which no kubelet starts",
            f"in an LXC container, pass the host's {KERNEL_LOG} in; elsewhere: sudo mknod {KERNEL_LOG} c 1 11",
        )
    return Finding("kernel log", "ok", f"the nodes get {KERNEL_LOG}")


def _check_capabilities(host: Host) -> Finding:
    if not host.capabilities_withheld:
        return Finding("capabilities", "ok", "full set")
    names = ", ".join(f"CAP_{CAPABILITY_NAMES[number]}" for number in host.capabilities_withheld)
    return Finding(
        "capabilities",
        "warn",
        f"the host withholds {names}, which privileged containers ask for",
        "nothing to do: the lab's engine starts containers without them (scripts/boundcaps)",
    )


def _check_open_files(host: Host) -> Finding:
    if host.open_files < OPEN_FILES_NEEDED:
        return Finding("open files", "missing", f"hard limit {host.open_files}", f"ulimit -Hn {OPEN_FILES_NEEDED}")
    return Finding("open files", "ok", f"hard limit {host.open_files}")


def _check_ports(host: Host) -> Finding:
    if host.ports_taken:
        return Finding("ports", "missing", *_describe_busy_ports(host.ports_taken, is_mac=host.is_mac))
    return Finding("ports", "ok", "in use by the lab" if host.lab_is_up else "free on 127.0.0.1")


def _check_name_conflicts(host: Host) -> Finding:
    if not host.conflicts:
        return Finding("conflicts", "ok", "no container, network, volume or route of others is in the way")
    ways = {
        "container": "docker rm {}",
        "network": "docker network rm {}",
        "volume": "docker volume rm {}",
        "route": "end the VPN, proxy or network with the route {}",
    }
    fixes = [ways[kind].format(name) for kind, _, name in (thing.partition(" ") for thing in host.conflicts)]
    return Finding("conflicts", "missing", f"not the lab's: {', '.join(host.conflicts)}", f"if you do not need them: {'; '.join(fixes)}")


def _describe_busy_ports(ports: Sequence[int], *, is_mac: bool) -> tuple[str, str]:
    """Return the ports in use, and the command that shows their processes."""
    taken = [str(port) for port in ports]
    saw = f"in use on 127.0.0.1: {', '.join(taken)}"
    if is_mac:
        return saw, f"find the processes: lsof -nP -sTCP:LISTEN -iTCP:{','.join(taken)}"
    return saw, f"find the processes: ss -ltnp | grep -E ':({'|'.join(taken)}) '"


def _hard_open_files() -> int:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    return 2**31 if hard < 0 else hard
