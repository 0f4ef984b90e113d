"""Numbers the HTTP and gRPC outputs of deployments, and gives each of their addresses a port of the proxy."""

import itertools
import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from lab.core.errors import Refused
from lab.faults.reject_requests import FAULTS_FOLDER
from lab.logs.deployment import Deployment, HttpAddress, Output
from lab.logs.destinations.receiver.observations import UNKNOWN_NODE
from lab.logs.destinations.routes import Route, routable_host

POD_NAME = "shipper-servers"
FRONTENDS_MAX = 100
_HEADER_NAME = re.compile(r"[A-Za-z0-9_.-]+")
_INNER_PORTS = ("receiver", "lab", "health", "admin", "log", "opensearch", "transport")


@dataclass(frozen=True, slots=True)
class Layout:
    """Says where the programs listen and where their files are. The defaults are those of the pod.

    Args:
        address: the address on which the shippers and the lab are served.
        first_port: the port of the first frontend. The ports that no shipper dials follow those of the frontends.
        config: the folder with the files of `pod.config_files`.
        scratch: a folder to which the programs may write.
        faults: the folder with the injected rejections.
        opensearch: the folder of OpenSearch's distribution.
    """

    address: str = "0.0.0.0"  # noqa: S104  # Only the lab's network reaches the pod.
    first_port: int = 9200
    config: str = "/etc/shipper-servers"
    scratch: str = "/scratch"
    faults: str = FAULTS_FOLDER
    opensearch: str = "/usr/share/opensearch"

    @property
    def ports(self) -> dict[str, int]:
        """Return the ports that no shipper dials, by name."""
        return {name: self.first_port + FRONTENDS_MAX + place for place, name in enumerate(_INNER_PORTS)}


@dataclass(frozen=True, slots=True)
class Frontend:
    """Describes the port of the proxy for one address of an output. `host` is the address's host as Kubernetes writes it."""

    port: int
    output: int
    host: str
    address: HttpAddress


@dataclass(frozen=True, slots=True)
class ServerPlan:
    """Holds the outputs with their deployments, and the frontends. An output's number is its position."""

    outputs: tuple[tuple[Deployment, Output], ...]
    frontends: tuple[Frontend, ...]
    layout: Layout

    @property
    def routes(self) -> list[Route]:
        """Return a route for each host of each deployment."""
        ports: dict[tuple[str, str], dict[int, int]] = defaultdict(dict)
        for frontend in self.frontends:
            ports[self.outputs[frontend.output][0].name, frontend.host][frontend.address.port] = frontend.port
        return [Route(*key, to, POD_NAME) for key, to in ports.items()]

    @property
    def otlp_outputs(self) -> dict[int, str]:
        """Return the protocol, `grpc` or `http`, of each output that the Collector serves, by its number."""
        kinds = enumerate(output.kind for _, output in self.outputs)
        return {number: kind.removeprefix("otlp-") for number, kind in kinds if kind.startswith("otlp-")}

    def collector_ports(self, nodes: Iterable[str]) -> dict[tuple[int, str], int]:
        """Return the Collector's port for each of its outputs and each node. It passes no header on, so the port must tell the sender."""
        first = self.layout.first_port + FRONTENDS_MAX + len(_INNER_PORTS)
        return {pair: first + place for place, pair in enumerate(itertools.product(self.otlp_outputs, [*nodes, UNKNOWN_NODE]))}

    @property
    def programs(self) -> list[str]:
        """Return the programs that these outputs need. Each has the name of its image's part (`lab.images.table`)."""
        needed = {
            "haproxy": bool(self.outputs),
            "receiver": bool(self.outputs),
            "opensearch": any(output.kind == "opensearch" for _, output in self.outputs),
            "otel-collector": bool(self.otlp_outputs),
        }
        return [program for program in needed if needed[program]]


def plan_servers(deployments: Sequence[Deployment], layout: Layout | None = None) -> ServerPlan:
    """Return the plan for all outputs that do not write to Kafka.

    Raises:
        Refused: an address cannot be served.
    """
    layout = layout or Layout()
    outputs = tuple((deployment, output) for deployment in deployments for output in deployment.outputs if output.kind != "kafka")
    frontends: dict[tuple[str, str, int], Frontend] = {}
    for number, (deployment, output) in enumerate(outputs):
        for address in output.addresses:
            host = routable_host(deployment, address.host, address.port, is_broker=False)
            tried = deployment.redact(f"serve {host}:{address.port} for {deployment.name}")
            if address.login and not _HEADER_NAME.fullmatch(address.login[0]):
                raise Refused(tried, "the header of its login has an invalid name", "use only letters, digits and hyphens in that name")
            new = Frontend(layout.first_port + len(frontends), number, host, address)
            if frontends.setdefault((deployment.name, host, address.port), new).output != number:
                raise Refused(tried, "two outputs write to it, so their lines could not be counted apart", "test one of them at a time")
    if len(frontends) > FRONTENDS_MAX:
        cause = f"the outputs have {len(frontends)} addresses, but at most {FRONTENDS_MAX} fit"
        raise Refused("start the servers", cause, "test fewer shippers")
    return ServerPlan(outputs, tuple(frontends.values()), layout)
