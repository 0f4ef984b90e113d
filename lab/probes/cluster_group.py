"""Measures a run with several clusters, given one `ProbeContext` for each.

The standard probes see the nodes and pods of all clusters together, and the gossip pool of the
first. Each event of a watch has the number of its cluster. In addition, `answers` events say which
pods have answered users.
"""

import copy
import threading
from collections.abc import Sequence
from typing import Any

from lab.core.nodes import Nodes
from lab.core.protocols import Emit, Probe, Watch
from lab.logs.tally import parse_tallies
from lab.probes.exporters.watch import ScrapeWatch
from lab.probes.node_health import NodeWatch
from lab.probes.pods import Pod, PodWatch
from lab.probes.table import ProbeContext, kubernetes_watches, standard_probes, standard_watches

ANSWERS_INTERVAL_S = 1.0
"""This resolution is enough for gaps of 30 s, and reading the pods' counters costs 2 ms of CPU."""


def group_watches(contexts: Sequence[ProbeContext]) -> list[Watch]:
    """Return the watches of all clusters. Only the first has the platform's services to watch."""
    first, *further = contexts
    # The standard metrics describe one cluster, so a group has none.
    of_first = [watch for watch in standard_watches(first) if watch.name != ScrapeWatch.name]
    watches: list[Watch] = [_NumberedWatch(watch, 1) for watch in of_first]
    for number, context in enumerate(further, start=2):
        watches += [_NumberedWatch(watch, number) for watch in kubernetes_watches(context)]
    return [*watches, AnswerWatch(first.nodes)]


def group_probes(contexts: Sequence[ProbeContext]) -> list[Probe]:
    """Return the standard probes for all clusters together, except Vault, balancer and deploys."""
    # The type is Any because the object takes the place of two unrelated classes.
    all_clusters: Any = _CombinedWatches(
        pod_watches=[context.pod_watch for context in contexts],
        node_watches=[context.node_watch for context in contexts],
    )
    combined = copy.copy(contexts[0])
    combined.pod_watch = all_clusters
    combined.node_watch = all_clusters
    combined.lease_watches = [watch for context in contexts for watch in context.lease_watches]

    # The balancer's probe would send requests only to the first cluster's pods, and so load them
    # more than the others.
    left_out = ("vault", "lb", "deploy")
    return [probe for probe in standard_probes(combined) if not probe.name.startswith(left_out)]


class AnswerWatch:
    """Emits the names of the pods that have answered a request since the previous event."""

    name = "answers"

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._written_lines: dict[str, int] = {}

    def run(self, emit: Emit, stop: threading.Event) -> None:
        while not stop.wait(ANSWERS_INTERVAL_S):
            tallies = parse_tallies(self._nodes.read_counter_files())
            before = self._written_lines
            now = {pod: tally.written_lines for pod, tally in tallies.items()}
            self._written_lines = now

            # The app logs lines for nothing but requests, so a new line means an answer.
            answering_pods = sorted(pod for pod in now if now[pod] > before.get(pod, 0))
            emit("answers", {"pods": answering_pods})


class _NumberedWatch:
    """Adds the number of a cluster to each event of a watch."""

    def __init__(self, watch: Watch, number: int) -> None:
        self._watch = watch
        self._number = number
        self.name = f"{watch.name}_{number}"

    def run(self, emit: Emit, stop: threading.Event) -> None:
        self._watch.run(lambda kind, fields: emit(kind, {**fields, "cluster": self._number}), stop)


class _CombinedWatches:
    """Stands in for both a `PodWatch` and a `NodeWatch`, and answers for all clusters together."""

    def __init__(self, pod_watches: Sequence[PodWatch], node_watches: Sequence[NodeWatch]) -> None:
        self._pod_watches = pod_watches
        self._node_watches = node_watches

    @property
    def problem(self) -> str | None:
        for watch in (*self._pod_watches, *self._node_watches):
            if watch.problem:
                return watch.problem
        return None

    @property
    def evictions(self) -> int:
        return sum(watch.evictions for watch in self._pod_watches)

    def pods(self) -> list[Pod]:
        return [pod for watch in self._pod_watches for pod in watch.pods()]

    def ready(self) -> dict[str, str]:
        statuses: dict[str, str] = {}
        for watch in self._node_watches:
            statuses |= watch.ready()
        return statuses

    def count_with_condition(self, condition: str) -> int:
        return sum(watch.count_with_condition(condition) for watch in self._node_watches)
