"""Models the load balancer. Its configuration is generated from Consul's catalog, and its backends are the pods whose checks pass there.

A change of the catalog wakes consul-template. It waits until nothing has changed for 1 s, but no longer than 3 s, and then loads the
current catalog. While Consul has no leader, or answers too late, nothing is loaded, and the old configuration stays in use. Its age is the
time since the loaded backends last matched the catalog.

Sources: manifests/core/balancer-config.yaml (wait 1 s to 3 s), consul-template config (block_query_wait 60 s, retries without jitter).
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.consul import ConsulServers

TEMPLATE_WAIT_S_MIN, TEMPLATE_WAIT_S_MAX = 1, 3
QUERY_TIMEOUT_MS = 5_000.0
"""A query of the template has the same time-out as the lab's probe of the catalog."""


@dataclass(slots=True)
class BalancerModel:
    """Holds the state of the balancer and its template.

    Args:
        loaded: (K,) whether each known pod is a backend.
        in_sync_at_s: when the backends last matched the catalog.
        reached_s: when the template last got an answer from Consul.
        renders: number of configurations generated so far.
        differs: number of backends that only the balancer or only the catalog has.
    """

    loaded: NDArray[np.bool_]
    in_sync_at_s: float = 0.0
    reached_s: float = 0.0
    renders: int = 1
    differs: int = 0
    _seen: NDArray[np.bool_] | None = None
    _first_s: float | None = None
    _last_s: float = 0.0

    def simulate_second(self, at_s: int, servers: ConsulServers) -> None:
        """Simulate one second of the template."""
        passing = servers.passing_instances(at_s)
        self.loaded = np.pad(self.loaded, (0, len(passing) - len(self.loaded)))  # New pods are no backends yet.
        self._seen = None if self._seen is None else np.pad(self._seen, (0, len(passing) - len(self._seen)))
        if (read_ms := servers.read_ms(at_s)) is None or read_ms > QUERY_TIMEOUT_MS:
            self.differs = int((passing ^ self.loaded).sum())
            return
        self.reached_s = at_s
        if self._seen is None or not np.array_equal(passing, self._seen):
            self._first_s = at_s if self._first_s is None and self._seen is not None else self._first_s
            self._last_s, self._seen = at_s, passing
        if self._first_s is not None and (at_s - self._last_s >= TEMPLATE_WAIT_S_MIN or at_s - self._first_s >= TEMPLATE_WAIT_S_MAX):
            self.loaded, self._first_s = passing.copy(), None
            self.renders += 1
        self.differs = int((passing ^ self.loaded).sum())
        if self.differs == 0:
            self.in_sync_at_s = at_s

    def count_live_backends(self, answering: NDArray[np.bool_]) -> int:
        """Return the number of backends whose pod answers."""
        return int((self.loaded & answering).sum())
