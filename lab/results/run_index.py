"""Lists the stored results in a folder for `lab serve`, and follows the newest run's metrics.

Here a *run* is any kind of stored result. Runs may start, end or be deleted while the site is up,
so the folder is read again for each request.

A run is *active* if it has just written to its history. The metrics follow the active run that
wrote last. The pages need more than that: they show a run as *in progress* until it has a report,
even through a long silence, provided that it still holds the lab's lock.
"""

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

REPORT_FILE = "report.html"

ACTIVE_HISTORY_AGE_S_MAX = 15.0
"""A run is active if its history changed within this time. The slowest probe writes every 10 s."""

CONTENT_TYPE_BY_RUN_FILE = {
    REPORT_FILE: "text/html; charset=utf-8",
    "verdict.json": "application/json",
    "experiment.json": "application/json",
    RESULT_FILE: "application/json",
    "junit.xml": "text/plain; charset=utf-8",
    "summary.md": "text/plain; charset=utf-8",
    HISTORY_FILE: "application/x-ndjson",
    **dict.fromkeys(REQUESTS_FILES, "text/csv; charset=utf-8"),
}
"""The site serves these files of a run. A fix's patch is left out, as it may quote secrets."""


@dataclass(frozen=True, slots=True)
class ListedRun:
    """Holds one row of the list of runs. If the folder cannot be read, `problem` says why."""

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


@dataclass(frozen=True, slots=True)
class _FollowedRun:
    name: str
    tail: HistoryTail
    metrics: LiveMetrics


class RunIndex:
    """Finds the runs in a folder. All methods except `update_live_metrics` are thread-safe.

    Args:
        folder: the folder that has a subfolder for each run.
        clock: tells how old a history is.
        locked_runs: returns the folders of the runs that hold the lab's lock, by default none.
    """

    def __init__(
        self, folder: Path, clock: Clock, locked_runs: Callable[[], Collection[Path]] = tuple
    ) -> None:
        self.clock = clock
        self._folder = folder
        self._locked_runs = locked_runs
        self._followed: _FollowedRun | None = None

    def list_runs(self) -> list[ListedRun]:
        """Return the runs in progress, and then the others, latest first."""
        # The name of a run's folder begins with its time.
        runs = [self._describe_run(folder) for folder in reversed(self._run_folders())]
        return sorted(runs, key=lambda run: not run.in_progress)

    def folder_of(self, name: str) -> Path | None:
        """Return the folder of a run, or None. A name with a path separator matches no run."""
        return next((folder for folder in self._run_folders() if folder.name == name), None)

    def is_in_progress(self, name: str) -> bool:
        """Return whether a run has no report yet, and is active or holds the lab's lock."""
        folder = self._folder / name
        try:
            if (folder / REPORT_FILE).exists():
                return False
            return self._is_active(folder) or folder.absolute() in self._locked_runs()
        except (OSError, ValueError):  # The name comes from a URL, and may not be a valid path.
            return False

    def update_live_metrics(self) -> LiveMetrics | None:
        """Read the new events of the active run, and return its metrics, if any run is active."""
        name = self._last_active_run_name()
        if name is None:
            self._followed = None
            return None

        if self._followed is None or self._followed.name != name:
            tail = HistoryTail(self._folder / name / HISTORY_FILE, skip_damaged=True)
            self._followed = _FollowedRun(name, tail, LiveMetrics(display_name(name)))

        try:
            self._followed.metrics.observe(self._followed.tail.read_new_events())
        except Refused:  # The run was deleted in the meantime.
            return None
        return self._followed.metrics

    def _run_folders(self) -> list[Path]:
        main_files = {kind.main_file for kind in table.KINDS}

        folders: set[Path] = set()
        for main_file in main_files:
            folders.update(subfolders_with_file(main_file, self._folder))
        return sorted(folders)

    def _is_active(self, folder: Path) -> bool:
        age_s = self.clock.utc().timestamp() - _last_write_s(folder)
        return age_s <= ACTIVE_HISTORY_AGE_S_MAX

    def _last_active_run_name(self) -> str | None:
        active_runs = []
        for folder in self._run_folders():
            # This skips unreadable runs, and compressed ones, which are complete.
            with suppress(OSError, LabError):
                if self._is_active(folder) and read_header(folder):
                    active_runs.append((_last_write_s(folder), folder.name))
        if not active_runs:
            return None

        _, name = max(active_runs)
        return name

    def _describe_run(self, folder: Path) -> ListedRun:
        in_progress = self.is_in_progress(folder.name)
        try:
            listing = table.kind_of(folder).listing(folder)
            files = tuple(name for name in CONTENT_TYPE_BY_RUN_FILE if find_stored(folder / name))
        except (LabError, OSError) as error:
            problem = error.cause if isinstance(error, LabError) else str(error)
            return ListedRun(folder.name, problem=problem)

        # A run that has an outcome is over, even if its report is still to come.
        return ListedRun(folder.name, listing, in_progress and not listing.outcome, files)


def _last_write_s(folder: Path) -> float:
    """Return the Unix time of the last change to a run's history, or raise `OSError`."""
    return (folder / HISTORY_FILE).stat().st_mtime
