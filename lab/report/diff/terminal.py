"""Lays out the comparison of two runs for one screen: their verdicts, the links, and the settings that the user has changed."""

from lab.core import screen
from lab.report.diff.page import SINGLE_RUN_CAVEAT, build_diff_tables
from lab.report.diff.sides import AlignedRun
from lab.report.run.outcome import headline

TABLES_SHOWN = ("Limits", "Links: when they fired", "Figures of the cascade")
SETTINGS_SHOWN_MAX = 6
CELL_COLUMNS_MAX = 22


def screen_lines(first: AlignedRun, second: AlignedRun, room: int, columns: int = screen.COLUMNS) -> list[str]:
    """Return at most `room` lines."""
    sides = [f"{run.label}: {run.name}, aligned on {run.aligned_on}\n  {headline(run.verdict)}" for run in (first, second)]
    opening, caveat = screen.wrap("\n".join(sides), 2, columns), screen.wrap(SINGLE_RUN_CAVEAT, 0, columns)
    rows: list[tuple[str, ...]] = []
    settings: list[tuple[str, ...]] = []
    for table in build_diff_tables(first, second):
        cells = [(row.what, *(screen.shorten(cell, CELL_COLUMNS_MAX) for cell in row[1:])) for row in table.rows]
        if table.title in TABLES_SHOWN:
            rows += [(), (table.title, "A", "B", table.change), *cells]
        elif changed := [(what.removeprefix("experiment."), *rest) for what, *rest in cells if what.startswith("experiment.")]:
            changed.sort(key=lambda row: row[0].startswith("expected."))
            more = [(f"and {len(changed) - SETTINGS_SHOWN_MAX} more",)] if len(changed) > SETTINGS_SHOWN_MAX else []
            settings = [(), (table.title, "A", "B"), *changed[:SETTINGS_SHOWN_MAX], *more]
    body = screen.table([*rows, *settings], "  ", columns)
    return [*opening, *screen.first_lines(body, room - len(opening) - len(caveat) - 1), "", *caveat]
