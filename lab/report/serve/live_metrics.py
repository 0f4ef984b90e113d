"""Exposes the latest value of every series of an active or replayed run as Prometheus metrics.

Names and units are the same as in the export of a stored run (`lab.report.exports`), so that one
dashboard shows both.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import datetime

from prometheus_client.core import CounterMetricFamily, Metric

from lab.history.history import Event
from lab.history.scrapes import LabelPairs, LatestScrapes, Scrape
from lab.report.exports.metrics import build_gauge, metric_for_series
from lab.report.exports.standard_metrics import latest_standard_metrics, postponed
from lab.report.exports.state_metrics import StateMetrics


class LiveMetrics:
    """Keeps the state and the latest samples of a run. `run` is the name of the run's folder."""

    def __init__(self, run: str) -> None:
        self._run_labels = {"experiment": "unknown", "run": run, "world": "containers"}
        self._latest_by_series: dict[str, dict[str, float | None]] = {}
        self._missing_by_series: Counter[str] = Counter()
        self._state = StateMetrics()
        self._scrapes = LatestScrapes()
        self._served_scrapes: dict[LabelPairs, Scrape] = {}
        self._started_s = 0.0

    @property
    def ended(self) -> bool:
        return self._state.ended

    def observe(self, events: Iterable[Event], replayed_at_s: float | None = None) -> None:
        """Update the metrics with new events, in order. A replay passes the present Unix time."""
        new_scrapes = []
        for event in events:
            self._state.observe(event)
            if event.kind == "run":
                self._run_labels["experiment"] = event["experiment"]["name"]
                self._run_labels["world"] = event.get("world") or "containers"
                if started := event.get("started_utc"):
                    self._started_s = datetime.fromisoformat(started).timestamp()
            elif event.kind == "target_scrape":
                new_scrapes.append(self._scrapes.observe(event))
            elif event.kind == "sample":
                self._observe_sample(event["series"], event["target"], event["value"])

        recorded_at_s = self._started_s + self._state.at_s
        delay_s = 0.0 if replayed_at_s is None else replayed_at_s - recorded_at_s
        self._served_scrapes |= {new.target: postponed(new, delay_s) for new in new_scrapes}

    def metric_families(self) -> Iterator[Metric]:
        """Yield all metrics. A finished run only reports that it is not active."""
        yield from self._state.metric_families(self._run_labels)
        if not self.ended:
            yield from self._latest_value_metrics()
            yield self._missing_samples_metric()
            yield from latest_standard_metrics(self._served_scrapes.values(), self._started_s)

    def _observe_sample(self, series: str, target: str, value: float | None) -> None:
        self._latest_by_series.setdefault(series, {})[target] = value
        if value is None:
            self._missing_by_series[series] += 1

    def _latest_value_metrics(self) -> Iterator[Metric]:
        for series, latest_by_target in sorted(self._latest_by_series.items()):
            metric = metric_for_series(series)
            family = metric.empty_family()
            for target, value in sorted(latest_by_target.items()):
                if value is not None:
                    family.add_metric([*self._run_labels.values(), target], value * metric.factor)
            yield family

    def _missing_samples_metric(self) -> Metric:
        name = "cascade_lab_samples_missing"
        label_names = [*self._run_labels, "series"]
        family = CounterMetricFamily(name, "Samples without a value.", labels=label_names)
        for series in sorted(self._latest_by_series):
            family.add_metric([*self._run_labels.values(), series], self._missing_by_series[series])
        return family


def no_active_run_metrics() -> Iterator[Metric]:
    """Yield the only metric that is served between runs."""
    empty_labels = {"experiment": "", "run": "", "world": ""}
    yield build_gauge("run_active", "1 while the run is active.", [(empty_labels, 0.0)])
