"""Models one Consul service per pod, and works out whose blocking queries a change wakes.

A *blocking query* is a client's long poll, which Consul answers (*wakes*) when its service changes.

There are as many service names as replicas, and each name has a lock. A pod without a name takes a
free one, and registers an instance of that service. It loses the lock when gossip lists its agent
as failed or left (images/workload/registration.py). The instance of a failed agent stays in the
catalog as critical, and that of an agent that left is deleted.

Any registration or deletion also wakes the queries of all services that have no instance. For such
a service Consul 1.2 has no entry to watch, so it watches the whole *branch* of its tree of names.
The names workload-a to workload-z share one branch with the canary of the lab's test deploys. The
model assumes that for any number of names.

Sources: consul agent/consul/state/catalog.go (CheckServiceNodes, maxIndexForService) and issue
4810; go-immutable-radix SeekPrefixWatch.
"""

import numpy as np
from numpy.typing import NDArray

# The catalog has a pod in one of these states.
NOT_SERVING = 0  # Its check does not pass yet, or any more. Its agent is up, so it keeps its lock.
SERVING = 1
FAILED = 2  # Its agent has failed.
LEFT = 3  # Its agent has left.


class WorkloadServices:
    """Tracks which pod has which service name. The names are numbers from 0.

    Each name is either in `_free_names` or in `_lock_holder_of`. `name_of` lists the instances, so
    it also has failed pods, which have lost the lock. `instances` counts them by name.

    A pod is assumed to get a free name at once, however slow Consul is.
    """

    def __init__(self, services: int) -> None:
        """Start with pod k as the only instance of service k."""
        self.instances = np.ones(services, np.int64)
        self.name_of = {pod: pod for pod in range(services)}
        self._lock_holder_of = {name: name for name in range(services)}

        # These two are sets that keep their order, so that a seed always gives the same pairs.
        self._free_names: dict[int, None] = {}
        self._nameless_pods: dict[int, None] = {}

        self._last_states = np.full(services, SERVING, np.int8)
        self._changed_names: list[int] = []
        self._has_branch_changed = False

    def note_deploy(self) -> None:
        """Record that a deploy has added its canary to the workloads' branch."""
        self._has_branch_changed = True

    def simulate_second(self, states: NDArray[np.int8]) -> NDArray[np.int64]:
        """Apply each pod's state, and return the services whose queries are woken.

        `states` is indexed by the pods' numbers, so it grows with each new pod.
        """
        last_states = np.full(len(states), NOT_SERVING, np.int8)
        last_states[: len(self._last_states)] = self._last_states
        for pod in np.flatnonzero(states != last_states).tolist():
            self._apply_state(pod, int(states[pod]))
        self._last_states = states.copy()

        # Pods without a name take the free ones.
        while self._free_names and self._nameless_pods:
            pod, _ = self._nameless_pods.popitem()
            name, _ = self._free_names.popitem()
            self._register(pod, name)
        return self._pop_woken_services()

    def _pop_woken_services(self) -> NDArray[np.int64]:
        woken = np.array(self._changed_names, np.int64)
        if self._has_branch_changed:
            woken = np.concatenate([woken, np.flatnonzero(self.instances == 0)])
        self._changed_names = []
        self._has_branch_changed = False
        return woken

    def _apply_state(self, pod: int, state: int) -> None:
        self._nameless_pods.pop(pod, None)

        if pod not in self.name_of:
            if state == SERVING:
                self._nameless_pods[pod] = None
            return
        if state == NOT_SERVING:
            return

        name = self.name_of[pod]
        self._changed_names.append(name)
        if state == SERVING:
            self._reclaim_name(pod, name)
        elif state == FAILED:
            self._release_lock(pod, name)
        elif state == LEFT:
            self._release_lock(pod, name)
            self._deregister(pod, name)

    def _reclaim_name(self, pod: int, name: int) -> None:
        """Let a pod that serves again take back its lock, or give up a name that another took."""
        if name in self._free_names:
            del self._free_names[name]
            self._lock_holder_of[name] = pod
        elif self._lock_holder_of[name] != pod:
            self._deregister(pod, name)
            self._nameless_pods[pod] = None

    def _release_lock(self, pod: int, name: int) -> None:
        if self._lock_holder_of.get(name) == pod:
            del self._lock_holder_of[name]
            self._free_names[name] = None

    def _deregister(self, pod: int, name: int) -> None:
        del self.name_of[pod]
        self.instances[name] -= 1
        self._has_branch_changed = True

    def _register(self, pod: int, name: int) -> None:
        self.name_of[pod] = name
        self._lock_holder_of[name] = pod
        self.instances[name] += 1
        self._changed_names.append(name)
        self._has_branch_changed = True
