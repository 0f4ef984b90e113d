"""Writes and reads the history of a run, an append-only file with one JSON event per line.

Events are written as they happen, so even a killed run has a history. Verdicts and reports are made only from it.
"""

import errno
import json
import os
import threading
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import islice, pairwise
from pathlib import Path
from typing import Any

from pydantic_core import from_json

from lab.core.clock import Clock
from lab.core.errors import Refused
from lab.core.reasons import ReasonCode, code_of, parse_failed_step, parse_timeout_s
from lab.core.series import find_series
from lab.core.stored import find_stored, open_stored, uncompressed_bytes
from lab.history import older
from lab.history.event_fields import validation_error
from lab.history.experiment import StoredExperiment
from lab.history.faults import InjectedFault, join_fault_events
from lab.history.header import FORMAT, complete_header
from lab.history.sizing import SizingRecord

LOGS_FOLDER = "logs"
"""This folder of a run has a file NAME.log for each `log_file` event without a problem."""
HISTORY_FILE = "history.jsonl"
HISTORY_BYTES_MAX = 400_000_000
"""The limit is three times what the longest experiment (four hours) writes. Reading that takes about 2 GB of memory."""
PARSE_BATCH_LINES = 1000
"""This many lines are parsed at once, which takes half the time of parsing them one by one."""


@dataclass(slots=True)
class Event:
    """An event is one line of the history. It must not be changed, but is not frozen, because that makes its creation much slower.

    Args:
        seq: 0, 1, 2 ... in the order of writing.
        at_s: run clock in seconds; 0 is the opening of the history.
        kind: `run`, `phase`, `step`, `fault`, `action`, `recovery`, `sample`, `node`, `pod`, `kube_event`, `member_change`,
            `probes`, `cpu_weight`, `cpu_setting`, `locust`, `accounting`, `lab`, `requests`, `end`.
        cause: `seq` of the event that caused this one, if known.
        fields: depend on the kind.
    """

    seq: int
    at_s: float
    kind: str
    cause: int | None
    fields: Mapping[str, Any] = field(default_factory=dict)

    def __getitem__(self, name: str) -> Any:
        return self.fields[name]

    def get(self, name: str, default: Any = None) -> Any:
        """Return the field `name`, or `default`."""
        return self.fields.get(name, default)

    @property
    def reason_code(self) -> str:
        """Return the `ReasonCode` of a sample or a recovery event. Older histories have only the text."""
        return self.get("reason_code") or code_of(str(self.get("reason") or self.get("state") or ""))


@dataclass(slots=True, unsafe_hash=True)  # Like an event, it is created too often to be frozen.
class Sample:
    """A sample has a probe's value, or None and the reason. Samples that are computed from others have no target.

    A missing value is neither zero nor healthy. `at_s` is the start of the probe's tick. A measurement that an earlier tick began has
    `started_s` and `ended_s`; for any other, `ended_s` is the end of the tick, if the history has it. The stored code,
    time-out and step are None in older and simulated histories, whose reasons have only the text.
    """

    at_s: float
    value: float | None
    reason: str | None = None
    target: str = ""
    started_s: float | None = field(default=None, compare=False)
    ended_s: float | None = field(default=None, compare=False)
    stored_code: str | None = field(default=None, compare=False)
    stored_timeout_s: float | None = field(default=None, compare=False)
    stored_step: str | None = field(default=None, compare=False)

    @property
    def reason_code(self) -> str:
        """Return the `ReasonCode` of the reason."""
        return self.stored_code or code_of(self.reason or "")

    @property
    def timeout_s(self) -> float | None:
        """Return the time-out of a request that timed out, if the history has it."""
        return self.stored_timeout_s if self.stored_code else parse_timeout_s(self.reason or "")

    @property
    def failed_step(self) -> str:
        """Return the step at which a measurement of several steps has failed, such as a deploy."""
        return self.stored_step or parse_failed_step(self.reason or "")

    @property
    def timed_out(self) -> bool:
        """Return whether the request timed out. Its duration is then at least the time-out."""
        return self.value is None and self.reason_code == ReasonCode.TIMED_OUT

    @property
    def asked(self) -> bool:
        """Return False if the probe skipped the request, because earlier requests were still waiting or it lacks the permission."""
        return self.reason is None or self.reason_code != ReasonCode.NOT_ASKED


_encode_json = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode
"""The encoder is created once, because that takes as long as encoding a line."""

Observer = Callable[[Event], None]
"""An observer is called after each event is written, in order, from the writing thread. It must be fast and must not write events."""


class HistoryWriter:
    """Appends events from any thread. Each line is written at once; with `sync=True` it is on disk before the call returns.

    An incompletely written line is removed, so that a full disk never leaves a broken line in the middle.
    """

    def __init__(self, path: Path, clock: Clock, observers: Sequence[Observer] = ()) -> None:
        self._clock = clock
        self._observers = tuple(observers)
        self._start_s = clock.now_s()
        self._lock = threading.RLock()
        self._seq = 0
        self._file: int | None = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC, 0o644)

    def now_s(self) -> float:
        """Return the run clock, which counts seconds since the history was opened."""
        return self._clock.now_s() - self._start_s

    def append(self, kind: str, *, cause: int | None = None, sync: bool = False, at_s: float | None = None, **fields: Any) -> int:
        """Write one event and return its `seq`.

        Raises:
            OSError: the disk is full or gone, or the history is closed; the caller must stop the run.
        """
        with self._lock:
            event = Event(self._seq, round(self.now_s() if at_s is None else at_s, 4), kind, cause, fields)
            header = {} if event.seq else {"format": FORMAT}
            line = {"seq": event.seq, "at_s": event.at_s, "kind": kind, "cause": cause, **header, **fields}
            self._write_line((_encode_json(line) + "\n").encode(), sync=sync)
            self._seq += 1
            for observer in self._observers:
                observer(event)
            return event.seq

    def close(self) -> None:
        """Flush the file to disk and close it. A second call does nothing."""
        with self._lock:
            if self._file is None:
                return
            try:
                os.fsync(self._file)
            finally:
                os.close(self._file)
                self._file = None

    def _write_line(self, line: bytes, *, sync: bool) -> None:
        if self._file is None:
            raise OSError(errno.EBADF, "the history is closed")
        written = os.write(self._file, line)
        if written < len(line):
            os.ftruncate(self._file, os.fstat(self._file).st_size - written)
            raise OSError(errno.ENOSPC, f"only {written} of {len(line)} bytes of a line were written")
        if sync:
            os.fsync(self._file)


def parse_event(line: str | bytes) -> Event:
    """Parse the event of one line. NaN and Infinity are missing values.

    Raises:
        ValueError: the line is not an event.
    """
    try:
        return _validated_event(from_json(line, allow_inf_nan=False))
    except ValueError:
        return _validated_event(_parse_leniently(line))


def _parse_leniently(line: str | bytes) -> Any:
    """Parse with Python's JSON module, which unlike the fast parser accepts NaN and lone surrogates."""
    try:
        text = line if isinstance(line, str) else line.decode()
        raw = json.loads(text, parse_constant=lambda _: None)
        return from_json(json.dumps(raw, ensure_ascii=False).encode(errors="replace"))
    except UnicodeDecodeError as error:
        raise ValueError(f"byte 0x{error.object[error.start]:x} is not UTF-8") from error
    except RecursionError as error:
        raise ValueError("too deeply nested") from error


def _validated_event(raw: Any) -> Event:
    try:
        event = Event(raw.pop("seq"), raw.pop("at_s"), raw.pop("kind"), raw.pop("cause"), raw)
    except KeyError as error:
        raise ValueError(f"it has no {error.args[0]}") from error
    except (AttributeError, TypeError) as error:
        raise ValueError("it is no JSON object") from error
    if type(event.seq) is not int or not (event.cause is None or type(event.cause) is int):
        raise ValueError("seq and cause must be whole numbers")
    if wrong := validation_error(event.kind, event.at_s, raw):
        raise ValueError(wrong)
    return event


def _read_events(path: Path) -> Iterator[Event]:
    """Yield the events of a file.

    Raises:
        ValueError: a line other than the last one is not an event; the message names it.
    """
    with open_stored(path) as file:
        number, unread = 0, _lines_written_so_far(file)
        while lines := list(islice(unread, PARSE_BATCH_LINES)):
            try:
                yield from _parse_batch(lines)
            except ValueError:
                yield from _parse_line_by_line(lines, number)
            number += len(lines)


def _lines_written_so_far(file: Iterable[bytes]) -> Iterator[bytes]:
    """Stop after a line without an end. A run in progress may append its rest, which would be read as another line."""
    for line in file:
        yield line
        if not line.endswith(b"\n"):
            return


def _require_written_order(events: list[Event]) -> list[Event]:
    """Check that the events are in the order in which they were written.

    Raises:
        ValueError: lines were reordered or duplicated.
    """
    if wrong := next((later for earlier, later in pairwise(events) if later.seq <= earlier.seq), None):
        raise ValueError(f"its lines are not in the order of writing: event {wrong.seq} comes too late")
    return events


def refuse_too_large(path: Path) -> None:
    """Check the size first, because reading a huge history takes minutes and fills the memory.

    Raises:
        OSError: it does not exist, or cannot be read.
        Refused: it is larger than `HISTORY_BYTES_MAX`.
    """
    if (size := uncompressed_bytes(path)) > HISTORY_BYTES_MAX:
        cause = f"it has {size / 1e6:,.0f} MB; the limit is {HISTORY_BYTES_MAX / 1e6:,.0f} MB"
        raise Refused(f"read the history {path}", cause, "run the experiment again with shorter phases or fewer pods")


def _parse_batch(lines: Sequence[bytes]) -> list[Event]:
    objects = from_json(b"[" + b",".join(lines) + b"]", allow_inf_nan=False)
    if len(objects) != len(lines):
        raise ValueError("a line holds more than an event")
    return [_validated_event(raw) for raw in objects]


def _parse_line_by_line(lines: Sequence[bytes], before: int) -> Iterator[Event]:
    """Parse lines one by one, to find an invalid or empty one. An incomplete last line is ignored."""
    for number, line in enumerate(lines, 1):
        if line.isspace():
            continue
        try:
            yield parse_event(line)
        except ValueError as error:
            if before + number > 1 and not line.endswith(b"\n"):
                return
            raise ValueError(f"line {before + number} is not an event: {error}") from error


def _measurement_span_s(sample: Event) -> tuple[float | None, float | None]:
    """Return when the measurement of a sample started and ended, as far as the event says."""
    if "started_s" in sample.fields:
        started_s, ended_s = sample.fields["started_s"], sample.fields.get("ended_s")
        if isinstance(started_s, int | float) and isinstance(ended_s, int | float):
            return started_s, ended_s
    took_ms = sample.fields.get("took_ms")
    return None, sample.at_s + took_ms / 1000 if type(took_ms) is float and took_ms > 0 else None


class History:
    """A history holds the events of a run, indexed by kind and series. `name` identifies it in messages."""

    def __init__(self, events: list[Event], name: str = "this history") -> None:
        self.events: list[Event] = []
        self._name = name
        self._kinds: dict[str, list[Event]] = {}
        self._series: dict[str, dict[str, list[Sample]]] = {}
        self.extend(events)

    def extend(self, events: Sequence[Event]) -> None:
        """Append the new events of a run in progress."""
        self.events += events
        vars(self).pop("faults", None)
        for event in events:
            self._kinds.setdefault(event.kind, []).append(event)
            if event.kind == "correction":
                vars(self).pop("header", None)
                vars(self).pop("experiment", None)
        self._index_samples(event for event in events if event.kind == "sample")

    def _index_samples(self, samples: Iterable[Event]) -> None:
        for event in samples:
            fields = event.fields
            sample = Sample(event.at_s, fields["value"], fields.get("reason"), fields["target"], *_measurement_span_s(event))
            if "reason_code" in fields:
                sample.stored_code, sample.stored_timeout_s = fields["reason_code"], fields.get("timeout_s")
                sample.stored_step = fields.get("step")
            self._series.setdefault(fields["series"], {}).setdefault(sample.target, []).append(sample)

    @classmethod
    def read(cls, path: Path) -> "History":
        """Read `path`, or its compressed form; an incomplete last line is ignored.

        Raises:
            Refused: the file does not exist, cannot be read, is too large, or has an invalid line.
        """
        what = f"read the history {path}"
        try:
            if find_stored(path) is None:
                raise Refused(what, "no such file", "choose the folder of a run: ls runs")
            refuse_too_large(path)
            events = _require_written_order(list(_read_events(path)))
        except OSError as error:
            raise Refused(what, error.strerror or str(error), "restore the file, or make it readable") from error
        except (ValueError, EOFError, zlib.error) as error:
            raise Refused(what, str(error), "restore the file") from error
        except MemoryError as error:
            raise Refused(
                what, f"too little memory for {uncompressed_bytes(path) / 1e6:,.0f} MB", "close other programs, or use a larger machine"
            ) from error
        return cls(events, f"the history {path}")

    def events_of(self, kind: str) -> Iterator[Event]:
        """Return all events of one kind, in order."""
        return iter(self._kinds.get(kind, ()))

    def add_samples(self, samples: Sequence[Event]) -> None:
        """Add series that are computed from other events or files. They are not in `events`."""
        self._kinds.setdefault("sample", []).extend(samples)
        self._index_samples(samples)

    def first_event(self, kind: str, **fields: Any) -> Event | None:
        """Return the first event of `kind` with these field values."""
        return next((e for e in self.events_of(kind) if all(e.get(k) == v for k, v in fields.items())), None)

    def last_event(self, kind: str) -> Event | None:
        """Return the last event of `kind`."""
        return next(reversed(self._kinds.get(kind, ())), None)

    def targets(self, series: str) -> list[str]:
        """Return the targets of a series, sorted."""
        return sorted(self._series.get(series, {}))

    def samples(self, series: str, target: str | None = None) -> list[Sample]:
        """Return the samples of one target, or of all targets merged in order of time."""
        by_target = self._series.get(series, {})
        if target is not None:
            return by_target.get(target, [])
        return sorted((s for name in sorted(by_target) for s in by_target[name]), key=lambda s: s.at_s)

    def sized_at_s(self, steady_end_s: float) -> float:
        """Return the start of the seconds that the sizing accepted as steady, or 0 without one. The caps follow the use during them."""
        if (last := self.last_event("sizing")) is None:
            return 0.0
        return min(last.at_s, steady_end_s - self.experiment.steady_s)

    def phase_span_s(self, name: str) -> tuple[float, float] | None:
        """Return the start and the end of a phase on the run clock. An unfinished phase ends with the history."""
        begin = self.first_event("phase", phase=name, state="begin")
        if begin is None:
            return None
        end = self.first_event("phase", phase=name, state="end")
        return begin.at_s, end.at_s if end else self.end_s

    @property
    def origin_s(self) -> float:
        """Return the start of the steady phase on the run clock, or 0 before it. Charts and messages count their seconds from here."""
        steady = self.first_event("phase", phase="steady", state="begin")
        return steady.at_s if steady else 0.0

    @property
    def end_s(self) -> float:
        """Return the time of the last event on the run clock."""
        return self.events[-1].at_s if self.events else 0.0

    @cached_property
    def header(self) -> Event:
        """Return the first event, of kind `run`, with the fields that a `correction` in the warm-up has replaced.

        Raises:
            Refused: it is missing or damaged, or from a newer version of the lab.
        """
        event = self.first_event("run")
        if event is None:
            raise Refused(f"read {self._name}", "it has no opening event", "restore the file, or run the experiment again")
        corrected = self.last_event("correction") or event
        return replace(event, fields=complete_header({**event.fields, **corrected.fields}, self._name))

    @cached_property
    def experiment(self) -> StoredExperiment:
        """Return the experiment of the `header`."""
        return StoredExperiment.model_validate(self.header["experiment"])

    @property
    def is_simulated(self) -> bool:
        """Return whether the simulator wrote this history."""
        return bool(self.header.get("world") == "simulated")

    @property
    def prepared_settings(self) -> dict[str, Any]:
        """Return the settings of the prepared system, which are empty if it was never prepared."""
        return next((dict(event["settings"]) for event in reversed(self._kinds.get("phase", ())) if event.get("settings")), {})

    @cached_property
    def sizing(self) -> SizingRecord:
        """Return the record of the sizing, which is empty without caps. A simulated run has its caps in the header."""
        return SizingRecord.from_settings(self.prepared_settings or self.header.get("settings") or {})

    @cached_property
    def faults(self) -> list[InjectedFault]:
        """Return the faults and remedies in the order of their injection."""
        app_nodes = self.targets("log_backlog_bytes")
        events = ((event.seq, event.at_s, event.fields) for event in self.events_of("fault"))
        return join_fault_events(events, lambda *fault: older.fault_fields(self.experiment, app_nodes, *fault))

    def faults_with(self, *effects: str) -> list[InjectedFault]:
        """Return the faults that have one of these effects."""
        return [fault for fault in self.faults if not fault.effects.isdisjoint(effects)]

    @property
    def probes(self) -> frozenset[str]:
        """Return the names of the probes that ran."""
        recorded = self.first_event("probes")
        return frozenset(recorded.get("names", ())) if recorded else older.probes(self.header.fields, self.experiment)

    def should_have(self, series: str) -> bool:
        """Return whether the series has samples, or a probe ran that should have written it."""
        return series in self._series or not self.probes.isdisjoint(find_series(series).probes)

    @cached_property
    def events_missing(self) -> int:
        """Return the number of missing events, counted from the gaps in `seq`."""
        return sum(max(0, later.seq - earlier.seq - 1) for earlier, later in pairwise(self.events))
