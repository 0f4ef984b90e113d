"""Lays out the result of a sweep for one screen: the conclusion, and the figures in which the variants differ."""

from collections.abc import Sequence
from statistics import median

from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.formatting import pluralize
from lab.report.chain_figures import COST_FIGURES, OUTAGE_FIGURES, RECOVERY_FIGURE, Figure, format_figure
from lab.report.recovery_count import format_recoveries, undecided_sentence
from lab.report.sweep.attempts import AttemptsByVariant, completed_verdicts
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.link_table import conclusive_by_name, count_runs_as_expected, count_runs_breaking_limit, limit_names
from lab.report.sweep.page import all_figures
from lab.report.sweep.range_table import recovery_times_s
from lab.report.sweep.shipper_table import shipper_figures
from lab.report.sweep.sizing_table import differing_rows

VARIANT_COLUMNS_MAX = 4
"""Up to this many variants stand side by side. More get a row each."""
FIGURE_ROWS_MAX, FIGURE_COLUMNS_MAX = 12, 3
CONCLUSION_LINES_MAX = 6


def screen_lines(attempts: AttemptsByVariant, room: int, columns: int = screen.COLUMNS) -> list[str]:
    """Return at most `room` lines."""
    runs = completed_verdicts(attempts)
    counted = conclusive_by_name(runs)
    arms, every = list(counted.values()), [verdict for arm in counted.values() for verdict in arm]
    held = sum(verdict.verdict == "held" for verdict in every)
    conclusion = Conclusion.from_attempts(attempts).describe() or f"The hypothesis held in {held} of {pluralize(len(every), 'run')}."
    side_by_side = len(counted) <= VARIANT_COLUMNS_MAX
    counts = [
        ["", *counted],
        ["held", *(f"{sum(verdict.verdict == 'held' for verdict in arm)} of {len(arm)}" for arm in arms)],
        ["as expected", *("{} of {}".format(*count_runs_as_expected(arm)) for arm in arms)],
        *_uncounted_rows(attempts),
        *differing_rows(attempts),
    ]
    limits = [
        [f"limit {name}: broken", *("{} of {}".format(*count_runs_breaking_limit(name, arm)) for arm in runs.values())]
        for name in limit_names(verdict for arm in runs.values() for verdict in arm)
    ]
    if times_s := recovery_times_s(runs):
        counts.append(["recovered", *map(format_recoveries, times_s.values())])
        conclusion = " ".join(filter(None, [conclusion, undecided_sentence(times_s)]))
    rows = [*counts, *[*limits, *_figure_rows(arms, every)][: FIGURE_ROWS_MAX if side_by_side else FIGURE_COLUMNS_MAX]]
    table = screen.table(rows if side_by_side else list(zip(*rows, strict=True)), "  ", columns)
    opening = screen.first_lines(screen.wrap(conclusion, 0, columns), CONCLUSION_LINES_MAX, "")
    notes = ["Figures are medians. The page has their ranges, when each link fired, and all attempts."]
    return [*opening, "", *screen.first_lines(table, room - len(opening) - len(notes) - 2), "", *notes]


def _uncounted_rows(attempts: AttemptsByVariant) -> list[list[str]]:
    """Return a row for each outcome that does not count, if any attempt had it."""
    rows = []
    for outcome in ("unknown", "unfinished"):
        counts = [sum(attempt.outcome == outcome for attempt in arm) for arm in attempts.values()]
        if any(counts):
            rows.append([f"{outcome}, not counted", *map(str, counts)])
    return rows


def _figure_rows(arms: Sequence[Sequence[Verdict]], every: Sequence[Verdict]) -> list[list[str]]:
    """Return the figures whose medians differ between the variants, the most telling first. A single variant has all that are not 0."""
    figures = (*OUTAGE_FIGURES, RECOVERY_FIGURE, *shipper_figures(every).values(), *COST_FIGURES, *all_figures())
    rows = {figure.title: [_median_cell(figure, arm) for arm in arms] for figure in figures if any(map(figure.of, every))}
    return [[title, *cells] for title, cells in rows.items() if len(arms) == 1 or len(set(cells)) > 1]


def _median_cell(figure: Figure, arm: Sequence[Verdict]) -> str:
    values = [value for verdict in arm if (value := figure.of(verdict)) is not None]
    return format_figure(median(values) if values else None, figure.unit).replace("not seen", "longer than the run")
