"""Installs the lab on an existing cluster, finds an installation, and uninstalls it. Each step is idempotent."""

import contextlib
import json
import secrets

from lab.adapters.clock import SystemClock
from lab.adapters.kube import NAME_LABEL, NAMESPACE, NAMESPACES, Object
from lab.adapters.scoped_kube import PATH_BY_KIND, ScopedKube
from lab.agent.commands import Handlers
from lab.clusters.existing import checks, manifests
from lab.clusters.existing.checks import NAMESPACE_PATH
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.existing.objects import PULL_SECRET, RUN_LABEL, Installation, adapt_objects
from lab.core.errors import Aborted, LabError, Refused, Unavailable
from lab.core.progress import Progress
from lab.platform import overlays
from lab.platform.reset import pod_ready, waiting_reasons
from lab.platform.wait import wait_until

INSTALLATION_CONFIGMAP = "installation"
"""Later commands find the installation by this ConfigMap, also from another machine."""
AGENT_POD_NAMES = "(node-agent,coordinator)"
START_TIMEOUT_S = 300.0
"""The nodes have to pull an image before the agents can start."""
POD_END_TIMEOUT_S = 45.0
"""The lab's pods terminate within 10 s, except those on a lost node, which never do."""
DELETE_TIMEOUT_S = 120.0
"""Kubernetes deletes an empty namespace within about 10 s."""
CLOCK = SystemClock()


def find_installation(kube: ScopedKube) -> Installation | None:
    """Return the current installation, if any."""
    record = kube.find(f"{PATH_BY_KIND['ConfigMap']}/{INSTALLATION_CONFIGMAP}") if _find_lab_namespace(kube) else None
    if record is None or RUN_LABEL not in record["metadata"].get("labels", {}):
        return None
    return Installation(record["metadata"]["labels"][RUN_LABEL], record["data"]["registry"], bool(record["data"].get("login")))


def ensure_namespace(progress: Progress, kube: ScopedKube, installation: Installation) -> None:
    """Create the namespace, unless an administrator has done so. Only a namespace that the lab creates gets `RUN_LABEL`.

    Raises:
        Refused: somebody else has created a namespace of this name since the checks.
    """
    if (namespace := kube.find(NAMESPACE_PATH)) is None:
        namespace = manifests.read("rights")[0]
        namespace["metadata"]["labels"][RUN_LABEL] = installation.run
        kube.create(NAMESPACES, namespace)
    elif not checks.is_lab_namespace(namespace):
        raise Refused(f"use the namespace {NAMESPACE}", "it exists and is not the lab's", "run the command again to see the checks")
    account = f"{NAMESPACE_PATH}/serviceaccounts/default"  # No pod is admitted until this service account exists.
    wait_until(
        progress, CLOCK, f"the namespace {NAMESPACE}", lambda: None if kube.find(account) else "no service account yet", POD_END_TIMEOUT_S
    )


def install(progress: Progress, cluster: ExistingCluster, pull_secret: str | None) -> None:
    """Start the node agents and the coordinator, and wait until every agent answers. A given `pull_secret` replaces the stored one.

    Raises:
        Aborted: the pods do not start; the message has Kubernetes' reason, such as ImagePullBackOff.
        Refused: the pods have IPv6 addresses.
    """
    installation = cluster.installation
    record = {
        "registry": installation.registry,
        "login": "yes" if installation.has_pull_secret else "",
        "digests": json.dumps(installation.digests, sort_keys=True),
        "nodes": json.dumps({"tolerated_taints": installation.tolerated_taints, "selinux": installation.selinux}),
    }
    with contextlib.closing(cluster.kube()) as kube:
        if (previous := kube.find(f"{PATH_BY_KIND['ConfigMap']}/{INSTALLATION_CONFIGMAP}")) and previous["data"] != record:
            # The next reset applies the platform again, with the new settings.
            overlays.record_applied(kube, overlays.UNFINISHED_ANNOTATION_VALUE)
        objects = [manifests.v1_object("ConfigMap", INSTALLATION_CONFIGMAP, data=record)]
        if pull_secret:
            content = {".dockerconfigjson": pull_secret}
            objects.append(manifests.v1_object("Secret", PULL_SECRET, type="kubernetes.io/dockerconfigjson", stringData=content))
        if kube.find(f"{PATH_BY_KIND['Secret']}/agents") is None:
            objects.append(manifests.v1_object("Secret", "agents", stringData={"token": secrets.token_hex()}))
        for item in adapt_objects([*objects, *manifests.support_objects()], installation):
            kube.apply(item)
        wait_until(
            progress, CLOCK, "the coordinator and the agents", lambda: _why_agents_not_ready(kube, len(cluster.roles) + 1), START_TIMEOUT_S
        )
    await_agents(progress, cluster)


def await_agents(progress: Progress, cluster: ExistingCluster) -> None:
    """Wait until every node agent answers. The kubelet restarts an agent that was killed.

    Raises:
        Aborted: an agent did not answer in time.
    """

    def call_all_agents() -> None:
        cluster.nodes.consul_agents()  # This command goes to every node.

    wait_until(progress, CLOCK, "an answer from every agent", call_all_agents, DELETE_TIMEOUT_S)


def has_platform(kube: ScopedKube) -> bool:
    """Return whether the platform's manifests have been applied."""
    annotations = kube.get(NAMESPACE_PATH)["metadata"].get("annotations", {})
    return overlays.FINGERPRINT_ANNOTATION in annotations and kube.find(f"{PATH_BY_KIND['Deployment']}/app") is not None


def owned_objects(kube: ScopedKube) -> list[str]:
    """Return all objects that have `RUN_LABEL`, as `Kind/name`."""
    if (namespace := _find_lab_namespace(kube)) is None:
        return []
    owned = [f"Namespace/{NAMESPACE}"] if RUN_LABEL in namespace["metadata"]["labels"] else []
    for kind, path in PATH_BY_KIND.items():
        owned.extend(f"{kind}/{item['metadata']['name']}" for item in kube.get(path, {"labelSelector": RUN_LABEL})["items"])
    return owned


def uninstall(progress: Progress, cluster: ExistingCluster) -> list[str]:
    """Delete all objects that have `RUN_LABEL`, and return warnings about cleanup that could not be confirmed.

    Raises:
        Refused: a run on another machine is using the lab.
        Aborted: an object still exists; the message names it.
    """
    with contextlib.closing(cluster.kube()) as kube:
        if (namespace := _find_lab_namespace(kube)) is None:
            return []
        warnings = []
        with contextlib.suppress(Unavailable):  # Agents that do not answer must not block the removal.
            cluster.nodes.acquire_client_lock()
        if kube.find(f"{PATH_BY_KIND['DaemonSet']}/node-agent"):
            _delete_workloads(progress, kube, "the platform's pods to end", f"{RUN_LABEL},{NAME_LABEL} notin {AGENT_POD_NAMES}")
            try:
                cluster.nodes.send(Handlers.remove_files)
            except LabError as error:
                warnings.append(f"/var/lib/cascade-lab may be left on a node: {error.failure}: {error.cause}")
        cluster.close()
        _delete_workloads(progress, kube, "the agents to end", RUN_LABEL)
        if RUN_LABEL in namespace["metadata"]["labels"]:
            kube.delete(NAMESPACE_PATH)
        else:
            kube.merge(
                NAMESPACE_PATH, {"metadata": {"annotations": dict.fromkeys((overlays.OVERLAY_ANNOTATION, overlays.FINGERPRINT_ANNOTATION))}}
            )
            for kind in PATH_BY_KIND:
                kube.delete_collection(kind, RUN_LABEL)
        wait_until(progress, CLOCK, "the lab's objects to be gone", lambda: ", ".join(_remaining_objects(kube)) or None, DELETE_TIMEOUT_S)
    return warnings


def _remaining_objects(kube: ScopedKube) -> list[str]:
    namespace = kube.find(NAMESPACE_PATH)
    return [f"Namespace/{NAMESPACE}"] if namespace and "deletionTimestamp" in namespace["metadata"] else owned_objects(kube)


def _delete_workloads(progress: Progress, kube: ScopedKube, title: str, selector: str) -> None:
    """Delete pods and their controllers. Pods on a lost node are deleted by force, because they would block the namespace forever."""
    for kind in ("Deployment", "StatefulSet", "DaemonSet", "Pod"):
        kube.delete_collection(kind, selector)
    try:
        wait_until(progress, CLOCK, title, lambda: f"{len(pods)} left" if (pods := kube.pods(selector)) else None, POD_END_TIMEOUT_S)
    except Aborted:
        kube.delete_pods(selector)


def _why_agents_not_ready(kube: ScopedKube, expected: int) -> str | None:
    """Say why the agents and the coordinator are not ready, or return None when they are.

    Raises:
        Refused: a pod has an IPv6 address.
    """
    pods = kube.pods(f"{NAME_LABEL} in {AGENT_POD_NAMES}")
    if (network := checks.check_ip_family([pod["status"].get("podIP", "") for pod in pods])).fix:
        raise Refused("use this cluster", network.finding, network.fix)
    ready = sum(map(pod_ready, pods))
    if ready == expected == len(pods):
        return None
    # A policy may admit the user's trial pod and still refuse a controller's pod, as OpenShift does. Only an event reports that.
    events = kube.get(f"{NAMESPACE_PATH}/events", {"fieldSelector": "reason=FailedCreate"})["items"] if len(pods) < expected else []
    latest = max(events, key=lambda event: event.get("lastTimestamp") or "", default=None)
    return f"{ready} of {expected} ready{waiting_reasons(pods)}" + (f"; {latest['message']}" if latest else "")


def _find_lab_namespace(kube: ScopedKube) -> Object | None:
    """Return the lab's namespace, or None if it does not exist or belongs to somebody else."""
    namespace = kube.find(NAMESPACE_PATH)
    return namespace if namespace and checks.is_lab_namespace(namespace) else None
