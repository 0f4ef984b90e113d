"""Measures link 6: Consul's latency at the servers and through the pods' agents, its leader changes, and its servers' load and CPU use."""

import itertools
import json
from collections.abc import Sequence

from lab.adapters.consul import Consul
from lab.adapters.kube import PODS, Kube
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import CpuCounters, Nodes
from lab.core.protocols import Probe, Reading
from lab.probes.polling import FIRST_READING, SimpleProbe, latency, measured, polling_probe, reason

PROBE_KV_KEY = "lab/probe"
HTTP_PORT = 8500
SERIES = ("consul_cpu_cores", "consul_throttled_ratio")


def server_reads(client: Consul, clock: Clock) -> Probe:
    """Time consistent reads, for which the leader asks its quorum. `client` must open a new connection for each.

    One read per second is enough for a p90 over a minute. The time-out is 10 s because Consul without a leader answers only after 7 s
    (`rpc_hold_timeout`).
    """
    return latency("consul_read_ms", "servers", lambda: client.read(PROBE_KV_KEY, consistent=True), clock, interval_s=1.0, timeout_s=10.0)


def server_writes(client: Consul, clock: Clock) -> Probe:
    """Time writes of one small key through the leader, as often as `server_reads`.

    Each has a new value, because newer versions of Consul otherwise keep the key's index, which `applied_index` reads.
    """
    values = map(str, itertools.count())
    return latency("consul_write_ms", "servers", lambda: client.write(PROBE_KV_KEY, next(values)), clock, interval_s=1.0, timeout_s=10.0)


def agent_reads(client: Consul, clock: Clock) -> Probe:
    """Time reads through the agent of a random pod. `client` must open a new connection for each, to reach another agent.

    Two reads per second are enough for a p99 over a minute.
    """
    return latency("agent_read_ms", "agents", lambda: client.read(PROBE_KV_KEY), clock, interval_s=0.5, timeout_s=10.0)


def leader_changes(client: Consul) -> Probe:
    """Count leader changes since the start. A leader that returns after a time without any also counts.

    An election takes at least 2 s with the lab's `raft_multiplier`, so a 2 s interval misses few.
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


def server_proxy_path(server: str, path: str) -> str:
    """Return the path at which the Kubernetes API forwards a request to one Consul server."""
    return f"{PODS}/{server}:{HTTP_PORT}/proxy{path}"


def applied_index(kube: Kube, server: str) -> Probe:
    """Return a probe of the Raft index of the last of `server_writes` that this server has applied.

    A stale read of the key shows the server's own state. `/v1/agent/self` has the exact index, but costs more of the server's capped CPU,
    and waits for Raft's main loop, so a server whose loop is stuck would not answer.
    """

    def read() -> int:
        answer = kube.text(server_proxy_path(server, f"/v1/kv/{PROBE_KV_KEY}?stale="), timeout_s=5.0)
        try:
            return int(json.loads(answer)[0]["ModifyIndex"])
        except (ValueError, LookupError, TypeError) as error:
            raise Unavailable(f"read the applied index of {server}", "the answer has no index") from error

    def measure() -> list[Reading]:
        return [measured("consul_applied_index", server, read)]

    return polling_probe(f"applied_index_{server}", measure, interval_s=10.0, timeout_s=5.0, max_in_flight=1, wait_share=0.1)


def open_queries(nodes: Nodes, core_nodes: Sequence[str]) -> Probe:
    """Count the HTTP connections that the servers on these nodes hold. Each blocking query has one, and a rejected query has none.

    Consul 1.2 has no such metric, and answering would use the servers' capped CPU, so the node agent reads their socket tables. That takes
    tens of milliseconds for thousands of connections, hence the long interval.
    """

    def measure() -> list[Reading]:
        return [measured("consul_open_queries", "servers", lambda: nodes.count_connections(core_nodes, "consul", HTTP_PORT))]

    return polling_probe("consul_queries", measure, interval_s=10.0, timeout_s=8.0, max_in_flight=1, wait_share=0.2)


def consul_cpu_probe(nodes: Nodes, core: str, clock: Clock) -> Probe:
    """Return a probe of each server that runs on the core node now. A pod keeps its cgroup when its server restarts."""
    servers = nodes.consul_cgroups(core)
    previous: dict[str, tuple[float, CpuCounters]] = {}

    def sample_server(server: str) -> list[Reading]:
        before = previous.pop(server, None)
        try:
            at_s, now = previous[server] = clock.now_s(), nodes.cgroup_cpu(core, servers[server])
        except Unavailable as error:
            return [Reading(series, server, None, reason(error)) for series in SERIES]
        if before is None or at_s <= before[0]:
            return [Reading(series, server, None, FIRST_READING) for series in SERIES]
        earlier_s, earlier = before
        cores = (now.used_s - earlier.used_s) / (at_s - earlier_s)
        throttled_ratio = (now.throttled_periods - earlier.throttled_periods) / max(1, now.periods - earlier.periods)
        return [Reading(series, server, round(value, 4)) for series, value in zip(SERIES, (cores, throttled_ratio), strict=True)]

    def sample() -> list[Reading]:
        return [reading for server in servers for reading in sample_server(server)]

    return SimpleProbe("consul_cpu", interval_s=2.0, timeout_s=5.0, sample=sample)
