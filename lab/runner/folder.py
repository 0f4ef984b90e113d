"""Chooses and creates the folder of a run, and writes the experiment into it.

The folder is the one that the user gave with `--out`, or else `runs/UTC-name`, such as
`runs/20260131T120000Z-cascade`. The lab never overwrites a run. It checks that the folder is empty
and that its disk has room before anything is changed.
"""

import contextlib
import json
import shutil
from collections.abc import Iterator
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
"""This file has the digests of the user's files that the experiment names."""

FOLDER_TIME_FORMAT = "%Y%m%dT%H%M%SZ"
"""Unless the user names a folder, its name begins with the time in this format."""


@contextlib.contextmanager
def run_folder(name: str, out: Path | None, runs_folder: Path, clock: Clock) -> Iterator[Path]:
    """Create the folder that `choose_folder` returns. A new one is removed if it stays empty."""
    if out is None:
        folder = _create_default_folder(name, runs_folder, clock)
        is_new = True
    else:
        folder = choose_folder(name, out, runs_folder, clock)
        is_new = not folder.exists()
        make_folder(folder)

    try:
        yield folder
    finally:
        if is_new:
            with contextlib.suppress(OSError):  # A folder that contains a run stays.
                folder.rmdir()


def _create_default_folder(name: str, runs_folder: Path, clock: Clock) -> Path:
    """Create `runs/UTC-name`, and choose again whenever another run takes the name first."""
    while True:
        folder = choose_folder(name, None, runs_folder, clock)
        try:
            folder.mkdir(parents=True)
        except OSError as error:
            # A broken link in place of `runs` raises the same error, and would do so forever.
            is_name_taken = isinstance(error, FileExistsError) and runs_folder.is_dir()
            if not is_name_taken:
                raise _unwritable_error(folder, error) from error
        else:
            return folder


def choose_folder(name: str, out: Path | None, runs_folder: Path, clock: Clock) -> Path:
    """Return `out` if it is given, or else an unused `runs/UTC-name`. This creates nothing.

    Raises:
        Refused: `out` exists and is not an empty folder, or the disk has too little space.
    """
    default = runs_folder / f"{clock.utc():{FOLDER_TIME_FORMAT}}-{name}"
    try:
        if out is None:
            folder = _unused_folder_path(default)
        else:
            _require_empty(out)
            folder = out
    except OSError as error:
        raise _unwritable_error(out or default, error) from error

    require_free_space(folder)
    return folder


def _unused_folder_path(folder: Path) -> Path:
    """Append -2, -3 and so on if the folder exists, since two runs can start in the same second."""
    candidate = folder
    number = 1
    while candidate.exists():
        number += 1
        candidate = folder.with_name(f"{folder.name}-{number}")
    return candidate


def _require_empty(folder: Path) -> None:
    what = f"store the run in {folder}"
    if folder.exists() and not folder.is_dir():
        raise Refused(what, "it is not a folder", "choose a folder with --out")
    if folder.is_dir() and any(folder.iterdir()):
        advice = "choose a new folder with --out; the lab never overwrites a run"
        raise Refused(what, "it is not empty", advice)


def require_free_space(path: Path) -> None:
    """Raise `Refused` if the disk of `path` is nearly full. The path need not exist yet."""
    absolute = path.absolute()
    nearest_existing = next(folder for folder in (absolute, *absolute.parents) if folder.exists())

    free_mb = shutil.disk_usage(nearest_existing).free // 1_000_000
    if free_mb < FREE_MB_MIN:
        raise Refused(
            f"store a run in {path}",
            f"{free_mb} MB are free, {FREE_MB_MIN} are needed",
            "free disk space, or choose another disk with --out",
        )


def make_folder(folder: Path) -> None:
    """Create the folder with its parents unless it exists, or raise `Refused`."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise _unwritable_error(folder, error) from error


def _unwritable_error(folder: Path, error: OSError) -> Refused:
    advice = "choose a folder that you can write to with --out"
    return Refused(f"store the run in {folder}", error.strerror or str(error), advice)


def write_experiment(folder: Path, experiment: Experiment) -> None:
    """Write `EXPERIMENT_FILE` as a run's first file, and `INPUTS_FILE` if there are inputs.

    Raises:
        Refused: another run has started in the folder.
        OSError: a file cannot be written.
    """
    # Of two runs with the same folder, only one can create the file.
    experiment_file = folder / EXPERIMENT_FILE
    try:
        experiment_file.touch(exist_ok=False)
    except FileExistsError as error:
        cause = "another run has started there"
        advice = "choose a new folder with --out"
        raise Refused(f"store the run in {folder}", cause, advice) from error
    write_atomically(experiment_file, experiment.model_dump_json(indent=2) + "\n")

    digests = user_file_digests([experiment])
    if digests:
        write_atomically(folder / INPUTS_FILE, json.dumps(digests, indent=2) + "\n")
