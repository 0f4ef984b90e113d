"""Defines `lab example`, which shows a real result without containers.

The package contains recordings of three runs, of a shipper test and of a shipper fix. The command
copies one of them into `runs/` and writes its report, so that all other commands can read it.
"""

from pathlib import Path
from shlex import quote
from typing import Annotated

from lab.adapters.clock import SystemClock
from lab.backends.judging import judge_and_report, print_summary
from lab.cli.help import flag, register_command
from lab.cli.output import OpenBrowserOption, open_in_browser, path_option
from lab.cli.serve_command import serve
from lab.core import screen
from lab.core.errors import Command, Refused
from lab.live.console import LabConsole, terminal
from lab.runner.folder import choose_folder, make_folder
from lab.shippers.proof.stored import JudgedFix
from lab.shippers.scorecard.stored import judge_folder

EXAMPLES_FOLDER = Path(__file__).parents[1] / "examples"

RECORDED_RUN_FOLDER = EXAMPLES_FOLDER / "run"
"""The output of `make incident`, without the services' logs and the files made from the history."""

RECORDED_ORDINARY_DAY_FOLDER = EXAMPLES_FOLDER / "ordinary-day"
RECORDED_LONG_FLOOD_FOLDER = EXAMPLES_FOLDER / "long-flood"
"""These two runs are for `lab alerts`, and their commands are in docs/cascade/alerts.md."""

RECORDED_SHIPPER_TEST_FOLDER = EXAMPLES_FOLDER / "shipper-test"
"""The history of a shipper test, whose command is in docs/shippers/results.md."""

RECORDED_FIX_FOLDER = EXAMPLES_FOLDER / "shipper-fix"
"""The result of `lab shipper fix` without its reports, and the file that the patch changes."""

OutOption = Annotated[
    Path | None,
    path_option("folder of the copy; default: runs/example, or runs/example-OPTION"),
]
OrdinaryDayOption = Annotated[
    bool, flag("--ordinary-day", "copy a run of ordinary-day, on which no alert should fire")
]
LongFloodOption = Annotated[
    bool,
    flag("--long-flood", "copy a flood of 22 minutes under Kubernetes' default timers"),
]
ShippersOption = Annotated[
    bool,
    flag(
        "--shippers",
        "copy a test of the official charts of Fluent Bit and the Collector, not the incident",
    ),
]
FixOption = Annotated[
    bool, flag("--fix", "copy a proven patch of a config of the Collector, not the incident")
]


@register_command(
    "lab example",
    "lab example --open",
    "lab example --long-flood",
    "lab example --shippers",
    "lab example --fix",
    see=("lab why", "lab watch", "lab diff", "lab serve"),
    verbose=True,
)
def example(
    out: OutOption = None,
    open_page: OpenBrowserOption = False,
    *,
    ordinary_day: OrdinaryDayOption = False,
    long_flood: LongFloodOption = False,
    shippers: ShippersOption = False,
    fix: FixOption = False,
) -> None:
    """Copy a recorded incident, shipper test or fix into runs/.

    Writes its report too. Needs no containers and no network. `--open` replays the run in the
    browser until Ctrl-C, or opens a fix's report.
    """
    if sum([ordinary_day, long_flood, shippers, fix]) > 1:
        cause = "--ordinary-day, --long-flood, --shippers and --fix each name another example"
        raise Refused("copy the example", cause, Command("lab example --fix"))

    console = terminal()
    if fix:
        folder = _copy_recording(RECORDED_FIX_FOLDER, out or Path("runs/example-fix"))
        _show_fix(folder, console, open_page=open_page)
        return

    if shippers:
        folder = _copy_recording(RECORDED_SHIPPER_TEST_FOLDER, out or Path("runs/example-shippers"))
        judge_folder(folder).finish(console)
        steps = [("lab shipper test fluent-bit --quick", "run such a test on containers")]
    elif ordinary_day or long_flood:
        recording = RECORDED_ORDINARY_DAY_FOLDER if ordinary_day else RECORDED_LONG_FLOOD_FOLDER
        folder = _copy_recording(recording, out or Path(f"runs/example-{recording.name}"))
        print_summary(judge_and_report(folder), console)
        steps = [(f"lab alerts {quote(str(folder))}", "test alerts on it")]
    else:
        folder = _copy_recording(RECORDED_RUN_FOLDER, out or Path("runs/example"))
        print_summary(judge_and_report(folder), console)
        steps = []  # The incident's summary fills the screen.

    # The summary ends with a list of next steps. These continue it, so they need no heading.
    replay_step = (f"lab serve --replay {quote(str(folder))} --open", "replay it in the browser")
    _heading, *step_lines = screen.next_steps(replay_step, *steps, columns=console.columns)
    console.line(*step_lines)

    if open_page:
        serve(replay=folder, port=0, open_page=True)


def _copy_recording(recording: Path, folder: Path) -> Path:
    """Copy a recording into a new or empty folder, and return that folder."""
    choose_folder("example", folder, folder.parent, SystemClock())  # This refuses a used folder.
    make_folder(folder)

    for file in recording.rglob("*"):
        if file.is_file():
            copy = folder / file.relative_to(recording)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(file.read_bytes())
    return folder


def _show_fix(folder: Path, console: LabConsole, *, open_page: bool) -> None:
    """Write the reports of a fix and of the shipper tests that prove it, and print its result."""
    for test_folder in folder.glob("test-*"):
        if test_folder.is_dir():
            judge_folder(test_folder).write_files()

    judged_fix = JudgedFix.read(folder)
    judged_fix.finish(console)
    if open_page:
        open_in_browser(judged_fix.report)
