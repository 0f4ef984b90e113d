"""Reads the CPU weights, the caps and the lab's priority back during a run, and records those that someone else changes.

A reload of the host's systemd resets the priority and rounds the caps up. The node agent reads the cgroups from outside, so none of this
waits for a starved node.
"""

import math
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from lab.core.errors import Unavailable
from lab.core.ledger import Ledger
from lab.core.nodes import PODS_SLICE, Nodes
from lab.core.protocols import Emit
from lab.probes.polling import reason

CHECK_INTERVAL_S = 5.0
TOLERANCE = 0.01
"""The kernel stores weights and quotas as whole numbers."""
ADD_CPU_ACTIONS = ("add-app-cpu", "add-consul-cpu")


@dataclass(slots=True)
class CpuWeightWatch:
    """Emits samples of `pods_cpu_weight`, and a `cpu_weight` event the first time that a weight differs from the wanted one.

    Args:
        wanted: the weight of each cgroup, from `lab.platform.weights.cpu_weights`.
        are_set: tells when the run has set them. The watch does nothing before.
    """

    nodes: Nodes
    app_nodes: Sequence[str]
    wanted: Mapping[str, int]
    are_set: Callable[[], bool]
    name: str = "cpu_weights"
    _changed: set[tuple[str, str]] = field(default_factory=set)

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Check until `stop` is set."""
        while not stop.wait(CHECK_INTERVAL_S):
            if self.are_set():
                self.check(emit)

    def check(self, emit: Emit) -> None:
        """Read all weights once."""
        problem = "the cgroup of its pods cannot be read"
        try:
            found = self.nodes.cpu_weights_by_node(self.app_nodes, self.wanted)
        except Unavailable as error:
            found = {node: {} for node in self.app_nodes}
            problem = reason(error)
        for node, weights in found.items():
            value = {"value": round(weights[PODS_SLICE], 1)} if PODS_SLICE in weights else {"value": None, "reason": problem}
            emit("sample", {"series": "pods_cpu_weight", "target": node, "probe": self.name, **value})
            for group, weight in weights.items():
                wanted = self.wanted[group]
                if (node, group) not in self._changed and not math.isclose(weight, wanted, rel_tol=TOLERANCE):
                    self._changed.add((node, group))
                    emit("cpu_weight", {"node": node, "group": group, "found": round(weight, 1), "wanted": wanted, "change": "changed"})


@dataclass(slots=True)
class CpuSettingsWatch:
    """Emits a `cpu_setting` event, which becomes a warning, if the lab's priority or the caps of nodes change without an operator's action.

    Args:
        priority_weight: the lab's weight at the start of the run.
        planned_caps: returns the cap of each node in cores, or nothing while the run has no caps.
        ledger: has the operator's actions that are in place.
    """

    nodes: Nodes
    priority_weight: int
    planned_caps: Callable[[], Mapping[str, float]]
    ledger: Ledger
    name: str = "cpu_settings"
    _previous: list[str] = field(default_factory=list)
    _reported: set[str] = field(default_factory=set)

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Check until `stop` is set."""
        while not stop.wait(CHECK_INTERVAL_S):
            with suppress(Unavailable, OSError):  # The next check asks again.
                self.check(emit)

    def check(self, emit: Emit) -> None:
        """Report each difference that two checks in a row have found. A single check may fall within one of the lab's own changes."""
        differences = [*self._changed_priority(), *self._changed_caps()]
        for difference in differences:
            if difference in self._previous and difference not in self._reported:
                self._reported.add(difference)
                message = f"{difference} without an operator's action; a reload of systemd can do that, so run again"
                emit("cpu_setting", {"message": message})
        self._previous = differences

    def _changed_priority(self) -> Iterator[str]:
        weight = self.nodes.priority_weight()
        if weight != self.priority_weight:
            yield f"the lab's CPU weight changed from {self.priority_weight} to {weight}"

    def _changed_caps(self) -> Iterator[str]:
        nodes_by_change: dict[str, list[str]] = {}
        for node, wanted_cores in self._wanted_caps().items():
            with suppress(Unavailable):  # A fault may have stopped the node.
                cores = self.nodes.cpu_settings(node).cap_cores
                if not math.isclose(cores, wanted_cores, rel_tol=TOLERANCE):
                    found = f"{cores:.3g}" if cores else "none"
                    nodes_by_change.setdefault(f"from {wanted_cores:.3g} cores to {found}", []).append(node)
        for change, nodes in nodes_by_change.items():
            yield f"the CPU cap of {', '.join(nodes)} changed {change}"

    def _wanted_caps(self) -> dict[str, float]:
        caps = dict(self.planned_caps())
        for entry in self.ledger.open_entries():
            if entry.fault in ADD_CPU_ACTIONS:
                for node in caps.keys() & entry.record["baseline"].keys():
                    caps[node] *= entry.record["settings"]["factor"]
        return caps
