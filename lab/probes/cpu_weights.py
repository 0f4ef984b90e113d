"""Watches the CPU weights in the app nodes, and restores any that change.

A kubelet sets its own weight for the pods when it starts, and again every minute while it cannot set their memory limit. With that weight
no node starves. The node agent reads and writes the cgroups from outside, so none of this waits for a starved node.
"""

import math
import threading
from collections.abc import Mapping, Sequence

from lab.core.errors import Unavailable
from lab.core.nodes import PODS, Nodes
from lab.core.protocols import Emit
from lab.probes.polling import reason

CHECK_INTERVAL_S = 0.5
"""A kubelet renews its lease every 2 s, so a wrong weight must last for much less than that."""
CHECKS_PER_SAMPLE = 10
WEIGHT_TOLERANCE = 0.01
"""Cgroup v1 stores a weight as a whole number of shares."""


class CpuWeightWatch:
    """Emits a `cpu_weight` event for each change, and samples of `pods_cpu_weight`.

    Args:
        nodes: reaches the node agent.
        app_nodes: names the nodes to watch.
        wanted: the weight of each cgroup, from `lab.platform.weights.cpu_weights`.
        are_set: tells when the run has set them. The watch does nothing before.
    """

    name = "cpu_weights"

    def __init__(self, nodes: Nodes, app_nodes: Sequence[str], wanted: Mapping[str, int], are_set: threading.Event) -> None:
        self._are_set = are_set
        self._nodes = nodes
        self._app_nodes = app_nodes
        self._wanted = wanted
        self._checks = 0
        self._not_restored: set[tuple[str, str]] = set()

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Check until `stop` is set."""
        while not stop.wait(CHECK_INTERVAL_S):
            if self._are_set.is_set():
                self.check(emit)

    def check(self, emit: Emit) -> None:
        """Read all weights once, and restore those that differ."""
        is_sample_due, self._checks = self._checks % CHECKS_PER_SAMPLE == 0, self._checks + 1
        try:
            found, problem = self._nodes.cpu_weights_by_node(self._app_nodes, self._wanted), "the cgroup of its pods cannot be read"
        except Unavailable as error:
            found, problem = {node: {} for node in self._app_nodes}, reason(error)
        for node, weights in found.items():
            changed = [group for group in weights if not math.isclose(weights[group], self._wanted[group], rel_tol=WEIGHT_TOLERANCE)]
            for group in changed:
                self._restore(node, group, weights[group], emit)
            if is_sample_due or PODS in changed:
                value = {"value": round(weights[PODS], 1)} if PODS in weights else {"value": None, "reason": problem}
                emit("sample", {"series": "pods_cpu_weight", "target": node, "probe": self.name, **value})

    def _restore(self, node: str, group: str, found: float, emit: Emit) -> None:
        """Write the wanted weight. If that keeps failing, only the first failure is emitted."""
        change = {"node": node, "group": group, "found": round(found, 1), "wanted": self._wanted[group]}
        try:
            self._nodes.write_cpu_weight(node, group, self._wanted[group])
        except Unavailable as error:
            if (node, group) not in self._not_restored:
                emit("cpu_weight", {**change, "change": "not restored", "reason": reason(error)})
            self._not_restored.add((node, group))
        else:
            self._not_restored.discard((node, group))
            emit("cpu_weight", {**change, "change": "restored"})
