"""The nodes of a cluster, as probes, faults and the platform use them. Everything goes through one call to the node agent (`lab.agent`)."""

import os
import platform
import signal
from base64 import b64decode
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, Protocol, TypeVar

from lab.core.errors import LabError, NotHealed, Refused, Unavailable

T = TypeVar("T")
PODS = "kubelet.slice/kubelet-kubepods.slice"
"""Control group of all pods in a node."""
CAP_PERIOD_S = 0.1
"""The kernel's default period of a CPU cap, which `docker update --cpus` uses too."""
ANSWERS_WITHIN_S = 8.0
"""Chosen: a program takes 0.1 s in an idle node and 2 s in a starved one; a heal may take 10 s."""


class Call(Protocol):
    """Gives one order to the node agent and returns its answer (`lab.agent.commands`).

    Raises:
        Unavailable: it was not carried out, or there was no answer in time.
    """

    def __call__(self, order: str, *, within_s: float = ANSWERS_WITHIN_S, **words: Any) -> Any: ...


UNDONE_WITHIN_S = 130.0
"""The node agent tries for 2 minutes."""


@dataclass(frozen=True, slots=True)
class Ran:
    """Exit code and combined output of a program that ran in a node."""

    code: int
    output: str


@dataclass(frozen=True, slots=True)
class CpuCounters:
    """CPU counters of a node since it started.

    Args:
        used_s: CPU time in seconds.
        periods: scheduling periods in which it was runnable.
        throttled_periods: those in which its cap stopped it.
        pods_used_s: CPU time of its pods in seconds, part of `used_s`; None if unknown.
    """

    used_s: float
    periods: int
    throttled_periods: int
    pods_used_s: float | None = None


@dataclass(frozen=True, slots=True)
class MachineCpu:
    """CPU seconds of the nodes' machine since boot, over all cores. Stolen: the hypervisor gave them to other machines."""

    idle_s: float
    stolen_s: float
    all_s: float


@dataclass(frozen=True, slots=True)
class Loop:
    """A shell script that a fault runs in nodes until it is healed.

    Args:
        name: `lab-...`; any process can find and end the loop by it.
        nodes: names of the nodes.
        script: runs until it is ended.
        group: control group in the node whose CPU share it uses; outside the node's cap if empty.
    """

    name: str
    nodes: Sequence[str]
    script: str
    group: str = ""


class Nodes:
    """The nodes of one cluster, by name.

    Args:
        ask: the node agent.
        ids: looks up the id of each node; called again after a node did not answer.
    """

    def __init__(self, ask: Call, ids: Callable[[], Mapping[str, str]]) -> None:
        self.ask = ask
        self._ids = ids
        self._cached_ids: Mapping[str, str] = {}

    def forget(self) -> None:
        """Look up the ids again, because nodes were made or removed."""
        self._cached_ids = {}

    def run(self, node: str, argv: Sequence[str], *, timeout_s: float = ANSWERS_WITHIN_S) -> Ran:
        """Run a program in a node, outside its CPU cap, and wait until it ends.

        Raises:
            Unavailable: it did not end in time; it was killed.
        """
        return Ran(*self._of(node, "run", within_s=timeout_s + 2, argv=list(argv), timeout_s=timeout_s))

    def shell(self, node: str, script: str, *, timeout_s: float = ANSWERS_WITHIN_S) -> str:
        """Run a shell script in a node, which ends at the first failed command; returns its output.

        Raises:
            LabError: a command failed.
        """
        ran = self.run(node, ["sh", "-ec", script], timeout_s=timeout_s)
        if ran.code:
            raise LabError(f"run {script[:300]} in {node}", f"exit {ran.code}: {ran.output.strip()[-300:]}")
        return ran.output.strip()

    def read(self, node: str, path: str) -> str:
        """The text of a file in a node."""
        return str(self._of(node, "read", path=path))

    def write(self, node: str, path: str, text: str) -> None:
        """Replace a file in a node; missing folders are created."""
        self._of(node, "write", path=path, text=text)

    def signal(self, nodes: Sequence[str], program: str, number: signal.Signals) -> int:
        """Send a signal to every process of a program in these nodes, in any pod; returns their number."""
        return int(self.ask("send_signal", nodes=self._ids_of(nodes), program=program, number=int(number)))

    def stopped(self, nodes: Sequence[str], program: str) -> bool:
        """Is any process of a program in these nodes frozen?"""
        return "T" in self.ask("states", nodes=self._ids_of(nodes), program=program)

    def start(self, loop: Loop) -> None:
        """Start a loop, unless it runs already."""
        self.ask("start_loop", name=loop.name, nodes=self._ids_of(loop.nodes), script=loop.script, group=loop.group)

    def end(self, name: str) -> None:
        """End a loop on all nodes. Idempotent."""
        self.ask("end_loop", within_s=ANSWERS_WITHIN_S + 2, name=name)

    def runs(self, name: str) -> bool:
        """Is a loop running on any node?"""
        return bool(self.ask("loop", name=name)["running"])

    def used_s(self, name: str) -> float:
        """CPU seconds that the running processes of a loop have used."""
        return float(self.ask("loop", name=name)["used_s"])

    def cpu(self, node: str) -> CpuCounters:
        """A node's CPU counters."""
        return CpuCounters(**self._of(node, "cpu"))

    def cpu_below_s(self, node: str, group: str) -> float:
        """CPU seconds used by a control group in a node."""
        return float(self._of(node, "cpu_below", group=group))

    def cpu_weights(self, node: str, groups: Iterable[str]) -> dict[str, float]:
        """CPU weight of control groups in a node, in systemd's CPUWeight units (default 100)."""
        return dict(self._of(node, "cpu_weights", groups=list(groups)))

    def pin(self, node: str, number: int | None) -> None:
        """Run a node on one core of its machine, or on all for None. Numbers beyond the last core start again at the first."""
        self._of(node, "pin", number=number)

    def runtime_s(self, node: str, socket: str, timeout_s: float, container: str = "") -> float:
        """How long a node's container runtime took to tell its version, or the state of a container."""
        return float(self._of(node, "runtime", within_s=timeout_s + 1, socket=socket, timeout_s=timeout_s, container=container))

    def dropped_messages(self, node: str) -> int:
        """Gossip messages that the Consul agents on a node have dropped."""
        return int(self._of(node, "dropped_messages"))

    def pods(self, nodes: Sequence[str]) -> set[str]:
        """Uids of the pods with running processes in these nodes, including pods that Kubernetes has deleted."""
        return set(self.ask("pods", nodes=self._ids_of(nodes)))

    def machine_cpu(self) -> MachineCpu:
        """CPU seconds of the machine."""
        return MachineCpu(**self.ask("machine_cpu"))

    def consul_agents(self) -> set[str]:
        """Names of all Consul agents whose processes run on the machine."""
        return set(self.ask("consul_agents"))

    def agent_family(self) -> dict[int, tuple[str, float]]:
        """Command line and CPU seconds of the node agent and all that it has started. The pids are negative: they are another machine's."""
        return {-int(pid): (words, used_s) for pid, (words, used_s) in self.ask("family").items()}

    def counters(self) -> dict[str, bytes]:
        """The files in which the workload's pods and collectors count, by name."""
        return {name: b64decode(text) for name, text in self.ask("counters").items()}

    def forget_counters(self) -> None:
        """Delete the files of earlier pods."""
        self.ask("forget_counters")

    def claim(self) -> None:
        """Take the lab on these nodes for this process, until it ends.

        Raises:
            Refused: a process on another machine or in another container has it.
        """
        if holder := self.ask("claim", who=f"process {os.getpid()} on {platform.node()}"):
            raise Refused("use this lab", f"{holder} is using it", "wait until it ends, or stop it with Ctrl-C")

    def noting(self, orders: list[dict[str, Any]]) -> "Nodes":
        """The same nodes, whose orders are only added to this list."""

        def note(order: str, *, within_s: float = 0.0, **words: Any) -> Any:  # noqa: ARG001  # signature of Call
            orders.append({"order": order, **words})
            return [0, ""] if order == "run" else 0

        return Nodes(note, self._ids)

    def hold(self, name: str, orders: Sequence[Mapping[str, Any]], after_s: float) -> None:
        """Let the agent write down how to undo a fault, before it is injected.

        The agent carries it out after `after_s` seconds, or when its connection to this process ends.

        Args:
            name: of this fault, until `release`.
            orders: undo the fault; from nodes that were `noting`.
            after_s: latest time, from now on.
        """
        self.ask("hold", name=name, orders=orders, after_s=after_s)

    def release(self, name: str) -> None:
        """Forget how to undo a fault that is healed. Idempotent."""
        self.ask("release", name=name)

    def undo_all(self) -> None:
        """Undo the faults that dead processes left, as the node agent has written them down.

        Raises:
            NotHealed: at least one could not be undone.
        """
        if left := self.ask("undo_all", within_s=UNDONE_WITHIN_S):
            raise NotHealed(f"undo {', '.join(left)}", "the nodes do not answer", "lab heal; if that fails too: lab down && lab up")

    def _of(self, node: str, order: str, *, within_s: float = ANSWERS_WITHIN_S, **words: Any) -> Any:
        try:
            return self.ask(order, within_s=within_s, node=self._ids_of([node])[0], **words)
        except Unavailable as error:
            self.forget()
            raise Unavailable(error.tried.replace("a node", node), error.cause, error.next_step) from error

    def _ids_of(self, nodes: Sequence[str]) -> list[str]:
        if any(node not in self._cached_ids for node in nodes):
            self._cached_ids = self._ids()
        if missing := [node for node in nodes if node not in self._cached_ids]:
            raise Unavailable(f"reach {', '.join(missing)}", "there is no such node", "lab status")
        return [self._cached_ids[node] for node in nodes]


def in_parallel(nodes: Iterable[str], act: Callable[[str], T]) -> list[T]:
    """Call `act` for all nodes in parallel; returns the results in the order of the nodes."""
    nodes = list(nodes)
    with ThreadPoolExecutor(max(1, len(nodes))) as pool:
        return list(pool.map(act, nodes))
