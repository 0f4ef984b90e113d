"""Maps the lab's series to Prometheus metrics, with base units and full words."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

from lab.core.series import find_series

METRIC_NAME_PREFIX = "cascade_lab_"

_UNIT_SUFFIXES = (("_per_s", "_per_second", 1.0), ("_ms", "_seconds", 1e-3), ("_s", "_seconds", 1.0))
"""Each entry maps the suffix of a series to that of the metric and a factor. The first match counts."""


@dataclass(frozen=True, slots=True)
class MetricDefinition:
    """Describes the metric of a series: `value * factor` is in the base unit at the end of its name."""

    name: str
    factor: float
    counter: bool
    unit: str
    help: str

    def empty_family(self) -> CounterMetricFamily | GaugeMetricFamily:
        """Return an empty metric family with the labels of a run and of a target."""
        kind = CounterMetricFamily if self.counter else GaugeMetricFamily
        return kind(self.name, self.help, labels=["experiment", "run", "world", "target"], unit=self.unit)


def metric_for_series(series: str) -> MetricDefinition:
    """Return the metric of a series; series without a help text are exported too."""
    meaning = find_series(series).help
    if series.endswith("_total"):  # The other counters were released as gauges, and a counter's name would end with _total.
        return MetricDefinition(METRIC_NAME_PREFIX + series.removesuffix("_total"), 1.0, counter=True, unit="", help=meaning)
    ending, suffix, factor = next(((e, w, f) for e, w, f in _UNIT_SUFFIXES if series.endswith(e)), ("", "", 1.0))
    name = METRIC_NAME_PREFIX + series.removesuffix(ending) + suffix
    unit = next((unit for unit in ("seconds", "bytes") if name.endswith(f"_{unit}")), "")
    return MetricDefinition(name, factor, counter=False, unit=unit, help=meaning)


def build_gauge(name: str, meaning: str, samples: Iterable[tuple[Mapping[str, str], float | None]]) -> GaugeMetricFamily:
    """Return a gauge. Samples without a value are skipped, because missing is not zero."""
    present = [(labels, value) for labels, value in samples if value is not None]
    unit = next((unit for unit in ("seconds", "bytes") if name.endswith(f"_{unit}")), "")
    family = GaugeMetricFamily(METRIC_NAME_PREFIX + name, meaning, labels=list(present[0][0]) if present else [], unit=unit)
    for labels, value in present:
        family.add_metric(list(labels.values()), value)
    return family
