"""Sends waves of signals to the workload's Consul agents, for the faults that kill or freeze them.

A background script on each app node signals a random share of that node's agents, waits, and starts
over. It counts its signals in a file, from which the fault proves its effect.
"""

import math

from lab.core.cluster import Cluster
from lab.core.nodes import BackgroundScript
from lab.faults.reach import ClusterSize

AGENT_PROGRAM = "consul"


def start(cluster: Cluster, name: str, share: float, signal: str, between: str) -> None:
    """Start the waves on each app node, unless they are already running.

    Args:
        cluster: the cluster of the run.
        name: the name of the background script.
        share: the share of each node's agents that a wave hits.
        signal: the name of the signal, such as KILL.
        between: shell commands that run between two waves.
    """
    count_file = _count_file(name)

    # The signals of an earlier injection must not count as the effect of this one.
    if not cluster.nodes.runs(name):
        for node in cluster.app_nodes:
            cluster.nodes.write(node, count_file, "0\n")

    script = f"total=0; while :; do {_wave_script(share, signal, count_file)}; {between}; done"
    cluster.nodes.start(BackgroundScript(name, cluster.app_nodes, script))


def count_signals(cluster: Cluster, name: str) -> int:
    """Return the number of signals that the script `name` has sent on all nodes."""
    return sum(int(cluster.nodes.read(node, _count_file(name))) for node in cluster.app_nodes)


def describe_share(share: float) -> str:
    """Describe the agents that one wave hits on any cluster."""
    return f"{_whole_percent(share)} % of each app node's Consul agents (rounded up)"


def describe_count(share: float, size: ClusterSize) -> str:
    """Describe the agents that one wave hits on a cluster of this size."""
    # Each node rounds up, as the script does.
    percent = _whole_percent(share)
    hit_agents = sum(math.ceil(agents * percent / 100) for agents in size.agents_per_node)
    return f"{hit_agents} of the workload's {sum(size.agents_per_node)} Consul agents"


def _wave_script(share: float, signal: str, count_file: str) -> str:
    """Return the shell commands of one wave. They add its signals to $total and to `count_file`."""
    count_agents = f"all=$(pgrep -c -x {AGENT_PROGRAM})"
    share_rounded_up = f"$(( (all * {_whole_percent(share)} + 99) / 100 ))"
    choose = f"some=$(pgrep -x {AGENT_PROGRAM} | shuf -n {share_rounded_up})"

    add_to_total = "total=$((total + $(echo $some | wc -w)))"
    # The file is replaced atomically, so that a reader never finds it empty.
    save_total = f"echo $total > {count_file}.new; mv {count_file}.new {count_file}"
    hit = f"kill -{signal} $some; {add_to_total}; {save_total}"

    return f'{count_agents}; {choose}; [ -z "$some" ] || {{ {hit}; }}'


def _whole_percent(share: float) -> int:
    """Round a share for the shell, which has only integers. A tiny share still hits one agent."""
    return max(1, round(share * 100))


def _count_file(name: str) -> str:
    """Return the path of the counter in each app node. It is on tmpfs, so it ends with the node."""
    return f"/run/{name}.count"
