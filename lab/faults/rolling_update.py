"""Replaces the app's pods one at a time, as ordinary deploys do."""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.durations import Seconds
from lab.core.nodes import BackgroundScript
from lab.faults.churn_pods import KUBECTL
from lab.faults.effects import Effect
from lab.faults.fault import Fault

UPDATE_LOOP = "lab-rolling-update"
REPLICAS_FILE = "/run/lab-rolling-update.replicas"
"""This file in the control-plane node has the number of pods that the heal restores. It exists while the update is active."""
_READ_REPLICAS = f"{KUBECTL} get deployment/app --output=jsonpath='{{.spec.replicas}}'"
_OLDEST_POD_OF_FULLEST_NODE = (
    f"{KUBECTL} get pods --selector=app.kubernetes.io/name=app --sort-by=.metadata.creationTimestamp --no-headers "
    "--output=custom-columns=:.metadata.name,:.spec.nodeName,:.metadata.deletionTimestamp | "
    'awk \'$3 == "<none>" { if (!pods[$2]++) oldest[$2] = $1; if (pods[$2] > most) { most = pods[$2]; pod = oldest[$2] } } '
    "END { print pod }'"
)
"""A Deployment also ends an old pod of the fullest node first, which keeps the nodes equally full."""
HANDOVER_TRIES = 15
_RETIRE_OLD_POD = f"{KUBECTL} get --raw /api/v1/namespaces/lab/pods/$old:8080/proxy/retire"
_HAND_OVER_SERVICE = f"tries=0; while [ $((tries += 1)) -le {HANDOVER_TRIES} ] && ! {_RETIRE_OLD_POD}; do sleep 1; done"
"""The old pod's own service passes to the new pod (images/workload/registration.py). A pod that does not answer is ended anyway."""


class RollingUpdate(Fault):
    """Replace the app's pods one at a time: start a new pod, wait until it is ready, and then end an old one."""

    fault: Literal["rolling-update"]
    target = "pods"
    title = "Rolling update"
    effects = (Effect.PODS_UPDATED,)
    only_on_kind = "it acts as the cluster's administrator"
    pause_s: Seconds = Field(10, description="seconds between the end of an old pod and the start of the next new one")

    @property
    def blast_radius(self) -> str:
        return "one workload pod at a time"

    def inject(self, cluster: Cluster) -> None:
        """Take the steps of maxSurge 1 by scaling. A new pod template would leave two ReplicaSets that the heal cannot merge."""
        cluster.nodes.shell(cluster.control, f"[ -s {REPLICAS_FILE} ] || {_READ_REPLICAS} > {REPLICAS_FILE}")
        steps = (
            f"{KUBECTL} scale deployment/app --replicas=$((pods + 1))",
            f"until {KUBECTL} rollout status deployment/app; do sleep 1; done",
            f"old=$({_OLDEST_POD_OF_FULLEST_NODE})",
            f"{KUBECTL} annotate pod $old --overwrite controller.kubernetes.io/pod-deletion-cost=-1",
            _HAND_OVER_SERVICE,
            f"{KUBECTL} scale deployment/app --replicas=$pods",
            f"sleep {self.pause_s:g}",
        )
        script = f"pods=$(cat {REPLICAS_FILE}); while :; do {'; '.join(steps)}; done"
        cluster.nodes.start(BackgroundScript(UPDATE_LOOP, [cluster.control], script))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(UPDATE_LOOP)
        restore = f"{KUBECTL} scale deployment/app --replicas=$(cat {REPLICAS_FILE})"
        cluster.nodes.shell(cluster.control, f"if [ -s {REPLICAS_FILE} ]; then {restore}; fi; rm -f {REPLICAS_FILE}")

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(UPDATE_LOOP) or bool(cluster.nodes.shell(cluster.control, f"cat {REPLICAS_FILE} 2>/dev/null || :"))

    def has_effect(self, cluster: Cluster) -> bool:
        existing = f"{KUBECTL} get deployment/app --output=jsonpath='{{.status.replicas}}'"
        before, now = cluster.nodes.shell(cluster.control, f"echo $(cat {REPLICAS_FILE}) $({existing})").split()
        return int(now) > int(before)
