"""Appends events to the file of a history, one JSON object per line.

Each event is written as it happens, so even a run that is killed leaves a history.
"""

import errno
import json
import os
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from lab.core.clock import Clock
from lab.history.events import Event
from lab.history.header import FORMAT

Observer = Callable[[Event], None]
"""An observer gets each event after it is written, in order, in the writing thread. It must be
fast, and must not write events."""

_CREATE_FLAGS = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC

_encode_json = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode
"""The encoder is created once, because that takes as long as encoding a line."""


class HistoryWriter:
    """Creates a history, and appends events from any thread. It never overwrites a file."""

    def __init__(self, path: Path, clock: Clock, observers: Sequence[Observer] = ()) -> None:
        self._clock = clock
        self._observers = tuple(observers)
        self._start_s = clock.now_s()
        self._lock = threading.RLock()
        self._next_seq = 0
        self._descriptor: int | None = os.open(path, _CREATE_FLAGS, 0o644)

    def now_s(self) -> float:
        """Return the run clock, which counts the seconds since the history was opened."""
        return self._clock.now_s() - self._start_s

    def append(
        self,
        kind: str,
        *,
        cause: int | None = None,
        sync: bool = False,
        at_s: float | None = None,
        **fields: Any,
    ) -> int:
        """Write one event, by default with the current time, and return its `seq`.

        With `sync`, the event is on disk before the call returns.

        Raises:
            OSError: the disk is full or gone, or the history is closed. The run must then stop.
        """
        with self._lock:
            if at_s is None:
                at_s = self.now_s()
            if self._next_seq == 0:
                fields = {"format": FORMAT, **fields}
            event = Event(self._next_seq, round(at_s, 4), kind, cause, fields)

            self._write_line(_encode_line(event), sync=sync)
            self._next_seq += 1

            for observer in self._observers:
                observer(event)
            return event.seq

    def close(self) -> None:
        """Flush the file to disk and close it. A second call does nothing."""
        with self._lock:
            if self._descriptor is None:
                return
            try:
                os.fsync(self._descriptor)
            finally:
                os.close(self._descriptor)
                self._descriptor = None

    def _write_line(self, line: bytes, *, sync: bool) -> None:
        if self._descriptor is None:
            raise OSError(errno.EBADF, "the history is closed")

        written = os.write(self._descriptor, line)
        if written < len(line):
            # Remove the fragment, so that a full disk never leaves a broken line in the middle.
            os.ftruncate(self._descriptor, os.fstat(self._descriptor).st_size - written)
            message = f"only {written} of {len(line)} bytes of a line were written"
            raise OSError(errno.ENOSPC, message)

        if sync:
            os.fsync(self._descriptor)


def _encode_line(event: Event) -> bytes:
    line = {"seq": event.seq, "at_s": event.at_s, "kind": event.kind, "cause": event.cause}
    line.update(event.fields)
    return (_encode_json(line) + "\n").encode()
