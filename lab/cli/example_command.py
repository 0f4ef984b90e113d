"""Defines `lab example`, which unpacks a recorded run of the cascade."""

from pathlib import Path
from shlex import quote
from typing import Annotated

from lab.adapters.clock import SystemClock
from lab.backends.judging import judge_and_report, print_summary
from lab.cli.help import register_command
from lab.cli.output import path_option
from lab.cli.reading_commands import serve
from lab.cli.run_commands import OpenBrowserOption
from lab.live.console import terminal
from lab.runner.folder import choose_folder, make_folder

RECORDED_RUN_FOLDER = Path(__file__).parents[1] / "example"
"""This folder has the output of `lab run cascade`, without the files that are made from the history."""
DEFAULT_EXAMPLE_FOLDER = Path("runs/example")


@register_command("lab example", "lab example --open", see=("lab why", "lab watch", "lab diff", "lab serve"))
def example(out: Annotated[Path, path_option("folder of the run")] = DEFAULT_EXAMPLE_FOLDER, open_page: OpenBrowserOption = False) -> None:
    """Copy a recorded run of the cascade into runs/.

    Writes its report too. All commands that read runs work with it. Needs no containers and no network. `--open` replays the run
    in the browser until Ctrl-C.
    """
    choose_folder("example", out, out.parent, SystemClock())
    make_folder(out)
    for file in RECORDED_RUN_FOLDER.iterdir():
        (out / file.name).write_bytes(file.read_bytes())
    console = terminal()
    print_summary(judge_and_report(out), console)
    console.line(f"replay it in the browser: lab serve --replay {quote(str(out))} --open")
    console.line(f"replay it in the terminal: lab watch {quote(str(out))} --speed 5")
    if open_page:
        serve(replay=out, port=0, open_page=True)
