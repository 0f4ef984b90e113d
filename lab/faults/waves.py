"""Sends waves of signals to a random share of the workload's Consul agents, and counts the signals."""

import math

from lab.core.cluster import Cluster
from lab.core.nodes import BackgroundScript
from lab.faults.reach import ClusterSize

AGENT_PROGRAM = "consul"


def start(cluster: Cluster, name: str, share: float, signal: str, between: str) -> None:
    """Start the script that sends the waves on each app node, unless it is already running.

    Args:
        cluster: provides the nodes.
        name: identifies the background script.
        share: the share of each node's agents that a wave hits.
        signal: the signal, such as KILL.
        between: a shell script that runs between two waves.
    """
    if not cluster.nodes.runs(name):
        for node in cluster.app_nodes:
            cluster.nodes.write(node, _count_file(name), "0\n")
    script = f"total=0; while :; do {wave_script(share, signal, _count_file(name))}; {between}; done"
    cluster.nodes.start(BackgroundScript(name, cluster.app_nodes, script))


def signals_sent(cluster: Cluster, name: str) -> int:
    """Return the number of signals sent so far."""
    return sum(int(cluster.nodes.read(node, _count_file(name))) for node in cluster.app_nodes)


def wave_script(share: float, signal: str, count: str) -> str:
    """Return a shell script that signals a random share of a node's agents, and adds their number to `total` and the file `count`.

    The file is replaced atomically, so that readers never see it empty.
    """
    some = (
        f"all=$(pgrep -c -x {AGENT_PROGRAM}); some=$(pgrep -x {AGENT_PROGRAM} | shuf -n $(( (all * {_whole_percent(share)} + 99) / 100 )))"
    )
    counted = f"total=$((total + $(echo $some | wc -w))); echo $total > {count}.new; mv {count}.new {count}"
    return f'{some}; [ -z "$some" ] || {{ kill -{signal} $some; {counted}; }}'


def describe_share(share: float) -> str:
    """Describe the agents that one wave hits on any cluster."""
    return f"{_whole_percent(share)} % of each app node's Consul agents (rounded up)"


def describe_count(share: float, size: ClusterSize) -> str:
    """Describe the agents that one wave hits on a cluster of this size. Each node rounds up, as in `wave_script`."""
    hit = sum(math.ceil(agents * _whole_percent(share) / 100) for agents in size.agents_per_node)
    return f"{hit} of the workload's {sum(size.agents_per_node)} Consul agents"


def _whole_percent(share: float) -> int:
    """Round the share for the shell, which has only integers. A share below 0.5 % must still hit an agent."""
    return max(1, round(share * 100))


def _count_file(name: str) -> str:
    """Return the path of the counter in each app node. It is on tmpfs, so it ends with the node."""
    return f"/run/{name}.count"
