"""Turns the scrapes of a run into metric families, for `/metrics` and the OpenMetrics export.

The families have no type, as those of Prometheus' own federation, and none of the run's labels.
"""

from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import attrgetter

from prometheus_client.core import Metric

from lab.history.history import Event
from lab.history.scrapes import Scrape, Series, read_scrapes

UNDATED_INTERVAL_S_MAX = 10.0
"""`/metrics` dates the samples of targets that are scraped more rarely, which would otherwise pass
for new ones. The rest stays undated, because Prometheus keeps a dated series for 5 minutes after
it has gone."""

_ALWAYS_DATED_METRIC = "kafka_topic_partition_current_offset"
"""Without dates, a faster scrape would see this counter stand still and jump in turns."""

_METRICS_WITH_UNIX_TIME = frozenset({"kube_lease_renew_time", "kubelet_pleg_last_seen_seconds"})

_Points = list[tuple[float | None, float]]
"""A point has its Unix time, if any, and its value."""


def standard_metrics_over_time(events: Iterable[Event], started_s: float) -> Iterator[Metric]:
    """Yield every sample of these scrapes. The run began at the Unix time `started_s`."""
    points_by_series: dict[Series, _Points] = {}
    for scrape in read_scrapes(events):
        at_s = round(started_s + scrape.at_s, 3)
        for series, value in scrape.values.items():
            points_by_series.setdefault(series, []).append((at_s, value))
    return _families(points_by_series)


def latest_standard_metrics(scrapes: Iterable[Scrape], started_s: float) -> Iterator[Metric]:
    """Yield the samples of each target's latest scrape."""
    points_by_series: dict[Series, _Points] = {}
    for scrape in scrapes:
        is_rare = scrape.interval_s > UNDATED_INTERVAL_S_MAX
        for series, value in scrape.values.items():
            is_dated = is_rare or series.name == _ALWAYS_DATED_METRIC
            points_by_series[series] = [(started_s + scrape.at_s if is_dated else None, value)]
    return _families(points_by_series)


def postponed(scrape: Scrape, delay_s: float) -> Scrape:
    """Return a scrape as if its run had happened later, so that a replay has no old heartbeats."""
    values = {
        series: value + delay_s if series.name in _METRICS_WITH_UNIX_TIME else value
        for series, value in scrape.values.items()
    }
    return scrape._replace(at_s=scrape.at_s + delay_s, values=values)


def _families(points_by_series: dict[Series, _Points]) -> Iterator[Metric]:
    for name, group in groupby(sorted(points_by_series), key=attrgetter("name")):
        family = Metric(name, "The lab recorded this standard metric.", "unknown")
        for series in group:
            labels = dict(series.labels)
            for at_s, value in points_by_series[series]:
                family.add_sample(name, labels, value, at_s)
        yield family
