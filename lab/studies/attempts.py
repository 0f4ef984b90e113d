"""Keeps every attempt of a run on containers. The latest attempt has the run's folder, and earlier ones get a numbered prefix."""

import re
from pathlib import Path
from urllib.parse import quote

from lab.checkers.verdict import Verdict
from lab.history.history import HISTORY_FILE
from lab.history.sizing import read_sizing
from lab.report.sweep.attempts import Attempt, RunSizing
from lab.studies.study import completed_verdict, stored_verdict

EARLIER_ATTEMPT = re.compile(r"(?:unknown|broken)-(\d+)-(.+)")


def rename_earlier_attempt(folder: Path) -> None:
    """Free a run's folder for its next attempt."""
    if folder.exists():
        prefix = "unknown" if completed_verdict(folder) else "broken"
        number = max(_earlier_attempts(folder).values(), default=0) + 1
        folder.rename(folder.with_name(f"{prefix}-{number}-{folder.name}"))


def run_name(attempt_folder: Path) -> str:
    """Return the name of the run that an attempt belongs to."""
    match = EARLIER_ATTEMPT.fullmatch(attempt_folder.name)
    return match[2] if match else attempt_folder.name


def attempt_folders(folder: Path) -> list[Path]:
    """Return the folders of all attempts of the run in `folder`, oldest first."""
    earlier = _earlier_attempts(folder)
    latest = [folder] if folder.is_dir() else []
    return [*sorted(earlier, key=earlier.__getitem__), *latest]


def read_attempts(folder: Path, name: str, round_number: int) -> list[Attempt]:
    """Return all attempts of the run in `folder`, oldest first. `name` labels the run."""
    attempts = []
    for number, place in enumerate(attempt_folders(folder), 1):
        verdict = stored_verdict(place)
        href = f"{quote(place.name)}/report.html" if verdict else None
        label = name if number == 1 else f"{name}, attempt {number}"
        attempts.append(Attempt(label, verdict, href, _read_conditions(place, verdict), round_number))
    return attempts


def _earlier_attempts(folder: Path) -> dict[Path, int]:
    """Return the number of each renamed attempt."""
    matches = {place: EARLIER_ATTEMPT.fullmatch(place.name) for place in sorted(folder.parent.glob("*-*-*"))}
    return {place: int(match[1]) for place, match in matches.items() if match and match[2] == folder.name}


def _read_conditions(folder: Path, verdict: Verdict | None) -> RunSizing:
    try:
        record, steady_end_s = read_sizing(folder / HISTORY_FILE)
    except (OSError, EOFError, ValueError):  # An aborted attempt may have no history, or only a part of a line.
        return {}
    stored = record.to_settings()
    backlog = {"backlog_s": verdict.backlog.asked_s} if verdict and verdict.backlog else {}
    return {**stored.get("sizing", stored.get("caps", {})), **backlog, "steady_end_s": steady_end_s}
