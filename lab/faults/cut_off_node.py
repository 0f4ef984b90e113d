"""Keeps the shippers of one node from their destinations, while all other nodes still reach them."""

from typing import Annotated, Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults.fault import Fault

CHAIN = "LAB-CUT-OFF"
_HOOKS = "FORWARD OUTPUT"
"""The packets of a pod pass FORWARD, and those of a hostNetwork pod OUTPUT."""
_HEAL_SCRIPT = f"""
iptables -w -S {CHAIN} >/dev/null 2>&1 || exit 0
for hook in {_HOOKS}; do while iptables -w -D $hook -j {CHAIN} 2>/dev/null; do :; done; done
iptables -w -F {CHAIN}
iptables -w -X {CHAIN}
"""


class CutOffNode(Fault):
    """Drop or reject the packets that leave a node for these ports of other nodes' pods."""

    fault: Literal["cut-off-node"]
    target = "destination"
    title = "Destination cut off"
    only_on_kind = "it changes the firewall of a node"
    node: str
    ports: list[Annotated[str, Field(pattern=r"^[0-9]+(:[0-9]+)?$")]]
    refuses: bool = Field(False, description="answers each packet with a reset, as a host does on which the server is not running")

    @property
    def blast_radius(self) -> str:
        return "the connections from one app node to the shippers' destinations"

    def inject(self, cluster: Cluster) -> None:
        verdict = "REJECT --reject-with tcp-reset" if self.refuses else "DROP"
        rules = [f"iptables -w -A {CHAIN} -o eth0 -p tcp --dport {port} -j {verdict}" for port in self.ports]
        begin = [f"iptables -w -S {CHAIN} >/dev/null 2>&1 && exit 0", f"iptables -w -N {CHAIN}"]
        cluster.nodes.shell(self.node, "\n".join([*begin, *rules, f"for hook in {_HOOKS}; do iptables -w -I $hook -j {CHAIN}; done"]))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.shell(self.node, _HEAL_SCRIPT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.run(self.node, ["iptables", "-w", "-S", CHAIN]).code == 0

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether the rules are in place. The scenario proves the effect, by the lines that do not arrive."""
        return self.is_active(cluster)
