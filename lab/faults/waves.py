"""Sends waves of signals to a random share of the workload's Consul agents, and counts the signals."""

from lab.core.cluster import Cluster
from lab.core.nodes import BackgroundScript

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
    some = f"all=$(pgrep -c -x {AGENT_PROGRAM}); some=$(pgrep -x {AGENT_PROGRAM} | shuf -n $(( (all * {round(share * 100)} + 99) / 100 )))"
    counted = f"total=$((total + $(echo $some | wc -w))); echo $total > {count}.new; mv {count}.new {count}"
    return f'{some}; [ -z "$some" ] || {{ kill -{signal} $some; {counted}; }}'


def _count_file(name: str) -> str:
    """Return the path of the counter in each app node. It is on tmpfs, so it ends with the node."""
    return f"/run/{name}.count"
