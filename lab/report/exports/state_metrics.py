"""Turns the state of a run into Prometheus metrics: its clock, its phase, its nodes and its faults.

`/metrics` serves the newest state and the export has every state, so that one dashboard shows both.
"""

from collections.abc import Iterable, Iterator, Mapping

from prometheus_client.core import Metric

from lab.history.history import Event
from lab.report.exports.metrics import build_gauge

EXPORT_INTERVAL_S = 2.0
"""An export repeats the state this often, as a scrape would, because Prometheus forgets a series without recent samples."""
_KINDS_THAT_CHANGE_STATE = frozenset({"node", "phase", "fault", "end"})


class StateMetrics:
    """Follows the events of a run in order."""

    def __init__(self) -> None:
        self.at_s = 0.0
        self.ended = False
        self.phase = "start"
        self._nodes: dict[str, str] = {}
        self._faults: dict[tuple[str, str], bool] = {}

    def observe(self, event: Event) -> None:
        """Process the next event."""
        self.at_s = max(self.at_s, event.at_s)
        match event.kind:
            case "node":
                self._nodes[event["node"]] = event["ready"]
            case "phase" if event["state"] == "begin":
                self.phase = event["phase"]
            case "fault":
                self._faults[event["fault"], str(event["target"])] = event["change"] != "closed"
            case "end":
                self.ended = True

    def metric_families(self, run_labels: Mapping[str, str], past_phases: Iterable[str] = ()) -> Iterator[Metric]:
        """Yield the current state, with 0 for each of `past_phases`. A finished run only reports that it is not active."""
        yield build_gauge("run_active", "1 while the run is active.", [(run_labels, float(not self.ended))])
        if self.ended:
            return
        yield build_gauge("run_clock_seconds", "The clock of the run at its latest event.", [(run_labels, self.at_s)])
        phases = {**dict.fromkeys(past_phases, 0.0), self.phase: 1.0}
        current = [({**run_labels, "phase": phase}, value) for phase, value in phases.items()]
        yield build_gauge("run_phase", "1 for the current phase of the run.", current)
        nodes = [({**run_labels, "node": node}, float(ready == "True")) for node, ready in sorted(self._nodes.items())]
        yield build_gauge("node_ready", "1 if the node is Ready.", nodes)
        faults = [({**run_labels, "fault": key[0], "target": key[1]}, float(is_open)) for key, is_open in sorted(self._faults.items())]
        yield build_gauge("fault_open", "1 while the fault is active.", faults)


def state_over_time(events: Iterable[Event], run_labels: Mapping[str, str], started_ms: int) -> list[Metric]:
    """Return the state at each change and every `EXPORT_INTERVAL_S`, with times in UTC.

    A past phase has the value 0, because an imported series cannot be marked as stale.
    """
    state, due_s = StateMetrics(), 0.0
    phases: dict[str, None] = {}
    states_by_ms: dict[int, list[Metric]] = {}
    for event in events:
        state.observe(event)
        if event.kind in _KINDS_THAT_CHANGE_STATE or state.at_s >= due_s:
            due_s, phases[state.phase] = state.at_s + EXPORT_INTERVAL_S, None
            states_by_ms[started_ms + round(state.at_s * 1000)] = list(state.metric_families(run_labels, phases))
    merged: dict[str, Metric] = {}
    for at_ms, families in states_by_ms.items():
        for family in families:
            samples = [sample._replace(timestamp=at_ms / 1000) for sample in family.samples]
            merged.setdefault(family.name, Metric(family.name, family.documentation, family.type, family.unit)).samples += samples
    for family in merged.values():
        family.samples.sort(key=lambda sample: tuple(sample.labels.values()))  # OpenMetrics forbids interleaved series.
    return list(merged.values())
