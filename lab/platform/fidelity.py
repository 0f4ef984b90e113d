"""Writes a run's *fidelity statement*: the notes on how the lab differs from the real system.

The real system is Target's platform at the time of its incident. The statement is stored in the
history and shown in the report. It begins with notes that hold for every run on its kind of
cluster, and goes on with a note for each setting of the experiment that a reader should know of.
"""

from collections.abc import Iterator, Mapping

from lab.core.formatting import long_duration
from lab.experiments.experiment import Experiment
from lab.experiments.kubernetes import Kubernetes
from lab.experiments.model import Shape, Workload
from lab.experiments.runtime import CONTAINERD, runtime_for
from lab.experiments.vault import Storage
from lab.faults.effects import Effect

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
"""These values are set in kind-config.yaml and manifests/. The defaults are in brackets."""

_CONSUL_VERSION_REMARKS = {
    "1.2.2": "a version from before Target's upgrade to 1.2.3",
    "1.2.2-newgossip": "1.2.2 with the gossip libraries of 1.2.3",
    "1.2.3": "what Target moved to after the incident",
    "1.22.3": "newer than the incident",
}
_VAULT_DESCRIPTIONS: Mapping[Storage, str] = {
    "consul": (
        "Vault 1.1.2 stores data and lock in Consul, with default timers "
        "(session, lock wait and lock delay 15 s)"
    ),
    "raft": "Vault 1.4.3, of 2020, stores its data on three instances with raft, without Consul",
}
_POOL_DESCRIPTIONS = {
    "shared": "the gossip pool of the first cluster and ask its Consul servers",
    "own": "their own pool, with one Consul server",
}


def timers_of(experiment: Experiment) -> dict[str, str]:
    """Return `SCALED_TIMERS` with the values that the experiment changes."""
    timers = dict(SCALED_TIMERS)
    kubernetes = experiment.kubernetes

    default_flags = Kubernetes().eviction_flags
    for name, value in kubernetes.eviction_flags.items():
        if value != default_flags[name]:
            timers[name] = f"{value:g} (set by the experiment)"

    grace_period_s = experiment.shape.node_grace_period_s
    timers["node-monitor-grace-period"] = f"{grace_period_s:g} s (40 s in 2019)"
    toleration = f"{kubernetes.toleration_s} s" if kubernetes.evict_pods else "unlimited"
    timers["not-ready and unreachable toleration"] = f"{toleration} (300 s)"
    return timers


def notes_for_kind(experiment: Experiment) -> list[str]:
    """Return the fidelity statement of a run on kind."""
    return [*_general_kind_notes(experiment), *_setting_notes(experiment)]


def notes_for_existing_cluster(experiment: Experiment, app_nodes: int) -> list[str]:
    """Return the fidelity statement of a run on an existing cluster."""
    workload = experiment.workload
    cluster = (
        f"Your cluster: {app_nodes} app nodes with their own Kubernetes, runtime, CPU, weights and "
        "timers. The experiment's `shape` is not used. Kubernetes marks a node NotReady after 40 "
        f"or 50 s by default; the lab's pods leave it {experiment.kubernetes.toleration_s} s "
        "later, and others by default after 300 s."
    )
    pods = (
        f"Not your workload: the lab's {workload.pods} pods with {workload.shipper} shippers, one "
        f"Kafka broker and Consul {experiment.consul.version}, changed by your components."
    )
    probes = (
        "Probes reach Consul, Vault and Kafka through the API server, so their latencies include "
        "the way from where `lab` runs. Locust runs in pods."
    )

    without_shape = experiment.model_copy(update={"shape": Shape()})
    return [cluster, pods, probes, *_setting_notes(without_shape)]


def _general_kind_notes(experiment: Experiment) -> Iterator[str]:
    """Yield the notes of every run on kind. Sources: D. Woods (2019) and J. Engelman (2019)."""
    workload = experiment.workload
    consul = experiment.consul.version
    shipper = "your own" if workload.deployment.path else workload.shipper
    pods_weight = experiment.shape.pods_weight

    node_runtime = runtime_for(experiment.shape.runtime, workload.shipper)
    if node_runtime == CONTAINERD:
        runtime = "containerd"
        differences = "containerd instead of dockerd, Kubernetes of 2025"
    else:
        runtime = f"{node_runtime.display_name} on the app nodes"
        differences = "Kubernetes of 2025"

    yield (
        f"Real programs: Kubernetes 1.34.3 in kind, {runtime}, Kafka 4.3.1, Consul {consul} "
        f"({_CONSUL_VERSION_REMARKS[consul]}), {shipper} shippers, Locust."
    )
    yield (
        f"Scaled down: 5 app nodes and {workload.pods} pods on one machine; Target had about 2,000 "
        "workloads in its largest development cluster and about 41,000 agents in one gossip pool."
    )
    yield (
        "A node is a container with a CPU cap, a multiple of its steady use. Its pods have "
        f"{pods_weight:g} times the CPU weight of kubelet and runtime, so these keep far less "
        "CPU than on a real host. The settings show which timers are shortened."
    )
    yield (
        f"{_VAULT_DESCRIPTIONS[experiment.vault.storage]}; the load balancer is HAProxy, "
        "configured by a current consul-template; a canary deploy registers an instance in "
        "Consul, but starts no pod."
    )
    yield (
        f"Different from Target: {differences}, one Kafka broker, an outage of minutes instead of "
        "hours."
    )
    yield (
        "Not published by Target, and so not compared: node counts, CPU figures, Consul "
        "latencies, a minute-level timeline."
    )


def _setting_notes(experiment: Experiment) -> Iterator[str]:
    yield from _gossip_notes(experiment.workload)
    yield from _log_notes(experiment.workload)
    yield from _consul_load_notes(experiment)
    yield from _eviction_notes(experiment)
    yield from _further_cluster_notes(experiment)
    yield from _omission_notes(experiment)


def _gossip_notes(workload: Workload) -> Iterator[str]:
    if workload.agents_per_pod > 1:
        yield (
            f"In this run each pod has {workload.agents_per_pod} Consul agents in one container. "
            "Each is a member with its own name and port."
        )
    if workload.gossip_slowdown > 1:
        yield (
            "In this run gossip is slowed down: its intervals and time-outs are "
            f"{workload.gossip_slowdown:g} times their defaults (0.2, 1 and 0.5 s), so that a "
            "small machine can carry a large pool; push/pull keeps its interval of 30 s or more."
        )


def _log_notes(workload: Workload) -> Iterator[str]:
    node_shippers = [shipper for shipper in workload.shippers if shipper.per_node]
    if node_shippers and node_shippers[0].service:
        yield (
            "In this run pods have no logging sidecar: they write their lines to stdout, and "
            "Docker's logging driver fluentd sends them to a collector on the node, which stands "
            "in for fluentd. Its buffer and the socket's are small, so that they fill within "
            "seconds."
        )
    elif node_shippers:
        yield (
            "In this run pods write their lines to stdout, and a DaemonSet ships them from the "
            "node's log files."
        )

    if len(workload.shippers) > 1:
        yield (
            f"In this run {len(workload.shippers)} shippers ship the same lines side by side. They "
            "share the machine, which lengthens their time to catch up."
        )
    if workload.flood_lines_per_s:
        yield (
            f"In this run a synthetic log burst adds {workload.flood_lines_per_s:,} lines a second "
            "after the outage. It stands for hours of backlog."
        )
    if workload.backlog_s:
        yield (
            f"In this run the pods write the logs of {long_duration(workload.backlog_s)} while "
            "Kafka is paused, and the app nodes have no caps meanwhile. The shippers' time-outs "
            "and pauses between retries see only the pause."
        )
    if workload.backlog_s and workload.backlog_nodes_share < 1:
        yield (
            f"In this run only {100 * workload.backlog_nodes_share:g} % of the app nodes get those "
            "logs. In the incident, every pod had a backlog."
        )


def _consul_load_notes(experiment: Experiment) -> Iterator[str]:
    workload = experiment.workload
    if workload.watches:
        watched = "the workloads' own services" if workload.own_services else "the app's instances"
        yield (
            f"In this run clients outside the cluster keep {workload.watches} blocking queries for "
            f"{watched} open at the Consul servers."
        )

    if members := experiment.rest_of_pool.members:
        yield (
            "In this run a stand-in plays the rest of Target's gossip pool. While replacements of "
            f"evicted pods wait to start, up to {members:,} short-lived members come and go. That "
            "number is an input; only the real agents keep stale members alive."
        )

    shape = experiment.shape
    if shape.capped and shape.consul_cap_multiple and workload.consul_and_vault:
        yield (
            f"In this run each Consul server has a CPU cap of {shape.consul_cap_multiple:g} times "
            "its steady use. The cap is the lab's choice; Target did not publish how much CPU "
            "its servers had."
        )


def _eviction_notes(experiment: Experiment) -> Iterator[str]:
    """Yield a note for each setting that changes how nodes are lost and how their pods move."""
    if any(Effect.KUBELETS_FROZEN in fault.effects for fault in experiment.faults):
        yield (
            "In this run a node is lost because its kubelet is frozen and busy processes use up "
            "its CPU; its pods keep running."
        )
    if any(fault.fault == "stop-node" for fault in experiment.faults):
        yield (
            "In this run a stopped node loses its network, its kubelet and all its pods, but it "
            "does not boot: its container runtime keeps running, and no unwritten data is lost."
        )

    kubernetes = experiment.kubernetes
    if not kubernetes.evict_pods:
        yield (
            "In this run the workload's pods tolerate a lost node without a time limit, so they "
            "are never evicted."
        )
    if kubernetes.cpu_requests == "honest":
        share = 1 / experiment.shape.cap_multiple
        yield (
            f"In this run the pods request {share:.0%} of the app nodes' allocatable CPU, which is "
            "how full the nodes are under their caps. The requests are scaled up, because a kind "
            "node advertises all cores of the machine, and they include the kubelet's and "
            "runtime's use."
        )
    if kubernetes.eviction_flags != Kubernetes().eviction_flags:
        flags = " ".join(f"--{name}={value:g}" for name, value in kubernetes.eviction_flags.items())
        yield (
            f"In this run the controller manager has {flags}. These rates are not scaled like the "
            "timers, and the control plane and the core node count as nodes of the zone."
        )


def _further_cluster_notes(experiment: Experiment) -> Iterator[str]:
    neighbour = experiment.neighbour
    if neighbour.pods:
        yield (
            "In this run a second cluster with one control plane and one app node runs on the same "
            f"machine. It has {neighbour.pods} pods with the app and a Consul agent, without "
            f"sidecars; its agents are in {_POOL_DESCRIPTIONS[neighbour.pool]}. Target had more "
            "clusters, each on its own machines."
        )

    clusters = experiment.clusters
    if clusters.count > 1:
        app_nodes = " + ".join(map(str, clusters.app_nodes_per_cluster))
        yield (
            f"In this run {clusters.count} clusters share the machine, with {app_nodes} app nodes "
            "instead of 5. Kafka and the Consul servers of all gossip pools run on the first "
            "cluster's core node. Only the first pool is measured; Vault, the balancer and deploys "
            "are not."
        )


def _omission_notes(experiment: Experiment) -> Iterator[str]:
    """Yield a note for each part of the general notes that this run goes without."""
    if not experiment.workload.logging:
        yield "This run has no Kafka, no shipper and no logs, unlike described above."
    if not experiment.workload.consul_and_vault:
        yield "This run has no Consul, no Vault and no load balancer, unlike described above."
    if not experiment.shape.capped:
        yield (
            "In this run the nodes have no CPU caps and keep their default weights, unlike "
            "described above."
        )
