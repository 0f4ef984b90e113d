"""Generates the table of a lesson from a stored sweep (`scripts.manual.stored_sweeps`).

Each variant of the sweep is a column, and a cell lists the value of every run:

    | variant        | old    | new    |
    | held           | 0 of 2 | 2 of 2 |
    | nodes NotReady | 5, 4   | 0, 0   |

A page can add rows, but cannot hide one in which the variants differ.
"""

import math
from collections.abc import Callable, Iterable, Mapping

from lab.core.formatting import NBSP
from lab.report import recovery_count
from lab.report.chain_figures import format_figure
from lab.report.sweep import sizing_table
from lab.report.sweep.page import all_figures
from scripts.manual.markdown import markdown_table
from scripts.manual.stored_sweeps import SweepRow, read_rows, stored_sweep

SWEEP_COLUMNS = ("nodes_not_ready_after_release", "requests_failed_share")
"""Every lesson shows these columns of `runs.csv`, whether or not they support its answer."""

SHORT_TITLES = {
    "nodes_not_ready_after_release": ("nodes NotReady", ""),
    "requests_failed_share": ("failed requests", "share"),
}
"""The title and the unit of those columns, in place of the longer titles of a sweep's page."""

RunsByVariant = Mapping[str, list[SweepRow]]


def render(argument: str) -> str:
    """Return the table and its notes. The argument is the sweep's name, and any further columns."""
    name, *added_columns = argument.split()
    variants = stored_sweep(name)
    runs = [run for variant_runs in variants.values() for run in variant_runs]
    notes = []

    rows = [
        _count_row("held", variants, lambda run: run["verdict"] == "held"),
        _count_row("collapsed", variants, _has_collapsed),
    ]

    if any(run["recovered_after_s"] for run in runs):
        times_s = {variant: _recovery_times_s(variants[variant]) for variant in variants}
        rows.append(["recovered", *map(recovery_count.format_recoveries, times_s.values())])
        rows.append(_list_row("recovered after", variants, _format_recovery))
        if undecided := recovery_count.undecided_sentence(times_s):
            notes.append(undecided)

    for column in dict.fromkeys([*SWEEP_COLUMNS, *added_columns]):
        is_measured = any(run[column] for run in runs)
        if is_measured:
            rows.append(_figure_row(column, variants))

    if len(variants) > 1:
        rows = [row for row in rows if _variants_differ(row)]

    unknown_runs = len(read_rows(name)) - len(runs)
    if unknown_runs:
        notes.append(f"Runs with an unknown verdict, which are left out: {unknown_runs}.")

    table = markdown_table(_head(name, variants), rows)
    return f"{table}\n\n{' '.join(notes)}".rstrip().replace(NBSP, " ")


def _head(name: str, variants: Iterable[str]) -> list[str]:
    corner = f"variant ([all figures](../sweeps/{name}.csv))"
    return [corner, *variants]


def _variants_differ(row: list[str]) -> bool:
    _, *cells = row
    return len(set(cells)) > 1


def _count_row(
    title: str, variants: RunsByVariant, applies: Callable[[SweepRow], bool]
) -> list[str]:
    """Return a row with cells such as `2 of 3`."""
    cells = [f"{sum(map(applies, runs))} of {len(runs)}" for runs in variants.values()]
    return [title, *cells]


def _list_row(
    title: str, variants: RunsByVariant, format_run: Callable[[SweepRow], str]
) -> list[str]:
    """Return a row with cells such as `4, 1, 5`."""
    cells = [", ".join(map(format_run, runs)) for runs in variants.values()]
    return [title, *cells]


def _figure_row(column: str, variants: RunsByVariant) -> list[str]:
    labels = {figure.name: (figure.title, figure.unit) for figure in all_figures()}
    labels |= {name: (title, unit) for title, name, unit in sizing_table.COLUMNS}
    labels |= SHORT_TITLES
    title, unit = labels[column]

    def format_run(run: SweepRow) -> str:
        value = float(run[column]) if run[column] else None
        return format_figure(value, unit)

    return _list_row(title, variants, format_run)


def _has_collapsed(run: SweepRow) -> bool:
    evicted_share = float(run["pods_evicted_share"] or 0)
    return recovery_count.is_collapse(evicted_share, was_vault_down=run["link_7"] == "fired")


def _recovery_times_s(runs: Iterable[SweepRow]) -> list[float | None]:
    return [_recovered_after_s(run) for run in runs]


def _recovered_after_s(run: SweepRow) -> float | None:
    """Return the time to recover from a collapse: infinity for never, and None without one."""
    # Older files also have a time for runs that did not collapse.
    if run["recovered_after_s"] and _has_collapsed(run):
        return float(run["recovered_after_s"])
    return None


def _format_recovery(run: SweepRow) -> str:
    time_s = _recovered_after_s(run)
    if time_s is None:
        return recovery_count.NO_COLLAPSE
    if math.isinf(time_s):
        return "never"
    return format_figure(time_s, "s")
