"""Models Consul's catalog, and the leader's reconcile loop that keeps it in step with gossip.

Gossip tells the leader when a pod's Consul agent is alive, has failed or has left. The leader
copies each such change into the catalog, with one raft write after the other. Up to 256 changes
wait in a queue. Further ones are dropped, and a full pass every 60 s finds what was missed. So if
300 agents fail at once, the last 44 stay healthy in the catalog until the next full minute.

Sources: consul agent/consul/leader.go@002aea4 and server_serf.go@024b7ae.
"""

from collections import deque

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.sharing import EPSILON
from lab.sim.chain.workloads import FAILED, LEFT, NOT_SERVING, SERVING

RECONCILE_QUEUE_SIZE = 256
"""This many changes can wait for the leader's loop (leader.go reconcileChSize)."""
RECONCILE_INTERVAL_S = 60
"""The leader makes a full pass this often (consul config ReconcileInterval)."""
SCAN_PER_MEMBER_S = 20e-6
"""A full pass is assumed to need this long for an unchanged member, as for a look-up in memory."""
NEVER_S = np.inf


class Catalog:
    """Holds what Consul's servers know of each pod, in arrays that are indexed by its number.

    For a new pod, all flags are False: those of gossip until it has heard of the pod's agent, and
    those of the catalog until the leader's loop has reached it.
    """

    def __init__(self, pods: int, pods_max: int) -> None:
        """Start with `pods` pods whose checks all pass, and with room for `pods_max`."""
        self.pods_max = pods_max
        self.known_pod_count = pods  # This is one more than the highest pod number seen.
        self.reconcile_queue = deque[int]()

        # Gossip lists each pod's agent as alive, or as gone, which means failed or left.
        self.is_alive_in_gossip = np.arange(pods_max) < pods
        self.is_gone_in_gossip = np.zeros(pods_max, bool)
        self.has_left_gossip = np.zeros(pods_max, bool)

        # The catalog's copy of that is the agent's serfHealth check: passing, or critical.
        self.is_alive_in_catalog = self.is_alive_in_gossip.copy()
        self.is_gone_in_catalog = np.zeros(pods_max, bool)
        self.passing_from_s = np.where(self.is_alive_in_gossip, 0.0, NEVER_S)  # The service's check

    def note_pod(self, pod: int) -> None:
        self.known_pod_count = max(self.known_pod_count, pod + 1)

    def set_passing_from(self, pod: int, from_s: float) -> None:
        """Set when the pod's service begins to pass its check. NEVER_S ends that."""
        self.passing_from_s[pod] = from_s

    def queue_gossip_change(self, pod: int, state: str) -> None:
        """Tell the leader that gossip lists a pod's agent as "alive", "failed" or "left"."""
        if pod >= self.pods_max:
            return

        self.note_pod(pod)
        self.is_alive_in_gossip[pod] = state == "alive"
        self.is_gone_in_gossip[pod] = state != "alive"
        self.has_left_gossip[pod] = state == "left"
        if len(self.reconcile_queue) < RECONCILE_QUEUE_SIZE:
            self.reconcile_queue.append(pod)

    def reconcile(self, at_s: int, write_s: float) -> int:
        """Run the leader's loop for one second, and count its writes, which take `write_s` each."""
        time_left_s = 1.0
        if at_s % RECONCILE_INTERVAL_S == 0:
            time_left_s -= SCAN_PER_MEMBER_S * self.known_pod_count
            self._queue_missed_changes()

        writes = 0
        while self.reconcile_queue and time_left_s > EPSILON:
            pod = self.reconcile_queue.popleft()
            if self._is_out_of_date(pod):
                self.is_alive_in_catalog[pod] = self.is_alive_in_gossip[pod]
                self.is_gone_in_catalog[pod] = self.is_gone_in_gossip[pod]
                time_left_s -= write_s
                writes += 1
        return writes

    def count_alive_agents(self) -> int:
        return int(self.is_alive_in_gossip[: self.known_pod_count].sum())

    def passing_instances(self, at_s: float) -> NDArray[np.bool_]:
        """Return for each known pod whether its service check passes, and no node check fails.

        An agent registers its service itself, so a new instance does not wait for the leader's
        loop (consul agent/local/state.go syncService, agent/health_endpoint.go filterNonPassing).
        """
        service_passes = self.passing_from_s[: self.known_pod_count] <= at_s
        return np.asarray(service_passes & ~self.is_gone_in_catalog[: self.known_pod_count])

    def pod_states(self, at_s: int) -> NDArray[np.int8]:
        """Return the state of each known pod as a client's query sees it."""
        states = np.full(self.known_pod_count, NOT_SERVING, np.int8)
        states[self.passing_instances(at_s)] = SERVING

        gone = np.flatnonzero(self.is_gone_in_catalog[: self.known_pod_count])
        states[gone] = np.where(self.has_left_gossip[gone], LEFT, FAILED)
        return states

    def _is_out_of_date(self, pods: int | slice) -> NDArray[np.bool_]:
        alive_differs = self.is_alive_in_catalog[pods] != self.is_alive_in_gossip[pods]
        gone_differs = self.is_gone_in_catalog[pods] != self.is_gone_in_gossip[pods]
        return np.asarray(alive_differs | gone_differs)

    def _queue_missed_changes(self) -> None:
        """Make the full pass, which queues every pod on which gossip and the catalog disagree."""
        out_of_date = np.flatnonzero(self._is_out_of_date(slice(self.known_pod_count)))
        queued = set(self.reconcile_queue)
        missed = [pod for pod in out_of_date.tolist() if pod not in queued]
        self.reconcile_queue.extend(missed)
