"""Lists the probes and watches that every run has. To add one, write its file and add a line here.

A backend creates one `ProbeContext` for a run, and gets from it first the watches and then the
probes. A *probe* is sampled at intervals, and a *watch* follows changes in a thread of its own.
Which ones there are depends on the parts of the platform that the run uses.
"""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from lab.adapters.balancer import CANARY_ADDRESS, Balancer
from lab.adapters.consul import ConsulClient
from lab.adapters.kafka import Broker
from lab.adapters.kube import PODS, Kube, KubeCollection
from lab.adapters.local_processes import process_tree
from lab.adapters.secrets import AppRoleCredentials
from lab.adapters.vault import VaultClient
from lab.core.clock import Clock
from lab.core.endpoints import DEFAULT_ENDPOINTS, Endpoints
from lab.core.nodes import Nodes
from lab.core.protocols import Probe, Watch
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.experiments.vault import DEFAULT_STORAGE, INSTANCE_COUNTS, Storage
from lab.logs.containers import SHIPPER_POD_SELECTOR
from lab.logs.follower import TopicFollower
from lab.logs.table import Shipper
from lab.probes import consul, poison, runtime
from lab.probes.backlog import BacklogProbe
from lab.probes.deploys import DeployProbe
from lab.probes.exporters.kube_state import KubeState
from lab.probes.exporters.kubelet import read_kubelet
from lab.probes.exporters.services import read_consul, read_kafka, read_vault
from lab.probes.exporters.watch import SCRAPE_TIMEOUT_S, ScrapeWatch, Target
from lab.probes.gossip import MemberWatch, health_scores, member_counts
from lab.probes.gossip_views import agent_views
from lab.probes.handoff import dropped_messages
from lab.probes.kafka import KafkaProbe
from lab.probes.kube_events import EventWatch
from lab.probes.lab_cpu import LabCpuProbe, Processes
from lab.probes.lb import balancer_answers, balancer_config
from lab.probes.node_health import LeaseWatch, NodeWatch, node_health, node_pressure
from lab.probes.nodes import CpuProbe
from lab.probes.pods import PodWatch, pod_count_probe
from lab.probes.rest_of_pool import RunningStandIn, stand_in_probe
from lab.probes.services import SERVICE_POD_SELECTOR, ServiceWatch
from lab.probes.shippers import ShipperUsageProbe, ShipperWatch
from lab.probes.stolen import StealTimeProbe
from lab.probes.tallies import TalliesProbe
from lab.probes.vault import vault_health, vault_logins


@dataclass
class ProbeContext:
    """Holds what the probes of one run share, including the watches whose caches they read.

    Args:
        all_nodes: the nodes whose CPU use is measured.
        app_nodes: the nodes that run the workload.
        deployer: the credentials for Vault and the deploys, if the lab has any.
        logging: whether Kafka runs.
        consul_and_vault: whether Consul, Vault and the load balancer run.
        topics: follows the shippers' topics. Without it, the pods' counters give the backlog.
        storage: Vault's storage, which decides its number of instances.
        runtime: the container runtime of the app nodes.
        running_agents: returns the names of the Consul agents whose processes run.
        canary: the address at which the balancer reaches the instances of test deploys.
        endpoints: the local ports of the cluster's services.
        core_nodes: the nodes that may have Consul's servers.
        pinned_core_groups: the cores of the app nodes and of the core node, if they are pinned.
        rest_of_pool: the stand-in for the rest of the gossip pool, if the run has one.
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
    canary: tuple[str, int] = CANARY_ADDRESS
    endpoints: Endpoints = DEFAULT_ENDPOINTS
    core_nodes: Sequence[str] = ()
    pinned_core_groups: Sequence[Sequence[int]] = ()
    rest_of_pool: RunningStandIn | None = None

    def __post_init__(self) -> None:
        self.pod_watch = PodWatch(self.kube.pods_collection())
        self.node_watch = NodeWatch(self.kube.nodes_collection())
        self.lease_watches = [LeaseWatch(source) for source in self.kube.lease_collections()]

        if any(shipper.deployed for shipper in self.shippers):
            # A user's deployment has a namespace of its own.
            shipper_pods = KubeCollection(self.kube, "/api/v1/pods")
        else:
            shipper_pods = KubeCollection(self.kube, PODS, {"labelSelector": SHIPPER_POD_SELECTOR})
        self.shipper_watch = ShipperWatch(shipper_pods)

        server = ConsulClient(self.endpoints.consul_servers, timeout_s=5.0)
        self.member_watch = MemberWatch(server, self.running_agents, self.is_pool_large)

    def is_pool_large(self) -> bool:
        """Return whether the gossip pool has too many members for a probe to list them."""
        return self.rest_of_pool is not None and self.rest_of_pool.has_members

    @property
    def shippers(self) -> Sequence[Shipper]:
        return self.topics.shippers if self.topics else ()


def standard_watches(context: ProbeContext) -> list[Watch]:
    """Return the watches of a run. Start them before the probes, which read their caches."""
    service_pods = KubeCollection(context.kube, PODS, {"labelSelector": SERVICE_POD_SELECTOR})
    watches = [*kubernetes_watches(context), ServiceWatch(service_pods)]
    if context.consul_and_vault:
        watches.append(context.member_watch)
    if context.topics:
        watches.append(context.shipper_watch)
    return [*watches, ScrapeWatch(scrape_targets(context), context.clock)]


def scrape_targets(context: ProbeContext) -> list[Target]:
    """Return the targets of the standard metrics, on which `lab alerts` evaluates rules."""
    endpoints = context.endpoints
    has_own_namespace = any(shipper.deployed for shipper in context.shippers)
    pods_path = "/api/v1/pods" if has_own_namespace else PODS
    state = KubeState(context.kube, pods_path, context.lease_watches)

    # A node is NotReady after 20 s, so its state is read often. That costs the node nothing.
    labels = {"job": "kube-state-metrics", "instance": "kube-state-metrics"}
    targets = [Target(labels, 5.0, state.read)]

    if context.logging:
        broker = Broker(context.clock, port=endpoints.kafka)
        labels = {"job": "kafka-exporter", "instance": "kafka"}
        targets.append(Target(labels, 10.0, partial(read_kafka, broker)))

    if context.consul_and_vault:
        servers = ConsulClient(endpoints.consul_servers, timeout_s=SCRAPE_TIMEOUT_S, keep=False)
        labels = {"job": "consul-exporter", "instance": "consul"}
        targets.append(Target(labels, 10.0, partial(read_consul, servers)))
        for number in range(INSTANCE_COUNTS[context.storage]):
            vault = VaultClient(number, endpoints, timeout_s=SCRAPE_TIMEOUT_S)
            labels = {"job": "vault", "instance": vault.name}
            targets.append(Target(labels, 10.0, partial(read_vault, vault)))

    # Only these scrapes cost an app node CPU. Their interval is that of kube-prometheus-stack.
    for node in context.all_nodes:
        labels = {"job": "kubelet", "instance": node, "node": node, "metrics_path": "/metrics"}
        read = partial(read_kubelet, node, context.kube, context.nodes, lambda: state.pods)
        targets.append(Target(labels, 30.0, read))
    return targets


def kubernetes_watches(context: ProbeContext) -> list[Watch]:
    """Return the watches that need none of the platform's services."""
    event_watch = EventWatch(context.kube.events_collection(), context.clock)
    return [context.pod_watch, context.node_watch, *context.lease_watches, event_watch]


def standard_probes(context: ProbeContext) -> list[Probe]:
    """Return the probes of each step of the cascade, and those of the lab's own machine."""
    nodes = context.nodes
    clock = context.clock
    probes: list[Probe] = []

    if context.logging:
        broker = Broker(clock, port=context.endpoints.kafka)
        count_lines = context.topics.count_lines if context.topics else None
        probes.append(KafkaProbe(broker, clock, count_lines))

    probes.append(node_health(context.node_watch, context.lease_watches, clock))
    probes.append(pod_count_probe(context.pod_watch))
    if context.consul_and_vault:
        probes += _consul_and_vault_probes(context)
    if context.rest_of_pool:
        probes += _poison_probes(context, context.rest_of_pool)

    probes.append(CpuProbe(context.all_nodes, nodes.cpu, clock))
    probes += _runtime_probes(context)
    probes += _log_probes(context)

    probes.append(LabCpuProbe(partial(_read_lab_processes, nodes), clock))
    probes.append(StealTimeProbe(nodes.machine_cpu, context.pinned_core_groups))
    return probes


def _consul_and_vault_probes(context: ProbeContext) -> list[Probe]:
    """Return the probes of gossip, Consul, Vault, the load balancer and deploys."""
    clock = context.clock
    endpoints = context.endpoints
    vault_numbers = range(INSTANCE_COUNTS[context.storage])

    # With `keep=False`, a client opens a new connection for each request.
    servers = ConsulClient(endpoints.consul_servers, timeout_s=10.0, keep=False)
    agents = ConsulClient(endpoints.consul_agents, timeout_s=10.0, keep=False)
    login_vaults = [VaultClient(number, endpoints, timeout_s=10.0) for number in vault_numbers]

    # A deploy makes several requests, so each has a shorter time-out than one measured alone.
    catalog = ConsulClient(endpoints.consul_servers, timeout_s=5.0, keep=False)
    vaults = [VaultClient(number, endpoints, timeout_s=5.0) for number in vault_numbers]
    balancer = Balancer(endpoints, timeout_s=5.0)

    # A client that keeps its connection serves only one probe, so that none waits for another.
    probes = [
        member_counts(context.member_watch, clock),
        consul.server_reads(servers, clock),
        consul.server_writes(servers, clock),
        consul.agent_reads(agents, clock),
        consul.leader_changes(ConsulClient(endpoints.consul_servers, timeout_s=5.0)),
        consul.open_queries(context.nodes, context.core_nodes),
        health_scores(ConsulClient(endpoints.consul_servers, timeout_s=10.0), agents),
        agent_views(agents, context.running_agents, context.is_pool_large),
        vault_health(vaults),
        vault_logins(login_vaults, context.deployer, clock),
        balancer_answers(Balancer(endpoints, timeout_s=10.0), clock),
        balancer_config(balancer, catalog, clock),
        DeployProbe(vaults, context.deployer, catalog, balancer, context.canary, clock),
    ]
    if context.runtime.logs_to_files:
        probes.append(dropped_messages(context.app_nodes, context.nodes.dropped_messages))
    return probes


def _poison_probes(context: ProbeContext, rest_of_pool: RunningStandIn) -> list[Probe]:
    server = ConsulClient(context.endpoints.consul_servers, timeout_s=poison.TIMEOUT_S)
    agents = ConsulClient(context.endpoints.consul_agents, timeout_s=poison.TIMEOUT_S, keep=False)
    meter = poison.PoisonMeter(rest_of_pool, context.running_agents, context.clock)

    # Without log files on the app nodes, only the servers' dropped messages can be counted.
    app_nodes = context.app_nodes if context.runtime.logs_to_files else ()
    return [
        stand_in_probe(rest_of_pool, context.clock),
        meter.server_probe(server),
        meter.agent_probe(agents),
        poison.dropped_deaths(context.core_nodes[0], app_nodes, context.nodes.dropped_deaths),
    ]


def _runtime_probes(context: ProbeContext) -> list[Probe]:
    app_nodes = context.app_nodes
    time_call_s = partial(_time_runtime_call_s, context)
    latency_probe = runtime.runtime_latency(app_nodes, time_call_s)

    # With containerd and sidecars the runtime has little work, so the nodes are spared the rest.
    logs_to_stdout = any(shipper.per_node for shipper in context.shippers)
    if context.runtime == CONTAINERD and not logs_to_stdout:
        return [latency_probe]

    return [
        latency_probe,
        runtime.stuck_pods(app_nodes, context.pod_watch, context.clock),
        runtime.container_status_latency(app_nodes, context.pod_watch, time_call_s),
        runtime.kubelet_relist_age(app_nodes, context.kube, context.clock),
        runtime.runtime_cpu(app_nodes, context.nodes.cgroup_cpu_s, context.clock),
    ]


def _time_runtime_call_s(
    context: ProbeContext, node: str, timeout_s: float, container: str = ""
) -> float:
    return context.nodes.runtime_latency_s(node, context.runtime.socket, timeout_s, container)


def _log_probes(context: ProbeContext) -> list[Probe]:
    app_nodes = context.app_nodes
    nodes = context.nodes
    if context.topics is None:
        return [TalliesProbe(app_nodes, context.pod_watch, nodes, context.clock)]

    return [
        BacklogProbe(app_nodes, context.pod_watch, nodes, context.topics),
        ShipperUsageProbe(context.shippers, app_nodes, context.shipper_watch, nodes, context.clock),
        node_pressure(context.node_watch),
    ]


def _read_lab_processes(nodes: Nodes) -> Processes:
    return {**process_tree(os.getpid()), **nodes.agent_process_tree()}
