"""Applies the incident's fix: replaces every Consul agent by one with a new gossip key.

All servers get the key first and restart in place, so that Consul keeps its data. Then Kubernetes
replaces the workload's pods, a share at a time. An old agent can no longer talk to the servers, and
within seconds they remove it and its services from the catalog. If the servers do not *verify*
encryption, the old agents stay. Target has not published how it did this.

A *mark* is a text that identifies one redeployment. The replaced pods carry it as an annotation.
"""

import hashlib
import json
import signal
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Any, Literal

from pydantic import SecretStr

from lab.adapters.kube import DEPLOYMENTS, PODS, REDEPLOYED_ANNOTATION, Kube, Object, label_selector
from lab.core.cluster import Cluster
from lab.core.errors import Aborted, Command, LabError, Unavailable
from lab.faults.operator_action import floor_share
from lab.platform import overlays
from lab.platform.gossip_key import gossip_file, gossip_key
from lab.platform.kube_status import is_terminating, uid_of

APP_PATH = f"{DEPLOYMENTS}/app"
SERVER_PROGRAM = "consul"
"""This process name identifies the Consul servers, because no agent runs on their node."""
KEY_FILE_TIMEOUT_S = 30.0
"""A kubelet updates a pod's files within 2 s of a change to the pod, or else once a minute."""
ANNOTATE_EVERY_S = 5.0
"""This interval is longer than a kubelet needs for one update of a pod's files."""
POLL_S = 0.3

KeyChoice = Literal["new", "unchanged"]


class RollingRedeployment:
    """Implements `lab.core.cluster.Redeployment` with a rolling update of the workload."""

    def __init__(self, cluster: Cluster, open_kube: Callable[[], Kube]) -> None:
        self._cluster = cluster
        self._open_kube = open_kube

    def begin(self, mark: str, key: KeyChoice, share: float, *, verify: bool) -> None:
        """Give the servers the key and restart them. Then let Kubernetes replace the pods."""
        with closing(self._open_kube()) as kube:
            if _read_deployment_mark(kube) == mark:
                return  # This redeployment has already begun.

            encryption, redeployments = _record_redeployment(kube)
            if key == "new":
                key_number = 1 if encryption == "same-key-everywhere" else 1 + redeployments
                verifies = verify and encryption != "on-without-verify"
                content = gossip_file(gossip_key(key_number), verify=verifies)
                kube.apply_secret(
                    overlays.GOSSIP_CONFIG_NAME, {overlays.GOSSIP_CONFIG_FILE: content}
                )
                self._await_gossip_file_on_servers(kube, content, mark)

            if not self._cluster.nodes.signal([self._cluster.core], SERVER_PROGRAM, signal.SIGTERM):
                cause = "no server process found"
                raise LabError("restart the Consul servers", cause, Command("lab status"))

            # Kubernetes rejects a rolling update in which no pod may be down.
            pods = kube.get(APP_PATH)["spec"]["replicas"]
            limits = {"maxUnavailable": max(1, floor_share(share, pods)), "maxSurge": 0}
            strategy = {"type": "RollingUpdate", "rollingUpdate": limits}
            kube.merge(APP_PATH, {"spec": {"strategy": strategy, "template": _mark_patch(mark)}})

    def count_replaced_pods(self) -> int:
        """Return the number of pods replaced so far."""
        with closing(self._open_kube()) as kube:
            mark = _read_deployment_mark(kube)
            if not mark:
                return 0
            # The deployment's status has this number too, but lags by seconds on a busy cluster.
            pods = kube.pods(label_selector("app"))
        return sum(_mark_of(pod) == mark and not is_terminating(pod) for pod in pods)

    def _await_gossip_file_on_servers(self, kube: Kube, content: SecretStr, mark: str) -> None:
        """Make the kubelet copy the changed Secret into the servers' pods, and wait for that."""
        clock = self._cluster.clock
        servers = kube.pods(label_selector("consul"))
        files = [_gossip_file_on_node(server) for server in servers]
        digest = hashlib.sha256(content.get_secret_value().encode()).hexdigest()

        began_s = clock.now_s()
        attempts = 0
        while (updated := self._count_files_with_digest(files, digest)) < len(files):
            waited_s = clock.now_s() - began_s
            if waited_s >= KEY_FILE_TIMEOUT_S:
                cause = f"{updated} of {len(files)} have it after {KEY_FILE_TIMEOUT_S:g} s"
                raise Aborted("give the Consul servers their new key", cause, Command("lab status"))

            # A new annotation makes the kubelet update the pod's files. One attempt may not do,
            # because a kubelet that sees the pod's change before the Secret's writes the old file.
            if waited_s >= attempts * ANNOTATE_EVERY_S:
                attempts += 1
                patch = _mark_patch(f"{mark}.{attempts}")
                for server in servers:
                    kube.merge(f"{PODS}/{server['metadata']['name']}", patch)
            clock.sleep(POLL_S)

    def _count_files_with_digest(self, files: Sequence[str], digest: str) -> int:
        try:
            output = self._cluster.nodes.run(self._cluster.core, ["sha256sum", *files]).output
        except Unavailable:  # The core node is too busy to answer.
            return 0
        return sum(line.startswith(digest) for line in output.splitlines())


def restore_deployment(kube: Kube) -> None:
    """Undo a redeployment's changes to the deployment, once its pods are gone. It is idempotent."""
    strategy = {"type": "Recreate", "rollingUpdate": None}
    kube.merge(APP_PATH, {"spec": {"strategy": strategy, "template": _mark_patch(None)}})


def _record_redeployment(kube: Kube) -> tuple[str, int]:
    """Make the next run apply its overlay again.

    Returns:
        The encryption of the present overlay, and its number of redeployments with this one.
    """
    annotation = overlays.read_applied_annotation(kube)
    overlay_fields: dict[str, Any] = json.loads(annotation) if annotation else {}
    redeployments = overlay_fields.get("redeployments", 0) + 1
    overlays.record_applied(kube, json.dumps({**overlay_fields, "redeployments": redeployments}))
    return overlay_fields.get("encryption", "off"), redeployments


def _gossip_file_on_node(pod: Object) -> str:
    secrets = f"/var/lib/kubelet/pods/{uid_of(pod)}/volumes/kubernetes.io~secret"
    return f"{secrets}/{overlays.GOSSIP_CONFIG_NAME}/{overlays.GOSSIP_CONFIG_FILE}"


def _read_deployment_mark(kube: Kube) -> str | None:
    return _mark_of(kube.get(APP_PATH)["spec"]["template"])


def _mark_of(pod: Object) -> str | None:
    annotations = pod.get("metadata", {}).get("annotations") or {}
    return annotations.get(REDEPLOYED_ANNOTATION)


def _mark_patch(mark: str | None) -> Object:
    """Return the patch that sets the mark of a pod or pod template. None removes the mark."""
    return {"metadata": {"annotations": {REDEPLOYED_ANNOTATION: mark}}}
