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
WRONG_LOGIN = "wrong-login"  # The shipper's login is wrong. In contrast, "login" is injected.
TOO_LARGE = "too-large"  # A gRPC message exceeds the limit, so it gets an error of gRPC.
REJECT_HALF = "bulk-items"  # Half of the items of a bulk request fail.
STATUS_BY_FAULT = {"429": 429, "500": 500, "503": 503, "login": 401, WRONG_LOGIN: 401}
"""These faults reject a whole request with an HTTP status."""


@dataclass(frozen=True, slots=True)
class ReceiverSettings:
    """Tells the receiver which outputs it serves, and where the pod's other programs are."""

    output_kinds: list[str]  # Such as ["loki", "json"], where a position is an output's number
    nodes: list[str]
    address: str  # The address on which the receiver listens for the lab
    ports: dict[str, int]  # The pod's inner ports by their purpose, such as {"admin": 9303}
    probed_ports: dict[str, int]  # Where to check that a program runs, such as {"HAProxy": 9302}
    faults_folder: str  # The folder with a file NODE.FAULT for each injected fault
    faults_map: str  # The name of the proxy's map from nodes to faults
