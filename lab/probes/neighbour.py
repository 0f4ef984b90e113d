"""Measures a *neighbour*, a small extra cluster, with the probes and watches of the main cluster.

A neighbour's series and events have a prefix, as in `neighbour_members_alive`, or `neighbour2_node`
for a second one. So no checker confuses the clusters, and the same checkers can judge the neighbour
once the prefix is removed (`lab.checkers.neighbour`).
"""

import threading
from dataclasses import replace

from lab.adapters.consul import ConsulClient
from lab.adapters.kube import Kube
from lab.core.cluster import Cluster
from lab.core.protocols import Emit, Probe, Reading, Watch
from lab.experiments.experiment import Experiment
from lab.experiments.neighbour import is_neighbour, series_prefix
from lab.probes import consul, poison
from lab.probes.agent_cpu import agent_cpu
from lab.probes.gossip import MemberWatch, RunningAgents, member_counts
from lab.probes.gossip_views import agent_views
from lab.probes.node_health import LeaseWatch, NodeWatch, node_health
from lab.probes.nodes import CpuProbe
from lab.probes.polling import SimpleProbe
from lab.probes.rest_of_pool import RunningStandIn


def split_agents_by_pool(
    running_agents: RunningAgents, experiment: Experiment
) -> tuple[RunningAgents, RunningAgents]:
    """Return one function for the main cluster's Consul agents, and one for the neighbours'.

    If all agents are in one *pool*, which is Consul's list of members, both return all of them.
    """
    neighbour = experiment.neighbour
    has_separate_neighbour = bool(neighbour.pods) and not neighbour.shares_the_pool
    if experiment.clusters.count == 1 and not has_separate_neighbour:
        return running_agents, running_agents

    def agents_of_main_pool() -> set[str]:
        return {name for name in running_agents() if not is_neighbour(name)}

    def agents_of_neighbour() -> set[str]:
        return {name for name in running_agents() if is_neighbour(name)}

    return agents_of_main_pool, agents_of_neighbour


class NeighbourContext:
    """Holds what the probes of one neighbour share. Create it once per run, when the cluster is up.

    Args:
        number: 1 for the first neighbour.
        cluster: the neighbour itself.
        kube: a client of its API server.
        agents_port: the local port that leads to the Consul agents of its pods.
        running_agents: returns the running agents of its pool (`split_agents_by_pool`).
        rest_of_pool: the stand-in for the rest of its pool, if that pool has one.
    """

    def __init__(
        self,
        number: int,
        cluster: Cluster,
        kube: Kube,
        agents_port: int,
        running_agents: RunningAgents,
        rest_of_pool: RunningStandIn | None = None,
    ) -> None:
        self.prefix = series_prefix(number)
        self.cluster = cluster
        self.agents_port = agents_port
        self.rest_of_pool = rest_of_pool

        # This watch keeps asking the same agent, as the programs on that agent's node do.
        agent = ConsulClient(agents_port, timeout_s=5.0)
        self.member_watch = MemberWatch(agent, running_agents, self.is_pool_large)
        self.node_watch = NodeWatch(kube.nodes_collection())
        self.lease_watches = [LeaseWatch(source) for source in kube.lease_collections()]

    def is_pool_large(self) -> bool:
        """Return whether its gossip pool has too many members for a probe to list them."""
        return self.rest_of_pool is not None and self.rest_of_pool.has_members


def neighbour_watches(context: NeighbourContext) -> list[Watch]:
    """Return the watches of a neighbour's nodes, their leases, and one agent's view of the pool."""
    watches: list[Watch] = [context.node_watch, *context.lease_watches, context.member_watch]
    return [NeighbourWatch(watch, context.prefix) for watch in watches]


def neighbour_probes(context: NeighbourContext) -> list[Probe]:
    """Return the probes of a neighbour's nodes and of its Consul agents."""
    cluster = context.cluster
    clock = cluster.clock
    running_agents = context.member_watch.running_agents
    # With `keep=False`, a client opens a new connection for each request.
    agents = ConsulClient(context.agents_port, timeout_s=10.0, keep=False)

    probes: list[Probe] = [
        node_health(context.node_watch, context.lease_watches, clock),
        CpuProbe(cluster.app_nodes, cluster.nodes.cpu, clock),
        agent_cpu(cluster.app_nodes, cluster.nodes.consul_agents_cpu_s, clock),
        member_counts(context.member_watch, clock),
        agent_views(agents, running_agents, context.is_pool_large),
        consul.agent_reads(agents, clock),
    ]
    if context.rest_of_pool:
        # One of its agents takes the place of the server, which only the first cluster has.
        agent = ConsulClient(context.agents_port, timeout_s=poison.TIMEOUT_S)
        meter = poison.PoisonMeter(context.rest_of_pool, running_agents, clock)
        probes.append(meter.server_probe(agent))
    return [_with_prefix(probe, context.prefix) for probe in probes]


class NeighbourWatch:
    """Puts a prefix before the name of a watch, and before the kind of each of its events."""

    def __init__(self, watch: Watch, prefix: str) -> None:
        self._watch = watch
        self._prefix = prefix
        self.name = prefix + watch.name

    def run(self, emit: Emit, stop: threading.Event) -> None:
        self._watch.run(lambda kind, fields: emit(self._prefix + kind, fields), stop)


def _with_prefix(probe: Probe, prefix: str) -> Probe:
    """Put a prefix before the name of a probe, and before the series of each of its readings."""

    def sample() -> list[Reading]:
        return [replace(reading, series=prefix + reading.series) for reading in probe.sample()]

    return SimpleProbe(prefix + probe.name, probe.interval_s, probe.timeout_s, sample)
