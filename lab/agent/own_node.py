"""Adapts the agent to a node of an existing cluster, which is the node that its pod runs on.

Unlike a kind node, such a node has an unknown layout and may run other people's programs. So the
agent searches for the cgroups, and never changes a setting of the host. Only processes of the lab's
pods get signals, and scripts run in the agent's own container.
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
from .consul_agents import agent_name
from .cpu_shares import cpu_share
from .failure import CommandFailed
from .nodes import KUBELET, POD_LOGS_DIR, PODS, RUNTIME, CpuCounters, Node
from .processes import PROC
from .protocol import COMMANDS

HOST_ROOT = PROC / "1/root"
"""The node's file system is visible here, because the pod shares the node's pid namespace."""
LAB_FILES_DIR = "var/lib/cascade-lab"
"""The lab's pods store their files in this folder of a node (manifests/workload/app.yaml)."""

KUBELET_PROGRAMS = ("kubelet", "k3s-agent", "k3s-server", "kubelite")
USUAL_RUNTIME_PATHS = (
    "run/k3s/containerd/containerd.sock",
    "run/crio/crio.sock",
    "run/cri-dockerd.sock",
    "run/containerd/containerd.sock",
)
"""The runtime's socket is looked for here, after any path in the kubelet's settings."""
ENDPOINT_PATTERN = re.compile(
    r"""container-?runtime-?endpoint["']?[\s=:"']+(?:unix://)?(?:/var(?=/run/))?/([^\s"',]+)""",
    re.IGNORECASE,
)
"""This matches the runtime's socket in the kubelet's options or config file. It reads /var/run as
/run, because that link resolves only on the node itself."""

PGREP_PKILL_SHIMS = (
    'pgrep() { python3 -S -m agent.lab_pids pgrep "$@"; }; '
    'pkill() { python3 -S -m agent.lab_pids pkill "$@"; }; '
)
"""These shell functions restrict `pgrep` and `pkill` in the scripts of faults to the lab's pods."""

_PEER_CREDENTIALS = struct.Struct("3i")
"""SO_PEERCRED returns the pid, the user and the group of the process at the other end."""


def lab_pod_uids(host: Path = HOST_ROOT) -> list[str]:
    """Return the uids of the lab's pods on this node, as each cgroup driver spells them."""
    log_folders = (host / POD_LOGS_DIR).glob("lab_*")
    uids = [folder.name.rpartition("_")[2] for folder in log_folders]
    systemd_uids = [uid.replace("-", "_") for uid in uids]
    return uids + systemd_uids


class OwnNode(Node):
    """Represents the agent's own node on cgroup v1 or v2.

    `Node.__init__` looks for the node's container, and this node has none. So this constructor
    replaces it, and sets only the attributes that the allowed commands need. The inherited methods
    that need more, such as `pin`, belong to commands that `OwnNodeHandlers` refuses.

    Attributes:
        socket: is the path of the container runtime's socket, relative to `root`.

    Raises:
        CommandFailed: the node has no cgroup of pods, no kubelet, or no listening runtime.
    """

    def __init__(self, host: Path = HOST_ROOT, proc: Path = PROC) -> None:
        self.root = host
        self.program_root = Path("/")
        self._proc = proc

        groups = host / "sys/fs/cgroup"
        self._is_v1 = not (groups / "cgroup.controllers").exists()
        self._cpu_folder = groups / "cpu" if self._is_v1 else groups
        self._v1_cpuacct_folder = groups / "cpuacct"

        kubelet_pid = _find_kubelet_pid(proc)
        pods_folder = _find_pods_folder(self._cpu_folder)
        if pods_folder is None:
            raise CommandFailed("look at this node", "found no control group of pods")
        if kubelet_pid is None:
            raise CommandFailed("look at this node", "found no kubelet")
        self._kubelet_pid = kubelet_pid
        self._pods_group = str(pods_folder.relative_to(self._cpu_folder))

        self.socket, runtime_pid = self._find_runtime()
        # The lab names these cgroups by the paths that they have on kind.
        self._real_group_by_alias = {
            PODS: self._pods_group,
            KUBELET: self._find_cgroup_of(kubelet_pid),
            RUNTIME: self._find_cgroup_of(runtime_pid),
        }

    def is_running(self) -> bool:
        """Return whether the node still has the same kubelet process."""
        return (self._proc / str(self._kubelet_pid)).exists()

    def cpu(self) -> CpuCounters:
        """Return the node's counters, with kubelet and runtime measured directly.

        Subtracting the pods would not do: the root cgroup also counts interrupts and other daemons.
        """
        try:
            services_used_s = self._services_used_s()
        except CommandFailed:
            services_used_s = None
        return replace(super().cpu(), services_used_s=services_used_s)

    def cgroup_used_s(self, group: str) -> float:
        """Return the CPU seconds of a cgroup, given its real path or an alias such as `PODS`."""
        return super().cgroup_used_s(self._real_group_by_alias.get(group, group))

    def move_to_cgroup(self, pid: int, group: str) -> None:
        """Do nothing: a fault's script runs in the agent's pod, so it uses the pods' CPU anyway."""

    def command_in_node(self, argv: Sequence[str]) -> list[str]:
        """Return `argv` for the agent's container, with the shims before the script of `sh -c`."""
        command = []
        follows_script_option = False
        for argument in argv:
            command.append(PGREP_PKILL_SHIMS + argument if follows_script_option else argument)
            follows_script_option = argument in ("-c", "-ec")
        return command

    def cpu_left(self) -> dict[str, float]:
        """Return the node's `cores`, and the `kept_cores` of kubelet and runtime under load."""
        pods_share = self._pods_share()
        cores = min(os.cpu_count() or 1, self._quota_cores_or_zero() or math.inf)
        return {"cores": round(cores, 3), "kept_cores": round(cores * (1 - pods_share), 4)}

    def _pods_share(self) -> float:
        """Return the share of the CPU that the pods get when kubelet and runtime compete."""
        pods_path = Path(self._pods_group).parts
        service_paths = [group.parts for group in self._service_groups()]

        # On each level, the pods' branch competes with the services' branches beside it.
        competing = set()
        for depth in range(1, len(pods_path) + 1):
            for path in (pods_path, *service_paths):
                if len(path) >= depth and path[: depth - 1] == pods_path[: depth - 1]:
                    competing.add("/".join(path[:depth]))

        weights = {group: self.cpu_weight(group) for group in competing}
        return cpu_share(self._pods_group, weights)

    def _service_groups(self) -> set[Path]:
        """Return the cgroups of the *services*, kubelet and runtime. On k3s, they share one."""
        return {Path(self._real_group_by_alias[name]) for name in (KUBELET, RUNTIME)}

    def _services_used_s(self) -> float | None:
        """Return the CPU seconds of kubelet and runtime, or None if their cgroups hold the pods."""
        groups = self._service_groups()
        if any(Path(self._pods_group).is_relative_to(group) for group in groups):
            return None

        # A cgroup within the other one would be counted twice.
        outer_groups = [group for group in groups if groups.isdisjoint(group.parents)]
        # These paths are real. This class's override would misread one that equals an alias.
        return sum(Node.cgroup_used_s(self, str(group)) for group in outer_groups)

    def _quota_cores_or_zero(self) -> float:
        """Return the node's CPU quota. Only a node that is itself a container can have one."""
        try:
            cap_cores, _ = self._read_cap()
        except CommandFailed:  # The root cgroup of a real machine has no cpu.max.
            return 0.0
        return cap_cores

    def _find_runtime(self) -> tuple[str, int]:
        """Return the runtime's socket, and the pid of the process that listens on it."""
        configured_paths = ENDPOINT_PATTERN.findall(self._read_kubelet_settings())
        for path in (*configured_paths, *USUAL_RUNTIME_PATHS):
            with contextlib.suppress(OSError):
                return path, _listener_pid(self.root / path)

        cause = "nothing listens where the kubelet's settings say, nor in the usual places"
        raise CommandFailed("find the container runtime", cause)

    def _read_kubelet_settings(self) -> str:
        """Return the kubelet's command line, followed by the text of its config files."""
        command_line = " ".join(processes.cmdline(self._kubelet_pid, self._proc))

        texts = [command_line]
        for config_file in re.findall(r"--config[= ]/(\S+)", command_line):
            with contextlib.suppress(OSError):
                texts.append((self.root / config_file).read_text(encoding="utf-8"))
        return " ".join(texts)

    def _find_cgroup_of(self, pid: int) -> str:
        """Search the cgroups outside the pods for a process.

        The path in /proc/PID/cgroup is of no use, because it depends on the reader's namespace.
        """
        for folder, children, _ in os.walk(self._cpu_folder):
            children[:] = [name for name in children if "kubepods" not in name]
            with contextlib.suppress(OSError):
                pids = Path(folder, "cgroup.procs").read_text(encoding="ascii").split()
                if str(pid) in pids:
                    return str(Path(folder).relative_to(self._cpu_folder))
        raise CommandFailed("look at this node", f"process {pid} is in no control group")


def _find_kubelet_pid(proc: Path) -> int | None:
    for program in KUBELET_PROGRAMS:
        pids = processes.pids_named(program, proc)
        if pids:
            return pids[0]
    return None


def _find_pods_folder(cpu_folder: Path) -> Path | None:
    """Return the topmost cgroup of the pods, from the first three levels of the tree."""
    for pattern in ("*kubepods*", "*/*kubepods*", "*/*/*kubepods*"):
        folder = next(cpu_folder.glob(pattern), None)
        if folder:
            return folder
    return None


def _listener_pid(socket_path: Path) -> int:
    """Return the process that listens on a Unix socket. Raise `OSError` if none does."""
    peer_option = getattr(socket, "SO_PEERCRED", 0)  # macOS lacks the constant.
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(socket_path))
        credentials = connection.getsockopt(socket.SOL_SOCKET, peer_option, _PEER_CREDENTIALS.size)

    pid, _user, _group = _PEER_CREDENTIALS.unpack(credentials)
    return int(pid)


class OwnNodeHandlers(Handlers):
    """Executes the commands of a session on the agent's own node, whatever node a request names."""

    counters_folder = HOST_ROOT / LAB_FILES_DIR / "tally"
    _own_node: OwnNode | None = None

    def cpu_left(self, node: str) -> dict[str, float]:
        return self._node(node).cpu_left()

    def runtime_latency_s(
        self, node: str, socket: str, timeout_s: float, container: str = ""
    ) -> float:
        """Time a call to the runtime, at the path that the node has found instead of `socket`."""
        socket = self._node(node).socket
        return super().runtime_latency_s(node, socket, timeout_s, container)

    def consul_agents(self) -> list[str]:
        consuls = processes.find_by_program(lab_pod_uids(), "consul")
        names = [agent_name(process.pid) for process in consuls]
        return [name for name in names if name]

    def remove_files(self) -> None:
        shutil.rmtree(HOST_ROOT / LAB_FILES_DIR, ignore_errors=True)

    # There is only one node, so these methods ignore the ids that the base class passes.

    def _authorize(self, name: str, containers: Sequence[str]) -> None:  # noqa: ARG002
        if not COMMANDS[name].on_existing:
            action = name.replace("_", " ")
            cause = "this command is not allowed on the nodes of an existing cluster"
            raise CommandFailed(f"{action} on a node", cause)

    def _cgroup_markers(self, nodes: Sequence[str]) -> Sequence[str]:  # noqa: ARG002
        return lab_pod_uids()

    def _node(self, container: str) -> OwnNode:  # noqa: ARG002
        if self._own_node is None or not self._own_node.is_running():
            self._own_node = OwnNode()
        return self._own_node
