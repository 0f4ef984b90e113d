"""Routes the hosts in a shipper's config to the lab's servers, so that the config stays unchanged.

Each host gets a *route*, which becomes a Service:

    name in the config --hostAliases--> Service --port--> port of the server's pod
    IP address in the config --externalIPs--^

A *deployment* is one shipper with its Kubernetes objects. A name is resolved in each deployment's
own pods, but an IP address leads to the same Service for all deployments.
"""

import ipaddress
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from lab.adapters.kube import NAME_LABEL, NAMESPACE
from lab.core.errors import Refused
from lab.deployments.deployment import Deployment
from lab.logs.pod_specs import Object

_HOST_NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
"""Kubernetes accepts these names in hostAliases (RFC 1123)."""


@dataclass(frozen=True, slots=True)
class Route:
    """Routes one host of one deployment to a server's pod.

    Args:
        ports: maps each port that the shipper dials to a port of the pod, such as {443: 9200}.
        pod: the value of the pod's name label.
    """

    deployment: str
    host: str
    ports: dict[int, int]
    pod: str

    @property
    def is_ip_address(self) -> bool:
        return parse_ip_address(self.host) is not None


def routes_to(pod: str, ports_by_host: Mapping[tuple[str, str], dict[int, int]]) -> list[Route]:
    """Return the routes to a pod. The keys of `ports_by_host` are (deployment's name, host)."""
    return [Route(name, host, ports, pod) for (name, host), ports in ports_by_host.items()]


def service_of(route: Route, number: int) -> Object:
    """Return the Service of a route. `number` makes its name unique."""
    ports = [
        {"name": f"port-{port}", "port": port, "targetPort": target}
        for port, target in route.ports.items()
    ]
    spec: Object = {
        "selector": {NAME_LABEL: route.pod},
        # Like the lab's own Services, this one keeps the address of a server that is frozen.
        "publishNotReadyAddresses": True,
        "ports": ports,
    }
    if route.is_ip_address:
        spec["externalIPs"] = [route.host]

    role = "broker" if route.pod == "kafka" else "server"
    metadata = {
        "name": f"shipper-{role}-{number}",
        "namespace": NAMESPACE,
        "labels": {"app.kubernetes.io/part-of": "cascade-lab"},
    }
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def require_distinct(routes: Iterable[Route]) -> None:
    """Check that the routes do not contradict each other.

    Raises:
        Refused: one host name would lead to two pods, or one IP address and port to two ports.
    """
    pod_by_name: dict[tuple[str, str], str] = {}
    target_by_address: dict[str, int] = {}
    for route in routes:
        if not route.is_ip_address:
            first_pod = pod_by_name.setdefault((route.deployment, route.host), route.pod)
            if first_pod != route.pod:
                cause = f"{route.deployment} uses this name both for Kafka and for another server"
                advice = "give one of the two outputs another host name"
                raise Refused(f"lead {route.host} to the lab", cause, advice)
            continue

        for port, target in route.ports.items():
            address = f"{route.host}:{port}"
            # Kafka and the HTTP servers have distinct ports, so the port also identifies the pod.
            first_target = target_by_address.setdefault(address, target)
            if first_target != target:
                raise Refused(
                    f"lead {address} to the lab",
                    "two outputs write to this IP address, "
                    "so their lines could not be counted apart",
                    "use a host name, or compare two tests with lab diff",
                )


def routable_host(deployment: Deployment, host: str, port: int, *, is_broker: bool) -> str:
    """Return a host as Kubernetes writes it: in lower case, and without a final dot.

    Raises:
        Refused: connections to this host cannot be routed to the lab.
    """
    name = host.lower().removesuffix(".")
    cause = _why_unroutable(name)
    if cause is None:
        return name

    if is_broker:
        failure = f"lead the broker {host}:{port} of {deployment.name} to the lab's Kafka"
        advice = "give the broker any host name, such as kafka.example"
    else:
        failure = f"lead the server {host}:{port} of {deployment.name} to the lab"
        advice = "give the server any host name, such as logs.example"
    raise Refused(deployment.redact(failure), cause, advice)


def _why_unroutable(host: str) -> str | None:
    ip = parse_ip_address(host)
    if ip is None:
        if _HOST_NAME.fullmatch(host):
            return None
        return "Kubernetes allows only letters, digits, hyphens and dots in the name of a host"

    if ip.version != 4:
        return "the lab's network has only IPv4"
    if any((ip.is_loopback, ip.is_link_local, ip.is_unspecified, ip.is_multicast)):
        return "connections to this address do not leave the pod or its node"
    return None


def parse_ip_address(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Return the host as an IP address, or None if it is a name."""
    try:
        return ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        return None
