"""Lays out the result of a sweep for one screen.

The conclusion comes first. A table follows with the counts of runs, and with as many of the limits
and differing figures as fit.
"""

from collections.abc import Sequence
from statistics import median

from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.formatting import pluralize
from lab.report.chain_figures import (
    COST_FIGURES,
    OUTAGE_FIGURES,
    RECOVERY_FIGURE,
    Figure,
    format_figure,
    mark_if_preliminary,
)
from lab.report.recovery_count import format_recoveries, undecided_sentence
from lab.report.sweep import link_table
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, completed_verdicts
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.link_table import VerdictsByVariant
from lab.report.sweep.page import all_figures
from lab.report.sweep.range_table import recovery_times_s
from lab.report.sweep.shipper_table import shipper_figures
from lab.report.sweep.sizing_table import differing_rows

VARIANT_COLUMNS_MAX = 4
"""Up to this many variants stand side by side. More get a row each, and the figures a column."""

FIGURE_ROWS_MAX = 12
FIGURE_COLUMNS_MAX = 3
CONCLUSION_LINES_MAX = 6
NOTE = "Figures are medians. The page has their ranges, when each link fired, and all attempts."


def screen_lines(
    attempts: AttemptsByVariant, room: int, columns: int = screen.COLUMNS
) -> list[str]:
    """Return the conclusion, the table and a note, in at most `room` lines."""
    runs = completed_verdicts(attempts)

    conclusion = screen.wrap(_describe_conclusion(attempts, runs), 0, columns)
    opening = [*screen.first_lines(conclusion, CONCLUSION_LINES_MAX, ""), ""]
    closing = ["", NOTE]

    counts = _count_rows(attempts, runs)
    details = _limit_rows(runs) + _figure_rows(runs)
    if len(runs) <= VARIANT_COLUMNS_MAX:
        table = screen.table(counts + details[:FIGURE_ROWS_MAX], "  ", columns)
    else:
        transposed = list(zip(*counts, *details[:FIGURE_COLUMNS_MAX], strict=True))
        table = screen.table(transposed, "  ", columns)

    return [*opening, *screen.first_lines(table, room - len(opening) - len(closing)), *closing]


def _describe_conclusion(attempts: AttemptsByVariant, runs: VerdictsByVariant) -> str:
    conclusion = Conclusion.from_attempts(attempts).describe()
    if not conclusion:  # There is only one variant.
        counted = link_table.conclusive_verdicts(link_table.all_verdicts(runs))
        total = pluralize(len(counted), "run")
        conclusion = f"The hypothesis held in {_count_held(counted)} of {total}."

    undecided = undecided_sentence(recovery_times_s(runs))
    return f"{conclusion} {undecided}" if undecided else conclusion


def _count_held(verdicts: Sequence[Verdict]) -> int:
    return sum(verdict.verdict == "held" for verdict in verdicts)


def _count_outcome(outcome: str, attempts: Sequence[Attempt]) -> int:
    return sum(attempt.outcome == outcome for attempt in attempts)


def _count_rows(attempts: AttemptsByVariant, runs: VerdictsByVariant) -> list[list[str]]:
    """Return the head and the rows that are always shown."""
    counted = link_table.conclusive_by_name(runs)
    held = [f"{_count_held(verdicts)} of {len(verdicts)}" for verdicts in counted.values()]
    as_expected = [link_table.count_runs_as_expected(verdicts) for verdicts in counted.values()]
    rows = [["", *counted], ["held", *held], _row_of_counts("as expected", as_expected)]

    for outcome in ("unknown", "unfinished"):
        counts = [_count_outcome(outcome, variant) for variant in attempts.values()]
        if any(counts):
            rows.append([f"{outcome}, not counted", *map(str, counts)])

    rows += differing_rows(attempts)
    times_s = recovery_times_s(runs)
    if times_s:
        rows.append(["recovered", *map(format_recoveries, times_s.values())])
    return rows


def _limit_rows(runs: VerdictsByVariant) -> list[list[str]]:
    rows = []
    for name in link_table.limit_names(link_table.all_verdicts(runs)):
        counts = [link_table.count_runs_breaking_limit(name, variant) for variant in runs.values()]
        rows.append(_row_of_counts(f"limit {name}: broken", counts))
    return rows


def _row_of_counts(title: str, counts: Sequence[tuple[int, int]]) -> list[str]:
    return [title, *(f"{count} of {total}" for count, total in counts)]


def _figure_rows(runs: VerdictsByVariant) -> list[list[str]]:
    """Return the figures whose medians differ between the variants, the most telling first.

    A single variant has all figures that are not 0.
    """
    variants = link_table.conclusive_by_name(runs).values()
    counted = link_table.conclusive_verdicts(link_table.all_verdicts(runs))
    of_shippers = shipper_figures(counted).values()

    cells_by_title = {}
    for figure in (*OUTAGE_FIGURES, RECOVERY_FIGURE, *of_shippers, *COST_FIGURES, *all_figures()):
        if any(figure.of(verdict) for verdict in counted):
            cells_by_title[figure.title] = [_median_cell(figure, variant) for variant in variants]

    rows = [[title, *cells] for title, cells in cells_by_title.items()]
    if len(variants) == 1:
        return rows
    return [row for row in rows if len(set(row[1:])) > 1]


def _median_cell(figure: Figure, verdicts: Sequence[Verdict]) -> str:
    values = link_table.figure_values(figure, verdicts)
    text = format_figure(median(values) if values else None, figure.unit)
    return mark_if_preliminary(text.replace("not seen", "longer than the run"), figure, verdicts)
