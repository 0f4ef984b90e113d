"""Fits the comparison of two runs on one screen. The changed settings come first, and equal rows are the first to be left out."""

from collections.abc import Sequence
from dataclasses import replace

from lab.core import screen
from lab.report.diff.page import SETTINGS_TITLE, SINGLE_RUN_CAVEAT, build_diff_tables
from lab.report.diff.rows import DiffRow, DiffTable
from lab.report.diff.sides import AlignedRun
from lab.report.run.outcome import headline

RESULTS_SHOWN = ("Limits", "Links: when they fired", "Figures of the cascade")
SETTINGS_SHOWN_MAX = 6
CELL_COLUMNS_MAX = 22
_EXPERIMENT_PREFIX = "experiment."


def screen_lines(first: AlignedRun, second: AlignedRun, room: int, columns: int = screen.COLUMNS) -> list[str]:
    """Return at most `room` lines."""
    sides = [f"{run.label}: {run.name}, aligned on {run.clock.event}\n  {headline(run.verdict)}" for run in (first, second)]
    opening = screen.wrap("\n".join(sides), 2, columns)
    closing = ["", *screen.wrap(SINGLE_RUN_CAVEAT, 0, columns)]
    tables = build_diff_tables(first, second)
    results = [table for table in tables if table.title in RESULTS_SHOWN]
    body = _fit_tables([_experiment_settings(tables), *results], room - len(opening) - len(closing), columns)
    return [*opening, *body, *closing]


def _experiment_settings(tables: Sequence[DiffTable]) -> DiffTable:
    """Return the first differing fields of the experiments. Those of `expected` come last, because they change no measurement."""
    settings = [row for table in tables if table.title == SETTINGS_TITLE for row in table.rows]
    rows = [row._replace(what=row.what.removeprefix(_EXPERIMENT_PREFIX)) for row in settings if row.what.startswith(_EXPERIMENT_PREFIX)]
    rows.sort(key=lambda row: row.what.startswith("expected."))
    if len(rows) > SETTINGS_SHOWN_MAX:
        rows[SETTINGS_SHOWN_MAX:] = [DiffRow(f"and {len(rows) - SETTINGS_SHOWN_MAX} more", "", "")]
    return DiffTable(SETTINGS_TITLE, rows)


def _fit_tables(tables: Sequence[DiffTable], room: int, columns: int) -> list[str]:
    """Leave out equal rows, the last one first, until the tables fit. If they still do not, cut their end."""
    equal = [(table.title, row) for table in tables if table.title != SETTINGS_TITLE for row in table.rows if row.first == row.second]
    omitted: list[tuple[str, DiffRow]] = []
    lines = _format_tables(tables, columns)
    while len(lines) > room and equal:
        omitted.append(equal.pop())
        shorter = [replace(table, rows=[row for row in table.rows if (table.title, row) not in omitted]) for table in tables]
        count = "1 equal row is" if len(omitted) == 1 else f"{len(omitted)} equal rows are"
        lines = [*_format_tables(shorter, columns), f"  … {count} not shown; --verbose prints them"]
    return screen.first_lines(lines, room)


def _format_tables(tables: Sequence[DiffTable], columns: int) -> list[str]:
    cells: list[tuple[str, ...]] = []
    for table in tables:
        if table.rows:
            cells += [(), (table.title, "A", "B", table.change), *(row.shortened(CELL_COLUMNS_MAX) for row in table.rows)]
    return screen.table(cells, "  ", columns)
