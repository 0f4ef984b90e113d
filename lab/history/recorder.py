"""Writes the history of a run: adds the cause of each event, and remembers a failed write."""

import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from lab.core.errors import Aborted
from lab.history.causes import CauseTracker
from lab.history.history import HistoryWriter


class Recorder:
    """Writes events from any thread.

    Args:
        history: where they go.
        shield: delays signals while a line is written.
    """

    def __init__(self, history: HistoryWriter, shield: Callable[[], AbstractContextManager[None]] = nullcontext) -> None:
        self._history = history
        self._shield = shield
        self._causes = CauseTracker()
        self._lock = threading.Lock()
        self._first_write_error: OSError | None = None

    def now_s(self) -> float:
        """Return the run clock."""
        return self._history.now_s()

    def record(self, kind: str, *, cause: int | None = None, sync: bool = False, at_s: float | None = None, **fields: Any) -> int:
        """Write one event. Without a `cause` the most likely one is added.

        Raises:
            Aborted: the history cannot be written.
        """
        with self._shield(), self._lock:
            likely = self._causes.likely_cause(kind, fields) if cause is None else cause
            try:
                seq = self._history.append(kind, cause=likely, sync=sync, at_s=at_s, **fields)
            except OSError as error:
                self._first_write_error = self._first_write_error or error
                raise self._write_error(error) from error
            self._causes.remember_event(seq, kind, fields)
            return seq

    def emit(self, kind: str, fields: dict[str, Any]) -> None:
        """Write an event for a watch. A failed write is not raised here; `raise_if_write_failed` raises it in the main thread."""
        if self._first_write_error is None:
            try:
                self.record(kind, **fields)
            except Aborted:
                return

    def raise_if_write_failed(self) -> None:
        """Raise if a write failed in any thread.

        Raises:
            Aborted: the history cannot be written.
        """
        if self._first_write_error is not None:
            raise self._write_error(self._first_write_error) from self._first_write_error

    @staticmethod
    def _write_error(error: OSError) -> Aborted:
        return Aborted("write the history", f"{error.strerror or error}", "free disk space, then run again")
