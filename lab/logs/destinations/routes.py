"""Leads the hosts in a shipper's config to the lab's servers.

name in the config --hostAliases--> Service for that name --port--> port of the server's pod
IP address in the config --externalIPs--^
"""

import ipaddress
import re
from collections.abc import Iterable
from dataclasses import dataclass

from lab.adapters.kube import NAME_LABEL, NAMESPACE
from lab.core.errors import Refused
from lab.logs.deployment import Deployment, Object

_HOST_NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
"""Kubernetes accepts these names in hostAliases (RFC 1123)."""


@dataclass(frozen=True, slots=True)
class Route:
    """Leads one host of one deployment to the pod with the name label `pod`. `ports` maps each port that the shipper dials to the pod's."""

    deployment: str
    host: str
    ports: dict[int, int]
    pod: str

    @property
    def is_ip_address(self) -> bool:
        """Return whether the host is an IP address and not a name."""
        return parse_ip_address(self.host) is not None


def service_of(route: Route, number: int) -> Object:
    """Return the Service of a route. Like the lab's own, it keeps the address of a server that is frozen."""
    spec: Object = {
        "selector": {NAME_LABEL: route.pod},
        "publishNotReadyAddresses": True,
        "ports": [{"name": f"port-{port}", "port": port, "targetPort": target} for port, target in route.ports.items()],
        **({"externalIPs": [route.host]} if route.is_ip_address else {}),
    }
    name = f"shipper-{'broker' if route.pod == 'kafka' else 'server'}-{number}"
    metadata = {"name": name, "namespace": NAMESPACE, "labels": {"app.kubernetes.io/part-of": "cascade-lab"}}
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def require_distinct(routes: Iterable[Route]) -> None:
    """Check that the routes do not contradict each other. A name is resolved for each deployment, but an IP address is not.

    Raises:
        Refused: a name would lead to two pods, or an IP address and port to two targets.
    """
    pods: dict[tuple[str, str], str] = {}
    targets: dict[tuple[str, int], int] = {}
    for route in routes:
        if route.is_ip_address:
            for port, target in route.ports.items():
                if targets.setdefault((route.host, port), target) != target:
                    cause = "two outputs write to this IP address, so their lines could not be counted apart"
                    raise Refused(f"lead {route.host}:{port} to the lab", cause, "use a host name, or compare two tests with lab diff")
        elif pods.setdefault((route.deployment, route.host), route.pod) != route.pod:
            cause = f"{route.deployment} uses this name both for Kafka and for another server"
            raise Refused(f"lead {route.host} to the lab", cause, "give one of the two outputs another host name")


def routable_host(deployment: Deployment, host: str, port: int, *, is_broker: bool) -> str:
    """Return a host as Kubernetes writes it.

    Raises:
        Refused: connections to this host cannot be led to the lab.
    """
    name = host.lower().removesuffix(".")
    ip = parse_ip_address(name)
    if ip is None and not _HOST_NAME.fullmatch(name):
        cause = "Kubernetes allows only letters, digits, hyphens and dots in the name of a host"
    elif ip is not None and ip.version != 4:
        cause = "the lab's network has only IPv4"
    elif ip is not None and (ip.is_loopback or ip.is_link_local or ip.is_unspecified or ip.is_multicast):
        cause = "connections to this address do not leave the pod or its node"
    else:
        return name
    noun, target, example = ("broker", "the lab's Kafka", "kafka.example") if is_broker else ("server", "the lab", "logs.example")
    tried = deployment.redact(f"lead the {noun} {host}:{port} of {deployment.name} to {target}")
    raise Refused(tried, cause, f"give the {noun} any host name, such as {example}")


def parse_ip_address(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Return the host as an IP address, or None if it is a name."""
    try:
        return ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        return None
