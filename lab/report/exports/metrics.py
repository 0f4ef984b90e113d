"""Maps the lab's series to Prometheus metrics, for the export and for `lab serve`.

Prometheus wants base units and full words. So the series `agent_read_ms` becomes the metric
"cascade_lab_agent_read_seconds", and its values are divided by 1,000.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

from lab.core.series import find_series

METRIC_NAME_PREFIX = "cascade_lab_"

Labels = Mapping[str, str]

_UNIT_SUFFIXES = (
    ("_per_s", "_per_second", 1.0),
    ("_ms", "_seconds", 1e-3),
    ("_s", "_seconds", 1.0),
)
"""Each entry has the suffix of a series, that of its metric, and a factor. The first match wins."""


@dataclass(frozen=True, slots=True)
class MetricDefinition:
    """Describes the metric of a series. `factor` converts a value to the metric's base unit."""

    name: str
    factor: float
    counter: bool
    unit: str
    help: str

    def empty_family(self) -> CounterMetricFamily | GaugeMetricFamily:
        """Return an empty metric family with the labels of a run and of a target."""
        family_class = CounterMetricFamily if self.counter else GaugeMetricFamily
        labels = ["experiment", "run", "world", "target"]
        return family_class(self.name, self.help, labels=labels, unit=self.unit)


def metric_for_series(series: str) -> MetricDefinition:
    """Return the metric of a series. A series without a help text has one too."""
    meaning = find_series(series).help
    name = METRIC_NAME_PREFIX + series

    # The other counters were released as gauges, and as counters their names would end with _total.
    if series.endswith("_total"):
        name = name.removesuffix("_total")
        return MetricDefinition(name, factor=1.0, counter=True, unit="", help=meaning)

    factor = 1.0
    for series_suffix, metric_suffix, suffix_factor in _UNIT_SUFFIXES:
        if series.endswith(series_suffix):
            name = name.removesuffix(series_suffix) + metric_suffix
            factor = suffix_factor
            break
    return MetricDefinition(name, factor, counter=False, unit=_unit_in_name(name), help=meaning)


def build_gauge(
    name: str, meaning: str, samples: Iterable[tuple[Labels, float | None]]
) -> GaugeMetricFamily:
    """Return a gauge of samples that all have the same label names. `name` gets the prefix."""
    # A missing value is not zero, so it is left out.
    present = [(labels, value) for labels, value in samples if value is not None]
    label_names = list(present[0][0]) if present else []

    unit = _unit_in_name(name)
    family = GaugeMetricFamily(METRIC_NAME_PREFIX + name, meaning, labels=label_names, unit=unit)
    for labels, value in present:
        family.add_metric(list(labels.values()), value)
    return family


def _unit_in_name(name: str) -> str:
    for unit in ("seconds", "bytes"):
        if name.endswith(f"_{unit}"):
            return unit
    return ""
