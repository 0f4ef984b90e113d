"""Defines the fault `stop-node`, which stops app nodes as a power failure does.

The pods die, and nobody is told. The node's container keeps running, because Docker would restart
it without its routes, and perhaps with another address.
"""

from collections.abc import Sequence
from signal import SIGSTOP
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.nodes import in_parallel
from lab.faults.effects import Effect
from lab.faults.fault import Fault
from lab.faults.firewall import Chain
from lab.faults.reach import describe_first_nodes
from lab.faults.stress_node import KUBELET_PROGRAM

APP_NODES = 5
"""The lab's cluster has this many app nodes (kind-config.yaml)."""

CHAIN = Chain("LAB-STOP", hooks=("PREROUTING", "POSTROUTING"), table="mangle")
"""In the mangle table, these two hooks see all packets of the node and of its pods."""
_DROP_ALL_TRAFFIC = ("-i eth0 -j DROP", "-o eth0 -j DROP")


class StopNode(Fault):
    """Cut app nodes off the network, stop their kubelets and kill all their pods. The nodes return
    when the fault is healed.
    """

    fault: Literal["stop-node"]
    target = "nodes"
    # Pods move, and the gossip pool churns. Links 2 and 3 stay, but judge only the other nodes.
    own_links = (4, 5)
    title = "Node stopped"
    effects = (Effect.NODES_STOPPED,)
    only_on_kind = "it kills every pod of a node"

    nodes: int = Field(
        1, ge=1, le=APP_NODES, description="number of app nodes, the first ones by name"
    )

    @property
    def blast_radius(self) -> str:
        return describe_first_nodes(self.nodes, APP_NODES)

    @property
    def stopped_program(self) -> str:
        return "the kubelet"

    def hit_nodes(self, app_nodes: Sequence[str]) -> Sequence[str]:
        return app_nodes[: self.nodes]

    def inject(self, cluster: Cluster) -> None:
        nodes = self.hit_nodes(cluster.app_nodes)

        # Disconnect the nodes first, so that no peer sees the pods' connections close.
        in_parallel(nodes, lambda node: CHAIN.install(cluster, node, _DROP_ALL_TRAFFIC))
        cluster.nodes.signal(nodes, KUBELET_PROGRAM, SIGSTOP)
        cluster.nodes.kill_pods(nodes)

    def heal(self, cluster: Cluster) -> None:
        # If the frozen kubelet resumed, it would restart pods that were evicted in the meantime.
        # So it is killed, and systemd starts a new one, as after a boot.
        kill_kubelet = f"pkill -KILL -x {KUBELET_PROGRAM} || :"
        for node in self.hit_nodes(cluster.app_nodes):
            CHAIN.remove(cluster, node, before=[kill_kubelet])

    def is_active(self, cluster: Cluster) -> bool:
        return any(CHAIN.exists(cluster, node) for node in self.hit_nodes(cluster.app_nodes))

    def has_effect(self, cluster: Cluster) -> bool:
        # The verdict also requires that Kubernetes marks the nodes NotReady.
        return not cluster.nodes.running_pod_uids(self.hit_nodes(cluster.app_nodes))
