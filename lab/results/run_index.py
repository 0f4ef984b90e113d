"""Lists the stored runs in a folder, latest first, and the active run."""

import os
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote

from lab.backends.stored_result import Listing
from lab.core.clock import Clock
from lab.core.errors import LabError, Refused
from lab.core.requests import REQUESTS_FILES
from lab.core.stored import find_stored, subfolders_with_file
from lab.history.history import HISTORY_FILE
from lab.history.tail import HistoryTail
from lab.report.folder import display_name, read_header
from lab.report.serve.live_metrics import LiveMetrics
from lab.results import table
from lab.shippers.fixes.results import RESULT_FILE

ACTIVE_HISTORY_AGE_S_MAX = 15.0
"""A run is active if its history was written to within this time. The slowest probe writes every 10 s."""

CONTENT_TYPE_BY_RUN_FILE = {
    "report.html": "text/html; charset=utf-8",
    "verdict.json": "application/json",
    "experiment.json": "application/json",
    RESULT_FILE: "application/json",
    "junit.xml": "text/plain; charset=utf-8",
    "summary.md": "text/plain; charset=utf-8",
    HISTORY_FILE: "application/x-ndjson",
    **dict.fromkeys(REQUESTS_FILES, "text/csv; charset=utf-8"),
}
"""The site serves these files of a run, with these content types. The patch of a fix is not among them, because it may quote secrets."""


@dataclass(frozen=True, slots=True)
class ListedRun:
    """Holds a row of the list. `problem` says why the folder cannot be read."""

    name: str
    listing: Listing = field(default_factory=Listing)
    in_progress: bool = False
    files: tuple[str, ...] = ()
    problem: str = ""

    @property
    def title(self) -> str:
        """Return the name for display. The name of a folder need not be valid text."""
        return display_name(self.name)

    @property
    def url_segment(self) -> str:
        """Return the name for use in a URL."""
        return quote(os.fsencode(self.name), safe="")


class RunIndex:
    """Lists the runs in a folder, which it reads again for each request. Only `live_metrics` is not thread-safe.

    Args:
        folder: has the runs.
        clock: tells how old a history is.
        locked_runs: returns the folders of the runs that hold a lock. Such a run is active even while it writes nothing.
    """

    def __init__(self, folder: Path, clock: Clock, locked_runs: Callable[[], Collection[Path]] = tuple) -> None:
        self._folder = folder
        self.clock = clock
        self._locked_runs = locked_runs
        self._followed: tuple[str, HistoryTail, LiveMetrics] | None = None

    def list_runs(self) -> list[ListedRun]:
        """Return the runs in progress, then the others, latest first. Folder names start with the time."""
        entries = [self._read_listed_run(folder, self.is_in_progress(folder.name)) for folder in reversed(self._run_folders())]
        return sorted(entries, key=lambda entry: not entry.in_progress)

    def is_in_progress(self, name: str) -> bool:
        """Return whether the run is being written and has no report yet."""
        folder = self._folder / name
        with suppress(OSError, ValueError):
            if (folder / "report.html").exists():
                return False
            age_s = self.clock.utc().timestamp() - (folder / HISTORY_FILE).stat().st_mtime
            return age_s <= ACTIVE_HISTORY_AGE_S_MAX or folder.absolute() in self._locked_runs()
        return False

    def folder_of(self, name: str) -> Path | None:
        """Return the folder of a run, or None. A name with a path separator matches no run."""
        return next((folder for folder in self._run_folders() if folder.name == name), None)

    def live_metrics(self) -> LiveMetrics | None:
        """Return the metrics of the active run, or None. Only new events are read."""
        name = self._active_run_name()
        if name is None:
            self._followed = None
            return None
        if self._followed is None or self._followed[0] != name:
            self._followed = (name, HistoryTail(self._folder / name / HISTORY_FILE, skip_damaged=True), LiveMetrics(display_name(name)))
        _, tail, live_metrics = self._followed
        try:
            live_metrics.observe(tail.read_new_events())
        except Refused:  # The run was deleted in the meantime.
            return None
        return live_metrics

    def _run_folders(self) -> list[Path]:
        return sorted({folder for name in {kind.main_file for kind in table.KINDS} for folder in subfolders_with_file(name, self._folder)})

    def _active_run_name(self) -> str | None:
        """Return the name of the active run. Unreadable runs are skipped."""
        now_s = self.clock.utc().timestamp()
        fresh = []
        for folder in self._run_folders():
            with suppress(OSError, LabError):  # A compressed history is complete.
                written_s = (folder / HISTORY_FILE).stat().st_mtime
                if now_s - written_s <= ACTIVE_HISTORY_AGE_S_MAX and read_header(folder):
                    fresh.append((written_s, folder.name))
        return max(fresh)[1] if fresh else None

    @staticmethod
    def _read_listed_run(folder: Path, in_progress: bool) -> ListedRun:
        try:
            listing = table.kind_of(folder).listing(folder)
            files = tuple(name for name in CONTENT_TYPE_BY_RUN_FILE if find_stored(folder / name))
        except (LabError, OSError) as error:
            return ListedRun(folder.name, problem=str(getattr(error, "cause", error)))
        return ListedRun(folder.name, listing, in_progress and not listing.outcome, files)
