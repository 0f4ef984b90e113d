"""Helps faults to describe their *blast radius*, the most that they can affect.

The plan of a run shows the blast radius before anything is injected. It is given for the actual
size of the cluster, so that a plan never promises to kill 30 of 10 pods.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ClusterSize:
    """Holds the numbers of app nodes, of the app's pods, and of Consul agents in each pod."""

    app_nodes: int
    pods: int
    agents_per_pod: int

    @property
    def agents_per_node(self) -> list[int]:
        """Return the number of the workload's Consul agents on each app node."""
        # The scheduler spreads the pods evenly, so the nodes differ by one pod at most.
        pods_each, fuller_nodes = divmod(self.pods, self.app_nodes)
        pods_per_node = [pods_each] * self.app_nodes
        for node in range(fuller_nodes):
            pods_per_node[node] += 1
        return [pods * self.agents_per_pod for pods in pods_per_node]


def describe_first_nodes(count: int, app_nodes: int) -> str:
    """Describe the first `count` app nodes of a cluster that has `app_nodes` of them."""
    if min(count, app_nodes) == 1:
        return "the first app node, and its pods"
    if count >= app_nodes:
        return f"all {app_nodes} app nodes, and their pods"
    return f"the first {count} app nodes, and their pods"


def format_percent(share: float) -> str:
    """Format a share without rounding it to a whole percentage, as in `12.5 %`."""
    return f"{100 * share:g} %"
