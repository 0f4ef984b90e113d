"""Defines the fault `rolling-update`, which replaces the app's pods as ordinary deploys do.

A real update would change the pod template, and leave two ReplicaSets that the heal cannot merge.
So a script in the control-plane node takes the same steps (maxSurge 1) by scaling: it adds a pod,
marks an old pod as the one to delete, and scales back.
"""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.durations import Seconds
from lab.core.nodes import BackgroundScript
from lab.faults.effects import Effect
from lab.faults.fault import Fault
from lab.faults.kubectl import KUBECTL, count_replicas_command, scale_app_command

SCRIPT_NAME = "lab-rolling-update"

REPLICAS_FILE = "/run/lab-rolling-update.replicas"
"""While the update is active, this file has the number of pods that the heal restores."""

_LIST_PODS_OLDEST_FIRST = (
    f"{KUBECTL} get pods --selector=app.kubernetes.io/name=app "
    "--sort-by=.metadata.creationTimestamp --no-headers "
    "--output=custom-columns=:.metadata.name,:.spec.nodeName,:.metadata.deletionTimestamp"
)
_PICK_OLDEST_POD_OF_FULLEST_NODE = (
    'awk \'$3 == "<none>" { '  # Skip the pods that are being deleted.
    "if (!pods[$2]++) oldest[$2] = $1; "
    "if (pods[$2] > most) { most = pods[$2]; pod = oldest[$2] } "
    "} END { print pod }'"
)
"""A Deployment also ends an old pod of the fullest node first, which keeps the nodes even."""

_DELETE_FIRST_ANNOTATION = "controller.kubernetes.io/pod-deletion-cost=-1"

HANDOVER_TRIES = 15
_RETIRE_OLD_POD = f"{KUBECTL} get --raw /api/v1/namespaces/lab/pods/$old:8080/proxy/retire"
_HAND_OVER_SERVICE = (
    f"tries=0; while [ $((tries += 1)) -le {HANDOVER_TRIES} ] && ! {_RETIRE_OLD_POD}; "
    "do sleep 1; done"
)
"""The old pod's own Consul service passes to the new pod (images/workload/registration.py). A pod
that does not answer is ended anyway."""


class RollingUpdate(Fault):
    """Replace the app's pods one at a time: start a new pod, wait until it is ready, and then end
    an old one.
    """

    fault: Literal["rolling-update"]
    target = "pods"
    title = "Rolling update"
    effects = (Effect.PODS_UPDATED,)
    only_on_kind = "it acts as the cluster's administrator"

    pause_s: Seconds = Field(
        10, description="seconds between the end of an old pod and the start of the next new one"
    )

    @property
    def blast_radius(self) -> str:
        return "one workload pod at a time"

    def inject(self, cluster: Cluster) -> None:
        # A repeated injection keeps the first number, because the app may have an extra pod by now.
        save_replicas = f"{count_replicas_command('spec')} > {REPLICAS_FILE}"
        cluster.nodes.shell(cluster.control, f"[ -s {REPLICAS_FILE} ] || {save_replicas}")

        steps = [
            scale_app_command("$((pods + 1))"),
            f"until {KUBECTL} rollout status deployment/app; do sleep 1; done",
            f"old=$({_LIST_PODS_OLDEST_FIRST} | {_PICK_OLDEST_POD_OF_FULLEST_NODE})",
            f"{KUBECTL} annotate pod $old --overwrite {_DELETE_FIRST_ANNOTATION}",
            _HAND_OVER_SERVICE,
            scale_app_command("$pods"),
            f"sleep {self.pause_s:g}",
        ]
        script = f"pods=$(cat {REPLICAS_FILE}); while :; do {'; '.join(steps)}; done"
        cluster.nodes.start(BackgroundScript(SCRIPT_NAME, [cluster.control], script))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(SCRIPT_NAME)

        restore = scale_app_command(f"$(cat {REPLICAS_FILE})")
        script = f"if [ -s {REPLICAS_FILE} ]; then {restore}; fi; rm -f {REPLICAS_FILE}"
        cluster.nodes.shell(cluster.control, script)

    def is_active(self, cluster: Cluster) -> bool:
        if cluster.nodes.runs(SCRIPT_NAME):
            return True
        saved = cluster.nodes.shell(cluster.control, f"cat {REPLICAS_FILE} 2>/dev/null || :")
        return bool(saved)

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether the app has its extra pod at this moment."""
        script = f"echo $(cat {REPLICAS_FILE}) $({count_replicas_command('status')})"
        pods_before, pods_now = cluster.nodes.shell(cluster.control, script).split()
        return int(pods_now) > int(pods_before)
