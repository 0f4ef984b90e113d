"""The table of a sweep: one row per combination, with how often and when each link fired."""

from collections.abc import Iterable, Mapping, Sequence

from lab.checkers.result import LinkResult
from lab.checkers.verdict import Verdict
from lab.report.chain_figures import FIGURES, formatted_median
from lab.report.sweep.order_statistics import median

Runs = Mapping[tuple[str, ...], Sequence[Verdict]]
CAPTION = (
    "Held: runs in which the hypothesis held, of those with a clear result. As expected: runs with the result that the experiment expects; a remedy that works changes it. "
    "Each link: runs in which it fired, of those with a clear result, and when, in seconds on the run clock. Times and "
    "figures are medians over the runs that have them, in brackets with the interval that has the true median with a probability of at least "
    "90 % (order statistics, no assumed distribution), or with fewer than five values, from the smallest to the largest. There is no interval if all "
    "values are equal. `not seen`: it had not ended when the run ended. `>10 s`: no answer within the time-out, which is slower than any answer. "
    "Members that failed or left include replacements, so they can be more than 100 % of the pool."
)


def table(fields: Sequence[str], runs: Runs) -> list[str]:
    """The lines of the table in reports.

    Args:
        fields: names of the varied fields.
        runs: verdicts of the runs for each combination of values.
    """
    every = [verdict for verdicts in runs.values() for verdict in verdicts]
    links, limits = titles_of(every), limits_of(every)
    shown = [figure for figure in FIGURES if any(figure.of(verdict) is not None for verdict in every)]

    def cells(verdicts: Sequence[Verdict]) -> dict[str, str]:
        return {
            "runs": str(len(verdicts)),
            "held": held(verdicts),
            "as expected": str(sum(verdict.as_expected for verdict in verdicts)),
            **{f"{link} {title}": _fired([verdict.link(link) for verdict in verdicts]) for link, title in links.items()},
            **{figure.title: _spread([figure.of(verdict) for verdict in verdicts], figure.unit) for figure in shown},
            **{f"limit {name}: broken": count_of(*broken_of(name, verdicts)) for name in limits},
        }

    titles = [*fields, *cells([])]
    return [row(titles), row(["---"] * len(titles)), *(row([*values, *cells(verdicts).values()]) for values, verdicts in runs.items())]


def figures(verdict: Verdict) -> dict[str, str]:
    """The figures of one run by column name, for CSV files; empty if a link did not fire or a figure is unknown, `inf` if it had not ended."""
    links = {f"link_{link.link}": link.status for link in verdict.links}
    moments = {f"link_{link.link}_at_s": _plain(link.fired_at_s) for link in verdict.links}
    numbers = {figure.name: _plain(figure.of(verdict)) for figure in FIGURES}
    limits = {f"limit {limit.name}": limit.status for limit in verdict.limits}
    return {"verdict": verdict.verdict, "as_expected": str(verdict.as_expected).lower(), **links, **moments, **numbers, **limits}


def held(verdicts: Sequence[Verdict]) -> str:
    """Number of runs in which the hypothesis held, of those with a clear result."""
    answers = [verdict.verdict for verdict in verdicts if verdict.verdict != "unknown"]
    return f"{answers.count('held')} of {len(answers)}" if answers or not verdicts else "-"


def titles_of(verdicts: Iterable[Verdict]) -> dict[int, str]:
    """Number and title of each judged link."""
    return {link.link: link.title for verdict in verdicts for link in verdict.links}


def fired_of(links: Sequence[LinkResult]) -> tuple[int, int]:
    """Number of runs in which it fired, and of runs with a clear result."""
    return sum(link.status == "fired" for link in links), sum(link.status in {"fired", "quiet"} for link in links)


def limits_of(verdicts: Iterable[Verdict]) -> list[str]:
    """Names of the limits, in their order."""
    return list(dict.fromkeys(limit.name for verdict in verdicts for limit in verdict.limits))


def broken_of(name: str, verdicts: Iterable[Verdict]) -> tuple[int, int]:
    """Number of runs that broke the limit, and of runs with a clear result."""
    statuses = [limit.status for verdict in verdicts for limit in verdict.limits if limit.name == name and limit.status != "unknown"]
    return statuses.count("broken"), len(statuses)


def count_of(count: int, could_tell: int) -> str:
    """`2 of 5`; a dash if no run could tell."""
    return f"{count} of {could_tell}" if could_tell else "-"


def _fired(links: Sequence[LinkResult]) -> str:
    moments = [link.fired_at_s for link in links if link.fired_at_s is not None]
    fired, could_tell = fired_of(links)
    if links and not could_tell:
        return "-"
    return f"{fired} of {could_tell}" + (f", {_spread(moments, 's')}" if moments else "")


def _spread(values: Sequence[float | None], unit: str) -> str:
    return formatted_median(median([value for value in values if value is not None]), unit)


def _plain(value: float | None) -> str:
    return "" if value is None else f"{value:g}"


def row(cells: Sequence[str]) -> str:
    """One row of a table, with special characters escaped."""
    return f"| {' | '.join(' '.join(cell.splitlines()).replace('|', chr(92) + '|') for cell in cells)} |"
