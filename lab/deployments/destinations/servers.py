"""Describes the server that the lab runs for each kind of output.

A test's plan needs these descriptions before there is a cluster: it tells the user which server is
real and which is a stand-in, and leaves out the steps that a server cannot support.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from lab.deployments.deployment import Deployment, OutputKind
from lab.deployments.destinations.receiver import loki

Feature = Literal[
    "topics",  # They can be deleted and created again.
    "HTTP statuses",  # The proxy in front of the server can answer with errors.
    "bulk requests",  # Single items of a request can fail.
    "typed fields",  # A line is rejected if a field changes its type.
    "a limit on batches",  # A request is rejected if it is too large.
]
"""A step of a test that needs a feature applies only to the servers that have it."""

IPTABLES_PORT_RANGES = ("9092", "9100:9299")
"""The servers listen here: Kafka on 9092 and from 9100, and the HTTP proxy from 9200."""

LINE_BYTES_MAX = 2**20
"""This is Kafka's limit. The lab expects no longer line to arrive at any server."""

# `lab.images.table` has images of these versions.
OPENSEARCH_VERSION = "2.19.6"
COLLECTOR_VERSION = "0.165.0"


@dataclass(frozen=True, slots=True)
class Server:
    """Describes one of the lab's servers."""

    title: str  # Sentences use this name.
    description: str  # This says what runs, and whether it is a stand-in.
    features: frozenset[Feature] = frozenset()
    line_bytes_max: int = LINE_BYTES_MAX  # A shipper must deliver lines up to this size.


SERVERS: Mapping[OutputKind, Server] = {
    "kafka": Server("Kafka", "Apache Kafka with one broker", frozenset({"topics"})),
    "opensearch": Server(
        "OpenSearch",
        f"OpenSearch {OPENSEARCH_VERSION} with one node, which is a mock if you run Elasticsearch",
        frozenset({"HTTP statuses", "bulk requests", "typed fields"}),
    ),
    "otlp-grpc": Server(
        "the Collector",
        f"the OpenTelemetry Collector {COLLECTOR_VERSION}, for OTLP over gRPC",
        frozenset({"HTTP statuses", "a limit on batches"}),
    ),
    "otlp-http": Server(
        "the Collector",
        f"the OpenTelemetry Collector {COLLECTOR_VERSION}, for OTLP over HTTP",
        frozenset({"HTTP statuses"}),
    ),
    "loki": Server(
        "the Loki mock",
        "the lab's own receiver, a mock of Loki with its documented default limits",
        frozenset({"HTTP statuses", "a limit on batches"}),
        line_bytes_max=loki.LINE_BYTES_MAX,
    ),
    "splunk": Server(
        "the Splunk mock",
        "the lab's own receiver, a mock of Splunk's HTTP Event Collector",
        frozenset({"HTTP statuses"}),
    ),
    "json": Server(
        "the HTTP mock",
        "the lab's own receiver, a mock of a server that takes JSON over HTTP",
        frozenset({"HTTP statuses"}),
    ),
}


def servers_of(deployment: Deployment) -> list[Server]:
    """Return the distinct servers to which a shipper writes in the lab."""
    return list(dict.fromkeys(SERVERS[output.kind] for output in deployment.outputs))
