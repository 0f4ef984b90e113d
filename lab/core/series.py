"""Lists every series that the lab measures or computes.

Limits, checks, reports, exports and the reference manual all read this table, so they agree on what
a series means. To add a series, put it into the list for its subject; `lab.core.series_types`
explains the fields. Users see the help texts, and the series in this order.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from lab.core.series_types import Need, SeriesDefinition, SeriesUnit

STATISTICS = {
    "p50": 0.5,
    "p90": 0.9,
    "p95": 0.95,
    "p99": 0.99,
    "p99.9": 0.999,
    "max": 1.0,
    "mean": None,
}
"""A limit can append one of these statistics to the name of a series. Each maps to its quantile."""

_UNIT_BY_SUFFIX = {
    "_ms": SeriesUnit.MS,
    "_bytes": SeriesUnit.BYTES,
    "_per_s": SeriesUnit.PER_S,  # The first match wins, so a rate is not taken for a time.
    "_s": SeriesUnit.S,
    "_cores": SeriesUnit.CORES,
    "_ratio": SeriesUnit.SHARE,
}

# Several probes need the same kind of run.
_SHIPPERS_ON_CONTAINERS = (Need.SHIPPERS, Need.CONTAINERS)
_RUNTIME_ON_CONTAINERS = (Need.RUNTIME_PROBES, Need.CONTAINERS)
_CAPPED_KIND_NODES = (Need.CAPS, Need.OWN_CLUSTER, Need.CONTAINERS)
_CONSUL_ON_CONTAINERS = (Need.CONSUL, Need.CONTAINERS)
_STAND_IN_ON_CONTAINERS = (Need.REST_OF_POOL, Need.OWN_CLUSTER, Need.CONTAINERS)
_CONSUL_IN_ONE_CLUSTER = (Need.CONSUL, Need.ONE_CLUSTER)
_CONSUL_IN_ONE_KIND_CLUSTER = (Need.CONSUL, Need.ONE_CLUSTER, Need.OWN_CLUSTER, Need.CONTAINERS)


def _unit_in_name(name: str) -> SeriesUnit:
    for suffix, unit in _UNIT_BY_SUFFIX.items():
        if name.endswith(suffix):
            return unit
    return SeriesUnit.COUNT


def _series(name: str, meaning: str, **details: Any) -> SeriesDefinition:
    """Return a `SeriesDefinition`. Unless `details` has a unit, the end of the name gives it."""
    details.setdefault("unit", _unit_in_name(name))
    return SeriesDefinition(name, help=meaning, **details)


def _group(
    *members: SeriesDefinition, probes: Sequence[str], needs: Sequence[Need] = ()
) -> list[SeriesDefinition]:
    """Return the series with the probes and the needs that they have in common."""
    return [replace(series, probes=tuple(probes), needs=tuple(needs)) for series in members]


_REQUEST_SERIES = [
    _series(
        "request_latency_ms",
        "Duration of the users' requests; one that failed or got no answer counts with the "
        "time-out, 10 s.",
        origin="requests",
        timeout_ms=10_000,
    ),
    _series(
        "requests_failed_ratio", "Share of the users' requests that failed.", origin="requests"
    ),
    _series(
        "requests_failed",
        "Users' requests that failed or got no answer.",
        origin="requests",
        is_counter=True,
        sources=("requests_failed_ratio",),
    ),
]

_COMPUTED_SERIES = [
    _series(
        "nodes_lost",
        "Nodes that became NotReady, other than through a fault that takes them away.",
        origin="computed",
        is_counter=True,
        sources=("nodes_not_ready",),
    ),
    _series(
        "consul_p99_ms",
        "Consul's p99 of the last 20 s, through the agents or at the servers, whichever is higher; "
        "a failed read counts as 10 s.",
        origin="computed",
        timeout_ms=10_000,
        sources=("agent_read_ms", "consul_read_ms"),
        needs=(Need.CONSUL,),
    ),
    _series(
        "pod_log_backlog_bytes",
        "The largest log backlog of a single pod.",
        origin="computed",
        sources=("log_backlog_bytes_max",),
        needs=(Need.LOGGING,),
    ),
    _series(
        "vault_outage_s",
        "Time in which Vault had no active instance or its logins failed, in periods that are long "
        "enough to fire link 7.",
        origin="computed",
        is_counter=True,
        sources=("vault_health_code", "vault_login_ms"),
        needs=_CONSUL_IN_ONE_CLUSTER,
    ),
]

_SHIPPER_TOTALS = [
    _series(
        "shipper_lost_lines",
        "Lines that a shipper dropped, or that were deleted with their pod.",
        unit=SeriesUnit.LINES,
        origin="total",
        needs=_SHIPPERS_ON_CONTAINERS,
    ),
    _series(
        "shipper_duplicate_lines",
        "Lines that a shipper delivered again.",
        unit=SeriesUnit.LINES,
        origin="total",
        needs=_SHIPPERS_ON_CONTAINERS,
    ),
    _series(
        "shipper_catch_up_s",
        "Time from Kafka's return until a shipper's backlog had arrived.",
        origin="total",
        needs=_SHIPPERS_ON_CONTAINERS,
    ),
]

_FAILOVER_SERIES = [
    _series(
        "pod_replacement_s",
        "Time from the kill of a pod until its replacement was Ready.",
        origin="failover",
        needs=(Need.POD_KILLS,),
    ),
    _series(
        "node_detection_s",
        "Time from the stop of nodes until they were NotReady.",
        origin="failover",
        needs=(Need.NODE_STOPS,),
    ),
    _series(
        "pod_move_s",
        "Time from the stop of a pod's node until its replacement was Ready elsewhere.",
        origin="failover",
        needs=(Need.NODE_STOPS,),
    ),
    _series(
        "node_return_s",
        "Time from the restart of stopped nodes until they were Ready.",
        origin="failover",
        needs=(Need.NODE_STOPS,),
    ),
    _series(
        "consul_leaderless_s",
        "Time from the kill of Consul's leader until a leader answered.",
        origin="failover",
        needs=(Need.LEADER_KILLS,),
    ),
]

_KAFKA_SERIES = [
    *_group(
        _series(
            "kafka_answer_ms",
            "Duration of a metadata request to the Kafka broker.",
            timeout_ms=1_800,
        ),
        _series(
            "kafka_end_offset", "End offset of the log topic.", is_counter=True, is_request=True
        ),
        _series(
            "shipped_lines_per_s", "Log lines per second that reached the broker.", is_request=True
        ),
        probes=["kafka"],
        needs=[Need.LOGGING],
    ),
    _series(
        "kafka_throttle_s",
        "Delay that Kafka's quota imposes on a producer; the samples take the client ids in turn.",
        probes=("quota",),
        needs=(Need.QUOTA, Need.CONTAINERS),
    ),
]

_SHIPPER_SERIES = [
    *_group(
        _series(
            "log_backlog_bytes",
            "Log bytes on a node that have not reached the broker yet.",
            targets="sum",
        ),
        _series(
            "log_backlog_bytes_max",
            "The largest log backlog of a single pod.",
            unit=SeriesUnit.BYTES,
        ),
        _series("sidecar_cpu_cores", "CPU cores used by the logging sidecars of a node."),
        probes=["tallies", "backlog"],
        needs=[Need.LOGGING],
    ),
    *_group(
        _series(
            "log_written_lines",
            "Log lines that the pods have written since the start of the run.",
            unit=SeriesUnit.LINES,
            is_counter=True,
        ),
        _series(
            "shipper_undelivered_lines",
            "Lines of running pods that are not in a shipper's topic, whether they are waiting or "
            "lost.",
            unit=SeriesUnit.LINES,
        ),
        probes=["backlog"],
        needs=_SHIPPERS_ON_CONTAINERS,
    ),
    *_group(
        _series("shipper_cpu_cores", "CPU cores used by all containers of a shipper."),
        _series("shipper_memory_bytes", "Anonymous memory of a shipper's largest container."),
        _series(
            "shipper_disk_bytes", "Size of the largest state folder of a shipper's containers."
        ),
        _series("shipper_restarts_total", "Restarts of a shipper's containers.", is_counter=True),
        _series(
            "shipper_oom_kills_total",
            "Containers of a shipper that were killed for exceeding their memory limit.",
            is_counter=True,
        ),
        probes=["shippers"],
        needs=_SHIPPERS_ON_CONTAINERS,
    ),
]

_NODE_SERIES = [
    *_group(
        _series("nodes_memory_pressure", "Nodes with the condition MemoryPressure."),
        _series("nodes_disk_pressure", "Nodes with the condition DiskPressure."),
        probes=["pressure"],
        needs=_SHIPPERS_ON_CONTAINERS,
    ),
    *_group(
        _series("node_cpu_cores", "CPU cores used by a node."),
        _series(
            "node_throttled_ratio", "Share of scheduler periods in which a node was CPU-throttled."
        ),
        probes=["node_cpu"],
    ),
    _series(
        "system_services_cpu_cores",
        "CPU cores used by a node's kubelet and container runtime; on kind, by all but its pods.",
        probes=("node_cpu",),
        needs=(Need.CONTAINERS,),
    ),
    _series(
        "consul_agent_cpu_cores",
        "CPU cores used by the Consul agents of an app node.",
        probes=("agent_cpu",),
        needs=(Need.CONSUL, Need.OWN_CLUSTER, Need.CONTAINERS),
    ),
    _series(
        "node_core_wait_ratio",
        "Share of the time in which an app node waited for a core within its cap; needs PSI.",
        probes=("core_wait",),
        needs=_CAPPED_KIND_NODES,
    ),
    _series(
        "pods_cpu_weight",
        "CPU weight of all pods of an app node, where the kubelet has 100.",
        probes=("cpu_weights",),
        needs=_CAPPED_KIND_NODES,
    ),
    *_group(
        _series("lease_gap_s", "Time since the kubelet last renewed its node's lease."),
        _series("nodes_not_ready", "Nodes that are not Ready."),
        probes=["nodes"],
    ),
]

_RUNTIME_SERIES = [
    _series(
        "cri_latency_ms",
        "Duration of a call to a node's container runtime.",
        timeout_ms=10_000,
        probes=("cri",),
    ),
    _series(
        "container_status_ms",
        "Time that the runtime of a node took to tell the state of a container that is being "
        "stopped.",
        timeout_ms=10_000,
        is_sparse=True,
        probes=("container_status",),
        needs=_RUNTIME_ON_CONTAINERS,
    ),
    _series(
        "kubelet_list_age_s",
        "Time since the kubelet of a node last began to list its containers.",
        probes=("container_list",),
        needs=(Need.RUNTIME_PROBES, Need.OWN_CLUSTER, Need.CONTAINERS),
    ),
    *_group(
        _series("runtime_cpu_cores", "Cores used by the container runtime of a node."),
        _series("kubelet_cpu_cores", "Cores used by the kubelet of a node."),
        probes=["runtime_cpu"],
        needs=_RUNTIME_ON_CONTAINERS,
    ),
]

_POD_SERIES = [
    *_group(
        _series("pods_not_stopped", "Workload pods of a node that are half a minute late to stop."),
        _series(
            "pods_not_started", "Workload pods of a node that are half a minute late to start."
        ),
        probes=["stuck_pods"],
        needs=_RUNTIME_ON_CONTAINERS,
    ),
    *_group(
        _series("pods_running", "Running workload pods."),
        _series("pods_pending", "Workload pods that are pending."),
        _series("pods_terminating", "Workload pods that are terminating."),
        _series(
            "evictions_total", "Workload pods evicted since the start of the run.", is_counter=True
        ),
        probes=["pods"],
    ),
]

POOL_COUNTS_PROBE = "gossip_counts"
POOL_COUNTS_TIMEOUT_S = 20.0
"""In a large pool, that probe waits this long for an overloaded server before it asks again."""

_GOSSIP_SERIES = [
    *_group(
        _series("members_alive", "Members of the gossip pool that are alive."),
        _series("members_failed", "Members of the gossip pool marked as failed."),
        _series("members_left", "Members that left the gossip pool."),
        _series(
            "gossip_phantoms",
            "Members that a Consul server lists as alive although they are gone; "
            "a lower bound while members of the stand-in are alive.",
        ),
        probes=["gossip", POOL_COUNTS_PROBE],
        needs=[Need.CONSUL],
    ),
    *_group(
        _series("joins_per_s", "Members that joined the gossip pool per second."),
        _series(
            "gossip_false_positives", "Members marked as failed although their process is running."
        ),
        _series("gossip_missing", "Running agents that a Consul server does not see as alive."),
        _series(
            "members_returned",
            "Members that returned after they were marked as failed, since the start of the run.",
            is_counter=True,
        ),
        probes=["gossip"],
        needs=[Need.CONSUL],
    ),
    _series(
        "memberlist_health_score",
        "Health score of memberlist: 0 is healthy, 7 is worst.",
        probes=("gossip_stats",),
        needs=(Need.CONSUL,),
    ),
    _series(
        "serf_queue_intent",
        "Length of Serf's intent queue.",
        probes=("gossip_stats",),
        needs=_CONSUL_ON_CONTAINERS,
    ),
    *_group(
        _series("gossip_fp", "Running members that a random agent sees as failed."),
        _series("gossip_fp_minus", "Running members that a healthy agent sees as failed."),
        probes=["gossip_views"],
        needs=_CONSUL_ON_CONTAINERS,
    ),
    _series(
        "gossip_handoff_dropped",
        "Messages that the agents of a node dropped because their hand-off queue was full, since "
        "their pods started.",
        is_counter=True,
        targets="sum",
        probes=("handoff",),
        needs=(Need.CONSUL, Need.LOG_FILES, Need.CONTAINERS),
    ),
]

_REST_OF_POOL_SERIES = [
    *_group(
        _series(
            "stand_in_members_total",
            "Members that the stand-in for the rest of the pool has announced.",
            is_counter=True,
        ),
        _series("stand_in_members_alive", "Members of the stand-in that have not died yet."),
        probes=["rest_of_pool"],
        needs=[Need.REST_OF_POOL],
    ),
    *_group(
        _series(
            "stand_in_suspects_total",
            "Members that the stand-in has announced as suspected.",
            is_counter=True,
        ),
        _series(
            "stand_in_deaths_total",
            "Members that the stand-in has announced as dead.",
            is_counter=True,
        ),
        _series(
            "stand_in_joins_total",
            "Joins that the stand-in has started at Consul's servers.",
            is_counter=True,
        ),
        _series(
            "stand_in_push_pulls_started_total",
            "Exchanges of whole lists that the stand-in has started with real members.",
            is_counter=True,
        ),
        _series(
            "stand_in_push_pulls_answered_total",
            "Exchanges of whole lists that real members started, and the stand-in answered.",
            is_counter=True,
        ),
        _series(
            "stand_in_passed_on_total",
            "Packets of real members that the stand-in has passed on.",
            is_counter=True,
        ),
        _series(
            "stand_in_unreadable_total",
            "Packets that the stand-in could not read, and dropped.",
            is_counter=True,
        ),
        _series("stand_in_cpu_cores", "CPU cores used by the stand-in."),
        _series("stand_in_memory_bytes", "Peak memory of the stand-in."),
        probes=["rest_of_pool"],
        needs=_STAND_IN_ON_CONTAINERS,
    ),
    _series(
        "gossip_deaths_dropped",
        "Messages about a member's death that Consul's servers, or the agents of a node, dropped "
        "because their hand-off queue was full.",
        is_counter=True,
        targets="sum",
        probes=("dropped_deaths",),
        needs=(Need.REST_OF_POOL,),
    ),
    _series(
        "gossip_agent_phantoms",
        "Members that a random agent lists as alive although they are gone; "
        "a lower bound while members of the stand-in are alive.",
        probes=("agent_phantoms",),
        needs=_STAND_IN_ON_CONTAINERS,
    ),
]

_CONSUL_SERIES = [
    _series(
        "consul_read_ms",
        "Duration of a consistent read from the Consul servers.",
        timeout_ms=10_000,
        probes=("consul_read_ms",),
        needs=(Need.CONSUL,),
    ),
    _series(
        "consul_write_ms",
        "Duration of a write to the Consul servers.",
        timeout_ms=10_000,
        probes=("consul_write_ms",),
        needs=(Need.CONSUL,),
    ),
    _series(
        "agent_read_ms",
        "Duration of a read through a pod's own Consul agent.",
        timeout_ms=10_000,
        probes=("agent_read_ms",),
        needs=(Need.CONSUL,),
    ),
    _series(
        "leader_changes",
        "Elections of a Consul leader since the start of the run, also if the same server won "
        "again.",
        is_counter=True,
        probes=("consul_leader",),
        needs=(Need.CONSUL,),
    ),
    _series(
        "consul_open_queries",
        "Open HTTP connections at the Consul servers: one per blocking query, and a few of other "
        "clients.",
        probes=("consul_queries",),
        needs=_CONSUL_ON_CONTAINERS,
    ),
    *_group(
        _series("consul_cpu_cores", "CPU cores used by a Consul server."),
        _series(
            "consul_throttled_ratio",
            "Share of scheduler periods in which a Consul server's own cap throttled it.",
        ),
        probes=["consul_cpu"],
        needs=_CONSUL_IN_ONE_KIND_CLUSTER,
    ),
    _series(
        "consul_applied_index",
        "Raft index of the latest probe write that a Consul server has applied.",
        needs=_CONSUL_IN_ONE_KIND_CLUSTER,
    ),
]

_VAULT_SERIES = [
    *_group(
        _series(
            "vault_health_code",
            "HTTP status of a Vault instance's health check: "
            "200 is active, 429 standby, 503 sealed.",
            is_request=True,
        ),
        _series("vault_sealed", "1 if a Vault instance is sealed.", targets="max"),
        _series("vault_leader", "1 if a Vault instance is active.", targets="max"),
        probes=["vault"],
        needs=_CONSUL_IN_ONE_CLUSTER,
    ),
    _series(
        "vault_login_ms",
        "Duration of a login to Vault.",
        timeout_ms=10_000,
        probes=("vault_login",),
        needs=_CONSUL_IN_ONE_CLUSTER,
    ),
]

_BALANCER_SERIES = [
    *_group(
        _series(
            "lb_config_age_s",
            "Time since the load balancer last had the same backends as Consul's catalog.",
        ),
        _series(
            "lb_config_differs",
            "Backends that differ between the load balancer and Consul's catalog.",
        ),
        _series("lb_backends_live", "Healthy backends of the load balancer."),
        _series(
            "lb_rerenders",
            "How often the load balancer's configuration was rendered.",
            is_counter=True,
        ),
        probes=["lb"],
        needs=_CONSUL_IN_ONE_CLUSTER,
    ),
    _series(
        "lb_answer_ms",
        "Duration of a page request through the load balancer.",
        timeout_ms=10_000,
        probes=("lb_answer_ms",),
        needs=_CONSUL_IN_ONE_CLUSTER,
    ),
]

_DEPLOY_SERIES = _group(
    _series("deploy_ms", "Duration of a canary deploy until its first answer.", timeout_ms=15_000),
    _series(
        "deploys_failed",
        "Failed canary deploys since the start of the run, by the step at which they failed.",
        is_counter=True,
        targets="sum",
        sources=("deploy_ms",),
    ),
    probes=["deploys"],
    needs=_CONSUL_IN_ONE_CLUSTER,
)

APP_CORES_TARGET = "host"
"""`host_work_ms` has this target for the cores of the app nodes."""
CORE_NODE_CORES_TARGET = "core-node"
"""`host_work_ms` has this target too if the core node has cores of its own."""

_HOST_SERIES = [
    _series(
        "host_idle_ratio",
        "Idle share of this machine's CPU time, in all and on each core that a node is pinned to.",
        probes=("idle_cpu",),
        needs=(Need.OWN_CLUSTER, Need.CONTAINERS),
    ),
    _series(
        "host_stolen_ratio",
        "Share of the nodes' cores that the hypervisor gave to other machines (steal time).",
        probes=("stolen",),
        needs=(Need.CONTAINERS,),
    ),
    _series(
        "host_work_ms",
        "CPU time for a fixed piece of work, on the app nodes' cores and on the core node's own.",
        probes=("speed",),
        needs=_CAPPED_KIND_NODES,
    ),
]

_ALL_SERIES = [
    *_REQUEST_SERIES,
    *_COMPUTED_SERIES,
    *_SHIPPER_TOTALS,
    *_FAILOVER_SERIES,
    *_KAFKA_SERIES,
    *_SHIPPER_SERIES,
    *_NODE_SERIES,
    *_RUNTIME_SERIES,
    *_POD_SERIES,
    *_GOSSIP_SERIES,
    *_REST_OF_POOL_SERIES,
    *_CONSUL_SERIES,
    *_VAULT_SERIES,
    *_BALANCER_SERIES,
    *_DEPLOY_SERIES,
    *_HOST_SERIES,
]

SERIES = {series.name: series for series in _ALL_SERIES}

TIMED_OUT_MS = {series.name: series.timeout_ms for series in _ALL_SERIES if series.timeout_ms}
"""A sample of one of these series counts as this long if its request timed out."""

APP_NODE_SERIES = (
    "cri_latency_ms",
    "log_backlog_bytes",
    "sidecar_cpu_cores",
    "gossip_handoff_dropped",
)
"""The targets of these series are the app nodes."""


def find_series(name: str) -> SeriesDefinition:
    """Return the table's entry for a series.

    Any other series, such as that of a user's probe, gets an entry with the unit in its name.
    """
    if name in SERIES:
        return SERIES[name]
    return _series(name, f"The series {name} of the lab.")


def split_statistic(name: str) -> tuple[str, str | None]:
    """Split the name in a limit, such as `agent_read_ms_p99`, into its series and its statistic.

    The statistic is None if the name ends with none of `STATISTICS`. The limit then applies to
    every sample. A statistic wins over a series of the same name, so `log_backlog_bytes_max` is the
    maximum of `log_backlog_bytes`.
    """
    series, _, statistic = name.rpartition("_")
    if statistic in STATISTICS:
        return series, statistic
    return name, None
