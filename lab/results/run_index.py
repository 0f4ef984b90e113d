"""Lists the stored runs in a folder, latest first, and the active run."""

import os
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

from lab.checkers.verdict import Verdict
from lab.core.clock import Clock
from lab.core.errors import LabError, Refused
from lab.core.requests import REQUESTS_FILES
from lab.core.stored import find_stored, open_stored, subfolders_with_file
from lab.history.header import complete_header
from lab.history.history import HISTORY_FILE, parse_event
from lab.history.tail import HistoryTail
from lab.report.folder import refuse_shipper_test
from lab.report.serve.live_metrics import LiveMetrics
from lab.shippers.fixes.results import RESULT_FILE
from lab.shippers.proof.comparison import is_shipper_fix, read_result
from lab.shippers.scorecard.history import is_shipper_test
from lab.shippers.scorecard.judge import Scorecard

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
    """A row of the run list. `verdict`, or a shipper test's `scorecard`, is None until it is judged. `problem` is a read error."""

    name: str
    simulated: bool = False
    verdict: Verdict | None = None
    in_progress: bool = False
    files: tuple[str, ...] = ()
    problem: str = ""
    is_shipper_test: bool = False
    scorecard: Scorecard | None = None
    fix_outcome: str = ""

    @property
    def title(self) -> str:
        """Return the name for display. The name of a folder need not be valid text."""
        return display_name(self.name)

    @property
    def url_segment(self) -> str:
        """Return the name for use in a URL."""
        return quote(os.fsencode(self.name), safe="")


def display_name(name: str) -> str:
    """Return the name of a folder, with a replacement character for each invalid byte."""
    return os.fsencode(name).decode(errors="replace")


def read_header(folder: Path) -> dict[str, Any]:
    """Read only the first event of the history in `folder`.

    Raises:
        Refused: it cannot be read, is damaged, is that of a shipper test, or is from a newer version of the lab.
    """
    refuse_shipper_test(folder)
    path = folder / HISTORY_FILE
    try:
        with open_stored(path) as file:
            header = parse_event(file.readline())
    except (OSError, EOFError, ValueError) as error:
        cause = (isinstance(error, OSError) and error.strerror) or f"its first line is not an event: {error}"
        raise Refused(f"read the history {path}", cause, "restore the file, or make it readable") from error
    return complete_header(header.fields, f"the history {path}")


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
        return sorted({folder for name in (HISTORY_FILE, RESULT_FILE) for folder in subfolders_with_file(name, self._folder)})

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
        is_test = is_shipper_test(folder)
        try:
            fix = read_result(folder) if is_shipper_fix(folder) else None
            simulated = not (is_test or fix) and read_header(folder).get("world") == "simulated"
            files = tuple(name for name in CONTENT_TYPE_BY_RUN_FILE if find_stored(folder / name))
        except (LabError, OSError) as error:
            return ListedRun(folder.name, problem=str(getattr(error, "cause", error)))
        if fix:
            return ListedRun(folder.name, files=files, fix_outcome=fix.outcome)
        verdict, scorecard = None, None
        with suppress(OSError, ValueError):
            text = (folder / "verdict.json").read_text(encoding="utf-8")
            verdict, scorecard = (None, Scorecard.model_validate_json(text)) if is_test else (Verdict.from_json(text), None)
        in_progress = in_progress and not (verdict or scorecard)
        return ListedRun(folder.name, simulated, verdict, in_progress, files, is_shipper_test=is_test, scorecard=scorecard)
