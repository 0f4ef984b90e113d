"""Adapts the agent to a node of an existing cluster, which is the node that the agent's pod runs on.

The agent never changes host settings there. Only processes of the lab's pods get signals, and scripts run in the agent's own container.
"""

import contextlib
import math
import os
import re
import shutil
import socket
import struct
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from . import processes
from .commands import Handlers
from .failure import CommandFailed
from .logs import POD_LOGS_DIR
from .nodes import KUBELET, PODS, RUNTIME, CpuCounters, Node
from .processes import PROC
from .protocol import COMMANDS

HOST_ROOT = PROC / "1/root"
"""The node's file system is visible here, because the pod shares the node's pid namespace."""
LAB_FILES_DIR = "var/lib/cascade-lab"
"""The lab's pods store their files in this folder of a node (manifests/workload/app.yaml)."""
RUNTIME_SOCKETS = ("run/k3s/containerd/containerd.sock", "run/crio/crio.sock", "run/cri-dockerd.sock", "run/containerd/containerd.sock")
"""Runtimes usually listen on one of these sockets. They are tried after any that the kubelet's settings name."""
ENDPOINT_PATTERN = re.compile(r"""container-?runtime-?endpoint["']?[\s=:"']+(?:unix://)?(?:/var(?=/run/))?/([^\s"',]+)""", re.IGNORECASE)
"""This matches the endpoint in the kubelet's options or config file. It skips /var/run, a link that only resolves on the node itself."""
KUBELET_PROGRAMS = ("kubelet", "k3s-agent", "k3s-server", "kubelite")
PGREP_PKILL_SHIMS = "".join(f'{name}() {{ python3 -S -m agent.lab_pids {name} "$@"; }}; ' for name in ("pgrep", "pkill"))
"""These shell functions restrict `pgrep` and `pkill` in the scripts of faults to the lab's pods."""


def lab_pod_uids(host: Path = HOST_ROOT) -> list[str]:
    """Return the uids of the lab's pods on this node, spelled for both cgroup drivers. A pod's log folder is NAMESPACE_NAME_UID."""
    uids = [folder.name.rpartition("_")[2] for folder in (host / POD_LOGS_DIR).glob("lab_*")]
    return [*uids, *(uid.replace("-", "_") for uid in uids)]


class OwnNode(Node):
    """Represents the agent's own node on cgroup v1 or v2. Its cgroups are found through the processes in them.

    Raises:
        CommandFailed: the node has no cgroup of pods, no kubelet, or no listening runtime.
    """

    def __init__(self, host: Path = HOST_ROOT, proc: Path = PROC) -> None:
        groups = host / "sys/fs/cgroup"
        self.root = host
        self.files = Path("/")
        self._v1 = not (groups / "cgroup.controllers").exists()
        self._folder = groups / "cpu" if self._v1 else groups
        self._usage = groups / "cpuacct/cpuacct.usage"
        self._proc = proc
        self._kubelet = next((pid for name in KUBELET_PROGRAMS for pid in processes.pids_named(name, proc)), 0)
        pods = next((folder for depth in ("", "*/", "*/*/") for folder in self._folder.glob(f"{depth}*kubepods*")), None)
        if pods is None or not self._kubelet:
            raise CommandFailed("look at this node", f"found no {'kubelet' if pods else 'control group of pods'}")
        self._pods = str(pods.relative_to(self._folder))
        self.socket, runtime = self._find_runtime()
        self._cgroups = {PODS: self._pods, KUBELET: self._cgroup_of(self._kubelet), RUNTIME: self._cgroup_of(runtime)}

    def is_running(self) -> bool:
        """Return whether the node still has the same kubelet process."""
        return (self._proc / str(self._kubelet)).exists()

    def cpu(self) -> CpuCounters:
        """Return the counters, with kubelet and runtime measured directly: the root cgroup also counts interrupts and other daemons."""
        services_used_s = None
        with contextlib.suppress(CommandFailed):
            services_used_s = self._services_used_s()
        return replace(super().cpu(), services_used_s=services_used_s)

    def _services_used_s(self) -> float | None:
        """Return the CPU seconds of the cgroups of kubelet and runtime, or None if one of them also contains the pods."""
        groups = {Path(self._cgroups[name]) for name in (KUBELET, RUNTIME)}  # On k3s both are the same.
        if any(Path(self._pods).is_relative_to(group) for group in groups):
            return None
        return sum(Node.cgroup_used_s(self, str(group)) for group in groups if groups.isdisjoint(group.parents))

    def cgroup_used_s(self, group: str) -> float:
        """Return the CPU seconds of a cgroup. kind's paths of the pods, the kubelet and the runtime stand for this node's own."""
        return super().cgroup_used_s(self._cgroups.get(group, group))

    def move_to_cgroup(self, pid: int, group: str) -> None:
        """Do nothing: a loop belongs to the agent's pod, so it already uses the CPU share of the pods."""

    def command_in_node(self, argv: Sequence[str]) -> list[str]:
        """Return the command line that runs `argv` in the agent's container."""
        return [f"{PGREP_PKILL_SHIMS}{arg}" if before in ("-c", "-ec") else arg for before, arg in zip(["", *argv], argv, strict=False)]

    def cpu_left(self) -> dict[str, float]:
        """Return the node's cores, and the cores that kubelet and runtime keep by their cgroup weights when the pods want all."""
        pods, pods_share = Path(self._pods).parts, 1.0
        services = {Path(self._cgroups[name]).parts for name in (KUBELET, RUNTIME)}
        for depth in range(1, len(pods) + 1):
            siblings = {parts[:depth] for parts in services if len(parts) >= depth and parts[: depth - 1] == pods[: depth - 1]}
            pods_share *= self.cpu_weight("/".join(pods[:depth])) / sum(
                self.cpu_weight("/".join(parts)) for parts in siblings | {pods[:depth]}
            )
        cores = min(os.cpu_count() or 1, self._cap_cores() or math.inf)
        return {"cores": round(cores, 3), "kept_cores": round(cores * (1 - pods_share), 4)}

    def _cap_cores(self) -> float:
        """Return the node's CPU cap, or 0. Only a node that is itself a container can have one."""
        try:
            return self._read_cpu_cap()[0]
        except CommandFailed:  # The root cgroup of a real machine has no cpu.max.
            return 0.0

    def _find_runtime(self) -> tuple[str, int]:
        """Return the runtime's socket, and the pid of the process that listens on it."""
        settings = " ".join(processes.cmdline(self._kubelet, self._proc))
        for file in re.findall(r"--config[= ]/(\S+)", settings):
            with contextlib.suppress(OSError):
                settings += " " + (self.root / file).read_text(encoding="utf-8")
        for path in (*ENDPOINT_PATTERN.findall(settings), *RUNTIME_SOCKETS):
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
                connection.connect(str(self.root / path))
                peer = connection.getsockopt(socket.SOL_SOCKET, getattr(socket, "SO_PEERCRED", 0), struct.calcsize("3i"))
                return path, struct.unpack("3i", peer)[0]
        raise CommandFailed("find the container runtime", "nothing listens where the kubelet's settings say, nor in the usual places")

    def _cgroup_of(self, pid: int) -> str:
        """Search the cgroups for a process, because the path in /proc/PID/cgroup depends on the reader's cgroup namespace."""
        for folder, below, _ in os.walk(self._folder):
            below[:] = [name for name in below if "kubepods" not in name]
            with contextlib.suppress(OSError):
                if str(pid) in Path(folder, "cgroup.procs").read_text(encoding="ascii").split():
                    return str(Path(folder).relative_to(self._folder))
        raise CommandFailed("look at this node", f"process {pid} is in no control group")


class OwnNodeHandlers(Handlers):
    """Executes the commands of one session on the agent's own node, whichever node a request names."""

    counters_folder = HOST_ROOT / LAB_FILES_DIR / "tally"
    _own: OwnNode | None = None

    def cpu_left(self, node: str) -> dict[str, float]:
        return self._node(node).cpu_left()

    def runtime_latency_s(self, node: str, socket: str, timeout_s: float, container: str = "") -> float:  # noqa: ARG002  # The node knows its socket.
        return super().runtime_latency_s(node, self._node(node).socket, timeout_s, container)

    def consul_agents(self) -> list[str]:
        """Return the names of the Consul agents in the lab's pods."""
        return [name for process in processes.find_by_program(lab_pod_uids(), "consul") if (name := processes.agent_name(process.pid))]

    def remove_files(self) -> None:
        shutil.rmtree(HOST_ROOT / LAB_FILES_DIR, ignore_errors=True)

    def _authorize(self, name: str, containers: Sequence[str]) -> None:  # noqa: ARG002  # The base class defines the signature.
        if not COMMANDS[name].on_existing:
            raise CommandFailed(f"{name.replace('_', ' ')} on a node", "this command is not allowed on the nodes of an existing cluster")

    def _cgroup_markers(self, nodes: Sequence[str]) -> Sequence[str]:  # noqa: ARG002  # The base class defines the signature.
        return lab_pod_uids()

    def _node(self, container: str) -> OwnNode:  # noqa: ARG002  # The base class defines the signature.
        if self._own is None or not self._own.is_running():
            self._own = OwnNode()
        return self._own
