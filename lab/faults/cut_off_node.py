"""Defines a fault of the shipper test that keeps one node's shippers from their destinations.

All other nodes still reach the destinations, so they can run other scenarios at the same time.
"""

from typing import Annotated, Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults.fault import Fault
from lab.faults.firewall import Chain

CHAIN = Chain("LAB-CUT-OFF", hooks=("FORWARD", "OUTPUT"))
"""The packets of an ordinary pod pass FORWARD, and those of a hostNetwork pod pass OUTPUT."""

PortRange = Annotated[str, Field(pattern=r"^[0-9]+(:[0-9]+)?$")]
"""iptables takes a single port, such as "9092", or a range, such as "9100:9199"."""


class CutOffNode(Fault):
    """Drop or reject the packets that leave a node for these ports of other nodes' pods."""

    fault: Literal["cut-off-node"]
    target = "destination"
    title = "Destination cut off"
    only_on_kind = "it changes the firewall of a node"

    node: str
    ports: list[PortRange]
    refuses: bool = Field(
        False,
        description="answers each packet with a reset, as a host does on which the server is not "
        "running",
    )

    @property
    def blast_radius(self) -> str:
        return "the connections from one app node to the shippers' destinations"

    def inject(self, cluster: Cluster) -> None:
        treatment = "REJECT --reject-with tcp-reset" if self.refuses else "DROP"
        rules = [f"-o eth0 -p tcp --dport {port} -j {treatment}" for port in self.ports]
        CHAIN.install(cluster, self.node, rules)

    def heal(self, cluster: Cluster) -> None:
        CHAIN.remove(cluster, self.node)

    def is_active(self, cluster: Cluster) -> bool:
        return CHAIN.exists(cluster, self.node)

    def has_effect(self, cluster: Cluster) -> bool:
        # The scenario proves the effect itself, by the lines that do not arrive.
        return self.is_active(cluster)
