"""Finds the active runs and the last finished one, for the commands whose folder is optional."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from lab.backends.stored_result import StoredResult
from lab.cli.completion import DEFAULT_RUNS_FOLDER
from lab.core import paths
from lab.core.errors import Command, LabError, Refused
from lab.core.stored import find_stored
from lab.live.console import terminal
from lab.results.table import kind_of
from lab.runner.lock import active_run_folder

SEARCHED_LEVELS = 2
"""A sweep and scripts/reproduce keep their runs on a second level of folders."""


class _DatedResult(NamedTuple):
    """Describes a stored result. Candidates compare by the time of their last write."""

    written_at_s: float
    folder: Path
    kind: type[StoredResult]


def active_run_folders() -> list[Path]:
    """Return the folders of the active runs, on this machine's cluster and on existing clusters."""
    # Each cluster has its own lock file, which names the run that holds it.
    lock_files = [paths.LOCK, *paths.contexts_dir().glob(f"*/{paths.LOCK.name}")]
    folders = [active_run_folder(lock_file) for lock_file in lock_files]
    return [folder for folder in folders if folder is not None]


def last_run_folder(kinds: Sequence[type[StoredResult]]) -> Path:
    """Return the last finished result of these kinds in `runs/`, and name it on standard error.

    Raises:
        Refused: there is no such result.
    """
    active_folders = active_run_folders()
    results = _find_results(DEFAULT_RUNS_FOLDER, SEARCHED_LEVELS)
    readable = [result for result in results if result.kind in kinds]
    finished = [result for result in readable if result.folder.absolute() not in active_folders]
    if not finished:
        cause = f"{DEFAULT_RUNS_FOLDER}/ has no finished run"
        advice = "name its folder, or copy one: " + Command("lab example")
        raise Refused("find the last run", cause, advice)

    folder = max(finished).folder
    terminal(on_stderr=True).line(f"last run: {folder}")
    return folder


def _find_results(parent: Path, levels: int) -> Iterator[_DatedResult]:
    """Yield the results up to `levels` folders below `parent`, and skip unreadable folders."""
    for folder in parent.glob("*/"):
        with suppress(OSError, LabError):
            kind = kind_of(folder)
            if main_file := find_stored(folder / kind.main_file):
                yield _DatedResult(main_file.stat().st_mtime, folder, kind)
            elif levels > 1:
                yield from _find_results(folder, levels - 1)
