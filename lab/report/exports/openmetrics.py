"""Exports a run for Prometheus and Grafana.

- `summary.txt` has the result of the run, for a push gateway or a textfile collector.
- `series.txt` has every sample with its time, for
  `promtool tsdb create-blocks-from openmetrics series.txt DIR`.
- `dashboard.json` shows these series in Grafana.
"""

import io
from collections.abc import Iterable, Iterator

from prometheus_client import generate_latest as generate_classic
from prometheus_client.core import Metric
from prometheus_client.openmetrics.exposition import generate_latest
from prometheus_client.registry import Collector

from lab.checkers.series import by_target
from lab.report.exports.dashboard import DASHBOARD_FILE, stored_run_dashboard
from lab.report.exports.metrics import metric_for_series
from lab.report.exports.standard_metrics import standard_metrics_over_time
from lab.report.exports.state_metrics import state_over_time
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.exports.summary_metrics import summary_metrics

_END_MARK = b"# EOF\n"


class _StaticCollector(Collector):
    """Wraps metric families in the collector that `generate_latest` needs."""

    def __init__(self, families: Iterable[Metric]) -> None:
        self._families = list(families)

    def collect(self) -> Iterable[Metric]:
        return self._families


def export_openmetrics(run: StoredRun) -> ExportedFiles:
    """Return `summary.txt`, `series.txt` and `dashboard.json`."""
    return {
        "summary.txt": openmetrics_text(summary_metrics(run)),
        "series.txt": openmetrics_text(series_metrics(run)),
        DASHBOARD_FILE: stored_run_dashboard(run),
    }


def openmetrics_text(families: Iterable[Metric]) -> bytes:
    """Serialize the metrics as OpenMetrics 1.0.

    Only one family is kept at a time, because a sample takes far more memory than its line.
    """
    text = io.BytesIO()
    for family in families:
        alone = generate_latest(_StaticCollector([family]))  # type: ignore[arg-type,no-untyped-call,unused-ignore]
        text.write(alone.removesuffix(_END_MARK))
    text.write(_END_MARK)
    return text.getvalue()


def prometheus_text(families: Iterable[Metric]) -> bytes:
    """Serialize the metrics in the older text format, which all versions and tools can read."""
    return generate_classic(_StaticCollector(families))


def series_metrics(run: StoredRun) -> Iterator[Metric]:
    """Yield the state of the run and every sample that has a value, with times in UTC."""
    started_ms = round(run.started.timestamp() * 1000)
    yield from state_over_time(run.history.events, run.metric_labels, started_ms)

    measured_series = {event["series"] for event in run.samples() if event["value"] is not None}
    for series in sorted(measured_series):
        yield _series_family(run, series, started_ms)

    yield from standard_metrics_over_time(run.history.events_of("target_scrape"), started_ms / 1000)


def _series_family(run: StoredRun, series: str, started_ms: int) -> Metric:
    metric = metric_for_series(series)
    family = metric.empty_family()

    for target, points in by_target(run.history.samples(series)).items():
        labels = [*run.metric_labels.values(), target]
        at_ms = 0
        for point in points:
            if point.value is not None:
                # Times must rise, so equal ones are moved apart by a millisecond.
                at_ms = max(started_ms + round(point.at_s * 1000), at_ms + 1)
                family.add_metric(labels, point.value * metric.factor, timestamp=at_ms / 1000)
    return family
