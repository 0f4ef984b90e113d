"""Lists the stored runs in a folder, latest first, and the active run."""

import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

from lab.checkers.verdict import Verdict
from lab.core.clock import Clock
from lab.core.errors import LabError, Refused
from lab.core.requests import REQUESTS_FILES
from lab.core.stored import find_stored, folders_with, open_stored
from lab.history.header import opened
from lab.history.history import HISTORY_FILE, event_of
from lab.history.tail import Follower
from lab.report.serve.live_metrics import Newest

FRESH_S = 15.0
"""A run is active if its history was written to within this time. Chosen: its slowest probe writes every 10 s."""

FILES = {
    "report.html": "text/html; charset=utf-8",
    "verdict.json": "application/json",
    "experiment.json": "application/json",
    HISTORY_FILE: "application/x-ndjson",
    **dict.fromkeys(REQUESTS_FILES, "text/csv; charset=utf-8"),
}
"""The files of a run that the site serves, with their types."""


@dataclass(frozen=True, slots=True)
class ListedRun:
    """One run. `verdict` is None if it was not judged; `files` are its existing `FILES`; `problem` says why it cannot be read."""

    name: str
    simulated: bool = False
    verdict: Verdict | None = None
    goes_on: bool = False
    files: tuple[str, ...] = ()
    problem: str = ""

    @property
    def title(self) -> str:
        """The name for display; names of folders need not be valid text."""
        return shown(self.name)

    @property
    def address(self) -> str:
        """The name for use in a URL."""
        return quote(os.fsencode(self.name), safe="")


def shown(name: str) -> str:
    """The name of a folder, with a replacement character for each invalid byte."""
    return os.fsencode(name).decode(errors="replace")


def opening_of(folder: Path) -> dict[str, Any]:
    """Read only the first event of the history in `folder`.

    Raises:
        Refused: it cannot be read, is damaged, or is from a newer version of the lab.
    """
    path = folder / HISTORY_FILE
    try:
        with open_stored(path) as file:
            opening = event_of(file.readline())
    except (OSError, EOFError, ValueError) as error:
        cause = (isinstance(error, OSError) and error.strerror) or f"its first line is not an event: {error}"
        raise Refused(f"read the history {path}", cause, "restore the file, or make it readable") from error
    return opened(opening.fields, f"the history {path}")


class RunIndex:
    """Reads the folder again for each request. Not thread-safe; the site uses one thread."""

    def __init__(self, folder: Path, clock: Clock) -> None:
        self._folder = folder
        self._clock = clock
        self._growing: tuple[str, Follower, Newest] | None = None

    def entries(self) -> list[ListedRun]:
        """All runs, latest first (folder names start with the time)."""
        now = self._current()
        return [self._entry(folder, folder.name == now) for folder in reversed(self._runs())]

    def place(self, name: str) -> Path | None:
        """The folder of a run, or None. Rejects names with a path separator."""
        return next((folder for folder in self._runs() if folder.name == name), None)

    def newest(self) -> Newest | None:
        """The state of the active run, or None. Only reads new events."""
        name = self._current()
        if name is None:
            self._growing = None
            return None
        if self._growing is None or self._growing[0] != name:
            self._growing = (name, Follower(self._folder / name / HISTORY_FILE, skip_damaged=True), Newest(shown(name)))
        _, growing, newest = self._growing
        try:
            newest.see(growing.read())
        except Refused:  # deleted in the meantime
            return None
        return newest

    def _runs(self) -> list[Path]:
        return list(folders_with(HISTORY_FILE, self._folder))

    def _current(self) -> str | None:
        """Name of the active run. Skips unreadable runs."""
        now_s = self._clock.utc().timestamp()
        fresh = []
        for folder in self._runs():
            with suppress(OSError, LabError):  # a compressed history is complete
                written_s = (folder / HISTORY_FILE).stat().st_mtime
                if now_s - written_s <= FRESH_S and opening_of(folder):
                    fresh.append((written_s, folder.name))
        return max(fresh)[1] if fresh else None

    @staticmethod
    def _entry(folder: Path, goes_on: bool) -> ListedRun:
        try:
            simulated = opening_of(folder).get("world") == "simulated"
            files = tuple(name for name in FILES if find_stored(folder / name))
        except (LabError, OSError) as error:
            return ListedRun(folder.name, problem=str(getattr(error, "cause", error)))
        try:
            verdict = Verdict.from_json((folder / "verdict.json").read_text(encoding="utf-8"))
        except (OSError, ValueError):
            verdict = None
        return ListedRun(folder.name, simulated, verdict, goes_on and verdict is None, files)
