"""Cut Kafka off: the broker runs, but packets to it are dropped."""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults.fault import Fault
from lab.faults.reach import format_percent

IPTABLES_CHAIN = "LAB-CUT"
"""This iptables chain in the core node drops packets to the broker."""
BROKER_PORTS = ("9092", "19092", "9100:9199")
"""The broker listens on these ports for the loggers, for the host (manifests/core/kafka-config.yaml) and for deployed shippers
(`lab.logs.destinations.kafka.listeners`). All are cut, so that the lab's probe sees what the loggers see."""
HEAL_SCRIPT = f"""
iptables -w -S {IPTABLES_CHAIN} >/dev/null 2>&1 || exit 0
while iptables -w -D FORWARD -j {IPTABLES_CHAIN} 2>/dev/null; do :; done
iptables -w -F {IPTABLES_CHAIN}
iptables -w -X {IPTABLES_CHAIN}
"""


class PartitionBroker(Fault):
    """Drop packets on their way to the broker."""

    fault: Literal["partition-broker"]
    target = "broker"
    own_links = (0, 1)
    title = "Kafka cut off"
    only_on_kind = "it changes the firewall of a node"
    loss_ratio: float = Field(1.0, gt=0, le=1, description="share of the packets to drop; 1 for all")

    @property
    def blast_radius(self) -> str:
        return f"{format_percent(self.loss_ratio)} of the packets from all clients to the one broker, the lab's own probe among them"

    def inject(self, cluster: Cluster) -> None:
        chance = f"-m statistic --mode random --probability {self.loss_ratio:.4f} " if self.loss_ratio < 1 else ""
        rules = [f"iptables -w -A {IPTABLES_CHAIN} -p tcp --dport {port} {chance}-j DROP" for port in BROKER_PORTS]
        begin = [f"iptables -w -S {IPTABLES_CHAIN} >/dev/null 2>&1 && exit 0", f"iptables -w -N {IPTABLES_CHAIN}"]
        cluster.nodes.shell(cluster.core, "\n".join([*begin, *rules, f"iptables -w -I FORWARD -j {IPTABLES_CHAIN}"]))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.shell(cluster.core, HEAL_SCRIPT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.run(cluster.core, ["iptables", "-w", "-S", IPTABLES_CHAIN]).code == 0

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether any packets were dropped."""
        rules = cluster.nodes.shell(cluster.core, f"iptables -w -L {IPTABLES_CHAIN} -v -x -n").splitlines()
        return any(int(rule.split()[0]) for rule in rules if " DROP " in rule)
