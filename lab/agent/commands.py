"""Declares every command of the node agent.

To add a command, write a method with `@command`, and call it from `lab.core.nodes.Nodes`. Undo
files on disk contain the names and parameters of commands, so a command that a fault's `heal` can
send must keep both.

In the parameters, a `node` is the full id of the node's container, and a `group` is the path of a
cgroup within that node. An empty `group` stands for the whole node. A *cap* is a CPU quota, and a
*session* is the connection of one lab process. `protocol.command` explains the decorator's options.
"""

import contextlib
import os
import signal
import time
from base64 import b64encode
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, is_dataclass
from typing import Any

from . import files, machine, nodes, priority, processes, routes, runtimes, service_logs, sockets
from .client_lock import ClientLock
from .consul_agents import ConsulAgents, agent_name, gossip_address
from .consul_logs import ConsulLogs
from .delays import Delays
from .failure import CommandFailed
from .loops import Loops
from .machine import MachineCpu
from .nodes import CpuCounters, CpuSettings, CpuStalls
from .processes import Process
from .protocol import COMMAND_KEY, COMMANDS, REPLY_TIMEOUT_S, Request, command
from .undo import RETRY_DURATION_S, UNDO_DIR, Undo
from .usage import CgroupUsage, Usage

COUNTERS_DIR = UNDO_DIR / "tally"
"""The app nodes mount this folder, and the workload's pods write their counters into it."""
COUNTER_FILE_BYTES_MAX = 128
"""A pod's counter file has 64 bytes, so a longer reply shows that a file is something else."""
SHIPPER_VARIABLE = "LAB_SHIPPER"
"""Every process of a log shipper has this environment variable (lab/logs/objects.py)."""


def _concatenate_lists(replies: list[list[Any]]) -> list[Any]:
    return [item for reply in replies for item in reply]


def _merge_dicts(replies: list[dict[str, Any]]) -> dict[str, Any]:
    return {key: value for reply in replies for key, value in reply.items()}


def _sum_by_key(replies: list[dict[str, float]]) -> dict[str, float]:
    totals: Counter[str] = Counter()
    for reply in replies:
        totals.update(reply)
    return dict(totals)


class Handlers:
    """Executes the commands of one session on kind. `owner` identifies the client process."""

    counters_folder = COUNTERS_DIR

    def __init__(self, owner: str = "") -> None:
        self._nodes: dict[str, nodes.Node] = {}
        self._loops = Loops()
        self._delays = Delays()
        self._consul_logs = ConsulLogs()
        self._usage = CgroupUsage()
        self._consul_agents = ConsulAgents()
        self.undo = Undo(self.dispatch, owner)
        self.client_lock = ClientLock(owner)

    def dispatch(self, request: Request) -> object:
        """Execute one command, and return its reply as a JSON value.

        Raises:
            CommandFailed: the command is unknown, not allowed, or unsuccessful.
        """
        params = dict(request)
        name = params.pop(COMMAND_KEY)
        if name not in COMMANDS:
            cause = f"it does not know {name!r}; it may be of another version"
            raise CommandFailed("send a command to the node agent", cause)

        containers = list(params.get("nodes", ()))
        if "node" in params:
            containers.append(params["node"])
        self._authorize(name, containers)

        try:
            reply = getattr(self, name)(**params)
        except (OSError, ValueError, KeyError) as error:
            action = name.replace("_", " ")
            cause = f"{type(error).__name__}: {error}"
            raise CommandFailed(f"{action} on a node", cause) from error

        if is_dataclass(reply) and not isinstance(reply, type):
            return asdict(reply)
        return reply

    # These commands read or set the CPU of nodes. `nodes.Node` and `machine` have the details.

    @command(on_existing=True)
    def cpu(self, node: str) -> CpuCounters:
        return self._node(node).cpu()

    @command(on_existing=True)
    def cgroup_cpu_s(self, node: str, group: str) -> float:
        return self._node(node).cgroup_used_s(group)

    @command(on_existing=True)
    def cgroup_usage(self, node: str, names: Sequence[str]) -> dict[str, Usage]:
        return self._usage.read(self._node(node), names)

    @command(on_existing=True)
    def cpu_weights(self, node: str, groups: Sequence[str]) -> dict[str, float]:
        return {group: self._node(node).cpu_weight(group) for group in groups}

    @command()
    def cpu_weights_by_node(
        self, nodes: Sequence[str], groups: Sequence[str]
    ) -> list[dict[str, float]]:
        """Return the weights in each node. An unreadable cgroup, as in a stopped node, has none."""
        return [self._readable_cpu_weights(node, groups) for node in nodes]

    @command()
    def write_cpu_weight(self, node: str, group: str, weight: float) -> None:
        self._node(node).write_cpu_weight(group, weight)

    @command(on_existing=True)
    def cpu_left(self, node: str) -> dict[str, float]:
        """Refuse the command, which only `OwnNodeHandlers` implements."""
        cause = "only the agents of an existing cluster do that"
        raise CommandFailed(f"compute the spare CPU of {node[:12]}", cause)

    @command()
    def cpu_stalls(self, node: str) -> CpuStalls:
        return self._node(node).cpu_stalls()

    @command()
    def cpu_settings(self, node: str, group: str = "") -> CpuSettings:
        return self._node(node).cpu_settings(group)

    @command()
    def write_cap(self, node: str, cap_cores: float, period_s: float, group: str = "") -> None:
        self._node(node).write_cap(cap_cores, period_s, group)

    @command()
    def cgroup_cpu(self, node: str, group: str) -> CpuCounters:
        return self._node(node).cgroup_cpu(group)

    @command()
    def consul_cgroups(self, node: str) -> dict[str, str]:
        """Return the cgroup of each pod that runs Consul in this node, by its agent's name."""
        uid_by_agent = {}
        for process in processes.find_by_program([node], "consul"):
            if process.pod and (name := agent_name(process.pid)):
                # kind's kubelet has the systemd driver, which spells a pod's uid with underscores.
                uid_by_agent[name] = process.pod.replace("-", "_")

        cgroups = self._node(node).find_cgroups(list(uid_by_agent.values()))
        return {name: cgroups[uid] for name, uid in sorted(uid_by_agent.items()) if uid in cgroups}

    @command()
    def pin(self, node: str, number: int | None, count: int = 1) -> None:
        self._node(node).pin(number, count)

    @command(on_existing=True, core_only=True)
    def machine_cpu(self, cores: Sequence[int] = ()) -> MachineCpu:
        return machine.cpu_seconds(cores)

    @command()
    def idle_cpu_by_core(self) -> dict[str, tuple[float, float]]:
        return machine.idle_and_total_cpu_seconds()

    @command()
    def fixed_work_cpu_s(self, cores: Sequence[int] = ()) -> float:
        return machine.fixed_work_cpu_s(cores)

    # These commands observe what runs in the nodes.

    @command(on_existing=True, wait_s=1.0, skip_on_exit=True)
    def runtime_latency_s(
        self, node: str, socket: str, timeout_s: float, container: str = ""
    ) -> float:
        """Time a call to the container runtime. `socket` is relative to the node's root."""
        return runtimes.time_runtime_call(self._node(node).root / socket, timeout_s, container)

    @command(on_existing=True)
    def dropped_messages(self, node: str) -> int:
        return self._consul_logs.count_dropped_messages(self._node(node).root)

    @command()
    def dropped_deaths(self, node: str) -> int:
        return self._consul_logs.count_dropped_deaths(self._node(node).root)

    @command(on_existing=True, skip_on_exit=True)
    def container_log(
        self, node: str, pod: str, container: str, since_utc_s: float, bytes_max: int
    ) -> tuple[str, int]:
        """Return a container's log, and the number of lines left out. `pod` is NAME_UID."""
        lines = service_logs.read_container_log(self._node(node).root, pod, container, since_utc_s)
        return service_logs.fit_lines(lines, bytes_max)

    @command(skip_on_exit=True)
    def kubelet_log(self, node: str, since_utc_s: float, bytes_max: int) -> tuple[str, int]:
        """Return the kubelet's journal, and the number of lines left out."""
        lines = service_logs.read_kubelet_log(self._node(node), since_utc_s)
        return service_logs.fit_lines(lines, bytes_max)

    @command(on_existing=True, merge=_concatenate_lists)
    def consul_agents(self) -> list[str]:
        return list(self._consul_agents.running())

    @command()
    def consul_agents_cpu_s(self, nodes: Sequence[str]) -> list[dict[str, float]]:
        return self._consul_agents.cpu_used_s(nodes)

    @command()
    def gossip_addresses(self, nodes: Sequence[str]) -> list[str]:
        addresses = {gossip_address(process.pid) for process in self._find_program(nodes, "consul")}
        return sorted(address for address in addresses if address)

    @command(on_existing=True, merge=sum)
    def count_connections(self, nodes: Sequence[str], program: str, port: int) -> int:
        """Count the connections that a program has accepted on a port, in all pods of the nodes."""
        # The processes of a pod share one network namespace, so one of them shows all connections.
        pid_by_pod = {process.pod: process.pid for process in self._find_program(nodes, program)}
        return sum(sockets.count_accepted_connections(pid, port) for pid in pid_by_pod.values())

    @command(on_existing=True, merge=_concatenate_lists)
    def pods(self, nodes: Sequence[str]) -> list[str]:
        return list(processes.running_pod_uids(self._cgroup_markers(nodes)))

    @command(on_existing=True, core_only=True)
    def process_tree(self) -> dict[str, tuple[str, float]]:
        """Return the command line and the CPU seconds of the agent and its descendants, by pid.

        Loops that load a node on purpose are left out, because their CPU is part of the node's use.
        """
        command_lines = processes.process_tree(os.getpid())
        charged_pids = self._loops.charged_pids()
        return {
            str(pid): (command_line, processes.cpu_used_s(pid))
            for pid, command_line in command_lines.items()
            if pid not in charged_pids
        }

    @command(on_existing=True, merge=_concatenate_lists)
    def read_process_states(self, nodes: Sequence[str], program: str) -> list[str]:
        """Return the state, as in proc(5), of every process of a program in these nodes."""
        return [process.state for process in self._find_program(nodes, program)]

    @command(on_existing=True, merge=_merge_dicts)
    def counters(self) -> dict[str, str]:
        """Return the end of each file in the workload's counter folder, in base64, by file name."""
        return {
            file.name: b64encode(files.read_end(file, COUNTER_FILE_BYTES_MAX)).decode()
            for file in self.counters_folder.glob("*")
        }

    @command(on_existing=True)
    def delete_counters(self) -> None:
        """Delete the counter files of earlier pods, and let every new pod write to their folder."""
        self.counters_folder.mkdir(parents=True, exist_ok=True)
        self.counters_folder.chmod(0o1777)
        for file in self.counters_folder.iterdir():
            file.unlink(missing_ok=True)

    @command(on_existing=True)
    def remove_files(self) -> None:
        """Delete what the lab's pods have stored on the node.

        On kind there is nothing to do, because the files are removed with the agent's volume.
        """

    # Faults use these commands. On an existing cluster, programs and paths are those of the
    # agent's own container.

    @command(on_existing=True, wait_s=2.0)
    def run(self, node: str, argv: Sequence[str], timeout_s: float) -> tuple[int, str]:
        return self._node(node).run(argv, timeout_s)

    @command(on_existing=True)
    def read(self, node: str, path: str) -> str:
        file = self._node(node).program_root / path.lstrip("/")
        return file.read_text(encoding="utf-8")

    @command(on_existing=True)
    def write(self, node: str, path: str, text: str) -> None:
        file = self._node(node).program_root / path.lstrip("/")
        files.write_atomically(file, text)

    @command(on_existing=True, merge=sum)
    def send_signal(self, nodes: Sequence[str], program: str, number: int) -> int:
        """Send a signal to every process of a program in these nodes, and count the processes."""
        targets = self._find_program(nodes, program)
        processes.send_signal(targets, number)
        return len(targets)

    @command(on_existing=True, merge=sum)
    def kill_shippers(self, nodes: Sequence[str]) -> int:
        """Kill the processes of all log shippers in these nodes, and return their number."""
        shippers = self._find_shippers(nodes)
        processes.send_signal(shippers, signal.SIGKILL)
        return len(shippers)

    @command()
    def kill_pods(self, nodes: Sequence[str]) -> None:
        in_pods = processes.find_in_pods(self._cgroup_markers(nodes))
        processes.send_signal(in_pods, signal.SIGKILL)

    @command(on_existing=True)
    def kill_pod(self, node: str, uid: str) -> None:
        in_pods = processes.find_in_pods(self._cgroup_markers([node]))
        targets = [process for process in in_pods if process.pod == uid]
        processes.send_signal(targets, signal.SIGKILL)

    @command()
    def start_delay(self, node: str, queue: int, settings: Mapping[str, float]) -> None:
        """Hold the packets of a netfilter queue, with the settings of `packet_queue.main`."""
        self._delays.start(self._node(node), queue, settings)

    @command()
    def delay_counters(self, queue: int) -> dict[str, float]:
        return self._delays.counters(queue)

    @command()
    def end_delay(self, queue: int) -> None:
        self._delays.end(queue)

    @command()
    def signal_shippers(
        self, nodes: Sequence[str], number: int, pods: Sequence[str] | None = None
    ) -> None:
        """Send a signal to the log shippers in these nodes. `pods` limits that to some pod uids."""
        shippers = self._find_shippers(nodes)
        if pods is not None:
            shippers = [process for process in shippers if process.pod in pods]
        processes.send_signal(shippers, number)

    @command()
    def read_shipper_states(self, nodes: Sequence[str]) -> dict[str, str]:
        """Return the states of the log shippers in these nodes, by pod uid.

        Each process has one letter, as in proc(5): "TT" is a pod with two stopped processes.
        """
        states: dict[str, str] = {}
        for process in self._find_shippers(nodes):
            states[process.pod] = states.get(process.pod, "") + process.state
        return states

    @command(on_existing=True)
    def start_loop(self, name: str, nodes: Sequence[str], script: str, group: str = "") -> None:
        """Start a *loop*, which is a shell script that runs in each node until `end_loop`."""
        self._loops.start(name, [self._node(node) for node in nodes], script, group)

    @command(on_existing=True, wait_s=REPLY_TIMEOUT_S + 2)
    def end_loop(self, name: str) -> None:
        surviving_pids = self._loops.end(name)
        if surviving_pids:
            pids = ", ".join(map(str, surviving_pids))
            raise CommandFailed(f"end {name}", f"processes {pids} are still running after SIGKILL")

    @command(on_existing=True, merge=_sum_by_key)
    def loop(self, name: str) -> dict[str, float]:
        """Return the number of a loop's processes, and the CPU seconds that they have used."""
        pids = self._loops.pids(name)
        return {"running": len(pids), "used_s": sum(map(processes.cpu_used_s, pids))}

    @command(on_existing=True)
    def register_undo(self, name: str, commands: Sequence[Request], after_s: float) -> None:
        self.undo.register(name, commands, after_s)

    @command(on_existing=True)
    def clear_undo(self, name: str) -> None:
        self.undo.clear(name)

    @command(on_existing=True, merge=_concatenate_lists, wait_s=RETRY_DURATION_S + 10)
    def undo_all(self) -> list[str]:
        """Undo the faults of this session and of dead sessions, and name the faults that remain."""
        self.undo.adopt(any_owner=True)
        return self.undo.run_all()

    @command(on_existing=True, core_only=True)
    def claim(self, who: str) -> str | None:
        """Lock the lab for this client. Return None, or the `who` of the client that has it."""
        return self.client_lock.acquire(who)

    # These commands concern the machine that the nodes run on.

    @command(on_existing=True, core_only=True)
    def utc_s(self) -> float:
        return time.time()

    @command()
    def thaw(self, node: str) -> int:
        return nodes.thaw_frozen_cgroups(node)

    @command()
    def raise_priority(self, weight: int, pid: int, started_s: float) -> bool:
        """Put the lab before other work, and return whether that includes the client.

        The client has this pid and start time. It may run on another machine, or in a container.
        """
        is_client_here = processes.is_process(pid, started_s)
        cgroup = priority.LabCgroup()

        pids = priority.docker_helper_pids()
        if is_client_here:
            pids.append(pid)
        cgroup.raise_priority(weight, pids)
        return is_client_here

    @command()
    def restore_priority(self) -> None:
        # Without a cgroup of its own, the lab never had a priority.
        with contextlib.suppress(CommandFailed):
            priority.LabCgroup().restore_priority()

    @command()
    def priority_weight(self) -> int:
        try:
            return priority.LabCgroup().weight()
        except CommandFailed:
            return priority.DEFAULT_WEIGHT

    @command()
    def raise_inotify(self, at_least: int) -> int:
        return machine.raise_inotify_limit(at_least)

    @command()
    def restore_inotify(self, instances: int) -> None:
        machine.set_inotify_limit(instances)

    @command()
    def blackhole(self, cidr: str, *, there: bool) -> None:
        """Add the route that drops packets to these addresses, or remove it if not `there`."""
        routes.set_blackhole_route(cidr, present=there)

    @command()
    def has_blackhole(self, cidr: str) -> bool:
        return routes.has_blackhole(cidr)

    @command()
    def save_text(self, name: str, text: str) -> None:
        """Store a text on this machine, where later sessions can read it."""
        files.write_atomically(UNDO_DIR / f"{name}.kept", text)

    @command()
    def load_text(self, name: str) -> str:
        """Return the text that is stored under this name, which is empty if there is none."""
        file = UNDO_DIR / f"{name}.kept"
        return file.read_text(encoding="utf-8") if file.exists() else ""

    # The remaining methods are not commands. `OwnNodeHandlers` overrides the first three.

    def _authorize(self, name: str, containers: Sequence[str]) -> None:  # noqa: ARG002
        """Raise `CommandFailed` unless the command `name` is allowed for these nodes."""
        for container in containers:
            nodes.require_lab_node(container)

    def _cgroup_markers(self, nodes: Sequence[str]) -> Sequence[str]:
        """Return substrings that identify the cgroups of the lab's processes in these nodes."""
        return nodes

    def _node(self, container: str) -> nodes.Node:
        """Return the node of a container. After a restart, the node is looked up again."""
        node = self._nodes.get(container)
        if node is None or not node.is_running():
            node = nodes.Node(container)
            self._nodes[container] = node
        return node

    def _find_program(self, nodes: Sequence[str], program: str) -> list[Process]:
        return processes.find_by_program(self._cgroup_markers(nodes), program)

    def _find_shippers(self, nodes: Sequence[str]) -> list[Process]:
        return processes.find_by_variable(self._cgroup_markers(nodes), SHIPPER_VARIABLE)

    def _readable_cpu_weights(self, container: str, groups: Sequence[str]) -> dict[str, float]:
        try:
            node = self._node(container)
        except CommandFailed:
            return {}

        weights = {}
        for group in groups:
            with contextlib.suppress(CommandFailed):
                weights[group] = node.cpu_weight(group)
        return weights
