"""Defines the input and output types of all exports."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from lab.checkers.verdict import Verdict
from lab.history.history import Event, History

ExportedFiles = dict[str, bytes]
"""An export returns the content of each file by name."""

UNIX_EPOCH = datetime.fromtimestamp(0, UTC)


@dataclass(frozen=True, slots=True)
class StoredRun:
    """Holds a finished run.

    Args:
        name: name of the run's folder.
        made: when its history was written; a simulated one has no date of its own, so that the same run has the same bytes.
    """

    name: str
    history: History
    verdict: Verdict
    made: datetime = UNIX_EPOCH

    @property
    def experiment(self) -> dict[str, Any]:
        """Return the resolved experiment."""
        return dict(self.history.header["experiment"])

    @property
    def world(self) -> str:
        """Return `simulated` or `containers`. Every export has this label."""
        return "simulated" if self.history.is_simulated else "containers"

    @property
    def started(self) -> datetime:
        """Return the start of the run clock in UTC, or the time of the simulation for a simulated run."""
        recorded = self.history.header.get("started_utc")
        return datetime.fromisoformat(recorded) if recorded else self.made

    def utc_at(self, at_s: float) -> datetime:
        """Convert a time on the run clock to UTC."""
        return self.started + timedelta(seconds=at_s)

    def samples(self) -> Iterator[Event]:
        """Yield every sample in the order of the history."""
        return self.history.events_of("sample")
