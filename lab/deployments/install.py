"""Installs deployments on a kind cluster, with the servers that stand in for their destinations.

A *route* is a host name in a shipper's config that must lead to such a server, through a Service.
`lab.backends.kind.installation` records the objects first, and removes them afterwards.
"""

import copy
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing

from lab.adapters.kube import NAMESPACE, Kube, Object
from lab.adapters.kube_objects import KubeObjects, ObjectName
from lab.backends.kind import host_paths, installation
from lab.backends.kind.installation import wait_for_no_problem
from lab.clusters.kind.cluster import KindCluster
from lab.core.errors import Command, LabError, Refused, TimedOut, Unavailable
from lab.core.progress import Progress
from lab.deployments.deployment import Deployment
from lab.deployments.destinations.http_servers.installer import HttpInstaller
from lab.deployments.destinations.installer import Installer, is_ready
from lab.deployments.destinations.kafka.installer import KafkaInstaller, uses_kafka
from lab.deployments.destinations.routes import Route, require_distinct, service_of
from lab.deployments.pods import pods_of, quoted_deployment_log, refuse_crashing_deployment
from lab.logs.pod_specs import pod_specs, pod_template

PODS_TIMEOUT_S = 180.0
"""This limit leaves room for a readiness probe with an initial delay of two minutes."""

_BUILT_IN_NAMESPACES = (NAMESPACE, "default", "kube-system", "kube-public", "kube-node-lease")


def require_compatible(deployments: Sequence[Deployment]) -> None:
    """Check, without a cluster, that these deployments can be installed together.

    Raises:
        Refused: an address cannot lead to the lab's servers, or two deployments have the same name,
            object or state folder.
    """
    owners: dict[str, int] = {}
    for index, deployment in enumerate(deployments):
        claims = [f"name {deployment.name}"]
        claims += map(str, _object_names(deployment))
        claims += [f"state path {path}" for path in deployment.state_paths]

        for claim in claims:
            owner = owners.setdefault(claim, index)
            if owner != index:
                raise Refused(
                    f"run {deployments[owner].name} next to {deployment.name}",
                    f"both have the {claim}",
                    "change it in one, or compare two tests with lab diff",
                )

    require_distinct(route for installer in _installers(deployments) for route in installer.routes)


def install_deployments(
    progress: Progress,
    cluster: KindCluster,
    deployments: Sequence[Deployment],
    load_images: Callable[[], None],
) -> None:
    """Install the deployments with empty servers, and wait until their pods are ready.

    After an error, the caller must call `installation.uninstall`.

    Args:
        progress: shows the steps.
        cluster: a cluster without an installation, whose core node has the servers' images.
        deployments: the shippers.
        load_images: loads the shippers' images. It runs while the servers start, to save time, and
            may restart Kafka, which is only awaited afterwards.

    Raises:
        Refused: an object exists already or is invalid, or a shipper crashes.
        Aborted: a server crashes.
        TimedOut: a server or a shipper did not become ready.
    """
    require_compatible(deployments)
    installers = _installers(deployments)
    routes = [route for installer in installers for route in installer.routes]
    services = [service_of(route, number) for number, route in enumerate(routes)]

    with closing(cluster.kube()) as kube:
        api = KubeObjects(kube)
        namespaces = _missing_namespaces(api, deployments)
        _refuse_existing_objects(api, deployments)
        lab_objects = [*services, *namespaces]
        installation.begin(
            progress, cluster, _names_to_record(installers, lab_objects, deployments)
        )

        # This must happen before a shipper can write to the nodes.
        objects = [item for deployment in deployments for item in deployment.objects]
        state_paths = [path for deployment in deployments for path in deployment.state_paths]
        host_paths.record_host_paths(cluster.nodes, cluster.app_nodes, objects, state_paths)

        for installer in installers:
            installer.start(cluster, kube)
        service_ips = [api.create(service)["spec"]["clusterIP"] for service in services]
        routes_with_ips = list(zip(routes, service_ips, strict=True))
        for namespace in namespaces:
            api.create(namespace)
        load_images()
        for installer in installers:
            installer.wait_until_ready(progress, cluster, kube)

        # The shippers start last, all at once, so that each finds its servers ready.
        for deployment in deployments:
            _create_objects(api, deployment, _ip_by_host(deployment, routes_with_ips))
        for deployment in deployments:
            _await_pods(progress, cluster, kube, deployment)


def _installers(deployments: Sequence[Deployment]) -> list[Installer]:
    installers: list[Installer] = []
    if uses_kafka(deployments):
        installers.append(KafkaInstaller(deployments))

    http = HttpInstaller(deployments)
    if http.programs:
        installers.append(http)
    return installers


def _objects_except_namespaces(deployment: Deployment) -> list[Object]:
    return [item for item in deployment.objects if item["kind"] != "Namespace"]


def _object_names(deployment: Deployment) -> list[ObjectName]:
    return [ObjectName.of(item) for item in _objects_except_namespaces(deployment)]


def _refuse_existing_objects(api: KubeObjects, deployments: Sequence[Deployment]) -> None:
    names = [name for deployment in deployments for name in _object_names(deployment)]
    existing = [str(name) for name in names if api.exists(name)]
    if existing:
        cause = f"the lab's cluster already has {', '.join(existing)}"
        raise Refused("install the shipper", cause, "rename it, or leave it out")


def _names_to_record(
    installers: Sequence[Installer],
    lab_objects: Sequence[Object],
    deployments: Sequence[Deployment],
) -> list[ObjectName]:
    record = [name for installer in installers for name in installer.object_names]
    record += map(ObjectName.of, lab_objects)
    for deployment in deployments:
        record += _object_names(deployment)
    return record


def _ip_by_host(
    deployment: Deployment, routes_with_ips: Sequence[tuple[Route, str]]
) -> dict[str, str]:
    """Map each host name in the shipper's config to the lab's Service that stands in for it."""
    return {
        route.host: ip
        for route, ip in routes_with_ips
        if route.deployment == deployment.name and not route.is_ip_address
    }


def _missing_namespaces(api: KubeObjects, deployments: Sequence[Deployment]) -> list[Object]:
    """Return each namespace that the deployments define or use, and that the cluster lacks."""
    objects = [item for deployment in deployments for item in deployment.objects]

    namespaces: dict[str, Object] = {}
    for item in objects:
        name = item["metadata"].get("namespace")
        if name:
            namespaces[name] = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}

    # A namespace that a deployment defines replaces the bare one.
    namespaces |= {
        item["metadata"]["name"]: item for item in objects if item["kind"] == "Namespace"
    }
    needed = [item for name, item in namespaces.items() if name not in _BUILT_IN_NAMESPACES]
    return [item for item in needed if not api.exists(ObjectName.of(item))]


def _create_objects(api: KubeObjects, deployment: Deployment, aliases: Mapping[str, str]) -> None:
    """Create the deployment's objects, with those that run pods last.

    Each pod resolves the host names in `aliases` to the addresses given there.
    """
    objects = copy.deepcopy(_objects_except_namespaces(deployment))
    for pod in pod_specs(objects):
        pod["hostAliases"] = _host_aliases(pod, aliases)

    for item in sorted(objects, key=lambda item: pod_template(item) is not None):
        try:
            api.create(item)
        except Unavailable as error:
            raise _creation_error(deployment, item, error) from None


def _host_aliases(pod: Object, aliases: Mapping[str, str]) -> list[Object]:
    """Return the entries for the lab's servers, followed by the pod's entries for other hosts."""
    entries: list[Object] = [
        {"ip": address, "hostnames": [host]} for host, address in aliases.items()
    ]
    for entry in pod.get("hostAliases") or ():
        hostnames = entry.get("hostnames") or ()
        hostnames = [name for name in hostnames if name not in aliases]
        if hostnames:
            entries.append({**entry, "hostnames": hostnames})
    return entries


def _creation_error(deployment: Deployment, item: Object, error: Unavailable) -> LabError:
    """Return the error for an object that the API server did not create, without secrets."""
    # The server's message is shortened, so it may end in a part of a secret, which `redact` would
    # not recognise. For a Secret, only the status is shown.
    status = error.cause.partition(" ")[0]  # The cause starts with the HTTP status, such as 422.
    answer = status if item["kind"] == "Secret" else deployment.redact_log(error.cause)

    # A status from 400 to 499 means that the object is wrong.
    error_type = Refused if status.startswith("4") else Unavailable
    return error_type(
        f"create the {ObjectName.of(item)}",
        f"the API server answers {answer}",
        "check it with: " + Command("kubectl apply --dry-run=server"),
    )


def _await_pods(
    progress: Progress, cluster: KindCluster, kube: Kube, deployment: Deployment
) -> None:
    """Wait until the shipper's pods are ready, but give up at once if one of them crashes."""
    wanted = len(cluster.app_nodes)  # Only a DaemonSet is accepted as a shipper.
    with progress.step(f"Starting the shipper {deployment.name}", PODS_TIMEOUT_S) as step:

        def find_problem() -> str | None:
            ready = sum(map(is_ready, pods_of(kube, deployment)))
            state = f"{ready} of {wanted} pods are ready"
            step.set_detail(state)
            if ready >= wanted:
                return None

            refuse_crashing_deployment(kube, deployment)
            return state

        problem = wait_for_no_problem(cluster, find_problem, PODS_TIMEOUT_S)
        if problem:
            warning = _last_warning(kube, deployment)
            log = quoted_deployment_log(kube, deployment)
            raise TimedOut(
                f"after {PODS_TIMEOUT_S:.0f} s waiting for the shipper {deployment.name}",
                f"{problem}{warning}; its log ends with:\n{log}",
                "check its readiness probe, its volumes and its resource requests",
            )


def _last_warning(kube: Kube, deployment: Deployment) -> str:
    """Return the latest warning event of the shipper's controller or pods as a clause, or ""."""
    workload = deployment.workload
    path = f"/api/v1/namespaces/{workload.namespace}/events"
    events = kube.get(path, {"fieldSelector": "type=Warning"})["items"]
    warnings = [
        event
        for event in events
        if event["involvedObject"].get("name", "").startswith(workload.name)
    ]
    if not warnings:
        return ""

    last = max(
        warnings, key=lambda event: str(event.get("lastTimestamp") or event.get("eventTime"))
    )
    message = deployment.redact_log(str(last.get("message")))
    return f"; Kubernetes reports {last.get('reason')}: {message}"
