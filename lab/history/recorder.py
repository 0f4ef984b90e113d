"""Records the events of a run, from all of its threads.

The `Recorder` adds two things to the plain `HistoryWriter`. It gives each event its likely cause.
And it remembers a failed write, so that a full disk stops the run even if a probe's thread is the
first to notice.
"""

import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any

from lab.core.errors import Aborted
from lab.history.causes import CauseTracker
from lab.history.writer import HistoryWriter


class Recorder:
    """Writes events with their causes. All methods are thread-safe.

    `shield` returns a context that delays signals, such as Ctrl-C, while a line is written.
    """

    def __init__(
        self,
        history: HistoryWriter,
        shield: Callable[[], AbstractContextManager[None]] = nullcontext,
    ) -> None:
        self._history = history
        self._shield = shield
        self._causes = CauseTracker()
        self._lock = threading.Lock()
        self._first_write_error: OSError | None = None

    def now_s(self) -> float:
        """Return the time on the run clock."""
        return self._history.now_s()

    def record(
        self,
        kind: str,
        *,
        cause: int | None = None,
        sync: bool = False,
        at_s: float | None = None,
        **fields: Any,
    ) -> int:
        """Write one event like `HistoryWriter.append`. Without a `cause`, the likeliest is added.

        Raises:
            Aborted: the history cannot be written.
        """
        with self._shield(), self._lock:
            if cause is None:
                cause = self._causes.likely_cause(kind, fields)

            try:
                seq = self._history.append(kind, cause=cause, sync=sync, at_s=at_s, **fields)
            except OSError as error:
                self._first_write_error = self._first_write_error or error
                raise _unwritable_history_error(error) from error

            self._causes.remember_event(seq, kind, fields)
            return seq

    def emit(self, kind: str, fields: dict[str, Any]) -> None:
        """Write an event from a background thread, and leave errors to `raise_if_write_failed`."""
        if self._first_write_error is None:
            with suppress(Aborted):
                self.record(kind, **fields)

    def raise_if_write_failed(self) -> None:
        """Raise `Aborted` in the calling thread if a write has failed in any thread."""
        if self._first_write_error is not None:
            raise _unwritable_history_error(self._first_write_error) from self._first_write_error


def _unwritable_history_error(error: OSError) -> Aborted:
    cause = str(error.strerror or error)
    return Aborted("write the history", cause, "free disk space, then run again")
