"""Builds a sweep's table of measured quantities, each with its median and its range over the runs."""

import statistics
from collections.abc import Sequence

from lab.core.formatting import number
from lab.report import recovery_count
from lab.report.chain_figures import COST_FIGURES, OUTAGE_FIGURES, RECOVERY_FIGURE, format_figure
from lab.report.sweep.link_table import VerdictsByVariant, conclusive_by_name

TITLE = "What was measured"
CAPTION = (
    "Each cell has the median of the runs, and their smallest and largest value unless all are equal. An outage counts until the run ends, "
    "so compare only variants that were watched equally long."
)


def format_median_and_range(measured: Sequence[float | None], unit: str) -> str:
    """Format the values of some runs, such as `40 s (12 s to 95 s)`, and say so if some runs have none."""
    values = [value for value in measured if value is not None]
    if not values:
        return number(None)
    low, middle, high = (format_figure(value, unit) for value in (min(values), statistics.median(values), max(values)))
    text = middle if low == high else f"{middle} ({low} to {high})"
    return text if len(values) == len(measured) else f"{text}, from {len(values)} of {len(measured)} runs"


def table_cells(runs: VerdictsByVariant) -> list[list[str]]:
    """Return the head and a row for each quantity, with a column for each variant. It is empty if no conclusive run has any quantity."""
    counted = conclusive_by_name(runs)
    rows = [
        [figure.title, *(format_median_and_range([figure.of(verdict) for verdict in arm], figure.unit) for arm in counted.values())]
        for figure in (*OUTAGE_FIGURES, RECOVERY_FIGURE, *COST_FIGURES)
        if any(figure.of(verdict) is not None for arm in counted.values() for verdict in arm)
    ]
    if times_s := recovery_times_s(runs):
        rows.append(["recovered", *map(recovery_count.format_recoveries, times_s.values())])
    return [["quantity", *counted], *rows] if rows else []


def caption(runs: VerdictsByVariant) -> str:
    """Explain the table. If it has recoveries, say which runs count, and whether they are enough."""
    if not (times_s := recovery_times_s(runs)):
        return CAPTION
    return " ".join(filter(None, [CAPTION, recovery_count.RULE, recovery_count.undecided_sentence(times_s)]))


def recovery_times_s(runs: VerdictsByVariant) -> dict[str, list[float | None]]:
    """Return each run's time to recover, or nothing unless every run has measured its recovery."""
    counted = conclusive_by_name(runs)
    recoveries = [verdict.recovery for arm in counted.values() for verdict in arm]
    if not recoveries or None in recoveries:
        return {}
    return {name: [RECOVERY_FIGURE.of(verdict) for verdict in arm] for name, arm in counted.items()}
