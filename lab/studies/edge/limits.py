"""Writes the part of an edge search's answer that says which limit breaks first.

A *limit* is an SLO in the experiment, such as a bound on the share of failed requests. A run is
good if it keeps every limit, and bad if it breaks one. The *edge* lies between two values of the
varied field, `last_trusted_good` and `first_bad`. Either is None if no run lies on that side.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from lab.checkers.limits import LimitResult
from lab.core.formatting import join_with_and, pluralize
from lab.studies.edge.edges import LimitEdge
from lab.studies.edge.result import Grade

STATUSES_BY_PRIORITY: Final = ("broken", "kept", "unknown")
"""If runs with the same value disagree, one broken run outweighs any number of kept ones."""


def limit_sentences(edge: LimitEdge) -> Iterator[str]:
    """Say which limit breaks first, and how the limits stood on both sides of the edge."""
    yield _describe_outcome(edge)
    if edge.last_trusted_good is not None:
        yield _describe_good_side(edge, edge.last_trusted_good)
    if edge.first_bad is not None:
        yield from _bad_side_sentences(edge, edge.first_bad)
    yield from _exception_sentences(edge)


def _describe_outcome(edge: LimitEdge) -> str:
    scope = "In the simulator" if edge.search.simulated else "In these runs"
    if edge.first_bad is not None:
        return f"{scope}, {_describe_first_break(edge, edge.first_bad)}."
    if good_values := edge.values(Grade.GOOD):
        tried = _list_distinct_values(edge, good_values)
        return f"{scope}, no limit breaks with {edge.search.field} = {tried}."
    return f"{scope}, it is unknown whether a limit breaks."


def _describe_first_break(edge: LimitEdge, first_bad: float) -> str:
    """Return a clause such as `the limit "p99" breaks first, between outage_s = 60 s and 95 s`."""
    field = edge.search.field
    broken = edge.format_value(first_bad)

    names = [f'"{name}"' for name in edge.first_broken_limits]
    if len(names) == 1:
        claim = f"the limit {names[0]} breaks"
        rank = "first"
    else:
        claim = f"the limits {join_with_and(names)} break"
        rank = "first, in an unknown order"

    if edge.last_trusted_good is None:
        mildest = "least" if edge.search.axis.is_rising else "most"
        return f"{claim} already with {field} = {broken}, the {mildest} that was tried"

    between = f"between {field} = {edge.format_value(edge.last_trusted_good)} and {broken}"
    if any(_is_unknown_at(edge, name, first_bad) for name in edge.limit_names):
        return f"{claim} {between}, and it is unknown which limit breaks first"
    return f"{claim} {rank}, {between}"


def _is_unknown_at(edge: LimitEdge, name: str, value: float) -> bool:
    return all(result.status == "unknown" for result in _results_at(edge, name, value))


def _describe_good_side(edge: LimitEdge, value: float) -> str:
    kept = edge.values(Grade.GOOD).count(value)
    runs = pluralize(edge.values(Grade.GOOD, Grade.BAD).count(value), "run")
    return f"With {edge.format_value(value)}, every limit was kept in {kept} of {runs}."


def _bad_side_sentences(edge: LimitEdge, first_bad: float) -> Iterator[str]:
    for name in edge.limit_names:
        at_edge = _describe_limit_at(edge, name, first_bad)
        beyond_edge = _describe_limit_beyond(edge, name, first_bad)
        yield f"{at_edge}; {beyond_edge}." if beyond_edge else f"{at_edge}."


def _exception_sentences(edge: LimitEdge) -> Iterator[str]:
    """Name the good runs that lie beyond the edge."""
    good_values = edge.values(Grade.GOOD)
    exceptions = [value for value in good_values if edge.grade_up_to(value) is not Grade.GOOD]
    if not exceptions:
        return

    runs = pluralize(len(exceptions), "run")
    values = _list_distinct_values(edge, exceptions)
    yield f"The edge is not sharp: every limit was kept in {runs} with {values}."
    if edge.last_trusted_good is None and edge.search.axis.harmful in exceptions:
        yield "If the other end of the range is the harmless one, swap the ends in --vary."


def _describe_limit_at(edge: LimitEdge, name: str, value: float) -> str:
    """Say what a limit measured in the runs with this value.

    For example: `With 95 s, "p99" was broken in 1 of 2 runs (latency_ms: 1.2 s and 0.4 s; allowed:
    at most 1 s)`.
    """
    results = _results_at(edge, name, value)
    statuses = [result.status for result in results]
    status = next(status for status in STATUSES_BY_PRIORITY if status in statuses)
    count = f"{statuses.count(status)} of {pluralize(len(statuses), 'run')}"

    any_result = results[0]  # All have the same metric (`series`) and bounds.
    measured = join_with_and([result.figure or "no value" for result in results])
    measurements = f"{any_result.series}: {measured}; allowed: {any_result.bounds}"
    return f'With {edge.format_value(value)}, "{name}" was {status} in {count} ({measurements})'


def _describe_limit_beyond(edge: LimitEdge, name: str, first_bad: float) -> str | None:
    """Say what harsher values did to a limit, or return None if they add nothing."""
    broken_values = edge.limit_values(name, "broken")
    if first_bad in broken_values:
        return None
    if broken_values:
        return f"it broke with {edge.format_value(broken_values[0])}"

    kept_values = edge.limit_values(name, "kept")
    if kept_values and edge.search.axis.is_milder(first_bad, than=kept_values[-1]):
        return f"it was still kept with {edge.format_value(kept_values[-1])}"
    return None


def _results_at(edge: LimitEdge, name: str, value: float) -> list[LimitResult]:
    return [result for run, result in edge.limit_results(name) if run.value == value]


def _list_distinct_values(edge: LimitEdge, values: Iterable[float]) -> str:
    return join_with_and([edge.format_value(value) for value in dict.fromkeys(values)])
