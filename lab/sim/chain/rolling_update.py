"""Models the fault rolling-update, which replaces the pods one at a time.

As on containers (lab/faults/rolling_update.py), each step adds a pod, waits until all pods run,
ends an old one, and pauses. With 10 replicas, the Deployment wants 11 until 11 run, and then 10.
"""

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from lab.sim.chain.pods import CREATING, PENDING, RUNNING, STARTING, Pods


class Scaling(NamedTuple):
    """Says how many replicas the Deployment wants, and the row of a pod that it ends, if any."""

    pods_wanted: int
    pod_to_end: int | None = None


@dataclass(slots=True)
class RollingUpdater:
    """Decides in each second of a rolling update what the Deployment does."""

    replicas: int  # The Deployment has this many before and after the update.
    resumes_at_s: float = 0.0  # The pause after the last step ends at this time.

    def simulate_second(self, at_s: int, pods: Pods, pause_s: float) -> Scaling:
        """Return this second's scaling. If it ends a pod, a pause of `pause_s` begins."""
        if at_s < self.resumes_at_s:
            return Scaling(self.replicas)

        running = pods.rows_in_state(RUNNING)
        if len(running) <= self.replicas or pods.count_in_state(PENDING, CREATING, STARTING):
            return Scaling(self.replicas + 1)

        # The extra pod runs, so the oldest pod of the fullest nodes can go.
        nodes = pods.node[running]
        pods_per_node = np.bincount(nodes)
        on_fullest_nodes = running[pods_per_node[nodes] == pods_per_node.max()]
        self.resumes_at_s = at_s + pause_s
        return Scaling(self.replicas, pod_to_end=int(on_fullest_nodes[0]))
