"""Measures link 6: Consul's latency at the servers and through the pods' agents, and its leader changes."""

from lab.adapters.consul import Consul
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Probe
from lab.probes.polling import latency, measured, polling_probe

PROBE_KV_KEY = "lab/probe"


def server_reads(client: Consul, clock: Clock) -> Probe:
    """Time consistent reads, for which the leader asks its quorum. `client` must open a new connection for each.

    One read per second is enough for a p90 over a minute. The time-out is 10 s because Consul without a leader answers only after 7 s
    (`rpc_hold_timeout`).
    """
    return latency("consul_read_ms", "servers", lambda: client.read(PROBE_KV_KEY, consistent=True), clock, interval_s=1.0, timeout_s=10.0)


def server_writes(client: Consul, clock: Clock) -> Probe:
    """Time writes of one small key through the leader, as often as `server_reads`."""
    return latency("consul_write_ms", "servers", lambda: client.write(PROBE_KV_KEY, "1"), clock, interval_s=1.0, timeout_s=10.0)


def agent_reads(client: Consul, clock: Clock) -> Probe:
    """Time reads through the agent of a random pod. `client` must open a new connection for each, to reach another agent.

    Two reads per second are enough for a p99 over a minute.
    """
    return latency("agent_read_ms", "agents", lambda: client.read(PROBE_KV_KEY), clock, interval_s=0.5, timeout_s=10.0)


def leader_changes(client: Consul) -> Probe:
    """Count leader changes since the start. A leader that returns after a time without any also counts.

    An election takes at least 1 s with Raft's default multiplier, so a 2 s interval misses few.
    """
    last, leaders = "", 0

    def count() -> int:
        nonlocal last, leaders
        leader = client.leader()
        leaders += leader not in ("", last)
        last = leader
        if not leader:
            raise Unavailable("find Consul's leader", "no leader")
        return leaders - 1

    return polling_probe(
        "consul_leader", lambda: [measured("leader_changes", "servers", count)], interval_s=2.0, timeout_s=5.0, max_in_flight=1
    )
