"""Defines `lab watch`, the terminal view of an active or a stored run.

The command follows a run as it happens, replays it (`--speed`), or prints its state at one moment
(`--second`, `--at`). `lab.live.watch` draws the view.
"""

import os
from pathlib import Path
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.cli import completion
from lab.cli.help import register_command
from lab.cli.last_run import active_run_folders
from lab.cli.time_option import time_option
from lab.core.errors import Command, Refused
from lab.core.stored import find_stored, subfolders_with_file
from lab.history.history import HISTORY_FILE
from lab.live import watch as view
from lab.live.console import LabConsole, terminal
from lab.report.folder import read_header
from lab.results.table import require_run

NICENESS = 10
"""The view runs at a low priority, so that it does not delay probes, nodes and load."""

RunArgument = Annotated[
    Path | None,
    typer.Argument(
        metavar="RUN",
        help="folder of a run; default: the active run, otherwise the latest in runs/",
        autocompletion=completion.complete_run_folder,
    ),
]
SpeedOption = Annotated[
    float | None,
    typer.Option(min=0.1, max=1000, help="replay a stored run, this many times as fast"),
]
SecondOption = Annotated[
    float | None,
    time_option("--second", "print the state this long after the steady phase began, then exit"),
]
AtOption = Annotated[
    float | None,
    time_option(
        "--at", "like --second, but counted from the start of the preparation, as at_s in the files"
    ),
]


@register_command(
    "lab watch",
    "lab watch runs/20260101T120000Z-cascade --speed 20",
    "lab watch runs/20260101T120000Z-cascade --second 120",
    see=("lab run", "lab serve"),
    verbose=True,
)
def watch(
    run: RunArgument = None,
    speed: SpeedOption = None,
    second: SecondOption = None,
    at: AtOption = None,
) -> None:
    """Show a run live, or replay a stored one.

    Shows nodes, pods, Consul, log backlog, active faults, fired links and the time left. Only reads
    the run's history, so it can be started and stopped at any time. In a pipe it prints one line
    for each change. Keys: p pauses the view (not the run), ? explains the symbols, q quits. In the
    terminal of `lab run`, a aborts the run.
    """
    folder = run or _active_or_latest_run()
    require_run(folder)
    if at is not None and second is not None:
        cause = "--second and --at both name a time"
        raise Refused("print the state of the run", cause, "remove one of them")

    console = terminal()
    if second is not None:
        view.print_state(folder, console.rich, second, from_steady=True)
    elif at is not None:
        view.print_state(folder, console.rich, at, from_steady=False)
    else:
        _follow_or_replay(folder, speed, console)


def _follow_or_replay(folder: Path, speed: float | None, console: LabConsole) -> None:
    """Show the view until the run ends or the user quits. A `speed` makes it a replay."""

    def is_active() -> bool:
        return folder.absolute() in active_run_folders()

    os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    try:
        if speed is None:
            closing_message = view.follow_run(folder, console.rich, SystemClock(), is_active)
        else:
            closing_message = view.replay_run(folder, console.rich, SystemClock(), speed)
    except KeyboardInterrupt:
        closing_message = f"no longer watching {folder}"
    console.text(closing_message)


def _active_or_latest_run() -> Path:
    """Return the active run if it has a history, or else the latest readable run in `runs/`."""
    active_folders = active_run_folders()
    if active_folders and find_stored(active_folders[0] / HISTORY_FILE):
        return active_folders[0]

    stored_folders = list(subfolders_with_file(HISTORY_FILE, completion.DEFAULT_RUNS_FOLDER))
    for folder in reversed(stored_folders):
        try:
            require_run(folder)
            read_header(folder)
        except Refused as error:
            terminal().line(f"{folder} is left out: {error.cause}")
        else:
            return folder

    advice = Command("lab run cascade") + ", or name the folder of a run"
    raise Refused("watch a run", "no run is active, and there is none in runs/", advice)
