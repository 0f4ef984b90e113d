"""Every order that the agent knows: each public method of `Handlers`, with its arguments by name."""

import os
import time
from base64 import b64encode
from collections.abc import Sequence
from typing import Any

from . import machine, nodes, processes, runtimes
from .claim import Claim
from .failure import Failed
from .logs import AgentLogs
from .loops import Loops
from .undo import FOLDER, Order, Undo

COUNTERS = FOLDER / "tally"
"""Folder that the app nodes mount."""
COUNTERS_BYTES = 16_384
"""Chosen: pods keep 64 bytes, and the end of rsyslog's statistics has several complete sets of counters."""


class Handlers:
    """The orders of one session. Nodes are named by the full ids of their containers."""

    counters_folder = COUNTERS

    def __init__(self, owner: str = "") -> None:
        self._nodes: dict[str, nodes.Node] = {}
        self._loops = Loops()
        self._logs = AgentLogs()
        self._agents = processes.ConsulAgents()
        self.undo = Undo(self.dispatch, owner)
        self.claimed = Claim(owner)

    def dispatch(self, order: Order) -> object:
        """Carry out one order; returns its answer.

        Raises:
            Failed: there is no such order, or it could not be carried out.
        """
        words = dict(order)
        name = words.pop("order")
        method = getattr(self, name, None)
        if name.startswith("_") or name == "dispatch" or not callable(method):
            raise Failed("give an order to the node agent", f"it does not know {name!r}; it may be of another version")
        self._check(name, [*words.get("nodes", ()), *([words["node"]] if "node" in words else ())])
        try:
            return method(**words)
        except (OSError, ValueError, KeyError) as error:
            raise Failed(f"{name.replace('_', ' ')} on a node", f"{type(error).__name__}: {error}") from error

    def cpu(self, node: str) -> dict[str, float | None]:
        """See `Node.cpu`."""
        return self._node(node).cpu()

    def cpu_below(self, node: str, group: str) -> float:
        """See `Node.used_below_s`."""
        return self._node(node).used_below_s(group)

    def cpu_weights(self, node: str, groups: Sequence[str]) -> dict[str, float]:
        """See `Node.weight`."""
        return {group: self._node(node).weight(group) for group in groups}

    def pin(self, node: str, number: int | None) -> None:
        """See `Node.pin`."""
        self._node(node).pin(number)

    def machine_cpu(self) -> dict[str, float]:
        """See `machine.cpu_seconds`."""
        return machine.cpu_seconds()

    def runtime(self, node: str, socket: str, timeout_s: float, container: str = "") -> float:
        """See `runtimes.check`."""
        return runtimes.check(self._node(node).root / socket, timeout_s, container)

    def dropped_messages(self, node: str) -> int:
        """See `AgentLogs.dropped`."""
        return self._logs.dropped(self._node(node).root)

    def consul_agents(self) -> list[str]:
        """See `ConsulAgents.living`."""
        return list(self._agents.living())

    def pods(self, nodes: Sequence[str]) -> list[str]:
        """See `processes.pods`."""
        return list(processes.pods(self._within(nodes)))

    def family(self) -> dict[int, tuple[str, float]]:
        """Command line and CPU seconds of this process and all that it has started."""
        return {pid: (words, processes.used_s(pid)) for pid, words in processes.family(os.getpid()).items()}

    def run(self, node: str, argv: Sequence[str], timeout_s: float) -> tuple[int, str]:
        """See `Node.run`."""
        return self._node(node).run(argv, timeout_s)

    def read(self, node: str, path: str) -> str:
        """The text of a file in a node."""
        return (self._node(node).files / path.lstrip("/")).read_text(encoding="utf-8")

    def write(self, node: str, path: str, text: str) -> None:
        """See `machine.write`; the file is in a node."""
        machine.write(self._node(node).files / path.lstrip("/"), text)

    def send_signal(self, nodes: Sequence[str], program: str, number: int) -> int:
        """Send a signal to every process of a program in these nodes; returns their number."""
        targets = processes.of_program(self._within(nodes), program)
        processes.send(targets, number)
        return len(targets)

    def states(self, nodes: Sequence[str], program: str) -> list[str]:
        """The state (proc(5), stat) of every process of a program in these nodes."""
        return [process.state for process in processes.of_program(self._within(nodes), program)]

    def start_loop(self, name: str, nodes: Sequence[str], script: str, group: str = "") -> None:
        """See `Loops.start`."""
        self._loops.start(name, [self._node(node) for node in nodes], script, group)

    def end_loop(self, name: str) -> None:
        """End a loop on all nodes. Idempotent."""
        if left := self._loops.end(name):
            raise Failed(f"end {name}", f"processes {', '.join(map(str, left))} are still running after SIGKILL")

    def loop(self, name: str) -> dict[str, float]:
        """Number of processes of a loop, and the CPU seconds that they have used."""
        return {"running": self._loops.running(name), "used_s": self._loops.used_s(name)}

    def thaw(self, node: str) -> int:
        """See `nodes.thaw`."""
        return nodes.thaw(node)

    def set_niceness(self, pid: int, started_s: float, niceness: int) -> None:
        """See `machine.set_niceness`."""
        machine.set_niceness(pid, started_s, niceness)

    def utc_s(self) -> float:
        """Wall time of this machine, in seconds since 1970."""
        return time.time()

    def raise_inotify(self, at_least: int) -> int:
        """See `machine.inotify_instances`."""
        return machine.inotify_instances(at_least)

    def restore_inotify(self, instances: int) -> None:
        """See `machine.restore_inotify`."""
        machine.restore_inotify(instances)

    def blackhole(self, cidr: str, *, there: bool) -> None:
        """See `machine.blackhole`."""
        machine.blackhole(cidr, there=there)

    def has_blackhole(self, cidr: str) -> bool:
        """See `machine.has_blackhole`."""
        return machine.has_blackhole(cidr)

    def keep(self, name: str, text: str) -> None:
        """Keep a text on this machine for `kept`, also for later sessions."""
        machine.write(FOLDER / f"{name}.kept", text)

    def kept(self, name: str) -> str:
        """The text that was kept under this name, or ""."""
        file = FOLDER / f"{name}.kept"
        return file.read_text(encoding="utf-8") if file.exists() else ""

    def counters(self) -> dict[str, str]:
        """The end of each file in the folder that the workload's pods share, in base64."""
        return {file.name: b64encode(machine.end_of(file, COUNTERS_BYTES)).decode() for file in self.counters_folder.glob("*")}

    def forget_counters(self) -> None:
        """Delete the files of earlier pods. Creates the folder, in which every pod may write."""
        self.counters_folder.mkdir(parents=True, exist_ok=True)
        self.counters_folder.chmod(0o1777)
        for file in self.counters_folder.iterdir():
            file.unlink(missing_ok=True)

    def claim(self, who: str) -> str:
        """See `Claim.take`."""
        return self.claimed.take(who)

    def hold(self, name: str, orders: Sequence[dict[str, Any]], after_s: float) -> None:
        """See `Undo.hold`."""
        self.undo.hold(name, orders, after_s)

    def release(self, name: str) -> None:
        """See `Undo.release`."""
        self.undo.release(name)

    def undo_all(self) -> list[str]:
        """Undo the faults of dead sessions, and those of this one; returns the names of those that could not be undone."""
        self.undo.take_over(of_all=True)
        return self.undo.all()

    def _check(self, name: str, containers: Sequence[str]) -> None:  # noqa: ARG002  # others refuse by name
        """Refuse an order that is not allowed for these nodes."""
        for container in containers:
            nodes.require_ours(container)

    def _within(self, nodes: Sequence[str]) -> Sequence[str]:
        """What the control groups of the lab's processes in these nodes have in their names."""
        return nodes

    def _node(self, container: str) -> nodes.Node:
        node = self._nodes.get(container)
        if node is None or not node.runs():
            node = self._nodes[container] = nodes.Node(container)
        return node
