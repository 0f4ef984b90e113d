"""Measures a neighbour, which is a small extra cluster, with the same probes and watches as the main cluster.

A neighbour's series and events have a prefix, as in `neighbour_members_alive`, or `neighbour2_node` for a second one. So no checker
confuses the clusters, and the same checkers judge the neighbour once the prefix is removed (`lab.checkers.neighbour`).
"""

import threading
from collections.abc import Callable
from dataclasses import replace

from lab.adapters.consul import Consul
from lab.adapters.kube import Kube
from lab.core.cluster import Cluster
from lab.core.protocols import Emit, Probe, Reading, Watch
from lab.experiments.experiment import Experiment
from lab.experiments.neighbour import is_neighbour, series_prefix
from lab.probes import consul
from lab.probes.gossip import MemberWatch, member_counts
from lab.probes.gossip_views import agent_views
from lab.probes.nodes import CpuProbe, LeaseWatch, NodeWatch, node_health
from lab.probes.polling import SimpleProbe

RunningAgents = Callable[[], set[str]]


def split_agents_by_pool(running_agents: RunningAgents, experiment: Experiment) -> tuple[RunningAgents, RunningAgents]:
    """Return functions that list the running agents in the main gossip pool and in the neighbour's. A shared pool has all agents."""
    if experiment.clusters.count == 1 and (not experiment.neighbour.pods or experiment.neighbour.shares_the_pool):
        return running_agents, running_agents
    return lambda: {name for name in running_agents() if not is_neighbour(name)}, lambda: {
        name for name in running_agents() if is_neighbour(name)
    }


class NeighbourWatch:
    """Wraps a `Watch` and marks its events as a neighbour's.

    Args:
        watch: follows the neighbour.
        prefix: is put before the kind of each event.
    """

    def __init__(self, watch: Watch, prefix: str) -> None:
        self._watch = watch
        self._prefix = prefix
        self.name = prefix + watch.name

    def run(self, emit: Emit, stop: threading.Event) -> None:
        self._watch.run(lambda kind, fields: emit(self._prefix + kind, fields), stop)


class NeighbourContext:
    """Holds what the probes of one neighbour share. Create it once per run, after the neighbour is up.

    Args:
        number: is 1 for the first neighbour.
        cluster: is the neighbour cluster.
        kube: is a client of its API server.
        agents_port: leads to the Consul agents of its pods.
        running_agents: returns the names of the running agents in its pool (`split_agents_by_pool`).
    """

    def __init__(self, number: int, cluster: Cluster, kube: Kube, agents_port: int, running_agents: RunningAgents) -> None:
        self.prefix = series_prefix(number)
        self.cluster = cluster
        self.agents_port = agents_port
        # The watch keeps asking the same agent of the neighbour, as the programs on that agent's node do.
        self.members = MemberWatch(Consul(agents_port, timeout_s=5.0), running_agents)
        self.ready = NodeWatch(kube.nodes_collection())
        self.leases = [LeaseWatch(source) for source in kube.lease_collections()]


def neighbour_watches(context: NeighbourContext) -> list[Watch]:
    """Watch a neighbour's nodes, their leases, and the gossip pool as one of its agents sees it."""
    watches: list[Watch] = [context.ready, *context.leases, context.members]
    return [NeighbourWatch(watch, context.prefix) for watch in watches]


def neighbour_probes(context: NeighbourContext) -> list[Probe]:
    """Return the probes of links 2, 3, 5 and 6 for a neighbour: node health, its agents' view of the pool, and their latency."""
    cluster, clock = context.cluster, context.cluster.clock
    agents = Consul(context.agents_port, timeout_s=10.0, keep=False)
    probes: list[Probe] = [
        node_health(context.ready, context.leases, clock),
        CpuProbe(cluster.app_nodes, cluster.nodes.cpu, clock),
        member_counts(context.members, clock),
        agent_views(agents, context.members.running_agents),
        consul.agent_reads(agents, clock),
    ]
    return [_with_series_prefix(probe, context.prefix) for probe in probes]


def _with_series_prefix(probe: Probe, prefix: str) -> Probe:
    """Add a prefix to a probe's name and series."""

    def sample() -> list[Reading]:
        return [replace(reading, series=prefix + reading.series) for reading in probe.sample()]

    return SimpleProbe(prefix + probe.name, probe.interval_s, probe.timeout_s, sample)
