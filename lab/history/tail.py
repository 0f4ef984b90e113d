"""Follows a history that is still being written, as `tail -f` follows a log.

The live views and the metrics use this. Each call reads only what was appended since the last one.
"""

from pathlib import Path

from lab.core.errors import Command, Refused
from lab.core.stored import find_stored, open_stored
from lab.history.format_1 import Upgrader
from lab.history.history import HISTORY_FILE, Event
from lab.history.reader import UNREADABLE, parse_event, refuse_too_large, unreadable_history_error


class HistoryTail:
    """Reads one history from its beginning, in portions. It is not thread-safe.

    With `skip_damaged`, an invalid line is ignored instead of being an error.
    """

    def __init__(self, path: Path, *, skip_damaged: bool = False) -> None:
        self._path = path
        self._skip_damaged = skip_damaged
        self._offset = 0
        self._partial_line = b""
        self._line_number = 0
        self._upgrader = Upgrader()

    @classmethod
    def for_run(cls, run: Path) -> "HistoryTail":
        """Follow the history of the run in this folder.

        Raises:
            Refused: the folder has no history, or one that is unreadable or too large.
        """
        path = run / HISTORY_FILE
        try:
            if find_stored(path) is None:
                advice = "name the folder of a run: " + Command("lab watch runs/RUN")
                raise Refused(f"watch the run {run}", f"it has no {HISTORY_FILE}", advice)
            refuse_too_large(path)
        except UNREADABLE as error:
            raise unreadable_history_error(path, error) from error
        return cls(path)

    def read_new_events(self) -> list[Event]:
        """Return the events that were written since the last call.

        Raises:
            Refused: a complete line is not an event, or the file cannot be read.
        """
        events = []
        for line in self._read_new_lines():
            self._line_number += 1
            try:
                events.append(parse_event(line))
            except ValueError as error:
                if self._skip_damaged or not line.strip():
                    continue
                what = f"read the history {self._path}"
                cause = f"line {self._line_number} is not an event: {error}"
                raise Refused(what, cause, "restore the file") from error
        return list(self._upgrader.upgrade(events))

    def _read_new_lines(self) -> list[bytes]:
        """Return the new complete lines, and keep an incomplete last one for the next call."""
        try:
            with open_stored(self._path) as file:
                # The first read must not seek to 0, because that would return to a byte order mark.
                if self._offset:
                    file.seek(self._offset)
                appended = file.read()
                self._offset = file.tell()
        except UNREADABLE as error:
            raise unreadable_history_error(self._path, error) from error

        *lines, self._partial_line = (self._partial_line + appended).split(b"\n")
        return lines
