"""Gives probes, faults and the platform access to the nodes of a cluster. Every method sends a command to the node agent (`lab.agent`)."""

import os
import platform
import signal
from base64 import b64decode
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, Concatenate, ParamSpec, TypeVar

from lab.agent.commands import Handlers
from lab.agent.machine import MachineCpu
from lab.agent.nodes import KUBELET, PODS, PODS_SLICE, RUNTIME, CpuCounters, CpuSettings, CpuStalls
from lab.agent.priority import DEFAULT_WEIGHT
from lab.agent.protocol import COMMAND_KEY, REPLY_TIMEOUT_S, Request, Transport, send
from lab.core.errors import LabError, NotHealed, Refused, Unavailable

__all__ = ["KUBELET", "PODS", "PODS_SLICE", "RUNTIME", "CpuCounters", "CpuSettings", "CpuStalls", "MachineCpu", "Transport"]
"""Other packages import these names of `lab.agent` from here."""

P = ParamSpec("P")
T = TypeVar("T")
CPU_PRIORITY = "cpu-priority"
"""The ledger and the node agent store the undo of the lab's priority under this name."""

CAP_MULTIPLE_LOWEST = 2.0
"""The lab lowers an app node's multiple no further. Below it, the platform can fail on an ordinary day."""
CAP_PERIOD_S = 0.1
"""This is the kernel's default period of a CPU cap, which `docker update --cpus` also uses."""
CONSUL_CAP_PERIOD_S = 0.5
"""A Consul server may save one period's quota. So a second's CPU is ready for the queries that one pod's change wakes."""


def pods_weight_ratio(weights: Mapping[str, float]) -> float:
    """Return the pods' CPU weight as a multiple of the kubelet's. In older histories, both weights are within `PODS_SLICE`."""
    pods = PODS if PODS in weights else PODS_SLICE
    kubelet = KUBELET if KUBELET in weights else f"{PODS_SLICE}/kubelet.service"
    return weights[pods] / weights[kubelet]


@dataclass(frozen=True, slots=True)
class ExecResult:
    """Holds the exit code and the combined output of a program that ran in a node."""

    code: int
    output: str


@dataclass(frozen=True, slots=True)
class BackgroundScript:
    """Describes a shell script that a fault runs in nodes until the fault is healed.

    Args:
        name: must begin with `lab-`. Any process can find and end the script by this name.
        nodes: names the nodes to run it in.
        script: runs until it is ended.
        group: names the cgroup in the node that is charged for its CPU. Without one, the script runs outside the node's cap.
    """

    name: str
    nodes: Sequence[str]
    script: str
    group: str = ""


Loop = BackgroundScript
"""Users' faults may import the class under this name."""


class Nodes:
    """Reads and acts on the nodes of one cluster, by node name.

    Args:
        transport: reaches the node agent.
        ids: looks up the id of each node. It is called again after a command to a node has failed.
    """

    def __init__(self, transport: Transport, ids: Callable[[], Mapping[str, str]]) -> None:
        self.transport = transport
        self._ids = ids
        self._cached_ids: Mapping[str, str] = {}

    def send(self, command: Callable[Concatenate[Handlers, P], T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Send a command that has no method here, such as `send(Handlers.has_blackhole, cidr=RANGE)`. Nodes are given by id."""
        return send(self.transport, command, *args, **kwargs)

    def send_to(self, node: str, command: Callable[Concatenate[Handlers, str, P], T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Send a command whose first parameter is a node, given here by name."""
        try:
            return send(self.transport, command, self._ids_of([node])[0], *args, **kwargs)
        except Unavailable as error:
            self.clear_id_cache()
            raise Unavailable(error.tried.replace("a node", node), error.cause, error.next_step) from error

    def clear_id_cache(self) -> None:
        """Look up the node ids again on the next command. Call this after nodes were created or removed."""
        self._cached_ids = {}

    def run(self, node: str, argv: Sequence[str], *, timeout_s: float = REPLY_TIMEOUT_S) -> ExecResult:
        """Run a program in a node, outside the node's CPU cap, and wait for it to exit.

        Raises:
            Unavailable: the program did not exit in time and was killed.
        """
        return ExecResult(*self.send_to(node, Handlers.run, list(argv), timeout_s))

    def shell(self, node: str, script: str, *, timeout_s: float = REPLY_TIMEOUT_S) -> str:
        """Run a script in a node with `sh -e`, and return its output.

        Raises:
            LabError: a command of the script failed.
        """
        result = self.run(node, ["sh", "-ec", script], timeout_s=timeout_s)
        if result.code:
            raise LabError(f"run {script[:300]} in {node}", f"exit {result.code}: {result.output.strip()[-300:]}")
        return result.output.strip()

    def read(self, node: str, path: str) -> str:
        """Return the text of a file in a node."""
        return self.send_to(node, Handlers.read, path)

    def write(self, node: str, path: str, text: str) -> None:
        """Replace a file in a node, and create missing folders."""
        self.send_to(node, Handlers.write, path, text)

    def signal(self, nodes: Sequence[str], program: str, number: signal.Signals) -> int:
        """Send a signal to every process of a program in these nodes, in any pod, and return the number of processes."""
        return self.send(Handlers.send_signal, self._ids_of(nodes), program, int(number))

    def kill_shippers(self, nodes: Sequence[str]) -> int:
        """Kill the processes of all log shippers in these nodes, and return their number."""
        return self.send(Handlers.kill_shippers, self._ids_of(nodes))

    def kill_pods(self, nodes: Sequence[str]) -> None:
        """Kill every process of every pod in these kind nodes."""
        self.send(Handlers.kill_pods, self._ids_of(nodes))

    def kill_pod(self, node: str, uid: str) -> None:
        """Kill every process of one of the lab's pods."""
        self.send_to(node, Handlers.kill_pod, uid)

    def signal_shippers(self, nodes: Sequence[str], number: int, pods: Sequence[str] | None = None) -> None:
        """Send a signal to the log shippers in these nodes, or only to those in the pods with these uids."""
        self.send(Handlers.signal_shippers, self._ids_of(nodes), int(number), pods)

    def shipper_states(self, nodes: Sequence[str]) -> dict[str, str]:
        """Return the states of the log shippers' processes by pod uid, as one letter each. A stopped process has `T`."""
        return self.send(Handlers.read_shipper_states, self._ids_of(nodes))

    def stopped(self, nodes: Sequence[str], program: str) -> bool:
        """Return whether any process of a program in these nodes is stopped by a signal."""
        return "T" in self.send(Handlers.read_process_states, self._ids_of(nodes), program)

    def start(self, loop: BackgroundScript) -> None:
        """Start a background script, unless it is already running."""
        self.send(Handlers.start_loop, loop.name, self._ids_of(loop.nodes), loop.script, loop.group)

    def end(self, name: str) -> None:
        """End a background script on all nodes, if it is running."""
        self.send(Handlers.end_loop, name)

    def runs(self, name: str) -> bool:
        """Return whether a background script is running on any node."""
        return bool(self.send(Handlers.loop, name)["running"])

    def used_s(self, name: str) -> float:
        """Return the CPU seconds that the running processes of a background script have used."""
        return self.send(Handlers.loop, name)["used_s"]

    def cpu(self, node: str) -> CpuCounters:
        """Return a node's CPU counters since it started."""
        return self.send_to(node, Handlers.cpu)

    def cpu_stalls(self, node: str) -> CpuStalls:
        """Return how long a kind node could not run its work, since it started."""
        return self.send_to(node, Handlers.cpu_stalls)

    def cgroup_cpu_s(self, node: str, group: str) -> float:
        """Return the CPU seconds that a cgroup in a node has used."""
        return self.send_to(node, Handlers.cgroup_cpu_s, group)

    def cpu_weights(self, node: str, groups: Iterable[str]) -> dict[str, float]:
        """Return the CPU weights of cgroups in a node, in systemd's CPUWeight units (default 100)."""
        return self.send_to(node, Handlers.cpu_weights, list(groups))

    def cpu_weights_by_node(self, nodes: Sequence[str], groups: Iterable[str]) -> dict[str, dict[str, float]]:
        """Return `cpu_weights` of several kind nodes with one command, without the cgroups that cannot be read."""
        return dict(zip(nodes, self.send(Handlers.cpu_weights_by_node, self._ids_of(nodes), list(groups)), strict=True))

    def write_cpu_weight(self, node: str, group: str, weight: float) -> None:
        """Write a weight directly to a cgroup in a kind node. Unlike `systemctl`, this needs no CPU of the node."""
        self.send_to(node, Handlers.write_cpu_weight, group, weight)

    def cgroup_cpu(self, node: str, group: str) -> CpuCounters:
        """Return the CPU counters of a cgroup in a kind node."""
        return self.send_to(node, Handlers.cgroup_cpu, group)

    def consul_cgroups(self, node: str) -> dict[str, str]:
        """Return the cgroup of each pod in a kind node that runs Consul, by the name of its agent or server."""
        return self.send_to(node, Handlers.consul_cgroups)

    def cpu_settings(self, node: str, group: str = "") -> CpuSettings:
        """Read a kind node's pinning, and the CPU cap of the node or of a cgroup in it."""
        return self.send_to(node, Handlers.cpu_settings, group)

    def write_cap(self, node: str, cap_cores: float, period_s: float, group: str = "") -> None:
        """Write a CPU quota and period directly to a kind node's cgroup, or to one in it. A cap of 0 removes the quota.

        Unlike `docker update`, this is exact: runc's systemd driver rounds caps up to 0.01 core.
        """
        self.send_to(node, Handlers.write_cap, cap_cores, period_s, group)

    def pin_to_core(self, node: str, number: int | None, count: int = 1) -> None:
        """Pin a node to `count` cores of its machine from this number on, or unpin it for None. The numbers wrap around."""
        self.send_to(node, Handlers.pin, number, count)

    def runtime_latency_s(self, node: str, socket: str, timeout_s: float, container: str = "") -> float:
        """Return how long a node's container runtime took to report its version, or the status of a container."""
        return self.send_to(node, Handlers.runtime_latency_s, socket, timeout_s, container)

    def cgroup_usage(self, node: str, names: Sequence[str]) -> dict[str, tuple[float, int | None, int | None]]:
        """Return the CPU seconds, memory bytes and disk bytes of the running containers or services with these ids or names."""
        return self.send_to(node, Handlers.cgroup_usage, names)

    def dropped_messages(self, node: str) -> int:
        """Return the number of gossip messages that the Consul agents on a node have dropped."""
        return self.send_to(node, Handlers.dropped_messages)

    def count_connections(self, nodes: Sequence[str], program: str, port: int) -> int:
        """Return the open TCP connections that a program has accepted on a port, in all pods of these nodes together."""
        return self.send(Handlers.count_connections, self._ids_of(nodes), program, port)

    def running_pod_uids(self, nodes: Sequence[str]) -> set[str]:
        """Return the uids of the pods with running processes in these nodes, including pods that Kubernetes has deleted."""
        return set(self.send(Handlers.pods, self._ids_of(nodes)))

    def machine_cpu(self) -> MachineCpu:
        """Return the CPU counters of the machine that the nodes run on."""
        return self.send(Handlers.machine_cpu)

    def idle_cpu_by_core(self) -> dict[str, tuple[float, float]]:
        """Return the idle and the total CPU seconds of the nodes' machine (`cpu`) and of each of its cores (`cpu0`)."""
        return self.send(Handlers.idle_cpu_by_core)

    def fixed_work_cpu_s(self, cores: Sequence[int] = ()) -> float:
        """Return the CPU time that these cores, or else any, now need for a fixed piece of work.

        The measurement takes a second.
        """
        return self.send(Handlers.fixed_work_cpu_s, list(cores))

    def restore_priority(self) -> None:
        """Give the lab the same CPU weight as other work on the nodes' machine."""
        self.send(Handlers.restore_priority)

    def priority_weight(self) -> int:
        """Return the lab's CPU weight against other work."""
        return self.send(Handlers.priority_weight)

    def has_priority(self) -> bool:
        """Return whether the lab comes before other work on the nodes' machine."""
        return self.priority_weight() != DEFAULT_WEIGHT

    def consul_agents(self) -> set[str]:
        """Return the names of all Consul agents that have a running process."""
        return set(self.send(Handlers.consul_agents))

    def agent_process_tree(self) -> dict[int, tuple[str, float]]:
        """Return the command line and CPU seconds of the node agent and its descendants. Pids are negated, to differ from local ones."""
        return {-int(pid): (argv, used_s) for pid, (argv, used_s) in self.send(Handlers.process_tree).items()}

    def read_counter_files(self) -> dict[str, bytes]:
        """Return the counter files of the workload's pods and log collectors, by name."""
        return {name: b64decode(text) for name, text in self.send(Handlers.counters).items()}

    def delete_counters(self) -> None:
        """Delete the counter files of earlier pods."""
        self.send(Handlers.delete_counters)

    def acquire_client_lock(self) -> None:
        """Lock the lab on these nodes until this process exits.

        Raises:
            Refused: a process on another machine or in another container holds the lock.
        """
        if holder := self.send(Handlers.claim, f"process {os.getpid()} on {platform.node()}"):
            raise Refused("use this lab", f"{holder} is using it", "wait until it ends, or stop it with Ctrl-C")

    def recording_copy(self, commands: list[dict[str, Any]]) -> "Nodes":
        """Return a copy that appends its commands to this list instead of sending them."""

        def record(command: str, /, *, within_s: float = 0.0, **params: Any) -> Any:  # noqa: ARG001  # `Transport` requires it.
            commands.append({COMMAND_KEY: command, **params})
            return {"run": [0, ""], "read": "0"}.get(command, 0)

        return Nodes(record, self._ids)

    def register_undo(self, name: str, commands: Sequence[Request], after_s: float) -> None:
        """Make the agent store the commands that undo a fault. Call this before the fault is injected.

        The agent executes them after `after_s` seconds, or when its connection to this process ends.

        Args:
            name: identifies the fault until `clear_undo`.
            commands: undo the fault. Collect them with `recording_copy`.
            after_s: sets the deadline, counted from now.
        """
        self.send(Handlers.register_undo, name, commands, after_s)

    def clear_undo(self, name: str) -> None:
        """Delete the undo commands of a healed fault, if there are any."""
        self.send(Handlers.clear_undo, name)

    def undo_all(self) -> None:
        """Execute the undo commands that dead processes have left with the node agent.

        Raises:
            NotHealed: at least one fault could not be undone.
        """
        if left := self.send(Handlers.undo_all):
            raise NotHealed(f"undo {', '.join(left)}", "the nodes do not answer", "lab heal; if that fails too: lab down && lab up")

    def _ids_of(self, nodes: Sequence[str]) -> list[str]:
        ids = self._cached_ids  # Another thread may clear the cache at any time.
        if any(node not in ids for node in nodes):
            ids = self._cached_ids = self._ids()
        if missing := [node for node in nodes if node not in ids]:
            raise Unavailable(f"reach {', '.join(missing)}", "there is no such node", "lab status")
        return [ids[node] for node in nodes]


def in_parallel(nodes: Iterable[str], act: Callable[[str], T]) -> list[T]:
    """Call `act` for all nodes in parallel, and return the results in the order of the nodes."""
    nodes = list(nodes)
    with ThreadPoolExecutor(max(1, len(nodes))) as pool:
        return list(pool.map(act, nodes))
