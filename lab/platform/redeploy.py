"""Applies the fix of the incident: every agent is replaced by one with a new gossip key while the old ones are still running.

All servers get the key first and restart in place, so that Consul keeps its data. Then Kubernetes replaces the workload's pods, a share at
a time. An old agent cannot talk to the servers any more, and within seconds they remove it and its services from the catalog. Without
`verify` the old agents stay. Target has not published how it did this.
"""

import contextlib
import hashlib
import json
import signal
from collections.abc import Callable, Sequence
from typing import Any, Literal

from lab.adapters.kube import DEPLOYMENTS, PODS, Kube, Object, label_selector
from lab.core.cluster import Cluster
from lab.core.errors import Aborted, LabError, Unavailable
from lab.platform import overlays
from lab.platform.gossip_key import gossip_file, gossip_key

REDEPLOYED_ANNOTATION = "cascade-lab/redeployed"
"""This annotation marks the replaced pods, and the servers that must read their files again."""
APP_PATH = f"{DEPLOYMENTS}/app"
SERVER_PROGRAM = "consul"
"""This process name identifies the Consul servers, because no agent runs on their node."""
KEY_FILE_TIMEOUT_S = 30.0
"""A kubelet updates a pod's files within 2 s of a change to the pod, and otherwise once a minute."""
ANNOTATE_EVERY_S = 5.0
"""The pods are annotated repeatedly, because a kubelet that sees the pod's change before the Secret's writes the old file. The interval
is longer than one update takes.
"""
POLL_S = 0.3

KeyChoice = Literal["new", "unchanged"]


class RollingRedeployment:
    """Replaces the pods with a rolling update. Implements `lab.core.cluster.Redeployment`.

    Args:
        cluster: whose agents are replaced.
        open_kube: opens its API.
    """

    def __init__(self, cluster: Cluster, open_kube: Callable[[], Kube]) -> None:
        self._cluster = cluster
        self._open_kube = open_kube

    def begin(self, mark: str, key: KeyChoice, share: float, *, verify: bool) -> None:
        """Give the servers the key and restart them, then let Kubernetes replace the pods."""
        cluster = self._cluster
        with contextlib.closing(self._open_kube()) as kube:
            deployment = kube.get(APP_PATH)
            if _annotations(deployment["spec"]["template"]).get(REDEPLOYED_ANNOTATION) == mark:
                return
            encryption = _mark_overlay_changed(kube, mark)
            if key == "new":
                self._distribute_key(kube, encryption, mark, verify=verify and encryption != "on-without-verify")
            if not cluster.nodes.signal([cluster.core], SERVER_PROGRAM, signal.SIGTERM):
                raise LabError("restart the Consul servers", "no server process found", "lab status")
            rolling = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": f"{round(share * 100)}%", "maxSurge": 0}}
            marked = {"metadata": {"annotations": {REDEPLOYED_ANNOTATION: mark}}}
            kube.merge(APP_PATH, {"spec": {"paused": False, "strategy": rolling, "template": marked}})

    def is_under_way(self) -> bool:
        """Return whether Kubernetes is still replacing pods."""
        with contextlib.closing(self._open_kube()) as kube:
            return rollout_in_progress(kube.get(APP_PATH))

    def stop(self) -> None:
        """Pause the rollout. Replaced pods stay. The call is idempotent."""
        with contextlib.closing(self._open_kube()) as kube:
            if rollout_in_progress(kube.get(APP_PATH)):
                kube.merge(APP_PATH, {"spec": {"paused": True}})

    def count_replaced_pods(self) -> int:
        """Return the number of pods replaced so far.

        The pods are counted, because the deployment's status lags by seconds on a busy cluster.
        """
        with contextlib.closing(self._open_kube()) as kube:
            mark = _annotations(kube.get(APP_PATH)["spec"]["template"]).get(REDEPLOYED_ANNOTATION)
            pods = kube.pods(label_selector("app")) if mark else []
        return sum(_annotations(pod).get(REDEPLOYED_ANNOTATION) == mark and "deletionTimestamp" not in pod["metadata"] for pod in pods)

    def _distribute_key(self, kube: Kube, encryption: str, mark: str, *, verify: bool) -> None:
        """Put the key into the Secret, and wait until the servers' files have it."""
        text = gossip_file(gossip_key(1 if encryption == "same-key-everywhere" else 2), verify=verify)
        kube.apply_secret(overlays.GOSSIP_SECRET, {overlays.GOSSIP_SECRET_FILE: text})
        servers = kube.pods(label_selector("consul"))
        wanted = hashlib.sha256(text.get_secret_value().encode()).hexdigest()
        files = [
            f"/var/lib/kubelet/pods/{pod['metadata']['uid']}/volumes/kubernetes.io~secret/{overlays.GOSSIP_SECRET}/{overlays.GOSSIP_SECRET_FILE}"
            for pod in servers
        ]
        began_s, attempts = self._cluster.clock.now_s(), 0
        while (new := self._count_updated_files(files, wanted)) < len(files):
            waited_s = self._cluster.clock.now_s() - began_s
            if waited_s >= KEY_FILE_TIMEOUT_S:
                raise Aborted(
                    "give the Consul servers their new key", f"{new} of {len(files)} have it after {KEY_FILE_TIMEOUT_S:g} s", "lab status"
                )
            if waited_s >= attempts * ANNOTATE_EVERY_S:
                attempts += 1
                for pod in servers:
                    kube.merge(
                        f"{PODS}/{pod['metadata']['name']}", {"metadata": {"annotations": {REDEPLOYED_ANNOTATION: f"{mark}.{attempts}"}}}
                    )
            self._cluster.clock.sleep(POLL_S)

    def _count_updated_files(self, files: Sequence[str], digest: str) -> int:
        """Count the files in the core node that have this SHA-256. The count is 0 while the node is too busy to answer."""
        try:
            seen = self._cluster.nodes.run(self._cluster.core, ["sha256sum", *files]).output
        except Unavailable:
            return 0
        return sum(line.startswith(digest) for line in seen.splitlines())


def _mark_overlay_changed(kube: Kube, mark: str) -> str:
    """Mark the cluster as changed, so that the next run applies its overlay again, and return the overlay's encryption."""
    annotation = overlays.read_applied_annotation(kube)
    overlay: dict[str, Any] = json.loads(annotation) if annotation else {}
    overlays.record_applied(kube, json.dumps({**overlay, "redeployed": mark}))
    return str(overlay.get("encryption", "off"))


def restore_deployment(kube: Kube) -> None:
    """Undo a redeployment's changes to the deployment. Call it after the pods are gone. The call is idempotent."""
    usual = {"type": "Recreate", "rollingUpdate": None}
    kube.merge(
        APP_PATH, {"spec": {"paused": None, "strategy": usual, "template": {"metadata": {"annotations": {REDEPLOYED_ANNOTATION: None}}}}}
    )


def rollout_in_progress(deployment: Object) -> bool:
    """Return whether a redeployment is neither complete nor paused."""
    spec, status = deployment["spec"], deployment.get("status", {})
    if REDEPLOYED_ANNOTATION not in _annotations(spec["template"]) or spec.get("paused"):
        return False
    wanted = int(spec.get("replicas", 1))
    counts = [int(status.get(name, 0)) for name in ("updatedReplicas", "replicas", "availableReplicas")]
    return int(status.get("observedGeneration", 0)) < int(deployment["metadata"]["generation"]) or counts != [wanted] * 3


def _annotations(item: Object) -> dict[str, str]:
    return dict(item.get("metadata", {}).get("annotations") or {})
