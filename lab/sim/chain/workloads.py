"""Models the services of `workload.services: per-pod` in Consul's catalog: which pod has which name, and whose queries a change wakes.

Each name has a lock, which its pod loses when gossip lists the agent as failed or left (images/workload/registration.py). A failed
agent's instance stays in the catalog as critical; that of an agent that left is deleted. A pod without a name takes a free one.

A query waits for a change of its own service. If the service has no instance, Consul 1.2 waits on the nearest branch of its index of
names, and answers with the index of the whole catalog. So such a query is answered whenever an instance of any workload is added or
deleted. The canary of the deploys is on the same branch. All workloads are assumed to be too, which holds for up to 26 of them.

Sources: consul agent/consul/state/catalog.go (CheckServiceNodes, maxIndexForService), issue 4810; go-immutable-radix SeekPrefixWatch.
"""

import numpy as np
from numpy.typing import NDArray

NOT_SERVING, SERVING, FAILED, LEFT = range(4)
"""The catalog has a pod in one of these states. The last two are those of its agent."""
HEALTH_CHECK_INTERVAL_S = 10.0
"""The pods' own health checks run this often, and the first success makes the service `app` pass (manifests/workload/app.yaml)."""


class WorkloadServices:
    """Holds S services, numbered from 0. It is assumed that a pod gets a free name at once, however slow Consul is.

    Attributes:
        instances: (S,) instances of each service in the catalog, critical ones included.
        name_of: the service that each pod has registered.
    """

    def __init__(self, services: int) -> None:
        """Start with pod k as the only instance of service k."""
        self.instances = np.ones(services, np.int64)
        self.name_of = {pod: pod for pod in range(services)}
        self._holders = dict(self.name_of)
        self._free: dict[int, None] = {}
        self._nameless: dict[int, None] = {}
        self._states = np.full(services, SERVING, np.int8)
        self._changed: list[int] = []
        self._branch_changed = False

    def note_deploy(self) -> None:
        """Record that a deploy has added its canary to the workloads' branch."""
        self._branch_changed = True

    def simulate_second(self, states: NDArray[np.int8]) -> NDArray[np.int64]:
        """Simulate one second with these (K,) states of the known pods, and return the services whose queries are woken."""
        known = len(self._states)
        for pod in (*np.flatnonzero(states[:known] != self._states), *(known + np.flatnonzero(states[known:]))):
            self._apply_state(int(pod), int(states[pod]))
        while self._free and self._nameless:
            self._register(self._nameless.popitem()[0], self._free.popitem()[0])
        woken = np.array(self._changed, np.int64)
        if self._branch_changed:
            woken = np.concatenate([woken, np.flatnonzero(self.instances == 0)])
        self._states, self._changed, self._branch_changed = states, [], False
        return woken

    def _apply_state(self, pod: int, state: int) -> None:
        self._nameless.pop(pod, None)
        name = self.name_of.get(pod)
        if name is not None and state != NOT_SERVING:
            self._changed.append(name)
            if state != SERVING and self._holders.get(name) == pod:
                del self._holders[name]
                self._free[name] = None
            elif state == SERVING and name in self._free:  # It was wrongly marked as failed, and takes its lock again.
                del self._free[name]
                self._holders[name] = pod
            if state != FAILED and self._holders.get(name) != pod:
                self.instances[self.name_of.pop(pod)] -= 1
                self._branch_changed = True
        if state == SERVING and pod not in self.name_of:
            self._nameless[pod] = None

    def _register(self, pod: int, name: int) -> None:
        self.name_of[pod], self._holders[name] = name, pod
        self.instances[name] += 1
        self._changed.append(name)
        self._branch_changed = True
