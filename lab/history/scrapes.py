"""Stores the *standard metrics* of a run, which have the names that a team's Prometheus knows.

A *target* is what Prometheus would scrape, such as a kubelet. Each scrape of it is one event.
Most values never change, so an event has only the differences from the target's previous scrape:

    {"kind":"target_scrape","target":{"job":"vault","instance":"vault-0"},"interval_s":10,
     "changed":[["up",{},0]],"gone":[["vault_core_active",{}]],"reason":"timed out after 10 s"}

The time of the event is the end of the scrape, when an alerting rule could first see its values.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from lab.history.events import Event

LabelPairs = tuple[tuple[str, str], ...]


class Series(NamedTuple):
    """Identifies a time series. Its labels are sorted by name."""

    name: str
    labels: LabelPairs

    @classmethod
    def of(cls, name: str, labels: Mapping[str, str]) -> "Series":
        """Return the series without its empty labels, which Prometheus treats as absent."""
        return cls(name, tuple(sorted(pair for pair in labels.items() if pair[1])))


Values = dict[Series, float]


class Scrape(NamedTuple):
    """Holds all values of one scrape, and the series that the previous one had and this lacks."""

    target: LabelPairs
    at_s: float
    interval_s: float
    values: Values
    gone: list[Series]


def difference_fields(before: Values, now: Values) -> dict[str, Any]:
    """Return the fields of an event that turn one scrape's values into the next one's."""
    changed = [
        [series.name, dict(series.labels), value]
        for series, value in now.items()
        if before.get(series) != value
    ]
    gone = [[series.name, dict(series.labels)] for series in before if series not in now]
    return {"changed": changed, "gone": gone}


class LatestScrapes:
    """Rebuilds each target's latest scrape from its events, which must come in order."""

    def __init__(self) -> None:
        self._by_target: dict[LabelPairs, Scrape] = {}

    def observe(self, event: Event) -> Scrape:
        """Return the event's scrape. Each series gets those labels of the target that it lacks."""
        target = event["target"]
        key = tuple(sorted(target.items()))
        previous = self._by_target.get(key)
        values = dict(previous.values) if previous else {}

        gone = [Series.of(name, target | labels) for name, labels in event["gone"]]
        for series in gone:
            values.pop(series, None)
        for name, labels, value in event["changed"]:
            values[Series.of(name, target | labels)] = value

        self._by_target[key] = Scrape(key, event.at_s, event["interval_s"], values, gone)
        return self._by_target[key]


def read_scrapes(events: Iterable[Event]) -> Iterator[Scrape]:
    """Yield the scrape of each `target_scrape` event."""
    return map(LatestScrapes().observe, events)
