"""Measures a run with several clusters.

The standard probes see the nodes and pods of all clusters together, and the gossip pool of the first. Each event of a watch has the number
of its cluster, and `answers` events say which pods have answered users.
"""

import copy
import threading
from collections.abc import Sequence

from lab.core.nodes import Nodes
from lab.core.protocols import Emit, Probe, Watch
from lab.logs.tally import parse_tallies
from lab.probes.kube_events import EventWatch
from lab.probes.nodes import NodeWatch
from lab.probes.pods import Pod, PodWatch
from lab.probes.table import ProbeContext, standard_probes, standard_watches

ANSWERS_INTERVAL_S = 1.0
"""This resolution is enough for gaps of 30 s, and reading the tallies costs 2 ms of CPU."""


class AnswerWatch:
    """Emits the names of the pods that have answered a request since the last event. The app logs lines for nothing but requests."""

    name = "answers"

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._written_lines: dict[str, int] = {}

    def run(self, emit: Emit, stop: threading.Event) -> None:
        while not stop.wait(ANSWERS_INTERVAL_S):
            before = self._written_lines
            self._written_lines = {pod: tally.written_lines for pod, tally in parse_tallies(self._nodes.read_counter_files()).items()}
            emit("answers", {"pods": sorted(pod for pod, lines in self._written_lines.items() if lines > before.get(pod, 0))})


class _NumberedWatch:
    """Adds the number of its cluster to each event of a watch."""

    def __init__(self, watch: Watch, number: int) -> None:
        self._watch, self._number = watch, number
        self.name = f"{watch.name}_{number}"

    def run(self, emit: Emit, stop: threading.Event) -> None:
        self._watch.run(lambda kind, fields: emit(kind, {**fields, "cluster": self._number}), stop)


class _CombinedWatches:
    """Lets probes read the `PodWatch` and `NodeWatch` of all clusters like those of one cluster."""

    def __init__(self, pods: Sequence[PodWatch], nodes: Sequence[NodeWatch]) -> None:
        self._pods, self._nodes = pods, nodes

    @property
    def problem(self) -> str | None:
        return next((watch.problem for watch in (*self._pods, *self._nodes) if watch.problem), None)

    @property
    def evictions(self) -> int:
        return sum(watch.evictions for watch in self._pods)

    def pods(self) -> list[Pod]:
        return [pod for watch in self._pods for pod in watch.pods()]

    def ready(self) -> dict[str, str]:
        return {node: state for watch in self._nodes for node, state in watch.ready().items()}

    def count_with_condition(self, condition: str) -> int:
        return sum(watch.count_with_condition(condition) for watch in self._nodes)


def group_watches(contexts: Sequence[ProbeContext]) -> list[Watch]:
    """Return the watches of all clusters, given one context for each."""
    watches = [standard_watches(contexts[0])]
    watches += [[each.pods, each.ready, *each.leases, EventWatch(each.kube.events_collection(), each.clock)] for each in contexts[1:]]
    return [*(_NumberedWatch(watch, number) for number, own in enumerate(watches, 1) for watch in own), AnswerWatch(contexts[0].nodes)]


def group_probes(contexts: Sequence[ProbeContext]) -> list[Probe]:
    """Return the standard probes for all clusters together, without those of Vault, the balancer and deploys."""
    combined = copy.copy(contexts[0])
    combined.pods = combined.ready = _CombinedWatches([each.pods for each in contexts], [each.ready for each in contexts])  # type: ignore[assignment]
    combined.leases = [watch for each in contexts for watch in each.leases]
    # The balancer's probe would send requests to the pods of the first cluster alone, and so load them more than the others.
    return [probe for probe in standard_probes(combined) if not probe.name.startswith(("vault", "lb", "deploy"))]
