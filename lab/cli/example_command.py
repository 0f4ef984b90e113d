"""Defines `lab example`, which unpacks a recorded run of the cascade."""

from pathlib import Path
from shlex import quote
from typing import Annotated

from lab.adapters.clock import SystemClock
from lab.backends.judging import judge_and_report, print_summary
from lab.cli.help import command
from lab.cli.output import path_option
from lab.live.console import terminal
from lab.runner.folder import choose_folder, make_folder

RECORDED = Path(__file__).parents[1] / "example"
"""This folder has the output of `lab run cascade`, without the files that are made from the history."""
EXAMPLE = Path("runs/example")


@command("lab example", see=("lab why", "lab watch", "lab diff", "lab serve"))
def example(out: Annotated[Path, path_option("folder of the run")] = EXAMPLE) -> None:
    """Copy a recorded run of the cascade into runs/.

    Writes its report too. All commands that read runs work with it. Needs no containers and no network.
    """
    choose_folder("example", out, out.parent, SystemClock())
    make_folder(out)
    for file in RECORDED.iterdir():
        (out / file.name).write_bytes(file.read_bytes())
    console = terminal()
    print_summary(judge_and_report(out), console)
    console.line(f"replay it: lab watch {quote(str(out))}")
