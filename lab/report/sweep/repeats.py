"""Summarizes several runs of one experiment: how often and when each link fired, and the figures of the reproduction."""

from collections import Counter
from collections.abc import Iterator, Sequence
from statistics import median

from lab.checkers.verdict import Verdict
from lab.core.formatting import join_with_and, number, pluralize
from lab.report.chain_figures import INCIDENT_FIGURES, OUTAGE_FIGURES
from lab.report.run.outcome import plain_outcome
from lab.report.sweep.link_table import conclusive_verdicts, count_runs_as_expected, count_runs_firing_link
from lab.report.sweep.proportions import format_count


def count_outcomes(verdicts: Sequence[Verdict]) -> str:
    """Say in one sentence what the platform did in how many runs."""
    counts = Counter(map(plain_outcome, verdicts)).most_common()
    return f"The platform {join_with_and([f'{outcome} in {count}' for outcome, count in counts])} of {pluralize(len(verdicts), 'run')}."


def summarize_repeats(finished: Sequence[Verdict]) -> Iterator[str]:
    """Yield the lines of the summary. Times are medians over the runs in which the link fired, with their minimum and maximum."""
    verdicts = conclusive_verdicts(finished)
    total = len(verdicts)
    if total < len(finished):
        yield f"  not counted: {len(finished) - total} of {len(finished)} runs, whose verdict is unknown"
    if not verdicts:
        return
    for link in verdicts[0].links:
        times = [at_s for verdict in verdicts if (at_s := verdict.link(link.link).fired_at_s) is not None]
        when = f", at {median(times):.0f} s ({min(times):.0f} to {max(times):.0f})" if times else ""
        fired, judged = count_runs_firing_link([verdict.link(link.link) for verdict in verdicts])
        yield f"  link {link.link:<3}{link.title:<28}{f'fired in {format_count(fired, judged)}' if judged else 'not judged'}{when}"
    for claim in (*INCIDENT_FIGURES, *OUTAGE_FIGURES):
        measured = [value for verdict in verdicts if (value := claim.of(verdict)) is not None]
        if measured:
            low, middle, high = (number(value, claim.unit) for value in (min(measured), median(measured), max(measured)))
            yield f"  {claim.title:<41}{middle} ({low} to {high})"
    for index, limit in enumerate(verdicts[0].limits):
        counts = Counter(verdict.limits[index].status for verdict in verdicts)
        yield f"  limit {limit.name}: {', '.join(f'{status} in {format_count(count, total)}' for status, count in counts.items())}"
    yield f"runs as expected: {format_count(*count_runs_as_expected(verdicts))}"
