"""Describes how much of a given cluster a fault can affect."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ClusterSize:
    """Holds the counts on which the reach of a fault depends."""

    app_nodes: int
    pods: int
    agents_per_pod: int

    @property
    def agents_per_node(self) -> list[int]:
        """Return the number of the workload's Consul agents on each app node. The scheduler spreads the pods evenly."""
        pods_each, extra_pods = divmod(self.pods, self.app_nodes)
        return [(pods_each + (node < extra_pods)) * self.agents_per_pod for node in range(self.app_nodes)]


def describe_first_nodes(count: int, app_nodes: int) -> str:
    """Describe the first `count` app nodes of a cluster that has `app_nodes` of them."""
    if min(count, app_nodes) == 1:
        return "the first app node, and its pods"
    if count >= app_nodes:
        return f"all {app_nodes} app nodes, and their pods"
    return f"the first {count} app nodes, and their pods"


def format_percent(share: float) -> str:
    """Format a share without rounding it to a whole percentage."""
    return f"{100 * share:g} %"
