"""Defines what every exporter takes and returns: a `StoredRun`, and the content of its files."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from lab.checkers.verdict import Verdict
from lab.history.history import Event, History

ExportedFiles = dict[str, bytes]
"""The content of each file by its name, such as `{"junit.xml": b"<?xml ..."}`."""

UNIX_EPOCH = datetime.fromtimestamp(0, UTC)


@dataclass(frozen=True, slots=True)
class StoredRun:
    """Holds a finished run with its verdict.

    Args:
        name: the name of the run's folder.
        made: when the history was written. A simulated history has no date of its own, so that the
            same run always has the same bytes.
    """

    name: str
    history: History
    verdict: Verdict
    made: datetime = UNIX_EPOCH

    @property
    def experiment(self) -> dict[str, Any]:
        """Return the resolved experiment, as the history recorded it."""
        return dict(self.history.header["experiment"])

    @property
    def world(self) -> str:
        """Return `simulated` or `containers`. Every export has this label."""
        return "simulated" if self.history.is_simulated else "containers"

    @property
    def metric_labels(self) -> dict[str, str]:
        """Return the labels that every Prometheus metric of this run has."""
        return {"experiment": self.verdict.experiment, "run": self.name, "world": self.world}

    @property
    def started(self) -> datetime:
        """Return the start of the run clock in UTC, or `made` if the history has no date."""
        recorded = self.history.header.get("started_utc")
        return datetime.fromisoformat(recorded) if recorded else self.made

    def utc_at(self, at_s: float) -> datetime:
        return self.started + timedelta(seconds=at_s)

    def samples(self) -> Iterator[Event]:
        """Yield every sample in the order of the history."""
        return self.history.events_of("sample")
