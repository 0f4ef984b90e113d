"""Reads the lab's CPU settings back during a run, and records those that someone else changes.

The settings are the cgroups' weights within each app node, the nodes' *caps* (CPU quotas), and the
lab's priority on its machine. A reload of the host's systemd, for example, resets the priority and
rounds the caps up. The cgroups are read from outside, so no check waits for a starved node.
"""

import math
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from lab.core.errors import Unavailable
from lab.core.ledger import Ledger
from lab.core.nodes import PODS_SLICE, Nodes
from lab.core.protocols import Emit
from lab.probes.polling import reason

CHECK_INTERVAL_S = 5.0
TOLERANCE = 0.01
"""A setting may be off by this share, because the kernel stores whole numbers."""
ADD_CPU_ACTIONS = ("add-app-cpu", "add-consul-cpu")
"""These actions of an operator raise caps on purpose."""


@dataclass(slots=True)
class CpuWeightWatch:
    """Emits samples of `pods_cpu_weight`, and one `cpu_weight` event for each weight that changes.

    Args:
        wanted: the weight of each cgroup, from `lab.platform.weights.cpu_weights`.
        are_set: returns whether the run has set the weights. Until then, the watch does nothing.
    """

    nodes: Nodes
    app_nodes: Sequence[str]
    wanted: Mapping[str, int]
    are_set: Callable[[], bool]
    name: str = "cpu_weights"
    _reported_cgroups: set[tuple[str, str]] = field(default_factory=set)

    def run(self, emit: Emit, stop: threading.Event) -> None:
        while not stop.wait(CHECK_INTERVAL_S):
            if self.are_set():
                self.check(emit)

    def check(self, emit: Emit) -> None:
        try:
            weights_by_node = self.nodes.cpu_weights_by_node(self.app_nodes, self.wanted)
            why_missing = "the cgroup of its pods cannot be read"
        except Unavailable as error:
            weights_by_node = {node: {} for node in self.app_nodes}
            why_missing = reason(error)

        for node, weights in weights_by_node.items():
            outcome: dict[str, Any]
            if PODS_SLICE in weights:
                outcome = {"value": round(weights[PODS_SLICE], 1)}
            else:
                outcome = {"value": None, "reason": why_missing}
            sample = {"series": "pods_cpu_weight", "target": node, "probe": self.name, **outcome}
            emit("sample", sample)

            for cgroup, weight in weights.items():
                self._report_if_changed(node, cgroup, weight, emit)

    def _report_if_changed(self, node: str, cgroup: str, weight: float, emit: Emit) -> None:
        wanted = self.wanted[cgroup]
        is_as_wanted = math.isclose(weight, wanted, rel_tol=TOLERANCE)
        if is_as_wanted or (node, cgroup) in self._reported_cgroups:
            return

        self._reported_cgroups.add((node, cgroup))
        change = {"node": node, "group": cgroup, "found": round(weight, 1), "wanted": wanted}
        emit("cpu_weight", {**change, "change": "changed"})


@dataclass(slots=True)
class CpuSettingsWatch:
    """Emits a `cpu_setting` event if the priority or a cap changes without an operator's action.

    The verdict shows each such event as a warning.

    Args:
        priority_weight: the lab's weight at the start of the run.
        planned_caps: returns the cap of each node in cores, or nothing while the run has no caps.
        ledger: lists the operator's actions that are in place.
    """

    nodes: Nodes
    priority_weight: int
    planned_caps: Callable[[], Mapping[str, float]]
    ledger: Ledger
    name: str = "cpu_settings"
    _previous_changes: list[str] = field(default_factory=list)
    _reported_changes: set[str] = field(default_factory=set)

    def run(self, emit: Emit, stop: threading.Event) -> None:
        while not stop.wait(CHECK_INTERVAL_S):
            with suppress(Unavailable, OSError):  # The next check asks again.
                self.check(emit)

    def check(self, emit: Emit) -> None:
        """Read the settings once, and report each change that the previous check saw too."""
        changes = [*self._describe_priority_change(), *self._describe_cap_changes()]

        # One check is not enough, because it may fall within one of the lab's own changes.
        for change in changes:
            if change in self._previous_changes and change not in self._reported_changes:
                self._reported_changes.add(change)
                advice = "a reload of systemd can do that, so run again"
                emit("cpu_setting", {"message": f"{change} without an operator's action; {advice}"})
        self._previous_changes = changes

    def _describe_priority_change(self) -> Iterator[str]:
        weight = self.nodes.priority_weight()
        if weight != self.priority_weight:
            yield f"the lab's CPU weight changed from {self.priority_weight} to {weight}"

    def _describe_cap_changes(self) -> Iterator[str]:
        """Yield a sentence for each group of nodes whose caps have changed in the same way."""
        nodes_by_change = defaultdict(list)
        for node, wanted_cores in self._wanted_caps().items():
            with suppress(Unavailable):  # A fault may have stopped the node.
                cores = self.nodes.cpu_settings(node).cap_cores
                if not math.isclose(cores, wanted_cores, rel_tol=TOLERANCE):
                    new_cap = f"{cores:.3g}" if cores else "none"
                    nodes_by_change[f"from {wanted_cores:.3g} cores to {new_cap}"].append(node)

        for change, nodes in nodes_by_change.items():
            yield f"the CPU cap of {', '.join(nodes)} changed {change}"

    def _wanted_caps(self) -> dict[str, float]:
        """Return the planned caps, raised by the operator's actions that are in place."""
        caps = dict(self.planned_caps())
        for entry in self.ledger.open_entries():
            if entry.fault in ADD_CPU_ACTIONS:
                # The baseline's keys include the nodes whose caps the action has raised.
                for node in caps.keys() & entry.record["baseline"].keys():
                    caps[node] *= entry.record["settings"]["factor"]
        return caps
