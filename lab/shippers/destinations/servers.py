"""Describes the server that the lab runs for each kind of output. Plans need this before there is a cluster."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from lab.shippers.deployment import Deployment, OutputKind

Feature = Literal["topics", "statuses", "bulk requests", "typed fields", "batch limit"]
"""A step that needs one of these applies only to the servers that have it."""
PORTS = ("9092", "9100:9299")
"""The pods of all servers listen on these ports, which are written as iptables takes them."""
LINE_BYTES_MAX = 2**20
"""This is Kafka's limit. No shipper is expected to deliver a longer line, whatever its server takes."""


@dataclass(frozen=True, slots=True)
class Server:
    """Describes a server.

    Args:
        title: its name in sentences.
        description: says what runs, and whether that is a stand-in.
        features: what it has beyond taking lines.
        line_bytes_max: the longest line that a shipper must deliver to it.
    """

    title: str
    description: str
    features: frozenset[Feature] = frozenset()
    line_bytes_max: int = LINE_BYTES_MAX


SERVERS: Mapping[OutputKind, Server] = {
    "kafka": Server("Kafka", "Apache Kafka with one broker", frozenset({"topics"})),
}


def servers_of(deployment: Deployment) -> list[Server]:
    """Return the servers to which a shipper writes in the lab."""
    return list(dict.fromkeys(SERVERS[output.kind] for output in deployment.outputs))
