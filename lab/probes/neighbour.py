"""Measure a neighbour, a small cluster beside the first one, with the same probes and watches as the first.

Its series and events have a prefix, such as `neighbour_members_alive` and `neighbour_node`, or `neighbour2_node` for a second one. So no checker confuses the two clusters, and the same
checkers judge the neighbour after the prefix is removed (`lab.checkers.neighbour`).
"""

import threading
from collections.abc import Callable
from dataclasses import replace

from lab.adapters.consul import Consul
from lab.adapters.kube import Kube
from lab.core.cluster import Cluster
from lab.core.protocols import Emit, Probe, Reading, Watch
from lab.experiments.neighbour import Neighbour, is_neighbour, mark
from lab.probes import consul
from lab.probes.ask import SimpleProbe
from lab.probes.gossip import MemberWatch, member_counts
from lab.probes.gossip_views import agent_views
from lab.probes.nodes import CpuProbe, LeaseWatch, NodeWatch, node_health

Living = Callable[[], set[str]]


def by_pool(living: Living, wanted: Neighbour) -> tuple[Living, Living]:
    """The running agents of the first cluster's gossip pool, and those of the neighbour's. Both are all agents if the clusters share a pool."""
    if not wanted.pods or wanted.shares_the_pool:
        return living, living
    return lambda: {name for name in living() if not is_neighbour(name)}, lambda: {name for name in living() if is_neighbour(name)}


class NeighbourWatch:
    """`Watch` whose events are a neighbour's.

    Args:
        watch: follows the neighbour.
        mark: begins the kinds of its events.
    """

    def __init__(self, watch: Watch, mark: str) -> None:
        self._watch = watch
        self._mark = mark
        self.name = mark + watch.name

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Run the watch, with the neighbour's names for its events."""
        self._watch.run(lambda kind, fields: emit(self._mark + kind, fields), stop)


class NeighbourContext:
    """What the probes of one neighbour share. Create it once per run, after the neighbour is up.

    Args:
        number: 1 for the first neighbour.
        cluster: the neighbour.
        kube: its API.
        agents_port: port of its pods' Consul agents.
        living: names of the running agents in its pool (`by_pool`).
    """

    def __init__(self, number: int, cluster: Cluster, kube: Kube, agents_port: int, living: Living) -> None:
        self.mark = mark(number)
        self.cluster = cluster
        self.agents_port = agents_port
        # Keeps asking the same agent of the neighbour, as the programs on its node do.
        self.members = MemberWatch(Consul(agents_port, timeout_s=5.0), living)
        self.ready = NodeWatch(kube.nodes_source())
        self.leases = [LeaseWatch(source) for source in kube.leases_sources()]


def neighbour_watches(handles: NeighbourContext) -> list[Watch]:
    """Watch a neighbour's nodes, their leases, and the gossip pool as one of its agents sees it."""
    watches: list[Watch] = [handles.ready, *handles.leases, handles.members]
    return [NeighbourWatch(watch, handles.mark) for watch in watches]


def neighbour_probes(handles: NeighbourContext) -> list[Probe]:
    """Probes of links 2, 3, 5 and 6 at a neighbour: the health of its nodes, its agents' view of the pool, and their latency."""
    cluster, clock = handles.cluster, handles.cluster.clock
    agents = Consul(handles.agents_port, timeout_s=10.0, keep=False)
    asked: list[Probe] = [
        node_health(handles.ready, handles.leases, clock),
        CpuProbe(cluster.app_nodes, cluster.nodes.cpu, clock),
        member_counts(handles.members, clock),
        agent_views(agents, handles.members.living),
        consul.agent_reads(agents, clock),
    ]
    return [_marked(probe, handles.mark) for probe in asked]


def _marked(probe: Probe, prefix: str) -> Probe:
    """The probe with a prefix for its name and its series."""

    def sample() -> list[Reading]:
        return [replace(reading, series=prefix + reading.series) for reading in probe.sample()]

    return SimpleProbe(prefix + probe.name, probe.interval_s, probe.timeout_s, sample)
