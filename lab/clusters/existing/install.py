"""Installs the lab on an existing cluster, finds an installation, and uninstalls it.

An installation is the lab's namespace with a node agent on each node, and the coordinator that
relays commands to the agents. The platform (Kafka, Consul, the workload) is applied later. Each
step is idempotent, and uninstalling deletes only objects that have `RUN_LABEL`.
"""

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
from lab.platform.kube_status import is_pod_ready, waiting_reasons
from lab.platform.wait import wait_until

INSTALLATION_CONFIGMAP = "installation"
"""Later commands find the installation by this ConfigMap, also from another machine."""
INSTALLATION_PATH = f"{PATH_BY_KIND['ConfigMap']}/{INSTALLATION_CONFIGMAP}"

AGENT_POD_NAMES = "(node-agent,coordinator)"
"""The values of `NAME_LABEL` for the installation's own pods, as a set in a label selector."""

START_TIMEOUT_S = 300.0
"""The nodes have to pull an image before the agents can start."""

POD_END_TIMEOUT_S = 45.0
"""The lab's pods terminate within 10 s, except those on a lost node, which never do."""

DELETE_TIMEOUT_S = 120.0
"""Kubernetes deletes an empty namespace within about 10 s."""

CLOCK = SystemClock()


def find_installation(kube: ScopedKube) -> Installation | None:
    """Return the run id, registry and login of the current installation, if there is one."""
    if not _find_lab_namespace(kube):
        return None

    configmap = kube.find(INSTALLATION_PATH)
    if configmap is None or RUN_LABEL not in configmap["metadata"].get("labels", {}):
        return None

    return Installation(
        run=configmap["metadata"]["labels"][RUN_LABEL],
        registry=configmap["data"]["registry"],
        has_pull_secret=bool(configmap["data"].get("login")),
    )


def ensure_namespace(progress: Progress, kube: ScopedKube, installation: Installation) -> None:
    """Create the namespace unless an administrator has done so, and wait until it admits pods.

    Raises:
        Refused: somebody else has created a namespace of this name since the checks.
    """
    namespace = kube.find(NAMESPACE_PATH)
    if namespace is None:
        # Only a namespace that the lab creates gets the label, and is deleted with the lab.
        namespace = manifests.read("rights")[0]
        namespace["metadata"]["labels"][RUN_LABEL] = installation.run
        kube.create(NAMESPACES, namespace)
    elif not checks.is_lab_namespace(namespace):
        raise Refused(
            f"use the namespace {NAMESPACE}",
            "it exists and is not the lab's",
            "run the command again to see the checks",
        )

    def why_not_ready() -> str | None:
        # No pod is admitted until the default service account exists.
        account = kube.find(f"{NAMESPACE_PATH}/serviceaccounts/default")
        return None if account else "no service account yet"

    wait_until(progress, CLOCK, f"the namespace {NAMESPACE}", why_not_ready, POD_END_TIMEOUT_S)


def install(progress: Progress, cluster: ExistingCluster, pull_secret: str | None) -> None:
    """Start the node agents and the coordinator, and wait until every agent answers.

    A given `pull_secret`, the content of a Docker config file, replaces the stored one.

    Raises:
        Aborted: the pods do not start. The message has the reason, such as ImagePullBackOff.
        Refused: the pods have IPv6 addresses.
    """
    settings = _configmap_data(cluster.installation)
    with contextlib.closing(cluster.kube()) as kube:
        previous = kube.find(INSTALLATION_PATH)
        if previous and previous["data"] != settings:
            # The next reset applies the platform again, with the new settings.
            overlays.record_applied(kube, overlays.UNFINISHED_ANNOTATION_VALUE)

        objects = [
            manifests.v1_object("ConfigMap", INSTALLATION_CONFIGMAP, data=settings),
            *_new_secrets(kube, pull_secret),
            *manifests.support_objects(),
        ]
        for item in adapt_objects(objects, cluster.installation):
            kube.apply(item)

        def why_not_ready() -> str | None:
            # Each node has an agent, and there is one coordinator.
            return _why_agents_not_ready(kube, expected_pods=len(cluster.roles) + 1)

        title = "the coordinator and the agents"
        wait_until(progress, CLOCK, title, why_not_ready, START_TIMEOUT_S)

    await_agents(progress, cluster)


def _configmap_data(installation: Installation) -> dict[str, str]:
    nodes = {"tolerated_taints": installation.tolerated_taints, "selinux": installation.selinux}
    return {
        "registry": installation.registry,
        "login": "yes" if installation.has_pull_secret else "",
        "digests": json.dumps(installation.digests, sort_keys=True),
        "nodes": json.dumps(nodes),
    }


def _new_secrets(kube: ScopedKube, pull_secret: str | None) -> list[Object]:
    """Return the Secrets to apply: a given registry login, and a token if the agents have none."""
    objects = []
    if pull_secret:
        login = manifests.v1_object(
            "Secret",
            PULL_SECRET,
            type="kubernetes.io/dockerconfigjson",
            stringData={".dockerconfigjson": pull_secret},
        )
        objects.append(login)

    if kube.find(f"{PATH_BY_KIND['Secret']}/agents") is None:
        token = manifests.v1_object("Secret", "agents", stringData={"token": secrets.token_hex()})
        objects.append(token)
    return objects


def _why_agents_not_ready(kube: ScopedKube, expected_pods: int) -> str | None:
    """Say why the agents and the coordinator are not ready, or return None when they are.

    Raises:
        Refused: a pod has an IPv6 address.
    """
    pods = kube.pods(f"{NAME_LABEL} in {AGENT_POD_NAMES}")
    ip_family = checks.check_ip_family([pod["status"].get("podIP", "") for pod in pods])
    if ip_family.fix:
        raise Refused("use this cluster", ip_family.finding, ip_family.fix)

    ready_pods = sum(map(is_pod_ready, pods))
    if ready_pods == expected_pods == len(pods):
        return None

    reason = f"{ready_pods} of {expected_pods} ready{waiting_reasons(pods)}"
    if len(pods) < expected_pods:
        # A policy may admit the user's trial pod and still refuse a controller's pod, as OpenShift
        # does. Only an event reports that.
        query = {"fieldSelector": "reason=FailedCreate"}
        events = kube.get(f"{NAMESPACE_PATH}/events", query)["items"]
        latest = max(events, key=lambda event: event.get("lastTimestamp") or "", default=None)
        if latest:
            reason += f"; {latest['message']}"
    return reason


def await_agents(progress: Progress, cluster: ExistingCluster) -> None:
    """Wait until every node agent answers. The kubelet restarts an agent that was killed.

    Raises:
        Aborted: an agent did not answer in time.
    """

    def call_all_agents() -> None:
        # This command goes to every node, and `wait_until` takes its failure as "not yet".
        cluster.nodes.consul_agents()

    wait_until(progress, CLOCK, "an answer from every agent", call_all_agents, DELETE_TIMEOUT_S)


def has_platform(kube: ScopedKube) -> bool:
    """Return whether the platform's manifests have been applied."""
    annotations = kube.get(NAMESPACE_PATH)["metadata"].get("annotations", {})
    if overlays.FINGERPRINT_ANNOTATION not in annotations:
        return False
    return kube.find(f"{PATH_BY_KIND['Deployment']}/app") is not None


def owned_objects(kube: ScopedKube) -> list[str]:
    """Return all objects that have `RUN_LABEL`, as `Kind/name`."""
    namespace = _find_lab_namespace(kube)
    if namespace is None:
        return []

    owned = []
    if _is_created_by_lab(namespace):
        owned.append(f"Namespace/{NAMESPACE}")
    for kind, path in PATH_BY_KIND.items():
        items = kube.get(path, {"labelSelector": RUN_LABEL})["items"]
        owned += [f"{kind}/{item['metadata']['name']}" for item in items]
    return owned


def uninstall(progress: Progress, cluster: ExistingCluster) -> list[str]:
    """Delete all objects that have `RUN_LABEL`, and return warnings about what may be left.

    Raises:
        Refused: a run on another machine is using the lab.
        Aborted: an object still exists; the message names it.
    """
    with contextlib.closing(cluster.kube()) as kube:
        namespace = _find_lab_namespace(kube)
        if namespace is None:
            return []

        # Agents that do not answer must not block the removal.
        with contextlib.suppress(Unavailable):
            cluster.nodes.acquire_client_lock()

        # The agents go last, because only they can remove the platform's files from the nodes.
        warnings = []
        if kube.find(f"{PATH_BY_KIND['DaemonSet']}/node-agent"):
            platform_pods = f"{RUN_LABEL},{NAME_LABEL} notin {AGENT_POD_NAMES}"
            _delete_workloads(progress, kube, "the platform's pods to end", platform_pods)
            try:
                cluster.nodes.send(Handlers.remove_files)
            except LabError as error:
                reason = f"{error.failure}: {error.cause}"
                warnings.append(f"/var/lib/cascade-lab may be left on a node: {reason}")
        cluster.close()
        _delete_workloads(progress, kube, "the agents to end", RUN_LABEL)

        if _is_created_by_lab(namespace):
            kube.delete(NAMESPACE_PATH)
        else:
            _empty_namespace(kube)

        title = "the lab's objects to be gone"
        wait_until(progress, CLOCK, title, lambda: _describe_remaining(kube), DELETE_TIMEOUT_S)
    return warnings


def _delete_workloads(progress: Progress, kube: ScopedKube, title: str, selector: str) -> None:
    """Delete the selected pods and their controllers, and wait until the pods are gone."""
    for kind in ("Deployment", "StatefulSet", "DaemonSet", "Pod"):
        kube.delete_collection(kind, selector)

    def describe_pods_left() -> str | None:
        pods = kube.pods(selector)
        return f"{len(pods)} left" if pods else None

    try:
        wait_until(progress, CLOCK, title, describe_pods_left, POD_END_TIMEOUT_S)
    except Aborted:
        # Pods on a lost node would block the namespace forever, so they are deleted by force.
        kube.delete_pods(selector)


def _empty_namespace(kube: ScopedKube) -> None:
    """Remove the lab's annotations and objects from a namespace that an administrator created."""
    # In a merge patch, null deletes a key.
    annotations = {overlays.OVERLAY_ANNOTATION: None, overlays.FINGERPRINT_ANNOTATION: None}
    kube.merge(NAMESPACE_PATH, {"metadata": {"annotations": annotations}})

    for kind in PATH_BY_KIND:
        kube.delete_collection(kind, RUN_LABEL)


def _describe_remaining(kube: ScopedKube) -> str | None:
    """Name the lab's objects that still exist, or return None if all are gone."""
    namespace = kube.find(NAMESPACE_PATH)
    if namespace and "deletionTimestamp" in namespace["metadata"]:
        return f"Namespace/{NAMESPACE}"
    return ", ".join(owned_objects(kube)) or None


def _find_lab_namespace(kube: ScopedKube) -> Object | None:
    """Return the lab's namespace, or None if it does not exist or belongs to somebody else."""
    namespace = kube.find(NAMESPACE_PATH)
    if namespace and checks.is_lab_namespace(namespace):
        return namespace
    return None


def _is_created_by_lab(namespace: Object) -> bool:
    return RUN_LABEL in namespace["metadata"]["labels"]
