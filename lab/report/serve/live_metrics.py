"""Exposes the latest value of every series of the active run as Prometheus metrics.

Names and units are the same as in the export of a stored run (`lab.report.exports`), so that one dashboard shows both.
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from prometheus_client.core import CounterMetricFamily, Metric

from lab.history.history import Event
from lab.report.exports.metrics import metric_for_series
from lab.report.exports.openmetrics import build_gauge


class LiveMetrics:
    """Processes a run's events in order. `run` is the name of its folder."""

    def __init__(self, run: str) -> None:
        self._run_labels = {"experiment": "unknown", "run": run, "world": "containers"}
        self._values: dict[str, dict[str, float | None]] = {}
        self._missing: Counter[str] = Counter()
        self._nodes: dict[str, str] = {}
        self._faults: dict[tuple[str, str], bool] = {}
        self._phase = "start"
        self._at_s = 0.0
        self.ended = False

    def observe(self, events: Iterable[Event]) -> None:
        """Process new events."""
        for event in events:
            self._at_s = max(self._at_s, event.at_s)
            match event.kind:
                case "run":
                    self._run_labels["experiment"] = event["experiment"]["name"]
                    self._run_labels["world"] = event.get("world") or "containers"
                case "sample":
                    self._values.setdefault(event["series"], {})[event["target"]] = event["value"]
                    self._missing[event["series"]] += event["value"] is None
                case "node":
                    self._nodes[event["node"]] = event["ready"]
                case "phase" if event["state"] == "begin":
                    self._phase = event["phase"]
                case "fault":
                    self._faults[event["fault"], str(event["target"])] = event["change"] != "closed"
                case "end":
                    self.ended = True

    def metric_families(self) -> Iterator[Metric]:
        """Yield all metrics. A finished run only reports that it is not active."""
        own = self._run_labels
        yield build_gauge("run_active", "1 while the run is active.", [(own, float(not self.ended))])
        if self.ended:
            return
        yield build_gauge("run_clock_seconds", "The clock of the run at its latest event.", [(own, self._at_s)])
        yield build_gauge("run_phase", "1 for the current phase of the run.", [({**own, "phase": self._phase}, 1.0)])
        nodes = [({**own, "node": node}, float(ready == "True")) for node, ready in sorted(self._nodes.items())]
        yield build_gauge("node_ready", "1 if the node is Ready.", nodes)
        faults = [({**own, "fault": fault, "target": target}, float(is_open)) for (fault, target), is_open in sorted(self._faults.items())]
        yield build_gauge("fault_open", "1 while the fault is active.", faults)
        yield from self._series_metrics(own)

    def _series_metrics(self, own: dict[str, str]) -> Iterator[Metric]:
        for name, by_target in sorted(self._values.items()):
            metric = metric_for_series(name)
            family = metric.empty_family()
            for target, value in sorted(by_target.items()):
                if value is not None:
                    family.add_metric([*own.values(), target], value * metric.factor)
            yield family
        missing = CounterMetricFamily("cascade_lab_samples_missing", "Samples without a value.", labels=[*own, "series"])
        for name, count in sorted(self._missing.items()):
            missing.add_metric([*own.values(), name], count)
        yield missing


def no_active_run_metrics() -> Iterator[Metric]:
    """Yield the metrics while no run is active."""
    yield build_gauge("run_active", "1 while the run is active.", [({"experiment": "", "run": "", "world": ""}, 0.0)])
