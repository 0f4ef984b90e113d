"""The table of all probes and watches of a run. A new one is one file and one line here."""

import os
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial

from lab.adapters import balancer
from lab.adapters.consul import Consul
from lab.adapters.kafka import Broker
from lab.adapters.kube import Kube
from lab.adapters.local_processes import family
from lab.adapters.secrets import Deployer
from lab.adapters.vault import Vault
from lab.core.clock import Clock
from lab.core.endpoints import DEFAULT_ENDPOINTS, Endpoints
from lab.core.nodes import Nodes
from lab.core.protocols import Probe, Watch
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.experiments.shipper import DEFAULT_SHIPPER, TO_STDOUT, Shipper
from lab.experiments.vault import DEFAULT_STORAGE, INSTANCES, Storage
from lab.platform.shipped import Shipped, added, credited, tallies
from lab.platform.tally import Tally
from lab.probes import consul, runtime
from lab.probes.collectors import CollectorsProbe
from lab.probes.deploys import DeployProbe
from lab.probes.gossip import MemberWatch, health_scores, member_counts
from lab.probes.gossip_views import agent_views
from lab.probes.handoff import dropped_messages
from lab.probes.kafka import KafkaProbe
from lab.probes.kube_events import EventWatch
from lab.probes.lab import LabCpu
from lab.probes.lb import balancer_answers, balancer_config
from lab.probes.nodes import CpuProbe, LeaseWatch, NodeWatch, node_health, runtime_latency
from lab.probes.pods import PodWatch, pod_counts
from lab.probes.stolen import StolenProbe
from lab.probes.tallies import TalliesProbe
from lab.probes.vault import VaultLogins, VaultProbe


@dataclass
class ProbeContext:
    """What the probes of one run share. Make it once per run: the watches fill the caches that the probes read.

    Args:
        clock: for all durations.
        kube: the cluster.
        nodes: the way to the nodes.
        all_nodes: all nodes whose CPU is read.
        app_nodes: nodes of the workload.
        deployer: credentials for Vault and the deploys; None if the lab has none.
        logging: is there a broker to ask?
        shipper: what ships the log lines; only the default one keeps a tally.
        storage: where Vault keeps its data, which says how many instances it has.
        runtime: what runs the containers of the app nodes.
        living: names of the agents whose processes run.
        canary: where the balancer reaches the canaries.
        endpoints: the local ports of the cluster's services.
    """

    clock: Clock
    kube: Kube
    nodes: Nodes
    all_nodes: Sequence[str]
    app_nodes: Sequence[str]
    deployer: Deployer | None = None
    logging: bool = True
    shipper: Shipper = DEFAULT_SHIPPER
    storage: Storage = DEFAULT_STORAGE
    runtime: NodeRuntime = CONTAINERD
    living: Callable[[], set[str]] = set
    canary: tuple[str, int] = balancer.CANARY
    endpoints: Endpoints = DEFAULT_ENDPOINTS

    def __post_init__(self) -> None:
        self.pods = PodWatch(self.kube.pods_source())
        self.ready = NodeWatch(self.kube.nodes_source())
        self.leases = [LeaseWatch(source) for source in self.kube.leases_sources()]
        self.members = MemberWatch(Consul(self.endpoints.consul_servers, timeout_s=5.0), self.living)


def standard_watches(handles: ProbeContext) -> list[Watch]:
    """The watches of a run. Start them before the probes, which read their caches."""
    return [handles.pods, handles.ready, *handles.leases, EventWatch(handles.kube.events_source(), handles.clock), handles.members]


def standard_probes(handles: ProbeContext) -> list[Probe]:
    """The probes of links 0 to 9, and of the lab itself.

    A client that keeps its connection serves one probe, so that none has to wait for another. A deploy consists of several requests, so
    each of them has a shorter time-out than one that is measured alone.
    """
    nodes, clock, endpoints = handles.nodes, handles.clock, handles.endpoints
    servers = Consul(endpoints.consul_servers, timeout_s=10.0, keep=False)
    agents = Consul(endpoints.consul_agents, timeout_s=10.0, keep=False)
    catalog = Consul(endpoints.consul_servers, timeout_s=5.0, keep=False)
    vaults = [Vault(number, endpoints, timeout_s=5.0) for number in range(INSTANCES[handles.storage])]
    front = balancer.Balancer(endpoints, timeout_s=5.0)
    return [
        *([KafkaProbe(Broker(clock, port=endpoints.kafka), clock)] if handles.logging else []),
        node_health(handles.ready, handles.leases, clock),
        pod_counts(handles.pods),
        member_counts(handles.members, clock),
        consul.server_reads(servers, clock),
        consul.server_writes(servers, clock),
        consul.agent_reads(agents, clock),
        consul.leader_changes(Consul(endpoints.consul_servers, timeout_s=5.0)),
        health_scores(Consul(endpoints.consul_servers, timeout_s=10.0), agents),
        agent_views(agents, handles.living),
        VaultProbe(vaults),
        VaultLogins([Vault(number, endpoints, timeout_s=10.0) for number in range(len(vaults))], handles.deployer, clock),
        balancer_answers(balancer.Balancer(endpoints, timeout_s=10.0), clock),
        balancer_config(front, catalog, clock),
        DeployProbe(vaults, handles.deployer, catalog, front, handles.canary, clock),
        CpuProbe(handles.all_nodes, nodes.cpu, clock, nodes.cpu_batch),
        runtime_latency(handles.app_nodes, partial(_runtime_s, handles)),
        *_runtime_probes(handles),
        *([dropped_messages(handles.app_nodes, nodes.dropped_messages)] if handles.runtime.logs_to_files else []),
        _log_probe(handles),
        LabCpu(lambda: {**family(os.getpid()), **nodes.agent_family()}, clock),
        StolenProbe(nodes.machine_cpu),
    ]


def _runtime_s(handles: ProbeContext, node: str, timeout_s: float, container: str = "") -> float:
    """How long the runtime of a node took to answer, in seconds."""
    return handles.nodes.runtime_s(node, handles.runtime.socket, timeout_s, container)


def _runtime_probes(handles: ProbeContext) -> list[Probe]:
    """How well the nodes' runtimes and kubelets work. None with the default runtime and shipper, to keep the load on the nodes low."""
    if handles.runtime == CONTAINERD and handles.shipper not in TO_STDOUT:
        return []
    nodes, pods, clock = handles.app_nodes, handles.pods, handles.clock
    return [
        runtime.stuck_pods(nodes, pods, clock),
        runtime.status_latency(nodes, pods, partial(_runtime_s, handles)),
        runtime.list_age(nodes, handles.kube, clock),
        runtime.runtime_cpu(nodes, handles.nodes.cpu_below_s, clock),
    ]


def _log_probe(handles: ProbeContext) -> Probe:
    """Backlogs, by what the shipper keeps: a tally in each pod, counters of its own in each pod, or counters of its own on each node."""

    def kept(pods: Iterable[str]) -> dict[str, Tally]:
        by_name, wanted = tallies(handles.nodes.counters()), set(pods)
        return {pod: tally for pod, tally in by_name.items() if pod in wanted}

    def filled(pods: Iterable[str]) -> dict[str, Tally]:
        done = shipped()
        return {pod: credited(tally, done.get(pod, Shipped())) for pod, tally in kept(pods).items()}

    def shipped() -> dict[str, Shipped]:
        return added(handles.nodes.counters())

    nodes, pods, clock = handles.app_nodes, handles.pods, handles.clock
    if handles.shipper in TO_STDOUT:
        return CollectorsProbe(nodes, pods, kept, shipped, clock)
    return TalliesProbe(nodes, pods, kept if handles.shipper == DEFAULT_SHIPPER else filled, clock)
