"""Scrapes targets at fixed intervals, and emits a `target_scrape` event for each scrape.

As in Prometheus, a failed scrape has `up` 0 and no other series.
"""

import math
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.adapters.kube import Forbidden
from lab.core.clock import Clock
from lab.core.errors import LabError
from lab.core.protocols import Emit
from lab.history.scrapes import Series, Values, difference_fields
from lab.probes.polling import reason

SCRAPE_TIMEOUT_S = 10.0
"""This is the default of Prometheus."""

MetricSample = tuple[str, Mapping[str, str], float]
"""A sample has the name of its metric, its labels and its value."""

_UP = Series("up", ())


@dataclass(frozen=True, slots=True)
class Target:
    """Describes one target. `read` raises a `LabError` if the target does not answer."""

    labels: Mapping[str, str]
    interval_s: float
    read: Callable[[], Iterable[MetricSample]]


class ScrapeWatch:
    """Scrapes each target in a thread of its own, so that a starved one delays no other."""

    name = "scrapes"

    def __init__(self, targets: Sequence[Target], clock: Clock) -> None:
        self._targets = targets
        self._clock = clock

    def run(self, emit: Emit, stop: threading.Event) -> None:
        for index, target in enumerate(self._targets):
            # The offsets keep the scrapes from running all at once.
            offset_s = target.interval_s * index / len(self._targets)
            arguments = (target, offset_s, emit, stop)
            threading.Thread(target=self._follow, args=arguments, daemon=True).start()

        # The threads are not joined, because a scrape may hang for longer than a watch may take.
        stop.wait()

    def _follow(self, target: Target, offset_s: float, emit: Emit, stop: threading.Event) -> None:
        scraper = Scraper(target)
        first_due_s = self._clock.now_s() + offset_s
        wait_s = offset_s

        while not stop.wait(wait_s):
            fields = scraper.scrape()
            if fields is None or stop.is_set():
                return
            emit("target_scrape", fields)
            wait_s = target.interval_s - (self._clock.now_s() - first_due_s) % target.interval_s


class Scraper:
    """Scrapes one target, and remembers the values of the previous scrape."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self._values: Values = {}

    def scrape(self) -> dict[str, Any] | None:
        """Return the fields of the event, or None if the lab may not read the target."""
        target = self._target
        fields: dict[str, Any] = {"target": dict(target.labels), "interval_s": target.interval_s}
        values: Values = {_UP: 0}

        try:
            values = {_UP: 1} | {
                Series.of(name, labels): float(value)
                for name, labels, value in target.read()
                if math.isfinite(value)
            }
        except Forbidden:  # A missing RBAC permission says nothing about the target's health.
            return None
        except LabError as error:
            fields["reason"] = reason(error)
        except (ValueError, LookupError, TypeError) as error:
            fields["reason"] = f"invalid answer: {type(error).__name__}: {error}"[:300]

        fields |= difference_fields(self._values, values)
        self._values = values
        return fields
