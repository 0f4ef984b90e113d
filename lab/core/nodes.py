"""Gives probes, faults and the platform access to the nodes of a cluster.

The lab never enters a node itself. It sends commands to the *node agent* (`lab.agent`), which can
reach the nodes' files, processes and cgroups. `Nodes` has a method for each common command.

A *kind node* is a node of the lab's own cluster, which is a Docker container. Methods that name one
do not work on an existing cluster. A *cap* is the CPU quota of a node or a cgroup, in cores.
"""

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
from lab.core.errors import HEAL_ADVICE, Command, LabError, NotHealed, Refused, Unavailable

# Other packages import these names of `lab.agent` from here.
__all__ = [
    "KUBELET",
    "PODS",
    "PODS_SLICE",
    "RUNTIME",
    "CpuCounters",
    "CpuSettings",
    "CpuStalls",
    "MachineCpu",
    "Transport",
]

P = ParamSpec("P")
T = TypeVar("T")

STOPPED_STATE = "T"
"""The kernel reports this state for a process that a signal has stopped."""

CPU_PRIORITY = "cpu-priority"
"""The ledger and the node agent store the undo of the lab's CPU priority under this name."""

CAP_MULTIPLE_LOWEST = 2.0
"""The lab keeps an app node's cap at least this many times its use at rest. With less, the platform
can fail on an ordinary day."""
CAP_PERIOD_S = 0.1
"""The kernel's default period of a CPU cap is also the one that `docker update --cpus` uses."""
CONSUL_CAP_PERIOD_S = 0.5
"""A Consul server may save up one period's quota. With this period, a second's CPU is ready for the
blocking queries that the change of one pod wakes."""

_PLACEHOLDER_REPLIES = {"run": (0, ""), "read": "0"}
"""A command that is only recorded gets a reply in the form that its method expects, or else 0."""


@dataclass(frozen=True, slots=True)
class ExecResult:
    """Holds the exit code and the combined output of a program that ran in a node."""

    code: int
    output: str


@dataclass(frozen=True, slots=True)
class BackgroundScript:
    """Describes a shell script that a fault runs in nodes until the fault is healed.

    Args:
        name: a name that begins with `lab-`. Any process can find and end the script by this name.
        nodes: the nodes that run the script.
        script: shell commands that run until they are ended.
        group: the cgroup in the node that is charged for the script's CPU. Without one, the script
            runs outside the node's cap.
    """

    name: str
    nodes: Sequence[str]
    script: str
    group: str = ""


class Nodes:
    """Reads and acts on the nodes of one cluster, by node name.

    Args:
        transport: carries commands to the node agent.
        ids: returns the id of each node by name. The result is cached until a command to a node
            fails, or a node is missing from it.
    """

    def __init__(self, transport: Transport, ids: Callable[[], Mapping[str, str]]) -> None:
        self.transport = transport
        self._look_up_ids = ids
        self._cached_ids: Mapping[str, str] = {}

    # Sending commands

    def send(
        self, command: Callable[Concatenate[Handlers, P], T], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Send any command of the agent, such as `send(Handlers.has_blackhole, cidr=RANGE)`.

        Nodes among the arguments must be given by id.
        """
        return send(self.transport, command, *args, **kwargs)

    def send_to(
        self,
        node: str,
        command: Callable[Concatenate[Handlers, str, P], T],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> T:
        """Send a command whose first parameter is a node, which is given here by name."""
        try:
            (node_id,) = self._ids_of([node])
            return send(self.transport, command, node_id, *args, **kwargs)
        except Unavailable as error:
            self.clear_id_cache()
            # The agent is not told the name, so its messages say only "a node".
            tried = error.tried.replace("a node", node)
            raise Unavailable(tried, error.cause, error.next_step) from error

    def clear_id_cache(self) -> None:
        """Call this after nodes were created or removed."""
        self._cached_ids = {}

    def _ids_of(self, nodes: Sequence[str]) -> list[str]:
        # Work on a local reference, because another thread may clear the cache at any time.
        ids = self._cached_ids
        if any(node not in ids for node in nodes):
            ids = self._look_up_ids()
            self._cached_ids = ids

        missing = [node for node in nodes if node not in ids]
        if missing:
            advice = Command("lab status")
            raise Unavailable(f"reach {', '.join(missing)}", "there is no such node", advice)
        return [ids[node] for node in nodes]

    # Programs and files

    def run(
        self, node: str, argv: Sequence[str], *, timeout_s: float = REPLY_TIMEOUT_S
    ) -> ExecResult:
        """Run a program in a node, outside the node's CPU cap, and wait for it to exit.

        Raises:
            Unavailable: the program did not exit in time and was killed.
        """
        code, output = self.send_to(node, Handlers.run, list(argv), timeout_s)
        return ExecResult(code, output)

    def shell(self, node: str, script: str, *, timeout_s: float = REPLY_TIMEOUT_S) -> str:
        """Run a script in a node with `sh -e`, and return its output without surrounding space.

        Raises:
            LabError: a command of the script failed.
        """
        result = self.run(node, ["sh", "-ec", script], timeout_s=timeout_s)
        output = result.output.strip()
        if result.code:
            raise LabError(f"run {script[:300]} in {node}", f"exit {result.code}: {output[-300:]}")
        return output

    def read(self, node: str, path: str) -> str:
        return self.send_to(node, Handlers.read, path)

    def write(self, node: str, path: str, text: str) -> None:
        """Replace a file in a node, and create missing folders."""
        self.send_to(node, Handlers.write, path, text)

    # Processes

    def signal(self, nodes: Sequence[str], program: str, number: signal.Signals) -> int:
        """Signal every process of a program in these nodes, in any pod. Return their number."""
        return self.send(Handlers.send_signal, self._ids_of(nodes), program, int(number))

    def stopped(self, nodes: Sequence[str], program: str) -> bool:
        """Return whether any process of a program in these nodes is stopped by a signal."""
        states = self.send(Handlers.read_process_states, self._ids_of(nodes), program)
        return STOPPED_STATE in states

    def signal_shippers(
        self, nodes: Sequence[str], number: int, pods: Sequence[str] | None = None
    ) -> None:
        """Signal the log shippers in these nodes, or only those whose pod's uid is in `pods`."""
        self.send(Handlers.signal_shippers, self._ids_of(nodes), int(number), pods)

    def shipper_states(self, nodes: Sequence[str]) -> dict[str, str]:
        """Return the states of the log shippers' processes by pod uid, as one letter each.

        For example, {UID: "ST"} means that one process sleeps, and one has `STOPPED_STATE`.
        """
        return self.send(Handlers.read_shipper_states, self._ids_of(nodes))

    def kill_shippers(self, nodes: Sequence[str]) -> int:
        """Kill the processes of all log shippers in these nodes, and return their number."""
        return self.send(Handlers.kill_shippers, self._ids_of(nodes))

    def kill_pods(self, nodes: Sequence[str]) -> None:
        """Kill every process of every pod in these kind nodes."""
        self.send(Handlers.kill_pods, self._ids_of(nodes))

    def kill_pod(self, node: str, uid: str) -> None:
        """Kill every process of one of the lab's pods."""
        self.send_to(node, Handlers.kill_pod, uid)

    def running_pod_uids(self, nodes: Sequence[str]) -> set[str]:
        """Return the uids of the pods with processes in these nodes, even of deleted pods."""
        return set(self.send(Handlers.pods, self._ids_of(nodes)))

    # Background scripts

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

    # CPU use, weights and caps. A `group` is the path of a cgroup within the node.

    def cpu(self, node: str) -> CpuCounters:
        """Return a node's CPU counters since it started."""
        return self.send_to(node, Handlers.cpu)

    def cpu_stalls(self, node: str) -> CpuStalls:
        """Return how long a kind node could not run its work, since it started."""
        return self.send_to(node, Handlers.cpu_stalls)

    def cgroup_cpu(self, node: str, group: str) -> CpuCounters:
        """Return the CPU counters of a cgroup in a kind node."""
        return self.send_to(node, Handlers.cgroup_cpu, group)

    def cgroup_cpu_s(self, node: str, group: str) -> float:
        """Return the CPU seconds that a cgroup in a node has used."""
        return self.send_to(node, Handlers.cgroup_cpu_s, group)

    def cgroup_usage(
        self, node: str, names: Sequence[str]
    ) -> dict[str, tuple[float, int | None, int | None]]:
        """Return the CPU seconds, memory bytes and disk bytes of running containers or services.

        `names` has the ids of the containers, or the names of the services.
        """
        return self.send_to(node, Handlers.cgroup_usage, names)

    def cpu_weights(self, node: str, groups: Iterable[str]) -> dict[str, float]:
        """Return the CPU weights of cgroups in a node, as systemd's CPUWeight (default 100)."""
        return self.send_to(node, Handlers.cpu_weights, list(groups))

    def cpu_weights_by_node(
        self, nodes: Sequence[str], groups: Iterable[str]
    ) -> dict[str, dict[str, float]]:
        """Read the `cpu_weights` of several kind nodes at once. Unreadable cgroups are left out."""
        weights = self.send(Handlers.cpu_weights_by_node, self._ids_of(nodes), list(groups))
        return dict(zip(nodes, weights, strict=True))

    def write_cpu_weight(self, node: str, group: str, weight: float) -> None:
        """Write a weight directly to a cgroup in a kind node.

        Unlike `systemctl`, this needs none of the node's CPU.
        """
        self.send_to(node, Handlers.write_cpu_weight, group, weight)

    def cpu_settings(self, node: str, group: str = "") -> CpuSettings:
        """Read a kind node's pinning, and the CPU cap of the node or of a cgroup in it."""
        return self.send_to(node, Handlers.cpu_settings, group)

    def write_cap(self, node: str, cap_cores: float, period_s: float, group: str = "") -> None:
        """Write the CPU cap of a kind node, or of a cgroup in it. A cap of 0 removes the quota.

        Unlike `docker update`, this is exact: runc's systemd driver rounds caps up to 0.01 core.
        """
        self.send_to(node, Handlers.write_cap, cap_cores, period_s, group)

    def pin_to_core(self, node: str, number: int | None, count: int = 1) -> None:
        """Pin a node to `count` cores of its machine from `number` on, or unpin it for None.

        The numbers wrap around after the machine's last core.
        """
        self.send_to(node, Handlers.pin, number, count)

    # The services and the workload in the nodes

    def runtime_latency_s(
        self, node: str, socket: str, timeout_s: float, container: str = ""
    ) -> float:
        """Time a request to a node's container runtime, for its version or a container's status."""
        return self.send_to(node, Handlers.runtime_latency_s, socket, timeout_s, container)

    def consul_agents(self) -> set[str]:
        """Return the names of all Consul agents that have a running process."""
        return set(self.send(Handlers.consul_agents))

    def consul_agents_cpu_s(self, nodes: Sequence[str]) -> dict[str, dict[str, float]]:
        """Return the CPU seconds of each Consul agent in these kind nodes, by node and process."""
        used_s = self.send(Handlers.consul_agents_cpu_s, self._ids_of(nodes))
        return dict(zip(nodes, used_s, strict=True))

    def consul_cgroups(self, node: str) -> dict[str, str]:
        """Map the name of each Consul agent or server in a kind node to the cgroup of its pod."""
        return self.send_to(node, Handlers.consul_cgroups)

    def dropped_messages(self, node: str) -> int:
        """Return the number of gossip messages that the Consul agents on a node have dropped."""
        return self.send_to(node, Handlers.dropped_messages)

    def dropped_deaths(self, node: str) -> int:
        """Return how many of the dropped messages reported the death of a member."""
        return self.send_to(node, Handlers.dropped_deaths)

    def gossip_addresses(self, nodes: Sequence[str]) -> list[str]:
        """Return the addresses of the Consul agents and servers that run in these kind nodes."""
        return self.send(Handlers.gossip_addresses, self._ids_of(nodes))

    def count_connections(self, nodes: Sequence[str], program: str, port: int) -> int:
        """Count the open TCP connections that a program has accepted on a port, in all pods."""
        return self.send(Handlers.count_connections, self._ids_of(nodes), program, port)

    def read_counter_files(self) -> dict[str, bytes]:
        """Return the files in which the workload's pods and log collectors count, by name."""
        encoded_files = self.send(Handlers.counters)
        return {name: b64decode(encoded) for name, encoded in encoded_files.items()}

    def delete_counters(self) -> None:
        """Delete the counter files of earlier pods."""
        self.send(Handlers.delete_counters)

    # The machine that the nodes run on

    def machine_cpu(self, cores: Sequence[int] = ()) -> MachineCpu:
        """Return the CPU counters of these cores, or else of the whole machine."""
        return self.send(Handlers.machine_cpu, list(cores))

    def idle_cpu_by_core(self) -> dict[str, tuple[float, float]]:
        """Return the idle and total CPU seconds of the machine (`cpu`) and its cores (`cpu0`)."""
        return self.send(Handlers.idle_cpu_by_core)

    def fixed_work_cpu_s(self, cores: Sequence[int] = ()) -> float:
        """Return the CPU time that these cores, or else any, now need for a fixed piece of work.

        The measurement takes a second.
        """
        return self.send(Handlers.fixed_work_cpu_s, list(cores))

    def priority_weight(self) -> int:
        """Return the lab's CPU weight against other work on the machine."""
        return self.send(Handlers.priority_weight)

    def has_priority(self) -> bool:
        """Return whether the lab comes before other work on the machine."""
        return self.priority_weight() != DEFAULT_WEIGHT

    def restore_priority(self) -> None:
        """Give the lab the same CPU weight as other work on the machine."""
        self.send(Handlers.restore_priority)

    def agent_process_tree(self) -> dict[int, tuple[str, float]]:
        """Return the command line and CPU seconds of the node agent and its descendants, by pid.

        The pids are negated, so that they cannot be mistaken for those of local processes.
        """
        processes = self.send(Handlers.process_tree)
        return {-int(pid): (argv, used_s) for pid, (argv, used_s) in processes.items()}

    def acquire_client_lock(self) -> None:
        """Lock the lab on these nodes until this process exits.

        Raises:
            Refused: a process on another machine or in another container holds the lock.
        """
        holder = self.send(Handlers.claim, f"process {os.getpid()} on {platform.node()}")
        if holder:
            advice = "wait until it ends, or stop it with Ctrl-C"
            raise Refused("use this lab", f"{holder} is using it", advice)

    # Undo commands, with which the agent heals a fault even if the lab is killed

    def recording_copy(self, commands: list[dict[str, Any]]) -> "Nodes":
        """Return a copy that appends its commands to `commands` instead of sending them.

        Healing a fault on such a copy collects the commands for `register_undo`.
        """

        def record(command: str, /, *, within_s: float = 0.0, **params: Any) -> Any:  # noqa: ARG001  # `Transport` requires it.
            commands.append({COMMAND_KEY: command, **params})
            return _PLACEHOLDER_REPLIES.get(command, 0)

        return Nodes(record, self._look_up_ids)

    def register_undo(self, name: str, commands: Sequence[Request], after_s: float) -> None:
        """Make the agent store the commands that undo a fault. Call this before the injection.

        The agent executes them in `after_s` seconds, or when its connection to this process ends.
        `name` identifies the fault until `clear_undo`.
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
        still_active = self.send(Handlers.undo_all)
        if still_active:
            advice = HEAL_ADVICE
            raise NotHealed(f"undo {', '.join(still_active)}", "the nodes do not answer", advice)


def in_parallel(nodes: Iterable[str], act: Callable[[str], T]) -> list[T]:
    """Call `act` for each node in its own thread, and return the results in the nodes' order."""
    nodes = list(nodes)
    with ThreadPoolExecutor(max_workers=max(1, len(nodes))) as pool:
        return list(pool.map(act, nodes))


def pods_weight_ratio(weights: Mapping[str, float]) -> float:
    """Return the pods' CPU weight as a multiple of the kubelet's, given the weights by cgroup."""
    return weights[PODS_SLICE] / weights[KUBELET]
