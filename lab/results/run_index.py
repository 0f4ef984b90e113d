"""Lists and reads the stored results in a folder, for `lab serve`.

Here a *run* is any kind of stored result, or a study such as a sweep. Runs may start, end or be
deleted while the site is up, so the folder is read again for each request. A run appends its events
to a file, its *history*.

There are two signs that a run is still going on: it wrote to its history recently, or its process
holds the lock that allows only one run on a cluster at a time.
"""

import os
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import quote

from lab.backends.stored_result import Listing
from lab.core.clock import Clock
from lab.core.errors import LabError, Refused
from lab.core.requests import REQUESTS_FILES
from lab.core.stored import find_stored, open_stored, subfolders_with_file
from lab.history.history import HISTORY_FILE, parse_event
from lab.report.folder import display_name, read_header
from lab.results import table
from lab.runner.folder import FOLDER_TIME_FORMAT
from lab.shippers.fixes.results import PATCH_FILE, RESULT_FILE
from lab.shippers.proof.comparison import has_patch_without_secrets
from lab.studies.stored import StoredStudy
from lab.studies.study import PLAN_FILE
from lab.studies.sweep.results import CSV_FILE, TABLE_FILE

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
    PATCH_FILE: "text/plain; charset=utf-8",
    TABLE_FILE: "text/plain; charset=utf-8",
    CSV_FILE: "text/csv; charset=utf-8",
    HISTORY_FILE: "application/x-ndjson",
    **dict.fromkeys(REQUESTS_FILES, "text/csv; charset=utf-8"),
}
"""The site serves these files of a run. A fix's patch is served only if it quotes no secret."""


@dataclass(frozen=True, slots=True)
class ListedRun:
    """Holds one row of the list of runs. If the folder cannot be read, `problem` says why.

    `started` is None if the result has no date. It is then ordered by `written`, its file's date.
    """

    name: str
    listing: Listing = field(default_factory=Listing)
    in_progress: bool = False
    files: tuple[str, ...] = ()
    problem: str = ""
    started: datetime | None = None
    written: datetime | None = None

    @property
    def title(self) -> str:
        """Return the name for display. The name of a folder need not be valid text."""
        return display_name(self.name)

    @property
    def url_segment(self) -> str:
        """Return the name for use in a URL."""
        return quote(os.fsencode(self.name), safe="")


@dataclass(frozen=True, slots=True)
class RunIndex:
    """Finds the runs in a folder.

    Args:
        folder: the folder that has a subfolder for each run.
        clock: tells how old a history is.
        find_locked_runs: returns the folders of the runs whose process holds a cluster's lock.
    """

    folder: Path
    clock: Clock
    find_locked_runs: Callable[[], Collection[Path]] | None = None

    def list_runs(self) -> list[ListedRun]:
        """Return the runs in progress, and then the others, latest first."""

        def recency(run: ListedRun) -> tuple[bool, float, str]:
            date = run.started or run.written
            return run.in_progress, date.timestamp() if date else 0.0, run.name

        return sorted(map(self._describe_run, self._run_folders()), key=recency, reverse=True)

    def folder_of(self, name: str) -> Path | None:
        """Return the folder of a run, or None. A name with a path separator matches no run."""
        return next((folder for folder in self._run_folders() if folder.name == name), None)

    def require_folder(self, name: str) -> Path:
        """Return the folder of a run, or raise `Refused` if there is none."""
        folder = self.folder_of(name)
        if folder is None:
            what = f"show the run {name}"
            raise Refused(what, "there is no such run", "choose one from the list")
        return folder

    def awaits_report(self, name: str) -> bool:
        """Return whether a run has no report yet, and its process still seems to be alive."""
        folder = self.folder / name  # The name is unchecked, so no file is opened here.
        try:
            if (folder / REPORT_FILE).exists():
                return False
            # A run can be silent for a long time, but it holds the lock until it ends.
            return self._wrote_recently(folder) or self._holds_lock(folder)
        except (OSError, ValueError):  # The name comes from a URL, and may not be a valid path.
            return False

    def latest_active_folder(self) -> Path | None:
        """Return the folder of the active run that wrote last, or None if no run is active."""
        writes: list[tuple[float, Path]] = []
        for folder in self._run_folders():
            # `OSError` also skips a compressed run, which is complete and has no plain history.
            with suppress(OSError, LabError):
                if self._wrote_recently(folder) and read_header(folder) != {}:
                    writes.append((_last_write_s(folder), folder))
        # In a tie, the folder's name decides, which begins with the run's time.
        _, latest = max(writes, default=(0.0, None))
        return latest

    def _run_folders(self) -> list[Path]:
        main_files = {PLAN_FILE, *(kind.main_file for kind in table.KINDS)}

        folders: set[Path] = set()
        for main_file in main_files:
            folders.update(subfolders_with_file(main_file, self.folder))
        return sorted(folders)

    def _wrote_recently(self, folder: Path) -> bool:
        age_s = self.clock.utc().timestamp() - _last_write_s(folder)
        return age_s <= ACTIVE_HISTORY_AGE_S_MAX

    def _holds_lock(self, folder: Path) -> bool:
        return self.find_locked_runs is not None and folder.absolute() in self.find_locked_runs()

    def _describe_run(self, folder: Path) -> ListedRun:
        awaits_report = self.awaits_report(folder.name)
        try:
            listing = _read_listing(folder)
            files = tuple(name for name in CONTENT_TYPE_BY_RUN_FILE if _is_served(folder, name))
            started = _read_start(folder)
            written = _read_date_of_file(folder)
        except (LabError, OSError) as error:
            problem = error.cause if isinstance(error, LabError) else str(error)
            return ListedRun(folder.name, problem=problem)

        # A run that has an outcome is over, even if its report is still to come.
        in_progress = awaits_report and not listing.outcome
        return ListedRun(folder.name, listing, in_progress, files, started=started, written=written)


def _read_listing(folder: Path) -> Listing:
    study = StoredStudy.find(folder)
    if study is None:
        return table.kind_of(folder).listing(folder)

    plan = study.plan()
    label = f"{study.kind} of {plan.experiment}"
    if plan.is_simulated:
        label = f"simulated {label}"
    return Listing(label, remark=study.outcome() or "", has_verdict=False)


def _read_start(folder: Path) -> datetime | None:
    """Return when a run began, if known. A fix or a study began with its first run."""
    first_inner_run = next(subfolders_with_file(HISTORY_FILE, folder), None)
    history = (first_inner_run or folder) / HISTORY_FILE
    with suppress(OSError, EOFError, ValueError, TypeError), open_stored(history) as file:
        recorded = parse_event(file.readline()).get("started_utc")
        return datetime.fromisoformat(recorded).astimezone(UTC)

    # A simulated run records no date, so that the same run always has the same bytes. Its folder
    # has one, unless the user named it. The date of its files would be that of their last copy.
    stamp, _, _ = folder.name.partition("-")
    with suppress(ValueError):
        return datetime.strptime(stamp, FOLDER_TIME_FORMAT).replace(tzinfo=UTC)
    return None


def _read_date_of_file(folder: Path) -> datetime:
    files = [find_stored(folder / name) for name in (HISTORY_FILE, RESULT_FILE, PLAN_FILE)]
    dated_file = next(filter(None, files), folder)
    return datetime.fromtimestamp(dated_file.stat().st_mtime, UTC)


def _is_served(folder: Path, file: str) -> bool:
    if file == PATCH_FILE:
        return has_patch_without_secrets(folder)
    return find_stored(folder / file) is not None


def read_run_file(folder: Path, file: str) -> bytes:
    """Return the content of a run's file. A missing report is rendered instead."""
    if _is_served(folder, file):
        with open_stored(folder / file) as stored:
            return stored.read()

    if file == REPORT_FILE:
        result = StoredStudy.find(folder) or table.open_result(folder)
        return result.page().encode()
    if file == PATCH_FILE and (folder / file).is_file():
        cause = "its context lines may quote a secret"
        raise Refused(f"show {file}", cause, "take the file from the folder of the fix")

    cause = f"the run {display_name(folder.name)} has no such file"
    raise Refused(f"show {file}", cause, "choose one from the list")


def _last_write_s(folder: Path) -> float:
    """Return the Unix time of the last change to a run's history, or raise `OSError`."""
    return (folder / HISTORY_FILE).stat().st_mtime
