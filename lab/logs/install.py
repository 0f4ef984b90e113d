"""Installs deployments on a kind cluster, and removes them again.

Before anything changes, a file lists the objects that will be created. Any later process can remove the installation with this file.
"""

import copy
import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing

from lab.adapters.kube import NAMESPACE, Kube, Object
from lab.adapters.kube_objects import KubeObjects, ObjectName
from lab.core.errors import LabError, NotHealed, Refused, TimedOut, Unavailable
from lab.core.files import write_atomically
from lab.core.progress import Progress
from lab.logs import containers, egress, host_paths
from lab.logs.deployment import OWNER_LABEL, Deployment
from lab.logs.destinations.http_servers.installer import HttpInstaller
from lab.logs.destinations.installer import Installer, Target, is_ready, poll_cluster
from lab.logs.destinations.kafka.installer import KafkaInstaller, restart_if_changed, uses_kafka
from lab.logs.destinations.routes import require_distinct, service_of
from lab.logs.pod_specs import pod_specs, pod_template

RECORD_FILE = "installed-shippers.json"
"""This file in the cluster's state folder exists from the start of an installation until its removal is confirmed."""
PODS_TIMEOUT_S = 180.0
"""This chosen limit leaves room for a readiness probe with an initial delay of two minutes."""
REMOVAL_TIMEOUT_S = 120.0
"""Kubernetes needs at least 5 s to delete a namespace, and several times as long on a busy machine."""

_BUILT_IN_NAMESPACES = (NAMESPACE, "default", "kube-system", "kube-public", "kube-node-lease")


def require_compatible(deployments: Sequence[Deployment]) -> None:
    """Check, without a cluster, that these deployments can be installed together.

    Raises:
        Refused: an address cannot lead to the lab's servers, or two deployments have the same name, object or state folder.
    """
    owners: dict[str, int] = {}
    for number, deployment in enumerate(deployments):
        objects = (str(ObjectName.of(item)) for item in deployment.objects if item["kind"] != "Namespace")
        for part in (f"name {deployment.name}", *objects, *(f"state path {path}" for path in deployment.state_paths)):
            if (owner := owners.setdefault(part, number)) != number:
                tried = f"run {deployments[owner].name} next to {deployment.name}"
                raise Refused(tried, f"both have the {part}", "change it in one, or compare two tests with lab diff")
    require_distinct(route for server in _installers(deployments) for route in server.routes)


def install(progress: Progress, cluster: Target, deployments: Sequence[Deployment], meanwhile: Callable[[], None]) -> None:
    """Install the deployments with empty servers, and wait until their pods are ready. After an error, the caller must `uninstall`.

    Args:
        progress: shows the steps.
        cluster: a cluster without an installation, whose core node has the servers' images.
        deployments: the shippers. Without any, only the egress is blocked.
        meanwhile: runs while the servers start, and must load the shippers' images. It may restart Kafka again.

    Raises:
        Refused: an object exists already or is invalid, or a shipper crashes.
        Aborted: a server crashes.
        TimedOut: a server or a shipper did not become ready.
    """
    require_compatible(deployments)
    servers = _installers(deployments)
    routes = [route for server in servers for route in server.routes]
    services = [service_of(route, number) for number, route in enumerate(routes)]
    with closing(cluster.kube()) as kube:
        api = KubeObjects(kube)
        namespaces = [item for item in _namespaces(deployments) if not api.exists(ObjectName.of(item))]
        own = [ObjectName.of(item) for deployment in deployments for item in deployment.objects if item["kind"] != "Namespace"]
        if existing := [str(name) for name in own if api.exists(name)]:
            raise Refused("install the shipper", f"the lab's cluster already has {', '.join(existing)}", "rename it, or leave it out")
        names = [*(name for server in servers for name in server.object_names), *map(ObjectName.of, [*services, *namespaces]), *own]
        write_atomically(cluster.state / RECORD_FILE, json.dumps(names))
        with progress.step("Blocking connections that leave the lab"):
            egress.block_egress(cluster.nodes, _all_nodes(cluster))
        if not deployments:
            meanwhile()
            return
        host_paths.record_host_paths(cluster.nodes, cluster.app_nodes, deployments)
        for server in servers:
            server.start(cluster, kube)
        addresses = [api.create(service)["spec"]["clusterIP"] for service in services]
        for namespace in namespaces:
            api.create(namespace)
        meanwhile()
        for server in servers:
            server.wait_until_ready(progress, cluster, kube)
        for deployment in deployments:
            pairs = zip(routes, addresses, strict=True)
            aliases = {route.host: address for route, address in pairs if route.deployment == deployment.name and not route.is_ip_address}
            _create_objects(api, deployment, aliases)
        for deployment in deployments:
            _await_pods(progress, cluster, kube, deployment)


def is_installed(cluster: Target) -> bool:
    """Return whether the cluster has an installation, or a part of one."""
    return (cluster.state / RECORD_FILE).exists()


def uninstall(progress: Progress, cluster: Target) -> None:
    """Remove the installation, and confirm it. If it has used Kafka, that gets a new pod without its listeners, users and topics.

    Raises:
        NotHealed: something remains. The egress stays blocked, and the call can be repeated.
    """
    names = [ObjectName(*name) for name in json.loads((cluster.state / RECORD_FILE).read_text(encoding="utf-8"))]
    try:
        with progress.step("Removing what was installed for the shipper", REMOVAL_TIMEOUT_S), closing(cluster.kube()) as kube:
            _delete_objects(cluster, kube, names)
            host_paths.remove_new_host_paths(cluster.nodes, cluster.app_nodes)
            egress.unblock_egress(cluster.nodes, _all_nodes(cluster))
    except LabError as error:
        cause = f"{error.failure}: {error.cause}"
        raise NotHealed("remove the shipper", cause, "lab heal; if that fails too: lab down && lab up") from error
    forget(cluster)


def forget(cluster: Target) -> None:
    """Delete the record of an installation that is removed, or whose cluster is gone."""
    (cluster.state / RECORD_FILE).unlink(missing_ok=True)


def _installers(deployments: Sequence[Deployment]) -> list[Installer]:
    """Return an installer for each server that the deployments need."""
    installers: list[Installer] = [KafkaInstaller(deployments)] if uses_kafka(deployments) else []
    http = HttpInstaller(deployments)
    return [*installers, http] if http.programs else installers


def _all_nodes(cluster: Target) -> list[str]:
    """Return all nodes: CoreDNS forwards queries from the control plane, and a shipper may be allowed to start pods anywhere."""
    return [cluster.control, cluster.core, *cluster.app_nodes]


def _namespaces(deployments: Sequence[Deployment]) -> list[Object]:
    """Return each namespace that the deployments define or use."""
    objects = [item for deployment in deployments for item in deployment.objects]
    used = filter(None, (item["metadata"].get("namespace") for item in objects))
    namespaces: dict[str, Object] = {name: {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in used}
    namespaces |= {item["metadata"]["name"]: item for item in objects if item["kind"] == "Namespace"}
    return [item for name, item in namespaces.items() if name not in _BUILT_IN_NAMESPACES]


def _create_objects(api: KubeObjects, deployment: Deployment, aliases: Mapping[str, str]) -> None:
    """Create the deployment's objects, with those that run pods last. Each pod resolves the names in `aliases` to their addresses."""
    objects = copy.deepcopy([item for item in deployment.objects if item["kind"] != "Namespace"])
    for pod in pod_specs(objects):
        own = (
            {**alias, "hostnames": [name for name in alias.get("hostnames") or () if name not in aliases]}
            for alias in pod.get("hostAliases") or ()
        )
        servers = ({"ip": address, "hostnames": [host]} for host, address in aliases.items())
        pod["hostAliases"] = [*servers, *(alias for alias in own if alias["hostnames"])]
    for item in sorted(objects, key=lambda item: pod_template(item) is not None):
        try:
            api.create(item)
        except Unavailable as error:
            kind = Refused if error.cause.startswith("4") else Unavailable  # A status from 400 to 499 means that the object is wrong.
            # The server's message is shortened, so it may end in a part of a secret, which `redact` would not recognise.
            cause = error.cause.partition(" ")[0] if item["kind"] == "Secret" else deployment.redact(error.cause)
            advice = "check it with: kubectl apply --dry-run=server"
            raise kind(f"create the {ObjectName.of(item)}", f"the API server answers {cause}", advice) from None


def _await_pods(progress: Progress, cluster: Target, kube: Kube, deployment: Deployment) -> None:
    workload = deployment.workload
    controller = next(item for item in deployment.objects if ObjectName.of(item)[1:] == (workload.kind, workload.namespace, workload.name))
    wanted = len(cluster.app_nodes) if workload.kind == "DaemonSet" else controller["spec"].get("replicas") or 1
    with progress.step(f"Starting the shipper {deployment.name}", PODS_TIMEOUT_S) as step:

        def check() -> str | None:
            ready = sum(map(is_ready, containers.pods_of(kube, deployment)))
            step.set_detail(state := f"{ready} of {wanted} pods are ready")
            if ready >= wanted:
                return None
            containers.refuse_crashing_deployment(kube, deployment)
            return state

        if problem := poll_cluster(cluster, check, PODS_TIMEOUT_S):
            cause = f"{problem}{_last_warning(kube, deployment)}; its log ends with:\n{containers.log_tail(kube, deployment)}"
            tried = f"after {PODS_TIMEOUT_S:.0f} s waiting for the shipper {deployment.name}"
            raise TimedOut(tried, cause, "check its readiness probe, its volumes and its resource requests")


def _last_warning(kube: Kube, deployment: Deployment) -> str:
    """Return the latest warning event of the shipper's controller or pods as a clause, or "" if there is none."""
    events = kube.get(f"/api/v1/namespaces/{deployment.workload.namespace}/events", {"fieldSelector": "type=Warning"})["items"]
    own = [event for event in events if event["involvedObject"].get("name", "").startswith(deployment.workload.name)]
    last = max(own, key=lambda event: str(event.get("lastTimestamp") or event.get("eventTime")), default=None)
    return deployment.redact(f"; Kubernetes reports {last.get('reason')}: {last.get('message')}") if last else ""


def _delete_objects(cluster: Target, kube: Kube, names: Sequence[ObjectName]) -> None:
    """Delete the objects and wait until they are gone. Namespaces go last, because one with pods waits for their whole grace period."""
    api = KubeObjects(kube)

    def delete_pods() -> str | None:
        pods = containers.deployed_pods(kube)
        # With a grace period of 0, a pod would disappear from the API while it can still write to the node.
        for namespace in {pod["metadata"]["namespace"] for pod in pods if pod["metadata"].get("deletionGracePeriodSeconds") != 1}:
            kube.delete_pods(OWNER_LABEL, grace_s=1, namespace=namespace)
        return f"{len(pods)} pods remain" if pods else None

    def delete(*, namespaces: bool) -> str | None:
        remaining = [name for name in reversed(names) if (name.kind == "Namespace") == namespaces and api.exists(name)]
        for name in remaining:
            api.delete(name)
        return ", ".join(map(str, remaining)) or None

    for check in (lambda: delete(namespaces=False), delete_pods, lambda: delete(namespaces=True), lambda: restart_if_changed(kube, names)):
        if problem := poll_cluster(cluster, check, REMOVAL_TIMEOUT_S):
            raise TimedOut(f"after {REMOVAL_TIMEOUT_S:.0f} s", problem)
