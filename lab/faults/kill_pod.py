"""Defines the fault `kill-pod`, which kills pods of the app without a grace period.

Their ReplicaSet replaces them. The kills happen in `hit_pods` and not in `inject`, so that the
runner can repeat them, and can record which pods died.
"""

import hashlib
import math
from collections.abc import Sequence
from operator import attrgetter
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster, ListedPod
from lab.core.formatting import pluralize
from lab.faults.effects import Effect
from lab.faults.fault import Fault, Period
from lab.faults.kill_record import NOBODY, KillRecord
from lab.faults.reach import ClusterSize

KILLED_UIDS = KillRecord("/run/lab-kill-pod.uids")
"""The record has the uids of the pods that were killed last."""


class KillPod(Fault):
    """Kill Ready pods of the app with SIGKILL, and delete them at once. The seed chooses them."""

    fault: Literal["kill-pod"]
    target = "pods"
    title = "Pods killed"
    acts_once = True
    effects = (Effect.PODS_KILLED,)

    pods: int = Field(
        1,
        ge=1,
        le=110,
        description="number of pods to kill each time; all that are Ready, if there are fewer",
    )
    every_s: Period | None = Field(
        None, description="seconds between two kills, until heal_at_s; null for one kill"
    )

    @property
    def blast_radius(self) -> str:
        return self._describe_reach(f"{pluralize(self.pods, 'pod')} of the app")

    def blast_radius_on(self, size: ClusterSize) -> str:
        if self.pods < size.pods:
            return self.blast_radius
        if size.pods == 1:
            return self._describe_reach("the app's only pod")
        return self._describe_reach(f"all {size.pods} pods of the app")

    def _describe_reach(self, pods: str) -> str:
        if self.every_s:
            return f"{pods} every {self.every_s:g} s, with their unsent log lines"
        return f"{pods}, with their unsent log lines"

    @property
    def hit_times_s(self) -> Sequence[float]:
        if self.every_s is None:
            return [0.0]
        kills = math.ceil((self.heal_at_s - self.inject_at_s) / self.every_s)
        return [number * self.every_s for number in range(kills)]

    def inject(self, cluster: Cluster) -> None:
        if not self.is_active(cluster):
            KILLED_UIDS.write(cluster, NOBODY)

    def hit_pods(self, cluster: Cluster, number: int) -> Sequence[str]:
        victims = self._choose_victims(cluster.list_pods("app"), number)

        for pod in victims:
            # The processes die first, because a deletion sends SIGTERM even without a grace period.
            cluster.nodes.kill_pod(pod.node, pod.uid)
            cluster.delete_pod(pod.name)

        if victims:
            KILLED_UIDS.write(cluster, " ".join(pod.uid for pod in victims))
        return [pod.name for pod in victims]

    def _choose_victims(self, pods: Sequence[ListedPod], hit_number: int) -> list[ListedPod]:
        """Draw Ready pods at random, in a way that the same seed repeats in another run."""
        # Kubernetes names the pods at random, so the seed draws positions by node and age instead.
        ready = [pod for pod in pods if pod.is_ready]
        ready.sort(key=attrgetter("node", "created_at", "name"))

        def random_rank(position: int) -> bytes:
            return hashlib.sha256(f"{self._seed} {hit_number} {position}".encode()).digest()

        shuffled_positions = sorted(range(len(ready)), key=random_rank)
        return [ready[position] for position in shuffled_positions[: self.pods]]

    def heal(self, cluster: Cluster) -> None:
        KILLED_UIDS.clear(cluster)

    def is_active(self, cluster: Cluster) -> bool:
        return KILLED_UIDS.exists(cluster)

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether pods were killed, and none of their processes runs."""
        killed = set(KILLED_UIDS.read(cluster).split()) - {NOBODY}
        if not killed:
            return False
        return killed.isdisjoint(cluster.nodes.running_pod_uids(cluster.app_nodes))
