"""Lists all probes and watches of a run. To add one, write its file and add a line here."""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from lab.adapters import balancer
from lab.adapters.consul import Consul
from lab.adapters.kafka import Broker
from lab.adapters.kube import PODS, Kube, KubeCollection
from lab.adapters.local_processes import process_tree
from lab.adapters.secrets import AppRoleCredentials
from lab.adapters.vault import Vault
from lab.core.clock import Clock
from lab.core.endpoints import DEFAULT_ENDPOINTS, Endpoints
from lab.core.nodes import Nodes
from lab.core.protocols import Probe, Watch
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.experiments.vault import DEFAULT_STORAGE, INSTANCE_COUNTS, Storage
from lab.logs.arrivals import TopicFollower
from lab.logs.containers import SHIPPER_POD_SELECTOR
from lab.probes import consul, runtime
from lab.probes.deploys import DeployProbe
from lab.probes.gossip import MemberWatch, health_scores, member_counts
from lab.probes.gossip_views import agent_views
from lab.probes.handoff import dropped_messages
from lab.probes.kafka import KafkaProbe
from lab.probes.kube_events import EventWatch
from lab.probes.lab import LabCpu
from lab.probes.lb import balancer_answers, balancer_config
from lab.probes.nodes import CpuProbe, LeaseWatch, NodeWatch, node_health, node_pressure, runtime_latency
from lab.probes.pods import PodWatch, pod_count_probe
from lab.probes.services import SERVICE_POD_SELECTOR, ServiceWatch
from lab.probes.shippers import BacklogProbe, ShipperUsageProbe, ShipperWatch
from lab.probes.stolen import StealTimeProbe
from lab.probes.tallies import TalliesProbe
from lab.probes.vault import vault_health, vault_logins


@dataclass
class ProbeContext:
    """Holds what the probes of one run share. Create it once per run, because the watches fill the caches that the probes read.

    Args:
        all_nodes: names the nodes whose CPU is read.
        app_nodes: names the nodes of the workload.
        deployer: holds the credentials for Vault and the deploys, if the lab has any.
        logging: says that Kafka runs.
        consul_and_vault: says that Consul, Vault and the load balancer run.
        topics: follows the shippers' topics. Without it, the pods' tallies give the backlog.
        storage: gives Vault's storage, and so its number of instances.
        runtime: gives the container runtime of the app nodes.
        running_agents: returns the names of the Consul agents whose processes run.
        canary: gives the address at which the balancer reaches the canaries.
        endpoints: the local ports of the cluster's services.
        core_nodes: names the nodes that may have Consul's servers.
    """

    clock: Clock
    kube: Kube
    nodes: Nodes
    all_nodes: Sequence[str]
    app_nodes: Sequence[str]
    deployer: AppRoleCredentials | None = None
    logging: bool = True
    consul_and_vault: bool = True
    topics: TopicFollower | None = None
    storage: Storage = DEFAULT_STORAGE
    runtime: NodeRuntime = CONTAINERD
    running_agents: Callable[[], set[str]] = set
    canary: tuple[str, int] = balancer.CANARY_ADDRESS
    endpoints: Endpoints = DEFAULT_ENDPOINTS
    core_nodes: Sequence[str] = ()

    def __post_init__(self) -> None:
        self.pods = PodWatch(self.kube.pods_collection())
        self.ready = NodeWatch(self.kube.nodes_collection())
        self.leases = [LeaseWatch(source) for source in self.kube.lease_collections()]
        in_lab = KubeCollection(self.kube, PODS, {"labelSelector": SHIPPER_POD_SELECTOR})
        is_deployed = self.topics and any(shipper.deployed for shipper in self.topics.shippers)  # A deployment has its own namespace.
        self.shippers = ShipperWatch(KubeCollection(self.kube, "/api/v1/pods") if is_deployed else in_lab)
        self.members = MemberWatch(Consul(self.endpoints.consul_servers, timeout_s=5.0), self.running_agents)


def standard_watches(context: ProbeContext) -> list[Watch]:
    """Return the watches of a run. Start them before the probes, which read their caches."""
    events = EventWatch(context.kube.events_collection(), context.clock)
    optional: list[Watch] = [*([context.members] if context.consul_and_vault else []), *([context.shippers] if context.topics else [])]
    services = ServiceWatch(KubeCollection(context.kube, PODS, {"labelSelector": SERVICE_POD_SELECTOR}))
    return [context.pods, context.ready, *context.leases, events, services, *optional]


def standard_probes(context: ProbeContext) -> list[Probe]:
    """Return the probes of links 0 to 9, and those of the lab itself."""
    nodes, clock, topics = context.nodes, context.clock, context.topics
    return [
        *(
            [KafkaProbe(Broker(clock, port=context.endpoints.kafka), clock, topics.count_lines if topics else None)]
            if context.logging
            else []
        ),
        node_health(context.ready, context.leases, clock),
        pod_count_probe(context.pods),
        *(_consul_and_vault_probes(context) if context.consul_and_vault else []),
        CpuProbe(context.all_nodes, nodes.cpu, clock),
        runtime_latency(context.app_nodes, partial(_runtime_latency_s, context)),
        *_runtime_probes(context),
        *_log_probes(context),
        LabCpu(lambda: {**process_tree(os.getpid()), **nodes.agent_process_tree()}, clock),
        StealTimeProbe(nodes.machine_cpu),
    ]


def _consul_and_vault_probes(context: ProbeContext) -> list[Probe]:
    """Return the probes of links 5 to 9.

    A client that keeps its connection serves one probe, so that none has to wait for another. A deploy consists of several requests, so
    each of them has a shorter time-out than one that is measured alone.
    """
    nodes, clock, endpoints = context.nodes, context.clock, context.endpoints
    servers = Consul(endpoints.consul_servers, timeout_s=10.0, keep=False)
    agents = Consul(endpoints.consul_agents, timeout_s=10.0, keep=False)
    catalog = Consul(endpoints.consul_servers, timeout_s=5.0, keep=False)
    vaults = [Vault(number, endpoints, timeout_s=5.0) for number in range(INSTANCE_COUNTS[context.storage])]
    front = balancer.Balancer(endpoints, timeout_s=5.0)
    return [
        member_counts(context.members, clock),
        consul.server_reads(servers, clock),
        consul.server_writes(servers, clock),
        consul.agent_reads(agents, clock),
        consul.leader_changes(Consul(endpoints.consul_servers, timeout_s=5.0)),
        consul.open_queries(nodes, context.core_nodes),
        health_scores(Consul(endpoints.consul_servers, timeout_s=10.0), agents),
        agent_views(agents, context.running_agents),
        vault_health(vaults),
        vault_logins([Vault(number, endpoints, timeout_s=10.0) for number in range(len(vaults))], context.deployer, clock),
        balancer_answers(balancer.Balancer(endpoints, timeout_s=10.0), clock),
        balancer_config(front, catalog, clock),
        DeployProbe(vaults, context.deployer, catalog, front, context.canary, clock),
        *([dropped_messages(context.app_nodes, nodes.dropped_messages)] if context.runtime.logs_to_files else []),
    ]


def _runtime_latency_s(context: ProbeContext, node: str, timeout_s: float, container: str = "") -> float:
    """Return how long the runtime of a node took to answer, in seconds."""
    return context.nodes.runtime_latency_s(node, context.runtime.socket, timeout_s, container)


def _runtime_probes(context: ProbeContext) -> list[Probe]:
    """Return the probes of runtimes and kubelets. To spare the nodes, there are none with containerd and sidecars."""
    if context.runtime == CONTAINERD and not (context.topics and any(shipper.per_node for shipper in context.topics.shippers)):
        return []
    nodes, pods, clock = context.app_nodes, context.pods, context.clock
    return [
        runtime.stuck_pods(nodes, pods, clock),
        runtime.container_status_latency(nodes, pods, partial(_runtime_latency_s, context)),
        runtime.kubelet_relist_age(nodes, context.kube, clock),
        runtime.runtime_cpu(nodes, context.nodes.cgroup_cpu_s, clock),
    ]


def _log_probes(context: ProbeContext) -> list[Probe]:
    if context.topics is None:
        return [TalliesProbe(context.app_nodes, context.pods, context.nodes, context.clock)]
    return [
        BacklogProbe(context.app_nodes, context.pods, context.nodes, context.topics),
        ShipperUsageProbe(context.topics.shippers, context.app_nodes, context.shippers, context.nodes, context.clock),
        node_pressure(context.ready),
    ]
