"""Defines what the receiver shares with the configs of HAProxy (the proxy) and the Collector.

The lab writes the `ReceiverSettings` into a file of the pod. The proxy describes each request in
three headers: the number of the output, the name of the sending node, and the *fault*, which tells
the receiver how to reject the request.
"""

from dataclasses import dataclass

LOOPBACK = "127.0.0.1"

# The proxy sets all three headers, and the Collector the first two.
OUTPUT_HEADER = "X-Lab-Output"
NODE_HEADER = "X-Lab-Node"
FAULT_HEADER = "X-Lab-Fault"

UNKNOWN_NODE = "unknown"
"""The proxy gives this name to an address that belongs to no node."""

NO_FAULT = "none"
WRONG_LOGIN = "wrong-login"
TOO_LARGE = "too-large"
STATUS_BY_FAULT = {"429": 429, "500": 500, "503": 503, "login": 401, WRONG_LOGIN: 401}
"""These faults reject a whole request with an HTTP status."""


@dataclass(frozen=True, slots=True)
class ReceiverSettings:
    """Holds the receiver's settings."""

    kinds: list[str]  # Each output has a kind, such as "loki". Its position is its number.
    nodes: list[str]
    address: str  # The lab connects to this address.
    ports: dict[str, int]  # The receiver uses `receiver`, `lab`, `opensearch`, `admin` and `log`.
    servers: dict[str, int]  # This has a port of each other program, such as {"HAProxy": 9302}.
    faults_folder: str  # It has a file NODE.REASON for each injected rejection.
    faults_map: str  # This is the name of the proxy's map from nodes to reasons.
