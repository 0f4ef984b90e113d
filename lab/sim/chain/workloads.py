"""Models one Consul service per pod, and works out whose blocking queries a change wakes.

A *blocking query* is a client's long poll, which Consul answers (*wakes*) when its service changes.

There are as many service names as replicas, and each name has a lock. A pod without a name takes a
free one, and registers an instance of that service. It loses the lock when gossip lists its agent
as failed or left (images/workload/registration.py). The instance of a failed agent stays in the
catalog as critical, and that of an agent that left is deleted.

If the service of a query has no instance, Consul 1.2 has no entry to watch, and waits instead
on the nearest *branch* of its radix tree of names. Such a query is woken whenever any instance on
that branch is added or deleted. The canary service of the lab's test deploys is on that branch, and
all the pods' services are assumed to be, which holds for up to 26 of them.

Sources: consul agent/consul/state/catalog.go (CheckServiceNodes, maxIndexForService) and issue
4810; go-immutable-radix SeekPrefixWatch.
"""

import numpy as np
from numpy.typing import NDArray

NOT_SERVING, SERVING, FAILED, LEFT = range(4)
"""The catalog has a pod in one of these states. The last two are those of its agent."""


class WorkloadServices:
    """Tracks which pod has which service name. The names are numbers from 0.

    A pod is assumed to get a free name at once, however slow Consul is.
    """

    def __init__(self, services: int) -> None:
        """Start with pod k as the only instance of service k."""
        self.instances = np.ones(services, np.int64)  # Critical instances count too.
        self.name_of = {pod: pod for pod in range(services)}  # A pod can keep it without the lock.
        self._lock_holder_of = {name: name for name in range(services)}

        # These two are sets that keep their order, so that the newest entry can be taken first.
        self._free_names: dict[int, None] = {}
        self._nameless_pods: dict[int, None] = {}

        self._last_states = np.full(services, SERVING, np.int8)
        self._changed_names: list[int] = []
        self._has_branch_changed = False

    def note_deploy(self) -> None:
        """Record that a deploy has added its canary to the workloads' branch."""
        self._has_branch_changed = True

    def simulate_second(self, states: NDArray[np.int8]) -> NDArray[np.int64]:
        """Apply each pod's state, by its number. Return the services whose queries are woken."""
        known = len(self._last_states)
        changed_pods = np.flatnonzero(states[:known] != self._last_states)
        new_pods = known + np.flatnonzero(states[known:] != NOT_SERVING)
        for pod in (*changed_pods, *new_pods):
            self._apply_state(int(pod), int(states[pod]))
        self._last_states = states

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
        """Update the lock and the instance of a pod whose state has just changed."""
        self._nameless_pods.pop(pod, None)

        if pod in self.name_of and state != NOT_SERVING:
            name = self.name_of[pod]
            self._changed_names.append(name)
            if state == FAILED:
                self._release_lock(pod, name)
            elif state == LEFT:
                self._release_lock(pod, name)
                self._deregister(pod, name)
            elif name in self._free_names:
                # The pod was wrongly marked as failed, and takes its lock again.
                del self._free_names[name]
                self._lock_holder_of[name] = pod
            elif self._lock_holder_of[name] != pod:
                # The pod has come back to find its name taken.
                self._deregister(pod, name)

        if state == SERVING and pod not in self.name_of:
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
