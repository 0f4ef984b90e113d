"""Generates the example output in the manual from the recordings that come with the lab.

`lab example` shows a recorded run, and `lab example --fix` the recorded fix of a shipper. The
manual quotes the same recordings, so a reader who follows it sees exactly what it shows.
"""

import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from lab.cli.example_command import RECORDED_FIX_FOLDER, RECORDED_RUN_FOLDER
from lab.core import screen
from lab.core.formatting import NBSP
from lab.shippers.proof.comparison import diff_lines, read_comparison, read_result
from lab.shippers.scorecard.styles import MARKS
from lab.shippers.scorecard.wording import short_result
from scripts.manual.markdown import BLOCK_COLUMNS, code_block


def command_output_block(command: str) -> str:
    """Return the output of a command on the recorded run, which is in `runs/example`."""
    return code_block(_run_on_example(command))


def verdict_quotation() -> str:
    """Return the recorded run's verdict and summary as a quotation, which wraps on a phone."""
    output = _run_on_example("lab judge runs/example").strip()
    first_paragraph, _, _ = output.partition("\n\n")
    summary, _, _ = first_paragraph.partition("\nTimes count from")

    verdict, *evidence = summary.splitlines()
    return f"> **{verdict}** {' '.join(evidence)}"


def _run_on_example(command: str) -> str:
    """Run a `lab` command where a copy of the recording is `runs/example`. Return its output."""
    _, *arguments = command.split()
    argv = [sys.executable, "-X", "utf8", "-m", "lab.cli", *arguments]

    with TemporaryDirectory() as folder:
        shutil.copytree(RECORDED_RUN_FOLDER, Path(folder) / "runs" / "example")
        process = subprocess.run(
            argv, cwd=folder, capture_output=True, encoding="utf-8", check=True
        )
    return process.stdout.strip("\n")


def scorecard_block(side: str) -> str:
    """Return the scorecard of the `original` or the `patched` shipper in the recorded fix."""
    comparison = read_comparison(RECORDED_FIX_FOLDER)
    results_by_side = {shipper.name: shipper.scenarios for shipper in comparison.sides}

    rows = [
        [f"{MARKS[result.outcome]:<5}{result.scenario}", short_result(result)]
        for result in results_by_side[side]
        if result.outcome != "skipped"
    ]
    lines = [f"Scorecard of the {side} deployment", *screen.table(rows, "  ", BLOCK_COLUMNS)]
    return code_block("\n".join(lines)).replace(NBSP, " ")


def patch_block() -> str:
    """Return the patch of the recorded fix, without the lines that name its files."""
    diff = read_result(RECORDED_FIX_FOLDER).diff
    lines = [line for kind, line in diff_lines(diff) if kind != "file"]
    return code_block("\n".join(lines), "diff")
