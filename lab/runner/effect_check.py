"""Checks in the background whether an injected fault has an effect.

A run's verdict is valid only if the effect of each fault was seen. One attempt to see it can take
seconds, as when it waits for a paused broker to answer, and the run must go on meanwhile.
"""

from concurrent.futures import Future, wait
from typing import Literal

from lab.core.cluster import Cluster
from lab.core.errors import LabError
from lab.faults.fault import Fault
from lab.runner.background import in_background


class EffectCheck:
    """Repeats a fault's `has_effect` until it passes or the monotonic time `deadline_s` is over."""

    def __init__(self, fault: Fault, cluster: Cluster, deadline_s: float) -> None:
        self.finished_attempts = 0
        self._fault = fault
        self._cluster = cluster
        self._deadline_s = deadline_s
        self._attempt: Future[bool] | None = None

    def poll(self, wait_s: float) -> Literal["seen", "pending", "missed"]:
        """Start an attempt unless one is running, and wait up to `wait_s` for its result."""
        attempt = self._attempt or in_background("fault-effect", self._has_effect)
        self._attempt = attempt
        finished, _ = wait([attempt], timeout=wait_s)
        if not finished:
            return "pending"

        self._attempt = None
        self.finished_attempts += 1
        if attempt.result():
            return "seen"
        return "pending" if self._cluster.clock.now_s() < self._deadline_s else "missed"

    def _has_effect(self) -> bool:
        try:
            return self._fault.has_effect(self._cluster)
        except (LabError, ValueError):  # The fault or a busy Docker daemon can break the check.
            return False
