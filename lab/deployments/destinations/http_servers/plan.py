"""Numbers the shippers' HTTP and gRPC outputs, and assigns the ports of the pod that serves them.

Each address of an output gets its own port of HAProxy, a *frontend*. So the port alone tells which
output has sent a request. By default, the pod's ports are:

    9200 to 9299  the frontends
    9300 to 9306  the inner ports, by which the pod's programs and the lab reach each other
    from 9307     the OpenTelemetry Collector's ports, one for each OTLP output and node
"""

import itertools
import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from lab.core.errors import Refused
from lab.deployments.deployment import Deployment, HttpAddress, Output
from lab.deployments.destinations.receiver.settings import UNKNOWN_NODE
from lab.deployments.destinations.routes import Route, routable_host, routes_to
from lab.faults.reject_requests import FAULTS_FOLDER

POD_NAME = "shipper-servers"
FRONTENDS_MAX = 100
_HEADER_NAME = re.compile(r"[A-Za-z0-9_.-]+")
_INNER_PORTS = (
    "receiver",  # The lab's own server takes the shippers' requests,
    "lab",  # and the lab's requests for the stored lines.
    "health",  # HAProxy answers health checks,
    "admin",  # and takes commands.
    "log",  # The lab's own server takes HAProxy's log.
    "opensearch",  # OpenSearch has its HTTP API,
    "transport",  # and its port for other nodes.
)


@dataclass(frozen=True, slots=True)
class Layout:
    """Says where the programs listen and keep their files. The defaults are those of the pod."""

    address: str = "0.0.0.0"  # noqa: S104  # Only the lab's network reaches the pod.
    first_port: int = 9200
    config: str = "/etc/shipper-servers"  # This folder has the files of `pod.config_files`.
    scratch: str = "/scratch"  # The programs may write here.
    faults: str = FAULTS_FOLDER  # The lab injects a rejection by creating a file here.
    opensearch: str = "/usr/share/opensearch"

    @property
    def ports(self) -> dict[str, int]:
        """Return the inner ports by name, such as {"receiver": 9300, "lab": 9301, ...}."""
        first = self.first_port + FRONTENDS_MAX
        return {name: port for port, name in enumerate(_INNER_PORTS, first)}


class ServedOutput(NamedTuple):
    """Holds an output together with its shipper's deployment."""

    deployment: Deployment
    output: Output


@dataclass(frozen=True, slots=True)
class Frontend:
    """Describes the proxy's port for one address of an output."""

    port: int
    output_number: int
    host: str  # This is the address's host in lower case, and without a final dot.
    address: HttpAddress


@dataclass(frozen=True, slots=True)
class ServerPlan:
    """Holds the outputs and their frontends. An output's number is its position in `outputs`."""

    outputs: tuple[ServedOutput, ...]
    frontends: tuple[Frontend, ...]
    layout: Layout

    @property
    def routes(self) -> list[Route]:
        """Return a route for each host in a shipper's config, from its ports to the frontends."""
        ports_by_host: dict[tuple[str, str], dict[int, int]] = defaultdict(dict)
        for frontend in self.frontends:
            deployment = self.outputs[frontend.output_number].deployment
            frontend_by_dialled_port = ports_by_host[deployment.name, frontend.host]
            frontend_by_dialled_port[frontend.address.port] = frontend.port
        return routes_to(POD_NAME, ports_by_host)

    @property
    def otlp_outputs(self) -> dict[int, str]:
        """Return the protocol of each output that the Collector serves, such as {0: "grpc"}."""
        return {
            number: output.kind.removeprefix("otlp-")
            for number, (_, output) in enumerate(self.outputs)
            if output.kind.startswith("otlp-")
        }

    def collector_ports(self, nodes: Iterable[str]) -> dict[tuple[int, str], int]:
        """Return the Collector's port for each output's number and each node.

        The Collector drops the proxy's headers, so the port must identify the output and the node.
        A request from an address of no node counts for `UNKNOWN_NODE`.
        """
        first = max(self.layout.ports.values()) + 1
        senders = itertools.product(self.otlp_outputs, [*nodes, UNKNOWN_NODE])
        return {sender: port for port, sender in enumerate(senders, first)}

    @property
    def programs(self) -> list[str]:
        """Return the programs that the outputs need, by their names in `lab.images.table`."""
        if not self.outputs:
            return []

        programs = ["haproxy", "receiver"]
        if any(output.kind == "opensearch" for _, output in self.outputs):
            programs.append("opensearch")
        if self.otlp_outputs:
            programs.append("otel-collector")
        return programs


def plan_servers(deployments: Sequence[Deployment], layout: Layout | None = None) -> ServerPlan:
    """Return the plan for all outputs that do not write to Kafka.

    Raises:
        Refused: an address cannot be served.
    """
    layout = layout or Layout()
    outputs = []
    for deployment in deployments:
        http_outputs = [output for output in deployment.outputs if output.kind != "kafka"]
        outputs += [ServedOutput(deployment, output) for output in http_outputs]

    frontends = _assign_frontends(outputs, layout.first_port)
    if len(frontends) > FRONTENDS_MAX:
        cause = f"the outputs have {len(frontends)} addresses, but at most {FRONTENDS_MAX} fit"
        raise Refused("start the servers", cause, "test fewer shippers")
    return ServerPlan(tuple(outputs), frontends, layout)


def _assign_frontends(outputs: Sequence[ServedOutput], first_port: int) -> tuple[Frontend, ...]:
    frontends: dict[tuple[str, str, int], Frontend] = {}
    for number, (deployment, output) in enumerate(outputs):
        for address in output.addresses:
            host = routable_host(deployment, address.host, address.port, is_broker=False)
            failure = deployment.redact(f"serve {host}:{address.port} for {deployment.name}")
            _check_login_header(address, failure)

            key = (deployment.name, host, address.port)
            if key not in frontends:
                port = first_port + len(frontends)
                frontends[key] = Frontend(port, output_number=number, host=host, address=address)
            elif frontends[key].output_number != number:
                cause = "two outputs write to it, so their lines could not be counted apart"
                raise Refused(failure, cause, "test one of them at a time")
    return tuple(frontends.values())


def _check_login_header(address: HttpAddress, failure: str) -> None:
    if address.login:
        header_name, _ = address.login
        if not _HEADER_NAME.fullmatch(header_name):
            advice = "use only letters, digits and hyphens in that name"
            raise Refused(failure, "the header of its login has an invalid name", advice)
