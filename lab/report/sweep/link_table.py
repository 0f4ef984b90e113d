"""Builds the main table of a sweep: one row per variant, with how often and when each link fired.

The other tables also select, count and format runs with the functions here. A run is *conclusive*
if its verdict is held or deviated, and it *can tell* about a link or limit if that is not unknown.
"""

from collections.abc import Iterable, Mapping, Sequence

from lab.checkers.result import LinkResult
from lab.checkers.verdict import Verdict
from lab.report.chain_figures import FIGURES, Figure, format_median, mark_if_preliminary
from lab.report.link_titles import link_titles
from lab.report.markdown import table_lines
from lab.report.sweep.attempts import has_broken_limit
from lab.report.sweep.order_statistics import median_with_interval
from lab.report.sweep.proportions import format_count

VerdictsByVariant = Mapping[tuple[str, ...], Sequence[Verdict]]
"""The verdicts of each variant, keyed by the values of the varied fields."""

CAPTION = (
    "Runs whose verdict is unknown count only in their own column, and for the limits if they "
    "broke one. Held: runs in which the hypothesis held. As expected: runs with the result that "
    "the experiment expects; a variant made by `--fix` expects to hold. The range after a count "
    "contains the true share with a probability of at least 95 % (Clopper-Pearson). Each link: "
    "runs in which it fired, of those that can tell, and when, in seconds after the steady phase "
    "ended. Times and figures are medians over the runs that have them. The interval in brackets "
    "contains the true median with a probability of at least 90 % (order statistics, no assumed "
    "distribution); with fewer than five values it goes from the smallest to the largest, and it "
    "is omitted if all values are equal. `not seen`: the state outlasted the run. `>10 s`: there "
    "was no answer within the time-out, which is slower than any answer."
)


def markdown_table(fields: Sequence[str], runs: VerdictsByVariant) -> list[str]:
    """Return the lines of the table in Markdown. `fields` are the names of the varied fields."""
    all_runs = all_verdicts(runs)
    all_counted = conclusive_verdicts(all_runs)
    links = link_titles(all_runs)
    limits = limit_names(all_runs)
    figures = known_figures(FIGURES, all_counted)

    def cells_by_title(verdicts: Sequence[Verdict]) -> dict[str, str]:
        counted = conclusive_verdicts(verdicts)
        cells = {"runs": str(len(counted))}
        if len(all_counted) < len(all_runs):
            cells["unknown, not counted"] = str(len(verdicts) - len(counted))
        cells["held"] = format_held_count(counted)
        cells["as expected"] = format_count(*count_runs_as_expected(counted))

        for link, title in links.items():
            cells[f"{link} {title}"] = _format_link([verdict.link(link) for verdict in counted])
        for figure in figures:
            cells[figure.title] = format_figure_median(figure, counted)
        for name in limits:
            broken, judged = count_runs_breaking_limit(name, verdicts)
            cells[f"limit {name}: broken"] = format_count(broken, judged)
        return cells

    titles = list(cells_by_title([]))
    rows = [[*values, *cells_by_title(verdicts).values()] for values, verdicts in runs.items()]
    return table_lines([[*fields, *titles], *rows])


def csv_columns(verdict: Verdict) -> dict[str, str]:
    """Return a run's CSV columns: its verdict, its links, their times, its figures and limits."""
    as_expected = "" if verdict.is_inconclusive else str(verdict.as_expected).lower()
    columns = {"verdict": verdict.verdict, "as_expected": as_expected}

    for link in verdict.links:
        columns[f"link_{link.link}"] = link.status
    for link in verdict.links:
        columns[f"link_{link.link}_at_s"] = format_csv_number(link.fired_at_s)
    for figure in FIGURES:
        columns[figure.name] = format_csv_number(figure.of(verdict))
    for limit in verdict.limits:
        columns[f"limit {limit.name}"] = limit.status
    return columns


def all_verdicts(runs: VerdictsByVariant) -> list[Verdict]:
    """Return the verdicts of all variants in one list."""
    return [verdict for verdicts in runs.values() for verdict in verdicts]


def conclusive_verdicts(verdicts: Iterable[Verdict]) -> list[Verdict]:
    """Return the verdicts that count. An unknown one proves nothing, whatever its links say."""
    return [verdict for verdict in verdicts if verdict.verdict != "unknown"]


def variant_title(values: Sequence[str]) -> str:
    """Return the title of a variant's row or column. A sweep that varies nothing has no values."""
    return ", ".join(values) or "all runs"


def conclusive_by_name(runs: VerdictsByVariant) -> dict[str, Sequence[Verdict]]:
    """Return the verdicts that count, keyed by the title of their variant."""
    return {variant_title(values): conclusive_verdicts(runs[values]) for values in runs}


def shift_link_times(verdict: Verdict, origin_s: float) -> Verdict:
    """Return the verdict with the times of its links counted from `origin_s`.

    The run clock includes preparation and sizing, whose length differs from run to run.
    """
    links = []
    for link in verdict.links:
        times_s = {"fired_at_s": link.fired_at_s, "recovered_at_s": link.recovered_at_s}
        shifted = {name: at_s - origin_s for name, at_s in times_s.items() if at_s is not None}
        links.append(link.model_copy(update=shifted))
    return verdict.model_copy(update={"links": links})


def limit_names(verdicts: Iterable[Verdict]) -> list[str]:
    """Return the name of each limit once, in order of first appearance."""
    return list(dict.fromkeys(limit.name for verdict in verdicts for limit in verdict.limits))


def figure_values(figure: Figure, verdicts: Iterable[Verdict]) -> list[float]:
    """Return the figure's value in each run that has one."""
    values = [figure.of(verdict) for verdict in verdicts]
    return [value for value in values if value is not None]


def known_figures(figures: Iterable[Figure], verdicts: Sequence[Verdict]) -> list[Figure]:
    """Return the figures that at least one of the runs has."""

    def is_known(figure: Figure) -> bool:
        return any(figure.of(verdict) is not None for verdict in verdicts)

    return [figure for figure in figures if is_known(figure)]


def count_runs_as_expected(verdicts: Iterable[Verdict]) -> tuple[int, int]:
    """Return the number of runs that were as expected, and the number of runs that can tell."""
    clear = [verdict for verdict in verdicts if not verdict.is_inconclusive]
    return sum(verdict.as_expected for verdict in clear), len(clear)


def count_runs_firing_link(links: Sequence[LinkResult]) -> tuple[int, int]:
    """Return the number of runs in which a link fired, and the number of runs that can tell."""
    statuses = [link.status for link in links if link.status in {"fired", "quiet"}]
    return statuses.count("fired"), len(statuses)


def count_runs_breaking_limit(name: str, verdicts: Iterable[Verdict]) -> tuple[int, int]:
    """Return the number of runs that broke the limit, and the number of runs that can tell."""
    statuses = []
    for verdict in verdicts:
        # A breach counts even if the links are unknown.
        if verdict.verdict != "unknown" or has_broken_limit(verdict):
            statuses += [limit.status for limit in verdict.limits if limit.name == name]
    return statuses.count("broken"), len(statuses) - statuses.count("unknown")


def format_held_count(verdicts: Sequence[Verdict]) -> str:
    """Say in how many of these conclusive runs the hypothesis held."""
    held = sum(verdict.verdict == "held" for verdict in verdicts)
    return format_count(held, len(verdicts))


def format_figure_median(figure: Figure, verdicts: Sequence[Verdict]) -> str:
    """Format the median of a figure over these runs, with its interval."""
    text = format_median(median_with_interval(figure_values(figure, verdicts)), figure.unit)
    return mark_if_preliminary(text, figure, verdicts)


def format_csv_number(value: float | None) -> str:
    """Format a value for CSV. Unknown is empty, and a state that outlasted the run is `inf`."""
    return "" if value is None else f"{value:g}"


def _format_link(results: Sequence[LinkResult]) -> str:
    """Say how often and when one link fired, given its result in each run."""
    how_often = format_count(*count_runs_firing_link(results))
    times_s = [result.fired_at_s for result in results if result.fired_at_s is not None]
    if not times_s:
        return how_often
    return f"{how_often}, {format_median(median_with_interval(times_s), 's')}"
