"""Kills pods of the app without a grace period. Their ReplicaSet replaces them."""

import hashlib
import math
from collections.abc import Sequence
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.formatting import pluralize
from lab.faults.effects import Effect
from lab.faults.fault import Fault, Period
from lab.faults.reach import ClusterSize

KILLED_FILE = "/run/lab-kill-pod.uids"
"""While the fault is active, this file on the core node has the uids of the pods that were killed last, or `NOBODY`."""
NOBODY = "nobody"


class KillPod(Fault):
    """Kill Ready pods of the app with SIGKILL, and delete them at once. The seed chooses them."""

    fault: Literal["kill-pod"]
    target = "pods"
    title = "Pods killed"
    acts_once = True
    effects = (Effect.PODS_KILLED,)
    pods: int = Field(1, ge=1, le=110, description="number of pods to kill each time; all that are Ready, if there are fewer")
    every_s: Period | None = Field(None, description="seconds between two kills, until heal_at_s; null for one kill")

    @property
    def blast_radius(self) -> str:
        return self._describe_reach(f"{pluralize(self.pods, 'pod')} of the app")

    def blast_radius_on(self, size: ClusterSize) -> str:
        if self.pods < size.pods:
            return self.blast_radius
        return self._describe_reach("the app's only pod" if size.pods == 1 else f"all {size.pods} pods of the app")

    def _describe_reach(self, pods: str) -> str:
        interval = f" every {self.every_s:g} s" if self.every_s else ""
        return f"{pods}{interval}, with their unsent log lines"

    @property
    def hit_times_s(self) -> Sequence[float]:
        if self.every_s is None:
            return [0.0]
        return [number * self.every_s for number in range(math.ceil((self.heal_at_s - self.inject_at_s) / self.every_s))]

    def inject(self, cluster: Cluster) -> None:
        if not self.is_active(cluster):
            cluster.nodes.write(cluster.core, KILLED_FILE, NOBODY)

    def hit_pods(self, cluster: Cluster, number: int) -> Sequence[str]:
        """Kill the processes first, because the kubelet would send them SIGTERM even without a grace period.

        Kubernetes names the pods at random, so the seed chooses places in the order of their nodes and ages.
        """
        ready = sorted((pod for pod in cluster.list_pods("app") if pod.is_ready), key=lambda pod: (pod.node, pod.created_at, pod.name))
        places = sorted(range(len(ready)), key=lambda place: hashlib.sha256(f"{self._seed} {number} {place}".encode()).digest())
        chosen = [ready[place] for place in places[: self.pods]]
        for pod in chosen:
            cluster.nodes.kill_pod(pod.node, pod.uid)
            cluster.delete_pod(pod.name)
        if chosen:
            cluster.nodes.write(cluster.core, KILLED_FILE, " ".join(pod.uid for pod in chosen))
        return [pod.name for pod in chosen]

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.write(cluster.core, KILLED_FILE, "")

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.run(cluster.core, ["test", "-s", KILLED_FILE]).code == 0

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether pods were killed, and none of their processes runs."""
        killed = set(cluster.nodes.read(cluster.core, KILLED_FILE).split()) - {NOBODY}
        return bool(killed) and killed.isdisjoint(cluster.nodes.running_pod_uids(cluster.app_nodes))
