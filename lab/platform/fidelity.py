"""Describes how the lab differs from the real system, for histories and reports."""

from collections.abc import Mapping

from lab.core.formatting import long_duration
from lab.experiments.experiment import Experiment, Shape
from lab.experiments.kubernetes import Kubernetes
from lab.experiments.runtime import CONTAINERD, runtime_for
from lab.experiments.vault import Storage
from lab.faults.effects import Effect

WEIGHT_PER_CORE_V2 = 0.39
"""With cgroup v2, the pods' slice has this weight per core relative to the system slice. Source: kubernetes/kubernetes#139807."""

SCALED_TIMERS = {
    "node-monitor-period": "2 s (5 s)",
    "node-monitor-grace-period": "20 s (40 s in 2019)",
    "node lease": "8 s (40 s)",
    "nodeStatusUpdateFrequency": "4 s (10 s)",
    "not-ready and unreachable toleration": "10 s (300 s)",
    "unhealthy-zone-threshold": "off (55 % of the nodes)",
    "node-eviction-rate": "5 nodes/s (0.1)",
    "terminationGracePeriodSeconds": "5 s (30 s)",
    "consul-template wait": "1 to 3 s (5 to 10 s is usual)",
    "consul-template max_backoff": "5 s (60 s)",
}
"""These timers and rates are set in kind-config.yaml and manifests/. The defaults are in brackets."""

_CONSUL_NOTES = {
    "1.2.2": "a version from before Target's upgrade to 1.2.3",
    "1.2.2-newgossip": "1.2.2 with the gossip libraries of 1.2.3",
    "1.2.3": "what Target moved to after the incident",
    "1.22.3": "newer than the incident",
}
_COMMON_NOTES = (
    "Real programs: Kubernetes 1.34.3 in kind, {runtime}, Kafka 4.3.1, Consul {consul} ({which}), {shipper} shippers, Locust.",
    (
        "Scaled down: 5 app nodes and {pods} pods on one machine; Target had about 2,000 workloads in its largest "
        "development cluster and about 41,000 agents in one gossip pool."
    ),
    (
        "A node is a container with a CPU cap, a multiple of its steady use. Its pods have {pods_weight:g} times the CPU weight of "
        "kubelet and runtime, as on a host with {pods_weight:.0f} cores (cgroup v1) or {cores_v2:.0f} (cgroup v2). The settings "
        "show which timers are shortened."
    ),
    (
        "{vault}; the load balancer is HAProxy, configured by a current consul-template; a canary deploy registers an instance in "
        "Consul, but starts no pod."
    ),
    "Different from Target: {not_theirs}Kubernetes of 2025, one Kafka broker, an outage of minutes instead of hours.",
    "Not published by Target, and so not compared: node counts, CPU figures, Consul latencies, a minute-level timeline.",
)
"""The sources are D. Woods (2019) and J. Engelman (2019)."""

_VAULT_NOTES: Mapping[Storage, str] = {
    "consul": "Vault 1.1.2 stores data and lock in Consul, with default timers (session, lock wait and lock delay 15 s)",
    "raft": "Vault 1.4.3, of 2020, stores its data on three instances with raft, without Consul",
}

_NO_KAFKA_NOTE = "This run has no Kafka, no shipper and no logs, unlike described above."
_DAEMONSET_NOTE = "In this run pods write their lines to stdout, and a DaemonSet ships them from the node's log files."
_LOGGING_DRIVER_NOTE = (
    "In this run pods have no logging sidecar: they write their lines to stdout, and Docker's logging driver fluentd sends them to a "
    "collector on the node, which stands in for fluentd. Its buffer and the socket's are small, so that they fill within seconds."
)
_COMPARED_SHIPPERS_NOTE = (
    "In this run {count} shippers ship the same lines side by side. They share the machine, which lengthens their time to catch up."
)
_UNCAPPED_NOTE = "In this run the nodes have no CPU caps and keep their default weights, unlike described above."
_NO_CONSUL_NOTE = "This run has no Consul, no Vault and no load balancer, unlike described above."
_MANY_AGENTS_NOTE = "In this run each pod has {agents} Consul agents in one container. Each is a member with its own name and port."
_SLOW_GOSSIP_NOTE = (
    "In this run gossip is slowed down: its intervals and time-outs are {times:g} times their defaults (0.2, 1 and 0.5 s), so "
    "that a small machine can "
    "carry a large pool; push/pull keeps its interval of 30 s or more."
)
_LOG_BURST_NOTE = "In this run a synthetic log burst adds {lines:,} lines a second after the outage. It stands for hours of backlog."
_TIME_LAPSE_NOTE = (
    "In this run the pods write the logs of {backlog} while Kafka is paused, and the app nodes have no caps meanwhile. The shippers' "
    "time-outs and pauses between retries see only the pause."
)
_BLOCKING_QUERIES_NOTE = "In this run clients outside the cluster keep {watches} blocking queries for {what} open at the Consul servers."
_CONSUL_CAP_NOTE = (
    "In this run each Consul server has a CPU cap of {multiple:g} times its steady use. The cap and the queries are the lab's choice; "
    "Target did not publish what loaded its servers."
)
_NO_EVICTION_NOTE = "In this run the workload's pods tolerate a lost node without a time limit, so they are never evicted."
_HONEST_REQUESTS_NOTE = (
    "In this run the pods request {share:.0%} of the app nodes' allocatable CPU, which is how full the nodes are under their caps. The "
    "requests are scaled up, because a kind node advertises all cores of the machine, and they include the kubelet's and runtime's use."
)
_EVICTION_FLAGS_NOTE = (
    "In this run the controller manager has {flags}. These rates are not scaled like the timers, and the control plane and the core node "
    "count as nodes of the zone."
)
_FROZEN_KUBELET_NOTE = "In this run a node is lost because its kubelet is frozen and busy processes use up its CPU; its pods keep running."
_STOPPED_NODE_NOTE = (
    "In this run a stopped node loses its network, its kubelet and all its pods, but it does not boot: "
    "its container runtime keeps running, and no unwritten data is lost."
)
_NEIGHBOUR_NOTE = (
    "In this run a second cluster with one control plane and one app node runs on the same machine. It has {pods} pods with the app and "
    "a Consul agent, without sidecars; its agents are in {pool}. Target had more clusters, each on its own machines."
)
_CLUSTER_GROUP_NOTE = (
    "In this run {count} clusters share the machine, with {nodes} app nodes instead of 5. Kafka and the Consul servers of all gossip pools "
    "run on the first cluster's core node. Only the first pool is measured; Vault, the balancer and deploys are not."
)
_POOL_DESCRIPTIONS = {
    "shared": "the gossip pool of the first cluster and ask its Consul servers",
    "own": "their own pool, with one Consul server",
}
_EXISTING_CLUSTER_NOTES = (
    (
        "Your cluster: {nodes} app nodes with their own Kubernetes, runtime, CPU, weights and timers. The experiment's `shape` is "
        "not used. Kubernetes marks a node NotReady after 40 or 50 s by default; the lab's pods leave it {toleration_s} s later, "
        "and others by default after 300 s."
    ),
    "Not your workload: the lab's {pods} pods with {shipper} shippers, one Kafka broker and Consul {consul}, changed by your components.",
    (
        "Probes reach Consul, Vault and Kafka through the API server, so their latencies include the way from where `lab` runs. "
        "Locust runs in pods."
    ),
)


def timers_of(experiment: Experiment) -> dict[str, str]:
    """Return `SCALED_TIMERS` with the values that the experiment changes."""
    wanted, usual = experiment.kubernetes, Kubernetes().eviction_flags
    changed = {name: f"{value:g} (set by the experiment)" for name, value in wanted.eviction_flags.items() if value != usual[name]}
    changed["node-monitor-grace-period"] = f"{experiment.shape.node_grace_period_s:g} s (40 s in 2019)"
    toleration = f"{wanted.toleration_s} s" if wanted.evict_pods else "unlimited"
    changed["not-ready and unreachable toleration"] = f"{toleration} (300 s)"
    return SCALED_TIMERS | changed


def _eviction_notes(experiment: Experiment) -> list[str]:
    """Return a sentence for each setting that changes how nodes are lost and how their pods move."""
    wanted = experiment.kubernetes
    flags = " ".join(f"--{name}={value:g}" for name, value in wanted.eviction_flags.items())
    applies = {
        _FROZEN_KUBELET_NOTE: any(Effect.KUBELETS_FROZEN in fault.effects for fault in experiment.faults),
        _STOPPED_NODE_NOTE: any(fault.fault == "stop-node" for fault in experiment.faults),
        _NO_EVICTION_NOTE: not wanted.evict_pods,
        _HONEST_REQUESTS_NOTE.format(share=1 / experiment.shape.cap_multiple): wanted.cpu_requests == "honest",
        _EVICTION_FLAGS_NOTE.format(flags=flags): wanted.eviction_flags != Kubernetes().eviction_flags,
    }
    return [note for note, is_true in applies.items() if is_true]


def notes_for_existing_cluster(experiment: Experiment, app_nodes: int) -> list[str]:
    """Return the fidelity statement of a run on an existing cluster."""
    workload, consul = experiment.workload, experiment.consul.version
    values = {
        "nodes": app_nodes,
        "pods": workload.pods,
        "shipper": workload.shipper,
        "consul": consul,
        "toleration_s": experiment.kubernetes.toleration_s,
    }
    own = [sentence.format(**values) for sentence in _EXISTING_CLUSTER_NOTES]
    without_shape = experiment.model_copy(update={"shape": Shape()})
    return [*own, *notes_for_kind(without_shape)[len(_COMMON_NOTES) :]]


def notes_for_kind(experiment: Experiment) -> list[str]:
    """Return the fidelity statement of a run on kind, for histories and reports."""
    workload, consul, storage, neighbour = experiment.workload, experiment.consul.version, experiment.vault.storage, experiment.neighbour
    runtime, pods_weight = runtime_for(experiment.shape.runtime, workload.shipper), experiment.shape.pods_weight
    values = {
        "consul": consul,
        "pods": workload.pods,
        "which": _CONSUL_NOTES[consul],
        "shipper": "your own" if workload.deployment.path else workload.shipper,
        "vault": _VAULT_NOTES[storage],
        "runtime": "containerd" if runtime == CONTAINERD else f"{runtime.display_name} on the app nodes",
        "not_theirs": "containerd instead of dockerd, " if runtime == CONTAINERD else "",
        "pods_weight": pods_weight,
        "cores_v2": pods_weight / WEIGHT_PER_CORE_V2,
    }
    common = [sentence.format(**values) for sentence in _COMMON_NOTES]
    shared = [_MANY_AGENTS_NOTE.format(agents=workload.agents_per_pod)] if workload.agents_per_pod > 1 else []
    slow = [_SLOW_GOSSIP_NOTE.format(times=workload.gossip_slowdown)] if workload.gossip_slowdown > 1 else []
    collected = [_LOGGING_DRIVER_NOTE if shipper.service else _DAEMONSET_NOTE for shipper in workload.shippers if shipper.per_node][:1]
    collected += [_COMPARED_SHIPPERS_NOTE.format(count=len(workload.shippers))] if len(workload.shippers) > 1 else []
    absent = {_NO_KAFKA_NOTE: workload.logging, _NO_CONSUL_NOTE: workload.consul_and_vault, _UNCAPPED_NOTE: experiment.shape.capped}
    burst = [_LOG_BURST_NOTE.format(lines=workload.flood_lines_per_s)] if workload.flood_lines_per_s else []
    burst += [_TIME_LAPSE_NOTE.format(backlog=long_duration(workload.backlog_s))] if workload.backlog_s else []
    what = "the workloads' own services" if workload.own_services else "the app's instances"
    watched = [_BLOCKING_QUERIES_NOTE.format(watches=workload.watches, what=what)] if workload.watches else []
    if experiment.shape.capped and experiment.shape.consul_cap_multiple and workload.consul_and_vault:
        watched.append(_CONSUL_CAP_NOTE.format(multiple=experiment.shape.consul_cap_multiple))
    second = [_NEIGHBOUR_NOTE.format(pods=neighbour.pods, pool=_POOL_DESCRIPTIONS[neighbour.pool])] if neighbour.pods else []
    if (layout := experiment.clusters).count > 1:
        second.append(_CLUSTER_GROUP_NOTE.format(count=layout.count, nodes=" + ".join(map(str, layout.app_nodes_per_cluster))))
    missing = [text for text, present in absent.items() if not present]
    return [*common, *shared, *slow, *collected, *burst, *watched, *_eviction_notes(experiment), *second, *missing]
