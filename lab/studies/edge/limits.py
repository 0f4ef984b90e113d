"""Writes the part of an edge search's answer that says which limit breaks first.

A *limit* is an SLO in the experiment, such as a bound on the share of failed requests. Each run
keeps or breaks it, or cannot tell. The *edge* lies between two values of the varied field:
`search.survived`, up to which every limit was kept, and `search.first_harm`, at which one broke.
Either is None if no run lies on that side.
"""

from collections.abc import Iterable, Iterator

from lab.checkers.limits import LimitResult
from lab.core.formatting import join_with_and, pluralize
from lab.experiments.limits import Limit
from lab.studies.edge.result import SearchResult


def limit_sentences(search: SearchResult) -> Iterator[str]:
    """Say which limit breaks first, and how the limits stood on both sides of the edge."""
    scope = "In the simulator" if search.simulated else "In these runs"
    yield f"{scope}, {_describe_edge(search)}."

    kept_values = [value for value, harmed in search.harm_outcomes() if not harmed]
    if search.survived is not None:
        count = kept_values.count(search.survived)  # No run with this value broke a limit.
        value = search.format_value(search.survived)
        yield f"With {value}, every limit was kept in {count} of {pluralize(count, 'run')}."

    if search.first_harm is not None:
        for name in search.limit_names:
            yield _describe_limit(search, name, search.first_harm)

    kept_beyond_edge = [value for value in kept_values if not search.is_harmless_up_to(value)]
    if kept_beyond_edge:
        runs = pluralize(len(kept_beyond_edge), "run")
        values = _list_distinct_values(search, kept_beyond_edge)
        yield f"The edge is not sharp: every limit was kept in {runs} with {values}."
    if search.survived is None and search.axis.harmful in kept_beyond_edge:
        yield "If the other end of the range is the harmless one, swap the ends in --vary."


def describe_bounds(result: LimitResult) -> str:
    """Return the bounds of a limit with their unit, such as `at most 1 %`."""
    limit = Limit(name=result.name, series=result.series, max=result.max, min=result.min)
    return limit.describe_bounds()


def _describe_edge(search: SearchResult) -> str:
    """Return a clause such as `the limit "p99" breaks first, between ... and ...`."""
    if search.first_harm is None:
        tried = _list_distinct_values(search, [value for value, _ in search.harm_outcomes()])
        if not tried:
            return "it is unknown whether a limit breaks"
        return f"no limit breaks with {search.field} = {tried}"

    first_limits = search.first_broken_limits
    names = join_with_and([f'"{name}"' for name in first_limits])
    is_single = len(first_limits) == 1
    claim = f"the limit {names} breaks" if is_single else f"the limits {names} break"

    broken = search.format_value(search.first_harm)
    if search.survived is None:
        mildest = "least" if search.axis.is_rising else "most"
        return f"{claim} already with {search.field} = {broken}, the {mildest} that was tried"

    between = f"between {search.field} = {search.format_value(search.survived)} and {broken}"
    if not all(_is_judged_at(search, name, search.first_harm) for name in search.limit_names):
        return f"{claim} {between}, and it is unknown which limit breaks first"
    if is_single:
        return f"{claim} first, {between}"
    return f"{claim} first, in an unknown order, {between}"


def _describe_limit(search: SearchResult, name: str, first_harm: float) -> str:
    """Say how one limit ended with the first harmful value, and what the runs beyond it showed."""
    results = _results_at(search, name, first_harm)
    statuses = [result.status for result in results]
    # One broken run outweighs any number of kept ones.
    status = min(statuses, key=("broken", "kept", "unknown").index)
    count = f"{statuses.count(status)} of {pluralize(len(statuses), 'run')}"

    figures = join_with_and([result.figure or "no value" for result in results])
    measured = f"{results[0].series}: {figures}; allowed: {describe_bounds(results[0])}"
    value = search.format_value(first_harm)
    at_edge = f'With {value}, "{name}" was {status} in {count} ({measured})'

    # If the limit did not break at the edge, add what is known about harsher values.
    broken_at = search.limit_broken_at(name)
    if broken_at == first_harm:
        return f"{at_edge}."
    if broken_at is not None:
        return f"{at_edge}; it broke with {search.format_value(broken_at)}."

    kept_values = [run.value for run, limit in search.limit_results(name) if limit.status == "kept"]
    if kept_values and search.axis.is_milder(first_harm, than=kept_values[-1]):
        return f"{at_edge}; it was still kept with {search.format_value(kept_values[-1])}."
    return f"{at_edge}."


def _results_at(search: SearchResult, name: str, value: float) -> list[LimitResult]:
    return [result for run, result in search.limit_results(name) if run.value == value]


def _is_judged_at(search: SearchResult, name: str, value: float) -> bool:
    return any(result.status != "unknown" for result in _results_at(search, name, value))


def _list_distinct_values(search: SearchResult, values: Iterable[float]) -> str:
    return join_with_and([search.format_value(value) for value in dict.fromkeys(values)])
