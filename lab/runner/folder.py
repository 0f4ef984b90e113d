"""Chooses the folder for a run, and checks that it is empty and has enough free space before anything is changed."""

import contextlib
import itertools
import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.clock import Clock
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.experiments.experiment import Experiment
from lab.experiments.inputs import user_file_digests

FREE_MB_MIN = 200
"""A run writes 10 to 40 MB, and a full disk would abort it."""

EXPERIMENT_FILE = "experiment.json"
INPUTS_FILE = "inputs.json"


@contextmanager
def run_folder(name: str, out: Path | None, runs: Path, clock: Clock) -> Iterator[Path]:
    """Create and thereby reserve the folder that `choose_folder` returns. On exit, remove it if it is new and still empty.

    Raises:
        Refused: the folder is not empty, cannot be created, or has too little space.
    """
    while True:
        folder = choose_folder(name, out, runs, clock)
        existed = folder.exists()
        with contextlib.suppress(FileExistsError):  # Another run has just taken this name.
            make_folder(folder, new=out is None)
            break
    try:
        yield folder
    finally:
        if not existed:
            with contextlib.suppress(OSError):  # The folder contains a run.
                folder.rmdir()


def choose_folder(name: str, out: Path | None, runs: Path, clock: Clock) -> Path:
    """Return `out`, which must be empty if it exists, or else an unused `runs/UTC-name`. This function creates nothing.

    Raises:
        Refused: the path is not an empty folder, or the disk has too little space.
    """
    default = runs / f"{clock.utc():%Y%m%dT%H%M%SZ}-{name}"
    try:
        folder = _unused_folder_path(default) if out is None else _require_empty(out)
    except OSError as error:
        raise _unwritable_error(out or default, error) from error
    require_free_space(folder)
    return folder


def _unwritable_error(folder: Path, error: OSError) -> Refused:
    return Refused(f"store the run in {folder}", error.strerror or str(error), "choose a folder that you can write to with --out")


def _require_empty(folder: Path) -> Path:
    what = f"store the run in {folder}"
    if folder.exists() and not folder.is_dir():
        raise Refused(what, "it is not a folder", "choose a folder with --out")
    if folder.is_dir() and any(folder.iterdir()):
        raise Refused(what, "it is not empty", "choose a new folder with --out; the lab never overwrites a run")
    return folder


def _unused_folder_path(folder: Path) -> Path:
    """Return the folder, with a number appended if it exists, because two runs can start within the same second."""
    names = (folder.with_name(f"{folder.name}-{number}") for number in itertools.count(2))
    return folder if not folder.exists() else next(name for name in names if not name.exists())


def require_free_space(path: Path) -> None:
    """Check that the disk is not nearly full.

    Raises:
        Refused: fewer than `FREE_MB_MIN` megabytes are free.
    """
    parent = next(place for place in (path.absolute(), *path.absolute().parents) if place.exists())
    free_mb = shutil.disk_usage(parent).free // 1_000_000
    if free_mb < FREE_MB_MIN:
        raise Refused(
            f"store a run in {path}",
            f"{free_mb} MB are free, {FREE_MB_MIN} are needed",
            "free disk space, or choose another disk with --out",
        )


def make_folder(folder: Path, *, new: bool = False) -> None:
    """Create the folder with its parents. With `new`, it must not exist yet.

    Raises:
        Refused: it cannot be created.
        FileExistsError: `new` is set and the folder exists.
    """
    try:
        folder.mkdir(parents=True, exist_ok=not new)
    except OSError as error:
        if new and isinstance(error, FileExistsError):
            raise
        raise _unwritable_error(folder, error) from error


def write_experiment(folder: Path, experiment: Experiment) -> None:
    """Write `experiment.json` as the first file of a run, and `inputs.json` with the digests of the user's files, if it names any.

    Raises:
        Refused: another run has started there.
        OSError: it cannot be written.
    """
    place = folder / EXPERIMENT_FILE
    try:
        place.touch(exist_ok=False)
    except FileExistsError as error:
        raise Refused(f"store the run in {folder}", "another run has started there", "choose a new folder with --out") from error
    write_atomically(place, experiment.model_dump_json(indent=2) + "\n")
    if digests := user_file_digests([experiment]):
        write_atomically(folder / INPUTS_FILE, json.dumps(digests, indent=2) + "\n")
