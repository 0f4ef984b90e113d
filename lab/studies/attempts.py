"""Keeps and reads every attempt of a run on containers, so that tables can show all of them.

A sweep or search repeats a run that failed or has no clear result. Each execution is an *attempt*.
The latest attempt has the run's folder, such as `01-rsyslog`. Earlier ones are renamed:
`unknown-1-01-rsyslog` if the attempt was completed, and `broken-2-01-rsyslog` if it was not.
"""

import re
from dataclasses import asdict
from pathlib import Path
from urllib.parse import quote

from lab.checkers.verdict import Verdict
from lab.history.history import HISTORY_FILE
from lab.history.sizing import SizingRecord, read_sizing
from lab.report.sweep.attempts import Attempt, RunSizing

RUN_ATTEMPTS_MAX = 3
"""A run whose verdict is unknown is tried this often. A cause that outlasts three runs needs the
user's attention."""

EARLIER_ATTEMPT = re.compile(r"(?:unknown|broken)-(?P<number>\d+)-(?P<run>.+)")


def stored_verdict(folder: Path) -> Verdict | None:
    """Return the verdict in a run's folder, or None if it is missing or damaged."""
    try:
        return Verdict.from_json((folder / "verdict.json").read_text(encoding="utf-8"))
    except (FileNotFoundError, NotADirectoryError, ValueError):
        return None


def completed_verdict(folder: Path) -> Verdict | None:
    """Return the verdict in a run's folder, but only if the run was not cut short."""
    verdict = stored_verdict(folder)
    return verdict if verdict and verdict.status == "completed" else None


def has_conclusive_run(folder: Path) -> bool:
    """Return whether a run's folder has a completed run that tells if the platform held."""
    verdict = completed_verdict(folder)
    return verdict is not None and verdict.verdict != "unknown"


def rename_earlier_attempt(folder: Path) -> None:
    """Free a run's folder for its next attempt."""
    if not folder.exists():
        return

    prefix = "unknown" if completed_verdict(folder) else "broken"
    number = max((number for number, _ in _earlier_attempts(folder)), default=0) + 1
    folder.rename(folder.with_name(f"{prefix}-{number}-{folder.name}"))


def run_name(attempt_folder: Path) -> str:
    """Return the name of the run that an attempt belongs to, such as `01-rsyslog`."""
    match = EARLIER_ATTEMPT.fullmatch(attempt_folder.name)
    return match["run"] if match else attempt_folder.name


def attempt_folders(folder: Path) -> list[Path]:
    """Return the folders of all attempts of the run in `folder`, oldest first."""
    folders = [attempt_folder for _, attempt_folder in _earlier_attempts(folder)]
    if folder.is_dir():
        folders.append(folder)
    return folders


def report_href(folder_name: str) -> str:
    """Return the URL of an attempt's report, relative to the study's folder."""
    return f"{quote(folder_name)}/report.html"


def read_attempts(folder: Path, name: str, round_number: int) -> list[Attempt]:
    """Return all attempts of the run in `folder`, oldest first. `name` labels the run."""
    attempts = []
    for number, attempt_folder in enumerate(attempt_folders(folder), start=1):
        label = name if number == 1 else f"{name}, attempt {number}"
        verdict = stored_verdict(attempt_folder)
        href = report_href(attempt_folder.name) if verdict else None
        sizing = read_run_sizing(attempt_folder, verdict)
        attempts.append(Attempt(label, verdict, href, sizing, round_number))
    return attempts


def _earlier_attempts(folder: Path) -> list[tuple[int, Path]]:
    """Return the number and the folder of each renamed attempt of a run, oldest first."""
    attempts = []
    for sibling in folder.parent.glob("*"):
        match = EARLIER_ATTEMPT.fullmatch(sibling.name)
        if match and match["run"] == folder.name:
            attempts.append((int(match["number"]), sibling))
    return sorted(attempts)


def read_run_sizing(folder: Path, verdict: Verdict | None) -> RunSizing:
    """Return an attempt's cells for the tables, such as `{"app_cap_cores": 0.24, ...}`."""
    try:
        record, steady_end_s = read_sizing(folder / HISTORY_FILE)
    except (OSError, EOFError, ValueError):
        return {}  # An aborted attempt may have no history, or only a part of a line.

    cells = _caps_and_use(record)
    if verdict and verdict.backlog:
        cells["backlog_s"] = verdict.backlog.asked_s
    cells["steady_end_s"] = steady_end_s
    return cells


def _caps_and_use(record: SizingRecord) -> dict[str, object]:
    if record.sizing:
        return record.sizing.model_dump(exclude_none=True, exclude_unset=True)
    return asdict(record.caps) if record.caps else {}  # A run may have stored only its caps.
