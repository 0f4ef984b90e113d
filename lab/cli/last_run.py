"""Finds the last run, for the commands whose folder is optional."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from lab.backends.stored_result import StoredResult
from lab.cli.completion import DEFAULT_RUNS_FOLDER
from lab.cli.watch_command import active_run_folders
from lab.core.errors import LabError, Refused
from lab.core.stored import find_stored
from lab.live.console import terminal
from lab.results.table import kind_of


def last_run_folder(kinds: Sequence[type[StoredResult]]) -> Path:
    """Return the result of these kinds in `runs/` that was written last, and name it on standard error. An active run does not count.

    Raises:
        Refused: there is none.
    """
    active = active_run_folders()
    results = _find_results(DEFAULT_RUNS_FOLDER, levels=2)
    found = [(written_s, folder) for written_s, folder, kind in results if kind in kinds and folder.absolute() not in active]
    if not found:
        raise Refused("find the last run", f"{DEFAULT_RUNS_FOLDER}/ has no finished run", "name its folder, or copy one: lab example")
    _, folder = max(found)
    terminal(on_stderr=True).line(f"last run: {folder}")
    return folder


def _find_results(parent: Path, levels: int) -> Iterator[tuple[float, Path, type[StoredResult]]]:
    """Yield the time, folder and kind of each result. A sweep and scripts/reproduce keep theirs on a second level."""
    for folder in parent.glob("*/"):
        with suppress(OSError, LabError):
            kind = kind_of(folder)
            if file := find_stored(folder / kind.main_file):
                yield file.stat().st_mtime, folder, kind
            elif levels > 1:
                yield from _find_results(folder, levels - 1)
