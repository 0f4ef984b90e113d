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
    """Holds the receiver's settings.

    Args:
        kinds: the kind of each output, by its number.
        nodes: the names of the nodes.
        address: the address at which the lab connects.
        ports: the ports `receiver`, `lab` and `opensearch`, and the proxy's `admin` and `log`.
        servers: a port of each other program in the pod, by the program's name.
        faults_folder: has a file NODE.REASON for each injected rejection.
        faults_map: the name of the proxy's map from nodes to reasons.
    """

    kinds: list[str]
    nodes: list[str]
    address: str
    ports: dict[str, int]
    servers: dict[str, int]
    faults_folder: str
    faults_map: str
