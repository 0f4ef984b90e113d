"""Defines the fault `partition-broker`, which cuts Kafka off the network.

The broker keeps running, but the core node's firewall drops all or some of the packets to it.
"""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults.fault import Fault
from lab.faults.firewall import Chain
from lab.faults.reach import format_percent

CHAIN = Chain("LAB-CUT", hooks=("FORWARD",))

BROKER_PORTS = ("9092", "19092", "9100:9199")
"""The broker listens on these ports for the loggers, for the host, and for deployed shippers
(manifests/core/kafka-config.yaml, `lab.deployments.destinations.kafka.listeners`). All are cut, so
that the lab's probe sees what the loggers see."""


class PartitionBroker(Fault):
    """Drop packets on their way to the broker."""

    fault: Literal["partition-broker"]
    target = "broker"
    own_links = (0, 1)  # Kafka is away, and the logs pile up.
    title = "Kafka cut off"
    only_on_kind = "it changes the firewall of a node"

    loss_ratio: float = Field(
        1.0, gt=0, le=1, description="share of the packets to drop; 1 for all"
    )

    @property
    def blast_radius(self) -> str:
        return (
            f"{format_percent(self.loss_ratio)} of the packets from all clients to the one broker, "
            "the lab's own probe among them"
        )

    def inject(self, cluster: Cluster) -> None:
        drop = "-j DROP"
        if self.loss_ratio < 1:
            drop = f"-m statistic --mode random --probability {self.loss_ratio:.4f} {drop}"

        rules = [f"-p tcp --dport {port} {drop}" for port in BROKER_PORTS]
        CHAIN.install(cluster, cluster.core, rules)

    def heal(self, cluster: Cluster) -> None:
        CHAIN.remove(cluster, cluster.core)

    def is_active(self, cluster: Cluster) -> bool:
        return CHAIN.exists(cluster, cluster.core)

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether any packet was dropped."""
        # Each line of this listing begins with the number of packets that its rule has matched.
        listing = cluster.nodes.shell(cluster.core, f"{CHAIN.iptables} -L {CHAIN.name} -v -x -n")
        drop_rules = [line for line in listing.splitlines() if " DROP " in line]
        return any(int(rule.split()[0]) for rule in drop_rules)
