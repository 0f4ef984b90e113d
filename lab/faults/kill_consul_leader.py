"""Defines the fault `kill-consul-leader`, which kills Consul's leader once, as an OOM kill would.

The other two servers hold an election, and the kubelet restarts the killed one.
"""

import re
from typing import Literal

from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.core.polling import poll
from lab.faults.effects import Effect
from lab.faults.fault import Fault
from lab.faults.kill_record import NOBODY, KillRecord

KILLED_ADDRESS = KillRecord("/run/lab-kill-consul-leader.address")

LEADER_TIMEOUT_S = 10.0
"""The fault looks this long for a leader to kill. After an earlier kill, a request may reach the
dead server, or an election may be under way, which takes up to 6 s."""
LEADER_POLL_S = 0.1


class KillConsulLeader(Fault):
    """Kill the Consul server that leads at inject_at_s, once, with SIGKILL. Kubernetes restarts it
    with its data.
    """

    fault: Literal["kill-consul-leader"]
    target = "consul"
    own_links = (6,)  # Consul is slow.
    title = "Consul's leader killed"
    acts_once = True
    effects = (Effect.LEADER_KILLED,)
    only_on_kind = "it signals a process of the core node"

    @property
    def blast_radius(self) -> str:
        return (
            "one of the three Consul servers, and all clients of Consul until there is a new leader"
        )

    def inject(self, cluster: Cluster) -> None:
        if self.is_active(cluster):
            return

        # If no leader turns up in time, the record stays like this, and the fault has no effect.
        KILLED_ADDRESS.write(cluster, NOBODY)
        poll(cluster.clock, lambda: _try_to_kill_leader(cluster), LEADER_TIMEOUT_S, LEADER_POLL_S)

    def heal(self, cluster: Cluster) -> None:
        KILLED_ADDRESS.clear(cluster)

    def is_active(self, cluster: Cluster) -> bool:
        return KILLED_ADDRESS.exists(cluster)

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether a server was killed, and Consul no longer names it as the leader."""
        return KILLED_ADDRESS.read(cluster) not in (NOBODY, _leader_address(cluster))


def _try_to_kill_leader(cluster: Cluster) -> str | None:
    """Kill the leader and record its address. If nothing was killed, return the reason."""
    address = _leader_address(cluster)
    if not address:
        return "there is no leader"

    # All servers run on the core node, and the address in their command lines tells them apart.
    command_line = f"^[^ ]*consul agent .*-advertise={re.escape(address)}( |$)"
    pkill = cluster.nodes.run(cluster.core, ["pkill", "-KILL", "-f", command_line])
    if pkill.code != 0:
        return f"no server runs at {address}"

    KILLED_ADDRESS.write(cluster, address)
    return None


def _leader_address(cluster: Cluster) -> str:
    """Return the leader's IP address, or "" if the server that was asked is silent or has none."""
    try:
        address, _, _port = cluster.consul_leader().rpartition(":")
    except Unavailable:
        return ""
    return address
