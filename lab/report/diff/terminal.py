"""Fits the comparison of two runs on one screen.

Only the main tables and rows are shown. Tables with a difference come first, and equal rows are the
first to be left out.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.checkers.requests import PHASES
from lab.core import screen
from lab.history.sizing import format_caps
from lab.report.diff.failovers import FAILOVERS_TITLE
from lab.report.diff.machines import MACHINES_TITLE
from lab.report.diff.page import SINGLE_RUN_CAVEAT
from lab.report.diff.rows import DiffRow, DiffTable
from lab.report.diff.sides import AlignedRun
from lab.report.diff.tables import (
    FIELDS_OF_JUDGING,
    FIGURES_TITLE,
    FIRING_TITLE,
    LIMITS_TITLE,
    LOG_LINES_TITLE,
    REQUESTS_TITLE,
    SETTINGS_TITLE,
    build_diff_tables,
)
from lab.report.run.outcome import headline

RESULTS_SHOWN = (FAILOVERS_TITLE, LIMITS_TITLE, FIGURES_TITLE, FIRING_TITLE)
"""These tables also show their equal rows, as far as there is room."""

SETTINGS_SHOWN_MAX = 6
CELL_COLUMNS_MAX = 22
_EXPERIMENT_PREFIX = "experiment."
_VERSIONS_PREFIX = "versions."


def screen_lines(
    first: AlignedRun, second: AlignedRun, room: int, columns: int = screen.COLUMNS
) -> list[str]:
    """Return each run's headline, the main tables and a caveat, in at most `room` lines."""
    tables = {table.title: table for table in build_diff_tables(first, second)}

    introduction = []
    for run in (first, second):
        introduction += [run.introduction, f"  {headline(run.verdict)}"]
    if MACHINES_TITLE in tables:
        introduction.append(_describe_machines(tables[MACHINES_TITLE]))
    opening = screen.wrap("\n".join(introduction), 2, columns)
    closing = ["", *screen.wrap(SINGLE_RUN_CAVEAT, 0, columns)]

    main_tables = _main_tables(tables, first, second)
    body = _fit_tables(main_tables, room - len(opening) - len(closing), columns)
    return [*opening, *body, *closing]


def _describe_machines(machines: DiffTable) -> str:
    differences = "; ".join(f"{row.what} {row.first} vs. {row.second}" for row in machines.rows)
    return f"The machines differ: {differences}."


def _main_tables(
    tables: Mapping[str, DiffTable], first: AlignedRun, second: AlignedRun
) -> list[DiffTable]:
    def differing_rows(title: str) -> list[DiffRow]:
        rows = tables[title].rows if title in tables else []
        return [row for row in rows if row.differs]

    settings = _main_settings(differing_rows(SETTINGS_TITLE))
    first_caps, second_caps = (format_caps(run.history.sizing.caps) for run in (first, second))
    caps = DiffRow("CPU caps: app, core, Consul", first_caps, second_caps)
    if caps.differs:
        settings.append(caps)
    requests = _main_request_rows(differing_rows(REQUESTS_TITLE), first, second)

    shown = [DiffTable(SETTINGS_TITLE, settings), DiffTable(REQUESTS_TITLE, requests)]
    shown += [tables[title] for title in RESULTS_SHOWN if title in tables]
    shown.append(DiffTable(LOG_LINES_TITLE, differing_rows(LOG_LINES_TITLE)))
    return sorted(shown, key=_has_only_equal_rows)


def _has_only_equal_rows(table: DiffTable) -> bool:
    return not any(row.differs for row in table.rows)


def _main_settings(settings: Sequence[DiffRow]) -> list[DiffRow]:
    """Return the first fields of the experiments, and the first versions of programs."""
    rows = []
    for row in settings:
        if row.what.startswith(_EXPERIMENT_PREFIX):
            rows.append(row._replace(what=row.what.removeprefix(_EXPERIMENT_PREFIX)))
        elif row.what.startswith(_VERSIONS_PREFIX) and "-" not in (row.first, row.second):
            # A version that only one run recorded may have been the same in both.
            rows.append(row)

    rows = [row for row in rows if not row.what.startswith(FIELDS_OF_JUDGING)]

    hidden_count = len(rows) - SETTINGS_SHOWN_MAX
    if hidden_count > 0:
        return [*rows[:SETTINGS_SHOWN_MAX], DiffRow(f"and {hidden_count} more", "", "")]
    return rows


def _main_request_rows(
    requests: Sequence[DiffRow], first: AlignedRun, second: AlignedRun
) -> list[DiffRow]:
    """Return the rows for all time after the steady phase, and the p99 that changed most."""
    factors = {}
    for phase in PHASES:
        first_ms = _latency_ms_p99(first, phase)
        second_ms = _latency_ms_p99(second, phase)
        if first_ms and second_ms:
            factors[phase] = max(first_ms / second_ms, second_ms / first_ms)
    most_changed = max(factors, key=lambda phase: factors[phase], default="after_steady")

    overall = PHASES["after_steady"]
    titles = {f"failed {overall}", f"p99 {overall}", f"p99 {PHASES[most_changed]}"}
    return [row for row in requests if row.what in titles]


def _latency_ms_p99(run: AlignedRun, phase: str) -> float | None:
    requests = run.verdict.requests
    users = requests.users.get(phase) if requests else None
    return users.latency_ms_p99 if users else None


def _fit_tables(tables: Sequence[DiffTable], room: int, columns: int) -> list[str]:
    """Leave out equal rows, the last one first, until the tables fit. If that fails, cut them."""
    equal_rows = []
    for table in tables:
        if table.title != SETTINGS_TITLE:
            equal_rows += [(table.title, row) for row in table.rows if not row.differs]

    omitted = []
    lines = _format_tables(tables, columns)
    while len(lines) > room and equal_rows:
        omitted.append(equal_rows.pop())
        lines = _format_tables([_without_rows(table, omitted) for table in tables], columns)
        subject = "1 equal row is" if len(omitted) == 1 else f"{len(omitted)} equal rows are"
        lines.append(f"  … {subject} not shown; --verbose prints them")
    return screen.first_lines(lines, room)


def _without_rows(table: DiffTable, omitted: Sequence[tuple[str, DiffRow]]) -> DiffTable:
    """Remove the `omitted` rows, each of which is given with the title of its table."""
    return replace(table, rows=[row for row in table.rows if (table.title, row) not in omitted])


def _format_tables(tables: Sequence[DiffTable], columns: int) -> list[str]:
    rows: list[tuple[str, ...]] = []
    for table in tables:
        if table.rows:
            short_rows = [row.shortened(CELL_COLUMNS_MAX) for row in table.rows]
            rows += [(), *replace(table, rows=short_rows).grid(("A", "B"))]
    return screen.table(rows, "  ", columns)
