"""Models the load balancer, whose backends are the pods that pass their checks in Consul.

A change of the catalog wakes consul-template. It waits until nothing has changed for 1 s, but no
longer than 3 s, and then renders the balancer's configuration from the current catalog. While
Consul has no leader or answers too late, the old configuration stays in use.

Sources: manifests/core/balancer-config.yaml (the wait); consul-template's configuration
(block_query_wait of 60 s, retries without jitter).
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.consul import ConsulServers

TEMPLATE_WAIT_S_MIN = 1
TEMPLATE_WAIT_S_MAX = 3
QUERY_TIMEOUT_MS = 5_000.0
"""A query of the template has the same time-out as the lab's probe of the catalog."""


@dataclass(slots=True)
class BalancerModel:
    """Holds the state of the balancer and of its template.

    Args:
        backends: whether each pod, by its number, is in the loaded configuration.
        in_sync_at_s: when the backends last matched the catalog.
        answered_at_s: when the template last got an answer from Consul.
        renders: the number of configurations so far.
        differences: the number of backends that only the balancer or only the catalog has.
    """

    backends: NDArray[np.bool_]
    in_sync_at_s: float = 0.0
    answered_at_s: float = 0.0
    renders: int = 1
    differences: int = 0
    _last_answer: NDArray[np.bool_] | None = None
    _waiting_since_s: float | None = None  # This is None while no change waits to be rendered.
    _last_change_s: float = 0.0

    def simulate_second(self, at_s: int, servers: ConsulServers) -> None:
        """Let the template query Consul, and render a new configuration if its wait is over."""
        passing = servers.passing_instances(at_s)
        self.backends = _pad_for_new_pods(self.backends, len(passing))

        read_ms = servers.draw_read_ms(at_s)
        is_answered = read_ms is not None and read_ms <= QUERY_TIMEOUT_MS
        if is_answered:
            self._receive_answer(at_s, passing)
            if self._is_wait_over(at_s):
                self.backends = passing.copy()
                self.renders += 1
                self._waiting_since_s = None

        self.differences = int((passing != self.backends).sum())
        if is_answered and self.differences == 0:
            self.in_sync_at_s = at_s

    def count_live_backends(self, is_answering: NDArray[np.bool_]) -> int:
        """Return how many backends answer requests, given a mask like `backends`."""
        return int((self.backends & is_answering).sum())

    def _receive_answer(self, at_s: int, passing: NDArray[np.bool_]) -> None:
        """Start or prolong the template's wait, if the answer differs from the last one."""
        last_answer = self._last_answer
        self._last_answer = passing
        self.answered_at_s = at_s
        if last_answer is None:
            return

        if not np.array_equal(passing, _pad_for_new_pods(last_answer, len(passing))):
            self._last_change_s = at_s
            if self._waiting_since_s is None:
                self._waiting_since_s = at_s

    def _is_wait_over(self, at_s: int) -> bool:
        if self._waiting_since_s is None:
            return False
        is_quiet = at_s - self._last_change_s >= TEMPLATE_WAIT_S_MIN
        return is_quiet or at_s - self._waiting_since_s >= TEMPLATE_WAIT_S_MAX


def _pad_for_new_pods(mask: NDArray[np.bool_], pods: int) -> NDArray[np.bool_]:
    return np.pad(mask, (0, pods - len(mask)))
