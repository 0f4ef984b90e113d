"""Turns the state of a run into Prometheus metrics: its clock, phase, nodes and faults.

`/metrics` serves the newest state and the export has every state, so that one dashboard shows both.
"""

from collections.abc import Iterable, Iterator, Mapping

from prometheus_client.core import Metric

from lab.history.history import Event
from lab.report.exports.metrics import Labels, build_gauge

EXPORT_INTERVAL_S = 2.0
"""An export repeats the state this often, as a scrape would, because Prometheus forgets a series
without recent samples."""

_KINDS_THAT_CHANGE_STATE = frozenset({"node", "phase", "fault", "end"})


class StateMetrics:
    """Keeps the state of a run, which it learns from the run's events in order."""

    def __init__(self) -> None:
        self.at_s = 0.0
        self.ended = False
        self.phase = "start"
        self._is_ready_by_node: dict[str, bool] = {}
        self._is_open_by_fault: dict[tuple[str, str], bool] = {}

    def observe(self, event: Event) -> None:
        self.at_s = max(self.at_s, event.at_s)
        match event.kind:
            case "node":
                self._is_ready_by_node[event["node"]] = event["ready"] == "True"
            case "phase" if event["state"] == "begin":
                self.phase = event["phase"]
            case "fault":
                fault_and_target = (event["fault"], str(event["target"]))
                self._is_open_by_fault[fault_and_target] = event["change"] != "closed"
            case "end":
                self.ended = True

    def metric_families(
        self, run_labels: Labels, past_phases: Iterable[str] = ()
    ) -> Iterator[Metric]:
        """Yield the current state. A finished run only reports that it is not active."""
        is_active = float(not self.ended)
        yield build_gauge("run_active", "1 while the run is active.", [(run_labels, is_active)])
        if self.ended:
            return

        meaning = "The clock of the run at its latest event."
        yield build_gauge("run_clock_seconds", meaning, [(run_labels, self.at_s)])

        phases = [
            ({**run_labels, "phase": phase}, float(phase == self.phase))
            for phase in dict.fromkeys([*past_phases, self.phase])
        ]
        yield build_gauge("run_phase", "1 for the current phase of the run.", phases)

        nodes = [
            ({**run_labels, "node": node}, float(is_ready))
            for node, is_ready in sorted(self._is_ready_by_node.items())
        ]
        yield build_gauge("node_ready", "1 if the node is Ready.", nodes)

        faults = [
            ({**run_labels, "fault": fault, "target": target}, float(is_open))
            for (fault, target), is_open in sorted(self._is_open_by_fault.items())
        ]
        yield build_gauge("fault_open", "1 while the fault is active.", faults)


def state_over_time(events: Iterable[Event], run_labels: Labels, started_ms: int) -> list[Metric]:
    """Return the state at each change and every `EXPORT_INTERVAL_S`, with times in UTC."""
    state = StateMetrics()
    due_s = 0.0
    # An imported series cannot be marked as stale, so a past phase goes on with the value 0.
    phases: list[str] = []

    families_by_ms: dict[int, list[Metric]] = {}
    for event in events:
        state.observe(event)
        if event.kind in _KINDS_THAT_CHANGE_STATE or state.at_s >= due_s:
            if state.phase not in phases:
                phases.append(state.phase)
            at_ms = started_ms + round(state.at_s * 1000)
            families_by_ms[at_ms] = list(state.metric_families(run_labels, phases))
            due_s = state.at_s + EXPORT_INTERVAL_S

    return _merge_families(families_by_ms)


def _merge_families(families_by_ms: Mapping[int, list[Metric]]) -> list[Metric]:
    """Join the families of each name into one, whose samples have time stamps."""
    merged: dict[str, Metric] = {}
    for at_ms, families in families_by_ms.items():
        for family in families:
            name = family.name
            if name not in merged:
                merged[name] = Metric(name, family.documentation, family.type, family.unit)
            for sample in family.samples:
                merged[name].samples.append(sample._replace(timestamp=at_ms / 1000))

    # OpenMetrics forbids interleaved series.
    for family in merged.values():
        family.samples.sort(key=lambda sample: tuple(sample.labels.values()))
    return list(merged.values())
