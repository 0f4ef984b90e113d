"""Writes the table, the CSV file and the page of a sweep into its folder."""

from collections.abc import Mapping, Sequence

from lab.core import screen
from lab.core.files import write_atomically
from lab.live.console import LabConsole
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.link_table import VerdictsByVariant
from lab.report.sweep.page import PlottedRun, render_page
from lab.report.sweep.tables import SIMULATED_NOTICE
from lab.report.sweep.terminal import screen_lines
from lab.studies.study import Study

TABLE_FILE, CSV_FILE, PAGE_FILE = "table.md", "runs.csv", "sweep.html"
LINES_BESIDE_RESULT = 8
"""The paths, the next step and notes on failed runs need this much of the screen."""


def write_results(study: Study, table: str, csv: str, runs: Mapping[tuple[str, ...], Sequence[PlottedRun]]) -> None:
    """Write the table and the CSV text as given, and render the page from the runs of each variant."""
    plan = study.plan
    write_atomically(study.folder / TABLE_FILE, table)
    write_atomically(study.folder / CSV_FILE, csv)
    write_atomically(
        study.folder / PAGE_FILE, render_page(plan.experiment, plan.changes, plan.variant_columns, runs, simulated=plan.world == "sim")
    )


def print_results(study: Study, runs: VerdictsByVariant, console: LabConsole) -> None:
    """Print the conclusion and the main figures, or with `--verbose` the whole table, and then the paths of the files."""
    folder, notice = study.folder, [SIMULATED_NOTICE] if study.plan.world == "sim" else []
    if console.verbose:
        console.line((folder / TABLE_FILE).read_text(encoding="utf-8"))
    else:
        console.line("", *screen_lines(runs, screen.LINES - LINES_BESIDE_RESULT, console.columns), *notice)
    console.text(f"page: {folder / PAGE_FILE}, table: {folder / TABLE_FILE}, runs: {folder / CSV_FILE}")
    if Conclusion.from_runs(runs).against_first and not Conclusion.from_runs(runs).is_decided:
        console.text("Next: run the same command with a higher --repeat. It keeps the finished runs.")


def describe_early_stop(done: int, rounds: int) -> str:
    """Say that the remaining rounds are not needed."""
    return f"The sweep stops after {done} of {rounds} rounds, because its runs have decided between the variants."
