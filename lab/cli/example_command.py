"""Defines `lab example`, which unpacks a recorded cascade, shipper test or shipper fix."""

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
from lab.core.errors import Refused
from lab.live.console import LabConsole, terminal
from lab.runner.folder import choose_folder, make_folder
from lab.shippers.proof.stored import JudgedFix
from lab.shippers.scorecard.stored import judge_folder

RECORDED_RUN_FOLDER = Path(__file__).parents[1] / "example"
"""This folder has the output of `make cascade`, without the services' logs and the files that are made from the history."""
RECORDED_SHIPPER_TEST_FOLDER = Path(__file__).parents[1] / "example-shippers"
"""This folder has the history of a shipper test, whose command is in docs/shippers/results.md."""
RECORDED_FIX_FOLDER = Path(__file__).parents[1] / "example-fix"
"""This folder has the result of `lab shipper fix` without its reports, and the file that the patch changes."""


@register_command(
    "lab example",
    "lab example --open",
    "lab example --shippers",
    "lab example --fix",
    see=("lab why", "lab watch", "lab diff", "lab serve"),
    verbose=True,
)
def example(
    out: Annotated[Path | None, path_option("folder of the run; default: runs/example, runs/example-shippers or runs/example-fix")] = None,
    open_page: OpenBrowserOption = False,
    *,
    shippers: Annotated[
        bool, typer.Option("--shippers", help="copy a test of the official charts of Fluent Bit and the Collector, not the cascade")
    ] = False,
    fix: Annotated[bool, typer.Option("--fix", help="copy a proven patch of a config of the Collector, not the cascade")] = False,
) -> None:
    """Copy a recorded cascade, shipper test or fix into runs/.

    Writes its report too. Needs no containers and no network.
    `--open` replays the run in the browser until Ctrl-C, or opens a fix's report.
    """
    if shippers and fix:
        raise Refused("copy the example", "--shippers and --fix are two examples", "lab example --fix")
    recorded = RECORDED_FIX_FOLDER if fix else RECORDED_SHIPPER_TEST_FOLDER if shippers else RECORDED_RUN_FOLDER
    out = out or Path("runs", recorded.name)
    choose_folder("example", out, out.parent, SystemClock())
    make_folder(out)
    for file in filter(Path.is_file, recorded.rglob("*")):
        (copy := out / file.relative_to(recorded)).parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(file.read_bytes())
    console = terminal()
    if fix:
        _show_fix(out, console, open_page=open_page)
        return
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


def _show_fix(folder: Path, console: LabConsole, *, open_page: bool) -> None:
    for test in filter(Path.is_dir, folder.glob("test-*")):
        judge_folder(test).write_files()
    (judged := JudgedFix.read(folder)).finish(console)
    if open_page:
        typer.launch(judged.report.absolute().as_uri())
