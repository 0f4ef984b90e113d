"""Measures how Consul slows down: its latency, its elections, and its servers' load.

The latency probes all read or write one small key. The servers' CPU may be limited, so the other
probes take care to ask them as little as possible.
"""

import itertools
import json
from collections.abc import Callable, Sequence
from functools import partial

from lab.adapters.consul import ConsulClient
from lab.adapters.kube import PODS, Kube
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import CpuCounters, Nodes
from lab.core.protocols import Probe, Reading
from lab.probes.polling import (
    FIRST_READING,
    SimpleProbe,
    latency,
    measured,
    missing,
    polling_probe,
    reason,
)
from lab.probes.snapshots import CounterTracker

PROBE_KV_KEY = "lab/probe"
HTTP_PORT = 8500
REQUEST_TIMEOUT_S = 10.0
"""Without a leader, Consul answers only after 7 s (`rpc_hold_timeout`)."""
POLLS_PER_TERM_READ = 2
"""Raft's term is read less often than the leader, because it comes with 20 kB of other facts."""
CPU_SERIES = ("consul_cpu_cores", "consul_throttled_ratio")


def server_reads(client: ConsulClient, clock: Clock) -> Probe:
    """Return a probe that times consistent reads, for which the leader asks its quorum.

    `client` must open a new connection for each. One read a second is enough for a minute's p90.
    """

    def read() -> None:
        client.read(PROBE_KV_KEY, consistent=True)

    return _latency_probe("consul_read_ms", "servers", read, clock, interval_s=1.0)


def server_writes(client: ConsulClient, clock: Clock) -> Probe:
    """Return a probe that times writes through the leader, as often as `server_reads`."""
    # Without a new value, newer versions of Consul keep the index that `applied_index` reads.
    values = itertools.count()

    def write() -> None:
        client.write(PROBE_KV_KEY, str(next(values)))

    return _latency_probe("consul_write_ms", "servers", write, clock, interval_s=1.0)


def agent_reads(client: ConsulClient, clock: Clock) -> Probe:
    """Return a probe that times reads through the agent of a random pod.

    `client` must open a new connection for each, to reach another agent. Two reads a second are
    enough for a minute's p99.
    """

    def read() -> None:
        client.read(PROBE_KV_KEY)

    return _latency_probe("agent_read_ms", "agents", read, clock, interval_s=0.5)


def _latency_probe(
    series: str, target: str, call: Callable[[], None], clock: Clock, interval_s: float
) -> Probe:
    return latency(series, target, call, clock, interval_s=interval_s, timeout_s=REQUEST_TIMEOUT_S)


def leader_changes(client: ConsulClient) -> Probe:
    """Return a probe of the number of elections since the first leader was seen."""
    counter = _ElectionCounter(client)

    def measure() -> list[Reading]:
        return [measured("leader_changes", "servers", counter.count)]

    return polling_probe("consul_leader", measure, interval_s=2.0, timeout_s=10.0, max_in_flight=1)


class _ElectionCounter:
    """Counts the elections that one server shows.

    Most elections show as another leader, or as a leader after a time without one. But a leader
    that steps down can win again between two polls, which only a new term of Raft's log shows. An
    election that shows in both ways must count once.
    """

    def __init__(self, client: ConsulClient) -> None:
        self._client = client
        self._poll_numbers = itertools.count()
        self._leader = ""  # Consul, too, reports "" while there is no leader.
        self._leaders_seen = 0
        self._term: int | None = None
        # This is set after a new leader was counted whose term has not been read yet.
        self._has_counted_next_term = False

    def count(self) -> int:
        """Poll the server, and return the number of elections so far.

        Raises:
            Unavailable: the server does not answer, or knows no leader.
        """
        term = self._read_term_if_due()
        leader = self._client.leader()

        is_new_leader = leader not in ("", self._leader)
        is_new_term = term is not None and self._term is not None and term > self._term
        is_reelected = bool(leader) and is_new_term and not self._has_counted_next_term
        if is_new_leader or is_reelected:
            self._leaders_seen += 1
        self._leader = leader

        if term is not None:
            # The leader is read after the term, so its election may only show in the next term.
            had_term = self._term is not None
            self._has_counted_next_term = is_new_leader and had_term and not is_new_term
            self._term = max(term, self._term or 0)
        elif is_new_leader:
            self._has_counted_next_term = True

        if not leader:
            raise Unavailable("find Consul's leader", "no leader")
        return self._leaders_seen - 1  # The first leader was elected before the run.

    def _read_term_if_due(self) -> int | None:
        if next(self._poll_numbers) % POLLS_PER_TERM_READ != 0:
            return None
        try:
            return self._client.last_log_term()
        except Unavailable:  # This answer waits for Raft's main loop, unlike the leader's address.
            return None


def server_proxy_path(server: str, path: str) -> str:
    """Return the path at which the Kubernetes API forwards a request to one Consul server."""
    return f"{PODS}/{server}:{HTTP_PORT}/proxy{path}"


def applied_index(kube: Kube, server: str) -> Probe:
    """Return a probe of how far a server has applied Raft's log, as seen in the probes' key."""
    # A stale read shows the server's own state. `/v1/agent/self` has the exact index, but costs
    # more CPU, and a server whose Raft loop is stuck would not answer it.
    path = server_proxy_path(server, f"/v1/kv/{PROBE_KV_KEY}?stale=")
    timeout_s = 5.0

    def read_index() -> int:
        answer = kube.text(path, timeout_s=timeout_s)
        try:
            return int(json.loads(answer)[0]["ModifyIndex"])
        except (ValueError, LookupError, TypeError) as error:
            tried = f"read the applied index of {server}"
            raise Unavailable(tried, "the answer has no index") from error

    def measure() -> list[Reading]:
        return [measured("consul_applied_index", server, read_index)]

    name = f"applied_index_{server}"
    return polling_probe(
        name, measure, interval_s=10.0, timeout_s=timeout_s, max_in_flight=1, wait_share=0.1
    )


def open_queries(nodes: Nodes, core_nodes: Sequence[str]) -> Probe:
    """Return a probe of the servers' HTTP connections, of which each open blocking query has one.

    Consul 1.2 has no such metric, and answering would use the servers' CPU, so the node agent reads
    their socket tables. The interval is long because that can take tens of milliseconds.
    """

    def count_connections() -> int:
        return nodes.count_connections(core_nodes, "consul", HTTP_PORT)

    def measure() -> list[Reading]:
        return [measured("consul_open_queries", "servers", count_connections)]

    return polling_probe(
        "consul_queries", measure, interval_s=10.0, timeout_s=8.0, max_in_flight=1, wait_share=0.2
    )


def consul_cpu_probe(nodes: Nodes, core: str, clock: Clock) -> Probe:
    """Return a probe of the CPU use and throttling of each server that now runs on node `core`."""
    # One look-up is enough, because a pod keeps its cgroup when its server restarts.
    cgroups_by_server = nodes.consul_cgroups(core)
    tracker: CounterTracker[CpuCounters] = CounterTracker(clock)

    def sample_server(server: str) -> list[Reading]:
        read = partial(nodes.cgroup_cpu, core, cgroups_by_server[server])
        try:
            change = tracker.read_change(server, read)
        except Unavailable as error:
            return missing(CPU_SERIES, server, reason(error))
        if change is None:
            return missing(CPU_SERIES, server, FIRST_READING)

        cores = (change.now.used_s - change.before.used_s) / change.elapsed_s
        periods = change.now.periods - change.before.periods
        throttled_periods = change.now.throttled_periods - change.before.throttled_periods
        throttled_ratio = throttled_periods / max(1, periods)
        return [
            Reading("consul_cpu_cores", server, round(cores, 4)),
            Reading("consul_throttled_ratio", server, round(throttled_ratio, 4)),
        ]

    def sample() -> list[Reading]:
        return [reading for server in cgroups_by_server for reading in sample_server(server)]

    return SimpleProbe("consul_cpu", interval_s=2.0, timeout_s=5.0, sample=sample)
