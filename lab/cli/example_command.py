"""Defines `lab example`, which unpacks a recorded run of the cascade or a recorded shipper test."""

from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.backends.judging import judge_and_report, print_summary
from lab.cli.help import register_command
from lab.cli.output import path_option
from lab.cli.reading_commands import serve
from lab.cli.run_commands import OpenBrowserOption
from lab.core import screen
from lab.live.console import terminal
from lab.runner.folder import choose_folder, make_folder
from lab.shippers.scorecard.stored import judge_folder

RECORDED_RUN_FOLDER = Path(__file__).parents[1] / "example"
"""This folder has the output of `make cascade`, without the files that are made from the history."""
RECORDED_SHIPPER_TEST_FOLDER = Path(__file__).parents[1] / "example-shippers"
"""This folder has the history of a shipper test, whose command is in docs/shippers/results.md."""


@register_command(
    "lab example", "lab example --open", "lab example --shippers", see=("lab why", "lab watch", "lab diff", "lab serve"), verbose=True
)
def example(
    out: Annotated[Path | None, path_option("folder of the run; default: runs/example, or runs/example-shippers")] = None,
    open_page: OpenBrowserOption = False,
    *,
    shippers: Annotated[
        bool, typer.Option("--shippers", help="copy a test of the official charts of Fluent Bit and the Collector, not the cascade")
    ] = False,
) -> None:
    """Copy a recorded cascade or shipper test into runs/.

    Writes its report too. Needs no containers and no network. `--open` replays the run in the browser until Ctrl-C.
    """
    recorded = RECORDED_SHIPPER_TEST_FOLDER if shippers else RECORDED_RUN_FOLDER
    out = out or Path("runs", recorded.name)
    choose_folder("example", out, out.parent, SystemClock())
    make_folder(out)
    for file in recorded.iterdir():
        (out / file.name).write_bytes(file.read_bytes())
    console = terminal()
    if shippers:
        judge_folder(out).finish(console)
        step = ("lab shipper test fluent-bit --quick", "run such a test on containers")
    else:
        print_summary(judge_and_report(out), console)
        step = (f"lab watch {quote(str(out))} --speed 5", "replay it in the terminal")
    replay = (f"lab serve --replay {quote(str(out))} --open", "replay it in the browser")
    console.line(*screen.next_steps(replay, step, columns=console.columns)[1:])
    if open_page:
        serve(replay=out, port=0, open_page=True)
