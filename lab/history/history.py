"""Holds the history of a run in memory, and answers the questions of checkers and reports.

The history is an append-only file with one event per line, and verdicts and reports are made from
it alone. Its first event, the *header*, describes the run. Most others are samples, such as:

    {"seq":57,"at_s":12.5,"kind":"sample","cause":3,"series":"pods_running","target":"","value":25}
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import pairwise
from operator import attrgetter
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.core.series import find_series
from lab.history.events import Event, Sample, sample_of
from lab.history.experiment import StoredExperiment
from lab.history.faults import InjectedFault, join_fault_events
from lab.history.format_1 import Upgrader
from lab.history.header import complete_header
from lab.history.reader import parse_event, read_events
from lab.history.sizing import SizingRecord
from lab.history.writer import HistoryWriter, Observer

# Other packages import these names of the neighbouring modules from here.
__all__ = ["Event", "HistoryWriter", "Observer", "Sample", "parse_event"]

HISTORY_FILE = "history.jsonl"

LOGS_FOLDER = "logs"
"""This folder of a run has a file NAME.log for each `log_file` event that reports no problem."""


class History:
    """Holds the events of a run, indexed by kind and series. `name` identifies it in messages."""

    def __init__(self, events: list[Event], name: str = "this history") -> None:
        self.events: list[Event] = []
        self._name = name
        self._events_by_kind: dict[str, list[Event]] = {}
        self._samples_by_series: dict[str, dict[str, list[Sample]]] = {}
        self._upgrader = Upgrader()
        self.extend(events)

    @classmethod
    def read(cls, path: Path) -> "History":
        """Read `path` or its compressed form. Raise `Refused` if it is missing or damaged."""
        return cls(read_events(path), f"the history {path}")

    def extend(self, events: Sequence[Event]) -> None:
        """Append the new events of a run in progress."""
        events = self._upgrader.upgrade(events)
        self.events += events
        self._clear_cached("faults")

        for event in events:
            self._events_by_kind.setdefault(event.kind, []).append(event)
            if event.kind == "correction":
                self._clear_cached("header", "experiment")
        self._index_samples(event for event in events if event.kind == "sample")

    def add_samples(self, samples: Sequence[Event]) -> None:
        """Add samples that were computed from other events or files. `events` does not get them."""
        self._events_by_kind.setdefault("sample", []).extend(samples)
        self._index_samples(samples)

    def _index_samples(self, events: Iterable[Event]) -> None:
        for event in events:
            sample = sample_of(event)
            samples_by_target = self._samples_by_series.setdefault(event.fields["series"], {})
            samples_by_target.setdefault(sample.target, []).append(sample)

    def _clear_cached(self, *properties: str) -> None:
        for name in properties:
            vars(self).pop(name, None)

    # Events

    def events_of(self, kind: str) -> Iterator[Event]:
        """Return all events of one kind, in order."""
        return iter(self._events_by_kind.get(kind, ()))

    def first_event(self, kind: str, **fields: Any) -> Event | None:
        """Return the first event of a kind with these values, as in `first_event("pod", pod=x)`."""
        for event in self.events_of(kind):
            if all(event.get(name) == value for name, value in fields.items()):
                return event
        return None

    def last_event(self, kind: str) -> Event | None:
        events = self._events_by_kind.get(kind)
        return events[-1] if events else None

    @cached_property
    def events_missing(self) -> int:
        """Return the number of missing events, counted from the gaps in `seq`."""
        gaps = (later.seq - earlier.seq - 1 for earlier, later in pairwise(self.events))
        return sum(gap for gap in gaps if gap > 0)

    # Samples

    def targets(self, series: str) -> list[str]:
        """Return the sorted targets, such as nodes, for which a series has samples."""
        return sorted(self._samples_by_series.get(series, {}))

    def samples(self, series: str, target: str | None = None) -> list[Sample]:
        """Return the samples of one target, or of all targets merged in order of time."""
        samples_by_target = self._samples_by_series.get(series, {})
        if target is not None:
            return samples_by_target.get(target, [])

        merged: list[Sample] = []
        for name in sorted(samples_by_target):
            merged += samples_by_target[name]
        merged.sort(key=attrgetter("at_s"))
        return merged

    @property
    def probes(self) -> frozenset[str]:
        """Return the names of the probes that ran. A simulated run has them in its header."""
        recorded = self.first_event("probes")
        if recorded is None:
            return frozenset(self.header.get("probes", ()))
        return frozenset(recorded.get("names", ()))

    def should_have(self, series: str) -> bool:
        """Return whether a series has samples, or a probe ran that should have written some."""
        if series in self._samples_by_series:
            return True
        return not self.probes.isdisjoint(find_series(series).probes)

    # Times on the run clock

    @property
    def origin_s(self) -> float:
        """Return the start of the steady phase, or 0 before it. Charts count time from here."""
        steady = self.first_event("phase", phase="steady", state="begin")
        return steady.at_s if steady else 0.0

    @property
    def end_s(self) -> float:
        """Return the time of the last event."""
        # A sample is written after its time, so a killed run can end with one that is not latest.
        times_s = [0.0]
        for event in reversed(self.events):
            times_s.append(event.at_s)
            if event.kind != "sample":
                break
        return max(times_s)

    def phase_span_s(self, name: str) -> tuple[float, float] | None:
        """Return the start and end of a phase, or None if it never began.

        An unfinished phase ends with the history.
        """
        begin = self.first_event("phase", phase=name, state="begin")
        if begin is None:
            return None

        end = self.first_event("phase", phase=name, state="end")
        end_s = end.at_s if end else self.end_s
        return begin.at_s, end_s

    def sized_at_s(self, steady_end_s: float) -> float:
        """Return the start of the period that the sizing accepted as steady, or 0 without a sizing.

        The nodes' CPU caps follow their use during that period.
        """
        last_sizing = self.last_event("sizing")
        if last_sizing is None:
            return 0.0
        return min(last_sizing.at_s, steady_end_s - self.experiment.steady_s)

    # What was run

    @cached_property
    def header(self) -> Event:
        """Return the first event, of the kind `run`, with defaults for missing settings.

        If the warm-up adapted the experiment to the machine, the fields of that `correction` event
        replace the original ones.

        Raises:
            Refused: the header is missing or damaged, or from a newer version of the lab.
        """
        opening = self.first_event("run")
        if opening is None:
            advice = "restore the file, or run the experiment again"
            raise Refused(f"read {self._name}", "it has no opening event", advice)

        fields = dict(opening.fields)
        if correction := self.last_event("correction"):
            fields.update(correction.fields)
        return replace(opening, fields=complete_header(fields, self._name))

    @cached_property
    def experiment(self) -> StoredExperiment:
        return StoredExperiment.model_validate(self.header["experiment"])

    @property
    def is_simulated(self) -> bool:
        return bool(self.header.get("world") == "simulated")

    @property
    def prepared_settings(self) -> dict[str, Any]:
        """Return the latest settings that a phase recorded, or none if nothing was prepared."""
        for phase in reversed(self._events_by_kind.get("phase", ())):
            if phase.get("settings"):
                return dict(phase["settings"])
        return {}

    @cached_property
    def sizing(self) -> SizingRecord:
        """Return how the nodes' CPU caps were chosen. The record is empty for a run without any."""
        # A simulated run has its caps in the header.
        settings = self.prepared_settings or self.header.get("settings") or {}
        return SizingRecord.from_settings(settings)

    @cached_property
    def faults(self) -> list[InjectedFault]:
        """Return the faults in the order of their injection."""
        return join_fault_events(self.events_of("fault"))

    def faults_with(self, *effects: str) -> list[InjectedFault]:
        """Return the faults that have at least one of these effects."""
        return [fault for fault in self.faults if not fault.effects.isdisjoint(effects)]
