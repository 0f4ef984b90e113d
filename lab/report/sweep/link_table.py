"""Builds the main table of a sweep: one row per variant, with how often and when each link fired."""

from collections.abc import Iterable, Mapping, Sequence

from lab.checkers.result import LinkResult
from lab.checkers.verdict import Verdict
from lab.report.chain_figures import FIGURES, Figure, format_median
from lab.report.markdown import table_lines
from lab.report.sweep.attempts import has_broken_limit
from lab.report.sweep.order_statistics import median_with_interval
from lab.report.sweep.proportions import format_count

VerdictsByVariant = Mapping[tuple[str, ...], Sequence[Verdict]]
CAPTION = (
    "Runs whose verdict is unknown count only in their own column, and for the limits if they broke one. "
    "Held: runs in which the hypothesis held. As expected: runs with the "
    "result that the experiment expects; a variant made by `--fix` expects to hold. The range after a count contains the true share with a "
    "probability of at least 95 % (Clopper-Pearson). Each link: runs in which it fired, of those that can tell, and "
    "when, in seconds after the steady phase ended. "
    "Times and figures are medians over the runs that have them. The interval in brackets contains the "
    "true median with a probability of at least 90 % (order statistics, no assumed distribution); with fewer than five values it goes from "
    "the smallest to the largest, and it is omitted if all values are equal. `not seen`: the state outlasted the run. `>10 s`: there was "
    "no answer within the time-out, which is slower than any answer."
)


def conclusive_verdicts(verdicts: Iterable[Verdict]) -> list[Verdict]:
    """Return the verdicts that count. A run whose verdict is unknown proves nothing, whatever its links say."""
    return [verdict for verdict in verdicts if verdict.verdict != "unknown"]


def conclusive_by_name(runs: VerdictsByVariant) -> dict[str, Sequence[Verdict]]:
    """Return the verdicts that count, keyed by the title of their variant's column."""
    return {", ".join(values) or "all runs": conclusive_verdicts(arm) for values, arm in runs.items()}


def shift_link_times(verdict: Verdict, origin_s: float) -> Verdict:
    """Count the times of the links from `origin_s`. The run clock includes preparation and sizing, whose length differs from run to run."""
    links = []
    for link in verdict.links:
        times = {"fired_at_s": link.fired_at_s, "recovered_at_s": link.recovered_at_s}
        links.append(link.model_copy(update={name: at_s - origin_s for name, at_s in times.items() if at_s is not None}))
    return verdict.model_copy(update={"links": links})


def markdown_table(fields: Sequence[str], runs: VerdictsByVariant) -> list[str]:
    """Return the lines of the table in Markdown.

    Args:
        fields: the names of the varied fields.
        runs: the verdicts of each variant, keyed by its values.
    """
    every = [verdict for verdicts in runs.values() for verdict in verdicts]
    counted = conclusive_verdicts(every)
    links, limits = link_titles(every), limit_names(every)
    known_figures = [figure for figure in FIGURES if any(figure.of(verdict) is not None for verdict in counted)]

    def cells(finished: Sequence[Verdict]) -> dict[str, str]:
        verdicts = conclusive_verdicts(finished)
        return {
            "runs": str(len(verdicts)),
            **({"unknown, not counted": str(len(finished) - len(verdicts))} if len(counted) < len(every) else {}),
            "held": format_held_count(verdicts),
            "as expected": format_count(*count_runs_as_expected(verdicts)),
            **{f"{link} {title}": _format_link([verdict.link(link) for verdict in verdicts]) for link, title in links.items()},
            **{figure.title: format_figure_median(figure, verdicts) for figure in known_figures},
            **{f"limit {name}: broken": format_count(*count_runs_breaking_limit(name, finished)) for name in limits},
        }

    return table_lines([[*fields, *cells([])], *([*values, *cells(verdicts).values()] for values, verdicts in runs.items())])


def csv_columns(verdict: Verdict) -> dict[str, str]:
    """Return the CSV columns of one run. An unknown figure is empty, and a state that outlasted the run is `inf`."""
    links = {f"link_{link.link}": link.status for link in verdict.links}
    times = {f"link_{link.link}_at_s": format_csv_number(link.fired_at_s) for link in verdict.links}
    numbers = {figure.name: format_csv_number(figure.of(verdict)) for figure in FIGURES}
    limits = {f"limit {limit.name}": limit.status for limit in verdict.limits}
    as_expected = "" if verdict.is_inconclusive else str(verdict.as_expected).lower()
    return {"verdict": verdict.verdict, "as_expected": as_expected, **links, **times, **numbers, **limits}


def format_held_count(verdicts: Sequence[Verdict]) -> str:
    """Say in how many of these conclusive runs the hypothesis held."""
    return format_count(sum(verdict.verdict == "held" for verdict in verdicts), len(verdicts))


def count_runs_as_expected(verdicts: Iterable[Verdict]) -> tuple[int, int]:
    """Return the number of runs that were as expected, and the number of runs that can tell."""
    clear = [verdict for verdict in verdicts if not verdict.is_inconclusive]
    return sum(verdict.as_expected for verdict in clear), len(clear)


def link_titles(verdicts: Iterable[Verdict]) -> dict[int, str]:
    """Return the title of each judged link, keyed by its number."""
    return {link.link: link.title for verdict in verdicts for link in verdict.links}


def count_runs_firing_link(links: Sequence[LinkResult]) -> tuple[int, int]:
    """Return the number of runs in which a link fired, and the number of runs that can tell."""
    return sum(link.status == "fired" for link in links), sum(link.status in {"fired", "quiet"} for link in links)


def limit_names(verdicts: Iterable[Verdict]) -> list[str]:
    """Return the names of the limits in their order."""
    return list(dict.fromkeys(limit.name for verdict in verdicts for limit in verdict.limits))


def count_runs_breaking_limit(name: str, verdicts: Iterable[Verdict]) -> tuple[int, int]:
    """Return the number of runs that broke the limit, and the number that can tell. A breach counts even if the links are unknown."""
    clear = [verdict for verdict in verdicts if verdict.verdict != "unknown" or has_broken_limit(verdict)]
    statuses = [limit.status for verdict in clear for limit in verdict.limits if limit.name == name and limit.status != "unknown"]
    return statuses.count("broken"), len(statuses)


def format_figure_median(figure: Figure, verdicts: Iterable[Verdict]) -> str:
    """Format the median of a figure over these runs, with its interval."""
    return _format_median([figure.of(verdict) for verdict in verdicts], figure.unit)


def _format_link(links: Sequence[LinkResult]) -> str:
    times = [link.fired_at_s for link in links if link.fired_at_s is not None]
    return format_count(*count_runs_firing_link(links)) + (f", {_format_median(times, 's')}" if times else "")


def _format_median(values: Sequence[float | None], unit: str) -> str:
    return format_median(median_with_interval([value for value in values if value is not None]), unit)


def format_csv_number(value: float | None) -> str:
    """Format a value for a CSV file, in which an unknown value is empty."""
    return "" if value is None else f"{value:g}"
