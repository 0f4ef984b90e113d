"""Writes the table, the CSV file and the page of a sweep into its folder."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from lab.core.files import write_atomically
from lab.report.sweep.page import PlottedRun, render_page
from lab.studies.study import Study

TABLE_FILE, CSV_FILE, PAGE_FILE = "table.md", "runs.csv", "sweep.html"


def write_results(study: Study, table: str, csv: str, runs: Mapping[tuple[str, ...], Sequence[PlottedRun]]) -> None:
    """Write the table and the CSV text as given, and render the page from the runs of each variant."""
    plan = study.plan
    write_atomically(study.folder / TABLE_FILE, table)
    write_atomically(study.folder / CSV_FILE, csv)
    write_atomically(
        study.folder / PAGE_FILE, render_page(plan.experiment, plan.changes, plan.variant_columns, runs, simulated=plan.world == "sim")
    )


def format_table_and_paths(folder: Path) -> str:
    """Return the sweep's table, followed by the paths of its files."""
    table = (folder / TABLE_FILE).read_text(encoding="utf-8")
    return f"{table}\npage: {folder / PAGE_FILE}, table: {folder / TABLE_FILE}, runs: {folder / CSV_FILE}"


def describe_early_stop(done: int, rounds: int) -> str:
    """Say that the remaining rounds are not needed."""
    return f"The sweep stops after {done} of {rounds} rounds, because its runs have decided between the variants."
