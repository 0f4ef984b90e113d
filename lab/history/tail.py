"""Reads new events from a history that is still being written."""

from pathlib import Path

from lab.core.errors import Refused
from lab.core.stored import find_stored, open_stored
from lab.history.history import HISTORY_FILE, Event, parse_event, refuse_too_large


class HistoryTail:
    """Reads one history file from its beginning. It is not thread-safe. With `skip_damaged`, invalid lines are ignored."""

    def __init__(self, path: Path, *, skip_damaged: bool = False) -> None:
        self._path = path
        self._skip_damaged = skip_damaged
        self._offset = 0
        self._partial_line = b""
        self._lines_read = 0

    @classmethod
    def for_run(cls, run: Path) -> "HistoryTail":
        """Open the history of the run in this folder.

        Raises:
            Refused: it holds no history.
        """
        path = run / HISTORY_FILE
        try:
            if find_stored(path) is None:
                raise Refused(f"watch the run {run}", f"it has no {HISTORY_FILE}", "name the folder of a run: lab watch runs/RUN")
            refuse_too_large(path)
        except OSError as error:
            raise _unreadable_history_error(path, error) from error
        return cls(path)

    def read_new_events(self) -> list[Event]:
        """Return the events written since the last call. An incomplete line is left for the next call.

        Raises:
            Refused: a complete line is not an event, or the file cannot be read.
        """
        try:
            with open_stored(self._path) as file:
                if self._offset:
                    file.seek(self._offset)
                *lines, self._partial_line = (self._partial_line + file.read()).split(b"\n")
                self._offset = file.tell()
        except (OSError, EOFError) as error:
            raise _unreadable_history_error(self._path, error) from error
        events = []
        for line in lines:
            self._lines_read += 1
            try:
                events.append(parse_event(line))
            except ValueError as error:
                if line.strip() and not self._skip_damaged:
                    cause = f"line {self._lines_read} is not an event: {error}"
                    raise Refused(f"read the history {self._path}", cause, "restore the file") from error
        return events


def _unreadable_history_error(path: Path, error: OSError | EOFError) -> Refused:
    return Refused(f"read the history {path}", getattr(error, "strerror", None) or str(error), "restore the file, or make it readable")
