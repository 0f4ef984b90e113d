"""Exposes the latest value of every series of an active or replayed run as Prometheus metrics.

Names and units are the same as in the export of a stored run (`lab.report.exports`), so that one dashboard shows both.
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from prometheus_client.core import CounterMetricFamily, Metric

from lab.history.history import Event
from lab.report.exports.metrics import build_gauge, metric_for_series
from lab.report.exports.state_metrics import StateMetrics


class LiveMetrics:
    """Processes a run's events in order. `run` is the name of its folder."""

    def __init__(self, run: str) -> None:
        self._run_labels = {"experiment": "unknown", "run": run, "world": "containers"}
        self._values: dict[str, dict[str, float | None]] = {}
        self._missing: Counter[str] = Counter()
        self._state = StateMetrics()

    @property
    def ended(self) -> bool:
        """Return whether the run is over."""
        return self._state.ended

    def observe(self, events: Iterable[Event]) -> None:
        """Process new events."""
        for event in events:
            self._state.observe(event)
            match event.kind:
                case "run":
                    self._run_labels["experiment"] = event["experiment"]["name"]
                    self._run_labels["world"] = event.get("world") or "containers"
                case "sample":
                    self._values.setdefault(event["series"], {})[event["target"]] = event["value"]
                    self._missing[event["series"]] += event["value"] is None

    def metric_families(self) -> Iterator[Metric]:
        """Yield all metrics. A finished run only reports that it is not active."""
        yield from self._state.metric_families(self._run_labels)
        if not self.ended:
            yield from self._series_metrics(self._run_labels)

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
