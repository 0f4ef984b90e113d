"""Generates the output in the shippers' tutorial from the recording of `lab example --fix`.

A reader who follows the tutorial therefore sees exactly what it shows.
"""

from lab.cli.example_command import RECORDED_FIX_FOLDER
from lab.core import screen
from lab.core.formatting import NBSP
from lab.shippers.proof.comparison import diff_lines, read_comparison, read_result
from lab.shippers.scorecard.styles import MARKS
from lab.shippers.scorecard.wording import short_result
from scripts.manual.markdown import BLOCK_COLUMNS, code_block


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
