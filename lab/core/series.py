"""Describes what the lab measures, by series name. An experiment can set a limit on any series."""

from collections.abc import Mapping

STATISTICS = {"p50": 0.5, "p90": 0.9, "p95": 0.95, "p99": 0.99, "p99.9": 0.999, "max": 1.0, "mean": None}
"""A limit can append one of these statistics to a series name. Each maps to its quantile, or to None for the mean."""

SERIES_HELP = {
    "kafka_answer_ms": "Duration of a metadata request to the Kafka broker.",
    "kafka_end_offset": "End offset of the log topic.",
    "kafka_throttle_s": "Delay that Kafka's quota imposes on a producer; the samples take the client ids in turn. Only with kafka.quota.",
    "shipped_lines_per_s": "Log lines per second that reached the broker.",
    "log_backlog_bytes": "Log bytes on a node that have not reached the broker yet.",
    "log_backlog_bytes_max": "The largest log backlog of a single pod.",
    "sidecar_cpu_cores": "CPU cores used by the logging sidecars of a node.",
    "log_written_lines": "Log lines that the pods have written since the start of the run.",
    "shipper_undelivered_lines": "Lines of running pods that are not in a shipper's topic, whether they are waiting or lost.",
    "shipper_cpu_cores": "CPU cores used by all containers of a shipper.",
    "shipper_memory_bytes": "Anonymous memory of a shipper's largest container.",
    "shipper_disk_bytes": "Size of the largest state folder of a shipper's containers.",
    "shipper_restarts_total": "Restarts of a shipper's containers.",
    "shipper_oom_kills_total": "Containers of a shipper that were killed for exceeding their memory limit.",
    "nodes_memory_pressure": "Nodes with the condition MemoryPressure.",
    "nodes_disk_pressure": "Nodes with the condition DiskPressure.",
    "node_cpu_cores": "CPU cores used by a node.",
    "system_services_cpu_cores": "CPU cores used by a node's kubelet and container runtime; on kind, by all but its pods.",
    "node_throttled_ratio": "Share of scheduler periods in which a node was CPU-throttled.",
    "pods_cpu_weight": "CPU weight of all pods of an app node, where the kubelet has 100; only on capped kind nodes.",
    "lease_gap_s": "Time since the kubelet last renewed its node's lease.",
    "cri_latency_ms": "Duration of a call to a node's container runtime.",
    "container_status_ms": "Time that the runtime of a node took to tell the state of a container that is being stopped.",
    "kubelet_list_age_s": "Time since the kubelet of a node last began to list its containers.",
    "runtime_cpu_cores": "Cores used by the container runtime of a node.",
    "kubelet_cpu_cores": "Cores used by the kubelet of a node.",
    "pods_not_stopped": "Workload pods of a node that are half a minute late to stop.",
    "pods_not_started": "Workload pods of a node that are half a minute late to start.",
    "nodes_not_ready": "Nodes that are not Ready.",
    "pods_running": "Running workload pods.",
    "pods_pending": "Workload pods that are pending.",
    "pods_terminating": "Workload pods that are terminating.",
    "evictions_total": "Workload pods evicted since the start of the run.",
    "members_alive": "Members of the gossip pool that are alive.",
    "members_failed": "Members of the gossip pool marked as failed.",
    "members_left": "Members that left the gossip pool.",
    "joins_per_s": "Members that joined the gossip pool per second.",
    "gossip_false_positives": "Members marked as failed although their process is running.",
    "gossip_missing": "Running agents that a Consul server does not see as alive.",
    "serf_queue_intent": "Length of Serf's intent queue.",
    "memberlist_health_score": "Health score of memberlist: 0 is healthy, 7 is worst.",
    "consul_read_ms": "Duration of a consistent read from the Consul servers.",
    "consul_write_ms": "Duration of a write to the Consul servers.",
    "agent_read_ms": "Duration of a read through a pod's own Consul agent.",
    "consul_open_queries": "Open HTTP connections at the Consul servers: one per blocking query, and a few of other clients.",
    "consul_cpu_cores": "CPU cores used by a Consul server; only on kind.",
    "consul_throttled_ratio": "Share of scheduler periods in which a Consul server's own cap throttled it; only on kind.",
    "consul_applied_index": "Raft index of the latest probe write that a Consul server has applied; only on kind.",
    "leader_changes": "Changes of the Consul leader since the start of the run.",
    "members_returned": "Members that returned after they were marked as failed, since the start of the run.",
    "gossip_phantoms": "Members marked as alive although their process has ended.",
    "gossip_fp": "Running members that a random agent sees as failed.",
    "gossip_fp_minus": "Running members that a healthy agent sees as failed.",
    "gossip_handoff_dropped": "Messages that the agents of a node dropped because their hand-off queue was full, since their pods started.",
    "vault_health_code": "HTTP status of a Vault instance's health check: 200 is active, 429 standby, 503 sealed.",
    "vault_sealed": "1 if a Vault instance is sealed.",
    "vault_leader": "1 if a Vault instance is active.",
    "vault_login_ms": "Duration of a login to Vault.",
    "lb_config_age_s": "Time since the load balancer last had the same backends as Consul's catalog.",
    "lb_config_differs": "Backends that differ between the load balancer and Consul's catalog.",
    "lb_backends_live": "Healthy backends of the load balancer.",
    "lb_rerenders": "How often the load balancer's configuration was rendered.",
    "lb_answer_ms": "Duration of a page request through the load balancer.",
    "deploy_ms": "Duration of a canary deploy until its first answer.",
    "deploys_failed": "Failed canary deploys since the start of the run.",
    "host_idle_ratio": "Idle share of this machine's CPU time, in all and on each core that a node is pinned to; only on kind.",
    "host_stolen_ratio": "Share of this machine's CPU time that the hypervisor gave to other machines (steal time).",
    "host_work_ms": "CPU time that this machine needs for a fixed piece of work; only on kind with caps.",
}
"""This describes each series in the history. A name ends with its unit."""

REQUEST_SERIES_HELP = {
    "request_latency_ms": "Duration of the users' requests; one that failed or got no answer counts with the time-out, 10 s.",
    "requests_failed_ratio": "Share of the users' requests that failed.",
}
"""This describes the series that are computed from the users' requests, which are stored in their own file."""

CONSUL_P99_SERIES = "consul_p99_ms"
COMPUTED_SERIES_HELP = {
    CONSUL_P99_SERIES: "Consul's p99 as in the summary: of the last 20 s, through the agents or at the servers, whichever is higher.",
}
"""These series are computed from others, for limits."""

SHIPPER_TOTALS_HELP = {
    "shipper_lost_lines": "Lines that a shipper dropped, or that were deleted with their pod.",
    "shipper_duplicate_lines": "Lines that a shipper delivered again.",
    "shipper_catch_up_s": "Time from Kafka's return until a shipper's backlog had arrived.",
}
"""These have one value per shipper and run instead of samples. A limit applies to the worst shipper."""

SHIPPER_SERIES = frozenset(name for name in SERIES_HELP if name.startswith(("shipper_", "log_written")) or name.endswith("_pressure"))
"""These series exist if shippers are measured from outside, which the lab's own logger only is when a limit asks for it."""

KAFKA_SERIES = frozenset(
    {"kafka_answer_ms", "kafka_end_offset", "shipped_lines_per_s", "log_backlog_bytes", "log_backlog_bytes_max", "sidecar_cpu_cores"}
)
"""An experiment without Kafka lacks these series."""

THROTTLE_SERIES = "kafka_throttle_s"
"""Only an experiment with a quota has this series."""

RUNTIME_SERIES = frozenset(
    {"container_status_ms", "kubelet_list_age_s", "runtime_cpu_cores", "kubelet_cpu_cores", "pods_not_stopped", "pods_not_started"}
)
"""These series are only measured with another container runtime or with log collectors, to keep the load on the nodes low."""

LOG_FILE_SERIES = frozenset({"gossip_handoff_dropped"})
"""These series are read from the containers' log files on the nodes."""

NOT_SIMULATED = frozenset(
    {"system_services_cpu_cores", "host_idle_ratio", "host_stolen_ratio", "gossip_fp", "gossip_fp_minus", "serf_queue_intent"}
    | {"consul_cpu_cores", "consul_throttled_ratio", "consul_applied_index", THROTTLE_SERIES}
    | {"consul_open_queries", "pods_cpu_weight", "host_work_ms"}
    | RUNTIME_SERIES
    | LOG_FILE_SERIES
    | SHIPPER_SERIES
    | set(SHIPPER_TOTALS_HELP)
)
"""A simulated run lacks these series."""

TIMED_OUT_MS = {
    "kafka_answer_ms": 1_800,
    "deploy_ms": 15_000,
    **dict.fromkeys(("consul_read_ms", "consul_write_ms", "agent_read_ms", "cri_latency_ms", "container_status_ms"), 10_000),
    **dict.fromkeys(("vault_login_ms", "lb_answer_ms", "request_latency_ms"), 10_000),
}
"""A sample without a response counts as its probe's time-out, because it took at least that long."""

UNITS_BY_SUFFIX: Mapping[str, tuple[str, Mapping[str, float]]] = {
    "_ratio": ("share", {"%": 0.01}),
    "_per_s": ("", {}),
    "_ms": ("answer ms", {"ms": 1, "s": 1_000, "min": 60_000}),
    "_s": ("s", {"ms": 0.001, "s": 1, "min": 60}),
    "_bytes": ("B", {"kB": 1e3, "MB": 1e6, "GB": 1e9}),
}
"""This maps the suffix of a series name to its display unit, and to the units that a limit may use with their factors. The first match
wins.
"""


def split_statistic(name: str) -> tuple[str, str | None]:
    """Split a name such as `agent_read_ms_p99` into its series and one of `STATISTICS`. Without one, a limit applies to every sample."""
    series, _, statistic = name.rpartition("_")
    return (series, statistic) if name not in SERIES_HELP and statistic in STATISTICS else (name, None)


def unit_of(series: str) -> tuple[str, Mapping[str, float]]:
    """Return the entry of `UNITS_BY_SUFFIX` for this series."""
    return next((unit for ending, unit in UNITS_BY_SUFFIX.items() if series.removesuffix("_max").endswith(ending)), ("", {}))
