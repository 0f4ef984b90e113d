"""Defines `lab watch`, the terminal view of an active or a stored run."""

import os
from pathlib import Path
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.cli import completion
from lab.cli.help import register_command
from lab.cli.time_option import time_option
from lab.core import paths
from lab.core.errors import Refused
from lab.core.stored import find_stored, subfolders_with_file
from lab.history.history import HISTORY_FILE
from lab.live import watch as watching
from lab.live.console import terminal
from lab.report.folder import read_header
from lab.results.table import require_run
from lab.runner.lock import active_run_folder

NICENESS = 10
"""The view runs at a low priority, so that it does not delay probes, nodes and load."""


@register_command(
    "lab watch",
    "lab watch runs/20260101T120000Z-cascade --speed 20",
    "lab watch runs/20260101T120000Z-cascade --second 120",
    see=("lab run", "lab serve"),
    verbose=True,
)
def watch(
    run: Annotated[
        Path | None,
        typer.Argument(
            metavar="RUN",
            help="folder of a run; default: the active run, otherwise the latest in runs/",
            autocompletion=completion.complete_run_folder,
        ),
    ] = None,
    speed: Annotated[float | None, typer.Option(min=0.1, max=1000, help="replay a stored run, this many times as fast")] = None,
    second: Annotated[float | None, time_option("--second", "print the state this long after the steady phase began, then exit")] = None,
    at: Annotated[
        float | None, time_option("--at", "like --second, but counted from the start of the preparation, as at_s in the files")
    ] = None,
) -> None:
    """Show a run live, or replay a stored one.

    Shows nodes, pods, Consul, log backlog, active faults, fired links and the time left. Only reads the run's history, so it can be started
    and stopped at any time. In a pipe it prints one line for each change.
    Keys: p pauses the view (not the run), ? explains the symbols, q quits. In the terminal of `lab run`, a aborts the run.
    """
    folder = run or _active_or_latest_run()
    require_run(folder)
    console = terminal()
    if at is not None and second is not None:
        raise Refused("print the state of the run", "--second and --at both name a time", "remove one of them")
    if at is not None or second is not None:
        watching.print_state(folder, console.rich, at if second is None else second, from_steady=second is not None)
        return
    os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    try:
        if speed is not None:
            message = watching.replay_run(folder, console.rich, SystemClock(), speed)
        else:
            message = watching.follow_run(folder, console.rich, SystemClock(), lambda: folder.absolute() in active_run_folders())
    except KeyboardInterrupt:
        message = f"no longer watching {folder}"
    console.text(message)


def active_run_folders() -> list[Path]:
    """Return the folders of the active runs, on this machine's cluster and on others."""
    return list(filter(None, map(active_run_folder, (paths.LOCK, *paths.contexts_dir().glob(f"*/{paths.LOCK.name}")))))


def _active_or_latest_run() -> Path:
    """Return the active run, otherwise the latest in this folder."""
    now = next(iter(active_run_folders()), None)
    if now is not None and find_stored(now / HISTORY_FILE):
        return now
    for folder in reversed(list(subfolders_with_file(HISTORY_FILE, completion.DEFAULT_RUNS_FOLDER))):
        try:
            require_run(folder)
            read_header(folder)
        except Refused as error:
            terminal().line(f"{folder} is left out: {error.cause}")
        else:
            return folder
    raise Refused(
        "watch a run", "no run is active, and there is none in runs/", "lab run cascade, or lab watch RUN with the folder of a run"
    )
