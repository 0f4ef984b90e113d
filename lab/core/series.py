"""Lists every series that the lab measures or computes. Limits, checks, reports, exports and the reference read this table."""

from collections.abc import Sequence
from dataclasses import replace

from lab.core.series_types import Need, Series, Unit

STATISTICS = {"p50": 0.5, "p90": 0.9, "p95": 0.95, "p99": 0.99, "p99.9": 0.999, "max": 1.0, "mean": None}
"""A limit can append one of these statistics to a series name. Each maps to its quantile, or to None for the mean."""


def _group(probes: Sequence[str], needs: Sequence[Need], *series: Series) -> list[Series]:
    """Return these series with the probes and the needs that they share."""
    return [replace(one, probes=tuple(probes), needs=tuple(needs)) for one in series]


_TABLE = (
    *_group(
        [],
        [],
        Series(
            "request_latency_ms",
            Unit.MS,
            "Duration of the users' requests; one that failed or got no answer counts with the time-out, 10 s.",
            timeout_ms=10_000,
            origin="requests",
        ),
        Series("requests_failed_ratio", Unit.SHARE, "Share of the users' requests that failed.", origin="requests"),
        Series(
            "requests_failed",
            Unit.COUNT,
            "Users' requests that failed or got no answer.",
            origin="requests",
            is_counter=True,
            sources=("requests_failed_ratio",),
        ),
        Series(
            "nodes_lost",
            Unit.COUNT,
            "Nodes that became NotReady, other than through a fault that takes them away.",
            origin="computed",
            is_counter=True,
            sources=("nodes_not_ready",),
        ),
    ),
    *_group(
        [],
        [Need.CONSUL],
        Series(
            "consul_p99_ms",
            Unit.MS,
            "Consul's p99 of the last 20 s, through the agents or at the servers, whichever is higher; a failed read counts as 10 s.",
            origin="computed",
            timeout_ms=10_000,
            sources=("agent_read_ms", "consul_read_ms"),
        ),
    ),
    *_group(
        [],
        [Need.LOGGING],
        Series(
            "pod_log_backlog_bytes",
            Unit.BYTES,
            "The largest log backlog of a single pod.",
            origin="computed",
            sources=("log_backlog_bytes_max",),
        ),
    ),
    *_group(
        [],
        [Need.CONSUL, Need.ONE_CLUSTER],
        Series(
            "vault_outage_s",
            Unit.S,
            "Time in which Vault had no active instance or its logins failed, in periods that are long enough to fire link 7.",
            origin="computed",
            is_counter=True,
            sources=("vault_health_code", "vault_login_ms"),
        ),
    ),
    *_group(
        [],
        [Need.SHIPPERS, Need.CONTAINERS],
        Series("shipper_lost_lines", Unit.LINES, "Lines that a shipper dropped, or that were deleted with their pod.", origin="total"),
        Series("shipper_duplicate_lines", Unit.LINES, "Lines that a shipper delivered again.", origin="total"),
        Series("shipper_catch_up_s", Unit.S, "Time from Kafka's return until a shipper's backlog had arrived.", origin="total"),
    ),
    *_group(
        [],
        [Need.POD_KILLS],
        Series("pod_replacement_s", Unit.S, "Time from the kill of a pod until its replacement was Ready.", origin="failover"),
    ),
    *_group(
        [],
        [Need.NODE_STOPS],
        Series("node_detection_s", Unit.S, "Time from the stop of nodes until they were NotReady.", origin="failover"),
        Series("pod_move_s", Unit.S, "Time from the stop of a pod's node until its replacement was Ready elsewhere.", origin="failover"),
        Series("node_return_s", Unit.S, "Time from the restart of stopped nodes until they were Ready.", origin="failover"),
    ),
    *_group(
        [],
        [Need.LEADER_KILLS],
        Series("consul_leaderless_s", Unit.S, "Time from the kill of Consul's leader until a leader answered.", origin="failover"),
    ),
    *_group(
        ["kafka"],
        [Need.LOGGING],
        Series("kafka_answer_ms", Unit.MS, "Duration of a metadata request to the Kafka broker.", timeout_ms=1_800),
        Series("kafka_end_offset", Unit.COUNT, "End offset of the log topic.", is_counter=True, is_request=True),
        Series("shipped_lines_per_s", Unit.PER_S, "Log lines per second that reached the broker.", is_request=True),
    ),
    *_group(
        ["quota"],
        [Need.QUOTA, Need.CONTAINERS],
        Series("kafka_throttle_s", Unit.S, "Delay that Kafka's quota imposes on a producer; the samples take the client ids in turn."),
    ),
    *_group(
        ["tallies", "backlog"],
        [Need.LOGGING],
        Series("log_backlog_bytes", Unit.BYTES, "Log bytes on a node that have not reached the broker yet.", targets="sum"),
        Series("log_backlog_bytes_max", Unit.BYTES, "The largest log backlog of a single pod."),
        Series("sidecar_cpu_cores", Unit.CORES, "CPU cores used by the logging sidecars of a node."),
    ),
    *_group(
        ["backlog"],
        [Need.SHIPPERS, Need.CONTAINERS],
        Series("log_written_lines", Unit.LINES, "Log lines that the pods have written since the start of the run.", is_counter=True),
        Series(
            "shipper_undelivered_lines",
            Unit.LINES,
            "Lines of running pods that are not in a shipper's topic, whether they are waiting or lost.",
        ),
    ),
    *_group(
        ["shippers"],
        [Need.SHIPPERS, Need.CONTAINERS],
        Series("shipper_cpu_cores", Unit.CORES, "CPU cores used by all containers of a shipper."),
        Series("shipper_memory_bytes", Unit.BYTES, "Anonymous memory of a shipper's largest container."),
        Series("shipper_disk_bytes", Unit.BYTES, "Size of the largest state folder of a shipper's containers."),
        Series("shipper_restarts_total", Unit.COUNT, "Restarts of a shipper's containers.", is_counter=True),
        Series(
            "shipper_oom_kills_total",
            Unit.COUNT,
            "Containers of a shipper that were killed for exceeding their memory limit.",
            is_counter=True,
        ),
    ),
    *_group(
        ["pressure"],
        [Need.SHIPPERS, Need.CONTAINERS],
        Series("nodes_memory_pressure", Unit.COUNT, "Nodes with the condition MemoryPressure."),
        Series("nodes_disk_pressure", Unit.COUNT, "Nodes with the condition DiskPressure."),
    ),
    *_group(
        ["node_cpu"],
        [],
        Series("node_cpu_cores", Unit.CORES, "CPU cores used by a node."),
        Series("node_throttled_ratio", Unit.SHARE, "Share of scheduler periods in which a node was CPU-throttled."),
    ),
    *_group(
        ["node_cpu"],
        [Need.CONTAINERS],
        Series(
            "system_services_cpu_cores",
            Unit.CORES,
            "CPU cores used by a node's kubelet and container runtime; on kind, by all but its pods.",
        ),
    ),
    *_group(
        ["core_wait"],
        [Need.CAPS, Need.OWN_CLUSTER, Need.CONTAINERS],
        Series("node_core_wait_ratio", Unit.SHARE, "Share of the time in which an app node waited for a core within its cap; needs PSI."),
    ),
    *_group(
        ["cpu_weights"],
        [Need.CAPS, Need.OWN_CLUSTER, Need.CONTAINERS],
        Series("pods_cpu_weight", Unit.COUNT, "CPU weight of all pods of an app node, where the kubelet has 100."),
    ),
    *_group(
        ["nodes"],
        [],
        Series("lease_gap_s", Unit.S, "Time since the kubelet last renewed its node's lease."),
        Series("nodes_not_ready", Unit.COUNT, "Nodes that are not Ready."),
    ),
    *_group(["cri"], [], Series("cri_latency_ms", Unit.MS, "Duration of a call to a node's container runtime.", timeout_ms=10_000)),
    *_group(
        ["container_status"],
        [Need.RUNTIME_PROBES, Need.CONTAINERS],
        Series(
            "container_status_ms",
            Unit.MS,
            "Time that the runtime of a node took to tell the state of a container that is being stopped.",
            timeout_ms=10_000,
            is_sparse=True,
        ),
    ),
    *_group(
        ["container_list"],
        [Need.RUNTIME_PROBES, Need.OWN_CLUSTER, Need.CONTAINERS],
        Series("kubelet_list_age_s", Unit.S, "Time since the kubelet of a node last began to list its containers."),
    ),
    *_group(
        ["runtime_cpu"],
        [Need.RUNTIME_PROBES, Need.CONTAINERS],
        Series("runtime_cpu_cores", Unit.CORES, "Cores used by the container runtime of a node."),
        Series("kubelet_cpu_cores", Unit.CORES, "Cores used by the kubelet of a node."),
    ),
    *_group(
        ["stuck_pods"],
        [Need.RUNTIME_PROBES, Need.CONTAINERS],
        Series("pods_not_stopped", Unit.COUNT, "Workload pods of a node that are half a minute late to stop."),
        Series("pods_not_started", Unit.COUNT, "Workload pods of a node that are half a minute late to start."),
    ),
    *_group(
        ["pods"],
        [],
        Series("pods_running", Unit.COUNT, "Running workload pods."),
        Series("pods_pending", Unit.COUNT, "Workload pods that are pending."),
        Series("pods_terminating", Unit.COUNT, "Workload pods that are terminating."),
        Series("evictions_total", Unit.COUNT, "Workload pods evicted since the start of the run.", is_counter=True),
    ),
    *_group(
        ["gossip"],
        [Need.CONSUL],
        Series("members_alive", Unit.COUNT, "Members of the gossip pool that are alive."),
        Series("members_failed", Unit.COUNT, "Members of the gossip pool marked as failed."),
        Series("members_left", Unit.COUNT, "Members that left the gossip pool."),
        Series("joins_per_s", Unit.PER_S, "Members that joined the gossip pool per second."),
        Series("gossip_false_positives", Unit.COUNT, "Members marked as failed although their process is running."),
        Series("gossip_missing", Unit.COUNT, "Running agents that a Consul server does not see as alive."),
        Series(
            "members_returned",
            Unit.COUNT,
            "Members that returned after they were marked as failed, since the start of the run.",
            is_counter=True,
        ),
        Series("gossip_phantoms", Unit.COUNT, "Members marked as alive although their process has ended."),
    ),
    *_group(
        ["gossip_stats"],
        [Need.CONSUL],
        Series("memberlist_health_score", Unit.COUNT, "Health score of memberlist: 0 is healthy, 7 is worst."),
    ),
    *_group(["gossip_stats"], [Need.CONSUL, Need.CONTAINERS], Series("serf_queue_intent", Unit.COUNT, "Length of Serf's intent queue.")),
    *_group(
        ["gossip_views"],
        [Need.CONSUL, Need.CONTAINERS],
        Series("gossip_fp", Unit.COUNT, "Running members that a random agent sees as failed."),
        Series("gossip_fp_minus", Unit.COUNT, "Running members that a healthy agent sees as failed."),
    ),
    *_group(
        ["handoff"],
        [Need.CONSUL, Need.LOG_FILES, Need.CONTAINERS],
        Series(
            "gossip_handoff_dropped",
            Unit.COUNT,
            "Messages that the agents of a node dropped because their hand-off queue was full, since their pods started.",
            is_counter=True,
            targets="sum",
        ),
    ),
    *_group(
        ["consul_read_ms"],
        [Need.CONSUL],
        Series("consul_read_ms", Unit.MS, "Duration of a consistent read from the Consul servers.", timeout_ms=10_000),
    ),
    *_group(
        ["consul_write_ms"],
        [Need.CONSUL],
        Series("consul_write_ms", Unit.MS, "Duration of a write to the Consul servers.", timeout_ms=10_000),
    ),
    *_group(
        ["agent_read_ms"],
        [Need.CONSUL],
        Series("agent_read_ms", Unit.MS, "Duration of a read through a pod's own Consul agent.", timeout_ms=10_000),
    ),
    *_group(
        ["consul_leader"],
        [Need.CONSUL],
        Series(
            "leader_changes",
            Unit.COUNT,
            "Elections of a Consul leader since the start of the run, also if the same server won again.",
            is_counter=True,
        ),
    ),
    *_group(
        ["consul_queries"],
        [Need.CONSUL, Need.CONTAINERS],
        Series(
            "consul_open_queries",
            Unit.COUNT,
            "Open HTTP connections at the Consul servers: one per blocking query, and a few of other clients.",
        ),
    ),
    *_group(
        ["consul_cpu"],
        [Need.CONSUL, Need.ONE_CLUSTER, Need.OWN_CLUSTER, Need.CONTAINERS],
        Series("consul_cpu_cores", Unit.CORES, "CPU cores used by a Consul server."),
        Series("consul_throttled_ratio", Unit.SHARE, "Share of scheduler periods in which a Consul server's own cap throttled it."),
    ),
    *_group(
        [],
        [Need.CONSUL, Need.ONE_CLUSTER, Need.OWN_CLUSTER, Need.CONTAINERS],
        Series("consul_applied_index", Unit.COUNT, "Raft index of the latest probe write that a Consul server has applied."),
    ),
    *_group(
        ["vault"],
        [Need.CONSUL, Need.ONE_CLUSTER],
        Series(
            "vault_health_code",
            Unit.COUNT,
            "HTTP status of a Vault instance's health check: 200 is active, 429 standby, 503 sealed.",
            is_request=True,
        ),
        Series("vault_sealed", Unit.COUNT, "1 if a Vault instance is sealed.", targets="max"),
        Series("vault_leader", Unit.COUNT, "1 if a Vault instance is active.", targets="max"),
    ),
    *_group(
        ["vault_login"],
        [Need.CONSUL, Need.ONE_CLUSTER],
        Series("vault_login_ms", Unit.MS, "Duration of a login to Vault.", timeout_ms=10_000),
    ),
    *_group(
        ["lb"],
        [Need.CONSUL, Need.ONE_CLUSTER],
        Series("lb_config_age_s", Unit.S, "Time since the load balancer last had the same backends as Consul's catalog."),
        Series("lb_config_differs", Unit.COUNT, "Backends that differ between the load balancer and Consul's catalog."),
        Series("lb_backends_live", Unit.COUNT, "Healthy backends of the load balancer."),
        Series("lb_rerenders", Unit.COUNT, "How often the load balancer's configuration was rendered.", is_counter=True),
    ),
    *_group(
        ["lb_answer_ms"],
        [Need.CONSUL, Need.ONE_CLUSTER],
        Series("lb_answer_ms", Unit.MS, "Duration of a page request through the load balancer.", timeout_ms=10_000),
    ),
    *_group(
        ["deploys"],
        [Need.CONSUL, Need.ONE_CLUSTER],
        Series("deploy_ms", Unit.MS, "Duration of a canary deploy until its first answer.", timeout_ms=15_000),
        Series(
            "deploys_failed",
            Unit.COUNT,
            "Failed canary deploys since the start of the run, by the step at which they failed.",
            is_counter=True,
            targets="sum",
            sources=("deploy_ms",),
        ),
    ),
    *_group(
        ["idle_cpu"],
        [Need.OWN_CLUSTER, Need.CONTAINERS],
        Series("host_idle_ratio", Unit.SHARE, "Idle share of this machine's CPU time, in all and on each core that a node is pinned to."),
    ),
    *_group(
        ["stolen"],
        [Need.CONTAINERS],
        Series(
            "host_stolen_ratio", Unit.SHARE, "Share of this machine's CPU time that the hypervisor gave to other machines (steal time)."
        ),
    ),
    *_group(
        ["speed"],
        [Need.CAPS, Need.OWN_CLUSTER, Need.CONTAINERS],
        Series("host_work_ms", Unit.MS, "CPU time that this machine needs for a fixed piece of work."),
    ),
)
SERIES = {series.name: series for series in _TABLE}
TIMED_OUT_MS = {series.name: series.timeout_ms for series in _TABLE if series.timeout_ms}
APP_NODE_SERIES = ("cri_latency_ms", "log_backlog_bytes", "sidecar_cpu_cores", "gossip_handoff_dropped")
"""The targets of these series are the app nodes."""
_UNITS_BY_SUFFIX = {"_ms": Unit.MS, "_bytes": Unit.BYTES, "_per_s": Unit.PER_S, "_s": Unit.S, "_cores": Unit.CORES, "_ratio": Unit.SHARE}
"""The first match wins."""


def find_series(name: str) -> Series:
    """Return the entry of a series. One that is not in the table, such as that of a user's probe, gets the unit that its name ends with."""
    if name in SERIES:
        return SERIES[name]
    unit = next((unit for suffix, unit in _UNITS_BY_SUFFIX.items() if name.endswith(suffix)), Unit.COUNT)
    return Series(name, unit, f"The series {name} of the lab.")


def split_statistic(name: str) -> tuple[str, str | None]:
    """Split a name such as `agent_read_ms_p99` into its series and one of `STATISTICS`. Without one, a limit applies to every sample.

    A statistic wins over a series of the same name, so `log_backlog_bytes_max` is the maximum of `log_backlog_bytes`.
    """
    series, _, statistic = name.rpartition("_")
    return (series, statistic) if statistic in STATISTICS else (name, None)
