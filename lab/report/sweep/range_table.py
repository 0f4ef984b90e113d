"""Builds a sweep's table of outages, recoveries and costs, with a column for each variant.

Unlike the other tables, it gives each median with the plain range of the runs, and not with a
confidence interval.
"""

import statistics
from collections.abc import Sequence

from lab.core.formatting import number
from lab.report import recovery_count
from lab.report.chain_figures import COST_FIGURES, OUTAGE_FIGURES, RECOVERY_FIGURE, format_figure
from lab.report.sweep.link_table import (
    VerdictsByVariant,
    all_verdicts,
    conclusive_by_name,
    conclusive_verdicts,
    known_figures,
)

TITLE = "What was measured"
CAPTION = (
    "Each cell has the median of the runs, and their smallest and largest value unless all are "
    "equal. An outage counts until the run ends, so compare only variants that were watched "
    "equally long."
)


def table_cells(runs: VerdictsByVariant) -> list[list[str]]:
    """Return the head and a row for each quantity, or nothing if no conclusive run has any."""
    counted = conclusive_by_name(runs)
    all_counted = conclusive_verdicts(all_verdicts(runs))

    rows = []
    for figure in known_figures((*OUTAGE_FIGURES, RECOVERY_FIGURE, *COST_FIGURES), all_counted):
        row = [figure.title]
        for verdicts in counted.values():
            measured = [figure.of(verdict) for verdict in verdicts]
            row.append(format_median_and_range(measured, figure.unit))
        rows.append(row)

    times_s = recovery_times_s(runs)
    if times_s:
        rows.append(["recovered", *map(recovery_count.format_recoveries, times_s.values())])

    if not rows:
        return []
    return [["quantity", *counted], *rows]


def caption(runs: VerdictsByVariant) -> str:
    """Explain the table. If it has recoveries, say which runs count and whether they are enough."""
    times_s = recovery_times_s(runs)
    if not times_s:
        return CAPTION

    sentences = [CAPTION, recovery_count.RULE]
    undecided = recovery_count.undecided_sentence(times_s)
    if undecided:
        sentences.append(undecided)
    return " ".join(sentences)


def recovery_times_s(runs: VerdictsByVariant) -> dict[str, list[float | None]]:
    """Return the times to recover by variant, or nothing unless every run measured its recovery."""
    all_counted = conclusive_verdicts(all_verdicts(runs))
    if not all_counted or any(verdict.recovery is None for verdict in all_counted):
        return {}

    times_s = {}
    for title, verdicts in conclusive_by_name(runs).items():
        times_s[title] = [RECOVERY_FIGURE.of(verdict) for verdict in verdicts]
    return times_s


def format_median_and_range(measured: Sequence[float | None], unit: str) -> str:
    """Return words such as "40 s (12 s to 95 s)", and say so if some runs have no value."""
    values = [value for value in measured if value is not None]
    if not values:
        return number(None)

    text = format_figure(statistics.median(values), unit)
    low = format_figure(min(values), unit)
    high = format_figure(max(values), unit)
    if low != high:
        text += f" ({low} to {high})"
    if len(values) < len(measured):
        text += f", from {len(values)} of {len(measured)} runs"
    return text
