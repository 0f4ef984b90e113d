"""Stops app nodes as a power failure does: their pods die, and nobody is told.

The node's container keeps running, because Docker would restart it without its routes, and perhaps with another address.
"""

from collections.abc import Sequence
from signal import SIGSTOP
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.nodes import in_parallel
from lab.faults.effects import Effect
from lab.faults.fault import Fault
from lab.faults.reach import describe_first_nodes
from lab.faults.stress_node import KUBELET_PROGRAM

APP_NODES = 5
"""The lab's cluster has this many app nodes (kind-config.yaml)."""
_CHAIN = "LAB-STOP"
_IPTABLES = "iptables -w -t mangle"
_HOOKS = "PREROUTING POSTROUTING"
"""In the mangle table, these chains see all packets of the node and of its pods."""
_DISCONNECT_SCRIPT = f"""
{_IPTABLES} -S {_CHAIN} >/dev/null 2>&1 && exit 0
{_IPTABLES} -N {_CHAIN}
{_IPTABLES} -A {_CHAIN} -i eth0 -j DROP
{_IPTABLES} -A {_CHAIN} -o eth0 -j DROP
for hook in {_HOOKS}; do {_IPTABLES} -I $hook -j {_CHAIN}; done
"""
_HEAL_SCRIPT = f"""
{_IPTABLES} -S {_CHAIN} >/dev/null 2>&1 || exit 0
pkill -KILL -x {KUBELET_PROGRAM} || :
for hook in {_HOOKS}; do while {_IPTABLES} -D $hook -j {_CHAIN} 2>/dev/null; do :; done; done
{_IPTABLES} -F {_CHAIN}
{_IPTABLES} -X {_CHAIN}
"""
"""systemd starts a new kubelet, as after a boot. The frozen one would restart pods that were evicted in the meantime."""


class StopNode(Fault):
    """Cut app nodes off the network, stop their kubelets and kill all their pods. The nodes return when the fault is healed."""

    fault: Literal["stop-node"]
    target = "nodes"
    own_links = (4, 5)  # Links 2 and 3 judge only the other nodes.
    title = "Node stopped"
    effects = (Effect.NODES_STOPPED,)
    only_on_kind = "it kills every pod of a node"
    nodes: int = Field(1, ge=1, le=APP_NODES, description="number of app nodes, the first ones by name")

    @property
    def blast_radius(self) -> str:
        return describe_first_nodes(self.nodes, APP_NODES)

    @property
    def stopped_program(self) -> str:
        return "the kubelet"

    def hit_nodes(self, app_nodes: Sequence[str]) -> Sequence[str]:
        return app_nodes[: self.nodes]

    def inject(self, cluster: Cluster) -> None:
        """Disconnect the nodes first, so that no peer sees the pods' connections close."""
        nodes = cluster.app_nodes[: self.nodes]
        in_parallel(nodes, lambda node: cluster.nodes.shell(node, _DISCONNECT_SCRIPT))
        cluster.nodes.signal(nodes, KUBELET_PROGRAM, SIGSTOP)
        cluster.nodes.kill_pods(nodes)

    def heal(self, cluster: Cluster) -> None:
        for node in cluster.app_nodes[: self.nodes]:
            cluster.nodes.shell(node, _HEAL_SCRIPT)

    def is_active(self, cluster: Cluster) -> bool:
        return any(cluster.nodes.run(node, [*_IPTABLES.split(), "-S", _CHAIN]).code == 0 for node in cluster.app_nodes[: self.nodes])

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether no pod runs on the nodes. The verdict also requires that Kubernetes marks them NotReady."""
        return not cluster.nodes.running_pod_uids(cluster.app_nodes[: self.nodes])
