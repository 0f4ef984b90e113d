"""Installs deployments on a kind cluster, and removes them again.

Before anything changes, a file lists the objects that will be created. Any later process can remove the installation with this file.
"""

import copy
import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Protocol

from pydantic import SecretStr

from lab.adapters.kafka import Broker
from lab.adapters.kube import NAMESPACE, Kube, Object, label_selector
from lab.adapters.kube_objects import KubeObjects, ObjectName
from lab.core.cluster import Cluster
from lab.core.endpoints import Endpoints
from lab.core.errors import LabError, NotHealed, Refused, TimedOut, Unavailable
from lab.core.files import write_atomically
from lab.core.polling import poll
from lab.core.progress import Progress
from lab.shippers import containers, egress, host_paths, listeners
from lab.shippers.deployment import OWNER_LABEL, Deployment
from lab.shippers.listeners import BrokerPlan
from lab.shippers.pod_specs import pod_specs, pod_template

RECORD_FILE = "installed-shippers.json"
"""This file in the cluster's state folder exists from the start of an installation until its removal is confirmed."""
KAFKA_TIMEOUT_S = 120.0
"""Kafka restarts within 10 s, or within 30 s on a busy machine."""
PODS_TIMEOUT_S = 180.0
"""This chosen limit leaves room for a readiness probe with an initial delay of two minutes."""
REMOVAL_TIMEOUT_S = 120.0
"""Kubernetes needs at least 5 s to delete a namespace, and several times as long on a busy machine."""
REQUEST_TIMEOUT_S = 15.0
POLL_S = 0.5

_LISTENERS_SECRET = ObjectName("v1", "Secret", NAMESPACE, listeners.SECRET_NAME)
_BUILT_IN_NAMESPACES = (NAMESPACE, "default", "kube-system", "kube-public", "kube-node-lease")
_KAFKA_PODS = label_selector("kafka")


class Target(Cluster, Protocol):
    """Represents the cluster of an installation. `state` is its folder on this machine."""

    state: Path
    endpoints: Endpoints

    def kube(self) -> Kube:
        """Open a client of the Kubernetes API. The caller closes it."""


def require_compatible(deployments: Sequence[Deployment]) -> None:
    """Check, without a cluster, that these deployments can be installed together.

    Raises:
        Refused: a broker address cannot lead to Kafka, or two deployments have the same name, object or state folder.
    """
    owners: dict[str, int] = {}
    for number, deployment in enumerate(deployments):
        objects = (str(ObjectName.of(item)) for item in deployment.objects if item["kind"] != "Namespace")
        for part in (f"name {deployment.name}", *objects, *(f"state path {path}" for path in deployment.state_paths)):
            if (owner := owners.setdefault(part, number)) != number:
                tried = f"run {deployments[owner].name} next to {deployment.name}"
                raise Refused(tried, f"both have the {part}", "change it in one, or compare two tests with lab diff")
    listeners.plan_brokers(deployments)


def install(progress: Progress, cluster: Target, deployments: Sequence[Deployment], meanwhile: Callable[[], None]) -> None:
    """Install the deployments with an empty Kafka, and wait until their pods are ready. After an error, the caller must `uninstall`.

    Args:
        progress: shows the steps.
        cluster: a cluster without an installation.
        deployments: the shippers. Without any, only the egress is blocked.
        meanwhile: runs while Kafka restarts, and must load the images. It may restart Kafka again.

    Raises:
        Refused: an object exists already or is invalid, or a shipper crashes.
        TimedOut: Kafka or a shipper did not become ready.
    """
    require_compatible(deployments)
    plan = listeners.plan_brokers(deployments)
    services = [listeners.service_of(route, number) for number, route in enumerate(plan.routes)]
    with closing(cluster.kube()) as kube:
        api = KubeObjects(kube)
        namespaces = [item for item in _namespaces(deployments) if not api.exists(ObjectName.of(item))]
        own = [ObjectName.of(item) for deployment in deployments for item in deployment.objects if item["kind"] != "Namespace"]
        if existing := [str(name) for name in own if api.exists(name)]:
            raise Refused("install the shipper", f"the lab's cluster already has {', '.join(existing)}", "rename it, or leave it out")
        names = [*([_LISTENERS_SECRET] if deployments else []), *map(ObjectName.of, [*services, *namespaces]), *own]
        write_atomically(cluster.state / RECORD_FILE, json.dumps(names))
        with progress.step("Blocking connections that leave the lab"):
            egress.block_egress(cluster.nodes, _all_nodes(cluster))
        if not deployments:
            meanwhile()
            return
        host_paths.record_host_paths(cluster.nodes, cluster.app_nodes, deployments)
        kube.apply_secret(listeners.SECRET_NAME, {name: SecretStr(text) for name, text in listeners.secret_files(plan).items()})
        addresses = [api.create(service)["spec"]["clusterIP"] for service in services]
        for namespace in namespaces:
            api.create(namespace)
        outdated = {pod["metadata"]["uid"] for pod in kube.pods(_KAFKA_PODS)}
        kube.delete_pods(_KAFKA_PODS)
        meanwhile()
        _await_kafka(progress, cluster, kube, outdated)
        _add_users_and_topics(cluster, plan, deployments)
        for deployment in deployments:
            routes = zip(plan.routes, addresses, strict=True)
            aliases = {route.host: address for route, address in routes if route.deployment == deployment.name and not route.is_ip_address}
            _create_objects(api, deployment, aliases)
        for deployment in deployments:
            _await_pods(progress, cluster, kube, deployment)


def is_installed(cluster: Target) -> bool:
    """Return whether the cluster has an installation, or a part of one."""
    return (cluster.state / RECORD_FILE).exists()


def uninstall(progress: Progress, cluster: Target) -> None:
    """Remove the installation, and confirm it. Kafka gets a new pod, which has none of the listeners, users and topics.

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


def _await_kafka(progress: Progress, cluster: Target, kube: Kube, outdated: set[str]) -> None:
    """Wait until a pod of Kafka answers whose uid is not outdated."""
    broker = kube.get(f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/kafka")["spec"]
    secrets = [volume.get("secret", {}).get("secretName") for volume in broker["template"]["spec"]["volumes"]]
    if not broker["replicas"] or listeners.SECRET_NAME not in secrets:
        raise Refused("add listeners to Kafka", "the cluster runs no Kafka, or that of an earlier version", "lab down && lab up")

    def check() -> str | None:
        if not any(_is_ready(pod) and pod["metadata"]["uid"] not in outdated for pod in kube.pods(_KAFKA_PODS)):
            return "its pod is not ready"
        return None if cluster.broker_answers(2.0) else "no answer yet"

    with progress.step("Starting Kafka with the shipper's listeners", KAFKA_TIMEOUT_S):
        if problem := _poll(cluster, check, KAFKA_TIMEOUT_S):
            raise TimedOut(f"after {KAFKA_TIMEOUT_S:.0f} s waiting for Kafka", problem, "lab status; to start over: lab down && lab up")


def _add_users_and_topics(cluster: Target, plan: BrokerPlan, deployments: Sequence[Deployment]) -> None:
    with closing(Broker(cluster.clock, port=cluster.endpoints.kafka)) as broker:
        for login in plan.scram_logins:
            broker.add_scram_user(login.mechanism, login.user, login.password, REQUEST_TIMEOUT_S)
        broker.create_topics(sorted({topic for deployment in deployments for topic in deployment.topic_names}), REQUEST_TIMEOUT_S)


def _create_objects(api: KubeObjects, deployment: Deployment, aliases: Mapping[str, str]) -> None:
    """Create the deployment's objects, with those that run pods last. Each pod resolves the names in `aliases` to their addresses."""
    objects = copy.deepcopy([item for item in deployment.objects if item["kind"] != "Namespace"])
    for pod in pod_specs(objects):
        own = (
            {**alias, "hostnames": [name for name in alias.get("hostnames") or () if name not in aliases]}
            for alias in pod.get("hostAliases") or ()
        )
        brokers = ({"ip": address, "hostnames": [host]} for host, address in aliases.items())
        pod["hostAliases"] = [*brokers, *(alias for alias in own if alias["hostnames"])]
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
            ready = sum(map(_is_ready, containers.pods_of(kube, deployment)))
            step.set_detail(state := f"{ready} of {wanted} pods are ready")
            if ready >= wanted:
                return None
            containers.refuse_crashing_deployment(kube, deployment)
            return state

        if problem := _poll(cluster, check, PODS_TIMEOUT_S):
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

    def restart_kafka() -> None:
        if _LISTENERS_SECRET in names:
            kube.delete_pods(_KAFKA_PODS)

    for check in (lambda: delete(namespaces=False), delete_pods, lambda: delete(namespaces=True), restart_kafka):
        if problem := _poll(cluster, check, REMOVAL_TIMEOUT_S):
            raise TimedOut(f"after {REMOVAL_TIMEOUT_S:.0f} s", problem)


def _poll(cluster: Target, check: Callable[[], str | None], timeout_s: float) -> str | None:
    """Repeat a check like `poll`, also while the API server is too busy to answer."""

    def tolerant_check() -> str | None:
        try:
            return check()
        except Unavailable as error:
            return f"{error.failure}: {error.cause}"

    return poll(cluster.clock, tolerant_check, timeout_s, POLL_S)


def _is_ready(pod: Object) -> bool:
    conditions = {(entry["type"], entry["status"]) for entry in pod.get("status", {}).get("conditions", ())}
    return ("Ready", "True") in conditions and "deletionTimestamp" not in pod["metadata"]
