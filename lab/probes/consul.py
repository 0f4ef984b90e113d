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
POLLS_PER_TERM = 2
"""The term is read less often than the leader, because it comes with 20 kB of other facts, and the servers' CPU is capped."""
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


class _ElectionCounter:
    """Counts the elections that a server shows: by another leader, by a time without one, or by a new term of its Raft log."""

    def __init__(self, client: Consul) -> None:
        self._client = client
        self._polls = itertools.count()
        self._leader = ""
        self._leaders = 0
        self._term: int | None = None
        self._has_counted_term = False

    def count(self) -> int:
        """Return the elections since the first leader was seen.

        Raises:
            Unavailable: the server does not answer, or knows no leader.
        """
        term = self._read_term() if next(self._polls) % POLLS_PER_TERM == 0 else None
        leader = self._client.leader()
        is_new_leader = leader not in ("", self._leader)
        is_new_term = term is not None and self._term is not None and term > self._term
        if is_new_leader or (leader and is_new_term and not self._has_counted_term):
            self._leaders += 1
        self._leader = leader
        if term is None:
            self._has_counted_term |= is_new_leader
        else:  # The leader is read after the term, so its election may only show in the next term that is read.
            self._has_counted_term = is_new_leader and not is_new_term and self._term is not None
            self._term = max(term, self._term or 0)
        if not leader:
            raise Unavailable("find Consul's leader", "no leader")
        return self._leaders - 1

    def _read_term(self) -> int | None:
        try:
            return self._client.last_log_term()
        except Unavailable:  # The answer waits for Raft's main loop, unlike the leader's address.
            return None


def leader_changes(client: Consul) -> Probe:
    """Count the elections since the start. A leader that steps down can win again within the interval, which only the term shows."""
    counter = _ElectionCounter(client)
    return polling_probe(
        "consul_leader", lambda: [measured("leader_changes", "servers", counter.count)], interval_s=2.0, timeout_s=10.0, max_in_flight=1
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
