"""Models the fault rolling-update: add a pod, wait until all pods run, end an old one, and pause (lab/faults/rolling_update.py)."""

from dataclasses import dataclass

import numpy as np

from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import CREATING, PENDING, RUNNING, STARTING


@dataclass(slots=True)
class RollingUpdater:
    """Replaces one pod at a time, whatever the number of pods.

    Args:
        pods: the Deployment's replicas before the update.
        resumes_at_s: when the pause after the last step ends.
    """

    pods: int
    resumes_at_s: float = 0.0

    def next_scaling(self, at_s: int, platform: Platform, pause_s: float) -> tuple[int, int | None]:
        """Return the replicas for this second, and the row of the pod that is to end in it, if any."""
        if at_s < self.resumes_at_s:
            return self.pods, None
        running = platform.pods.rows_in_state(RUNNING)
        if len(running) <= self.pods or platform.pods.count_in_state(PENDING, CREATING, STARTING):
            return self.pods + 1, None
        self.resumes_at_s = at_s + pause_s
        nodes = platform.pods.node[running]
        counts = np.bincount(nodes)
        return self.pods, int(running[counts[nodes] == counts.max()][0])  # This is the oldest pod of the fullest nodes.
