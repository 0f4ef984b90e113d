"""Summarizes repeated runs of one experiment for the terminal.

The summary says how often and when each link fired, how well the runs reproduce the incident, and
how often each limit was kept. Numbers are medians, with the minimum and maximum in brackets.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from statistics import median

from lab.checkers.result import LinkResult
from lab.checkers.verdict import Verdict
from lab.core.formatting import join_with_and, number, offset, pluralize
from lab.report.chain_figures import INCIDENT_FIGURES, OUTAGE_FIGURES
from lab.report.link_titles import link_titles
from lab.report.run.outcome import plain_outcome
from lab.report.sweep.link_table import (
    conclusive_verdicts,
    count_runs_as_expected,
    count_runs_firing_link,
    figure_values,
)
from lab.report.sweep.proportions import format_count


def count_outcomes(verdicts: Sequence[Verdict]) -> str:
    """Say in one sentence what the platform did in how many runs."""
    counts = Counter(plain_outcome(verdict) for verdict in verdicts)
    outcomes = [f"{outcome} in {count}" for outcome, count in counts.most_common()]
    return f"The platform {join_with_and(outcomes)} of {pluralize(len(verdicts), 'run')}."


def summarize_repeats(finished: Sequence[Verdict]) -> Iterator[str]:
    """Yield the lines of the summary, in which only conclusive runs count."""
    verdicts = conclusive_verdicts(finished)
    unknown_count = len(finished) - len(verdicts)
    if unknown_count:
        yield f"  not counted: {unknown_count} of {len(finished)} runs, whose verdict is unknown"
    if not verdicts:
        return

    for link, title in link_titles(verdicts).items():
        results = [verdict.link(link) for verdict in verdicts]
        yield f"  link {link:<3}{title:<28}{_describe_firing(results)}"

    for figure in (*INCIDENT_FIGURES, *OUTAGE_FIGURES):
        values = figure_values(figure, verdicts)
        if values:
            spread = f"{number(min(values), figure.unit)} to {number(max(values), figure.unit)}"
            yield f"  {figure.title:<41}{number(median(values), figure.unit)} ({spread})"

    for index, limit in enumerate(verdicts[0].limits):
        counts = Counter(verdict.limits[index].status for verdict in verdicts)
        texts = [f"{status} in {format_count(counts[status], len(verdicts))}" for status in counts]
        yield f"  limit {limit.name}: {', '.join(texts)}"

    yield f"runs as expected: {format_count(*count_runs_as_expected(verdicts))}"


def _describe_firing(results: Sequence[LinkResult]) -> str:
    """Say how often and when one link fired, given its result in each run."""
    fired, judged = count_runs_firing_link(results)
    text = f"fired in {format_count(fired, judged)}" if judged else "not judged"

    times_s = [result.fired_at_s for result in results if result.fired_at_s is not None]
    if times_s:
        text += f", at {offset(median(times_s))} ({offset(min(times_s))} to {offset(max(times_s))})"
    return text
