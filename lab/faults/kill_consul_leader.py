"""Kills Consul's leader once, as an OOM kill would. The other servers hold an election, and the kubelet restarts the killed one."""

import re
from typing import Literal

from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.core.polling import poll
from lab.faults.effects import Effect
from lab.faults.fault import Fault

KILLED_FILE = "/run/lab-kill-consul-leader.address"
"""While the fault is active, this file on the core node has the killed server's address, or `NOBODY`. Otherwise it is empty or missing."""
NOBODY = "nobody"
LEADER_TIMEOUT_S, LEADER_POLL_S = 10.0, 0.1
"""After an earlier kill, a request may reach the dead server or an election may be under way. An election takes up to 6 s."""


class KillConsulLeader(Fault):
    """Kill the Consul server that leads at inject_at_s, once, with SIGKILL. Kubernetes restarts it with its data."""

    fault: Literal["kill-consul-leader"]
    target = "consul"
    own_links = (6,)
    title = "Consul's leader killed"
    acts_once = True
    effects = (Effect.LEADER_KILLED,)
    only_on_kind = "it signals a process of the core node"

    @property
    def blast_radius(self) -> str:
        return "one of the three Consul servers, and all clients of Consul until there is a new leader"

    def inject(self, cluster: Cluster) -> None:
        if self.is_active(cluster):
            return
        cluster.nodes.write(cluster.core, KILLED_FILE, NOBODY)
        poll(cluster.clock, lambda: _kill_leader(cluster), LEADER_TIMEOUT_S, LEADER_POLL_S)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.write(cluster.core, KILLED_FILE, "")

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.run(cluster.core, ["test", "-s", KILLED_FILE]).code == 0

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether a server was killed, and Consul no longer names it as the leader."""
        return cluster.nodes.read(cluster.core, KILLED_FILE) not in (NOBODY, _leader_address(cluster))


def _kill_leader(cluster: Cluster) -> str | None:
    """Kill the leader and record its address. Return the reason if nothing was killed."""
    if not (address := _leader_address(cluster)):
        return "there is no leader"
    if cluster.nodes.run(cluster.core, ["pkill", "-KILL", "-f", f"^[^ ]*consul agent .*-advertise={re.escape(address)}( |$)"]).code:
        return f"no server runs at {address}"
    cluster.nodes.write(cluster.core, KILLED_FILE, address)
    return None


def _leader_address(cluster: Cluster) -> str:
    """Return the leader's IP address, or "" if the server that was asked knows none or does not answer."""
    try:
        return cluster.consul_leader().rpartition(":")[0]
    except Unavailable:
        return ""
