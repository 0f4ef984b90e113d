"""Models the load balancer, whose backends are the pods that pass their checks in Consul.

A change of the catalog wakes consul-template. It waits until nothing has changed for 1 s, but no
longer than 3 s, and then renders the balancer's configuration from the current catalog. While
Consul has no leader or answers too late, the old configuration stays in use.

For example, a single change at second 10 is rendered at second 11. If there is a change in every
second from 10 on, the first render is at second 13.

Source: manifests/core/balancer-config.yaml (the wait).
"""

from dataclasses import dataclass, field

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.consul import ConsulServers

TEMPLATE_QUIET_S = 1
TEMPLATE_DEADLINE_S = 3
QUERY_TIMEOUT_MS = 5_000.0
"""A query of the template has the same time-out as the lab's probe of the catalog."""


@dataclass(slots=True)
class _TemplateWait:
    """Delays a render until the changes pause. `began_s` is None while no change waits."""

    began_s: float | None = None
    last_change_s: float = 0.0

    def note_change(self, at_s: int) -> None:
        self.last_change_s = at_s
        if self.began_s is None:
            self.began_s = at_s

    def is_over(self, at_s: int) -> bool:
        if self.began_s is None:
            return False
        is_quiet = at_s - self.last_change_s >= TEMPLATE_QUIET_S
        return is_quiet or at_s - self.began_s >= TEMPLATE_DEADLINE_S


@dataclass(slots=True)
class BalancerModel:
    """Holds the state of the balancer and of its template."""

    backends: NDArray[np.bool_]  # This says for each pod number whether the balancer uses the pod.
    in_sync_at_s: float = 0.0  # The backends last matched the catalog at this time.
    template_answered_at_s: float = 0.0  # Deploys are delayed by the time since then.
    renders: int = 1  # The initial configuration counts too.
    differences: int = 0  # This many pods are only in the balancer, or only in the catalog.
    _last_answer: NDArray[np.bool_] | None = None
    _wait: _TemplateWait = field(default_factory=_TemplateWait)

    def simulate_second(self, at_s: int, servers: ConsulServers) -> None:
        passing = servers.catalog.passing_instances(at_s)
        self.backends = _pad_for_new_pods(self.backends, len(passing))

        read_ms = servers.draw_read_ms(at_s)
        is_answered = read_ms is not None and read_ms <= QUERY_TIMEOUT_MS
        if is_answered:
            self._receive_answer(at_s, passing)
            self._render_if_due(at_s, passing)

        self.differences = int((passing != self.backends).sum())
        if is_answered and self.differences == 0:
            self.in_sync_at_s = at_s

    def count_live_backends(self, is_answering: NDArray[np.bool_]) -> int:
        """Return how many backends answer requests, given a mask like `backends`."""
        return int((self.backends & is_answering).sum())

    def _receive_answer(self, at_s: int, passing: NDArray[np.bool_]) -> None:
        if self._last_answer is not None:
            last_answer = _pad_for_new_pods(self._last_answer, len(passing))
            if not np.array_equal(passing, last_answer):
                self._wait.note_change(at_s)
        self._last_answer = passing
        self.template_answered_at_s = at_s

    def _render_if_due(self, at_s: int, passing: NDArray[np.bool_]) -> None:
        if self._wait.is_over(at_s):
            self.backends = passing.copy()
            self.renders += 1
            self._wait = _TemplateWait()


def _pad_for_new_pods(mask: NDArray[np.bool_], pods: int) -> NDArray[np.bool_]:
    return np.pad(mask, (0, pods - len(mask)))
