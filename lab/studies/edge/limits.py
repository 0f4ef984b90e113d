"""States which limit breaks first in a search whose limits decide, and where the other limits stood."""

from collections.abc import Iterator

from lab.checkers.limits import LimitResult
from lab.core.formatting import join_with_and, pluralize
from lab.experiments.limits import Limit
from lab.studies.edge.result import SearchResult


def limit_sentences(search: SearchResult) -> Iterator[str]:
    """Say which limit breaks first, how often each side of the edge was seen, and where each limit stood."""
    yield f"{'In the simulator' if search.simulated else 'In these runs'}, {_describe_edge(search)}."
    if search.survived is not None:
        count = search.harm_outcomes().count((search.survived, False))
        yield f"With {search.format_value(search.survived)}, every limit was kept in {count} of {pluralize(count, 'run')}."
    if search.first_harm is not None:
        yield from (_describe_limit(search, name, search.first_harm) for name in search.limit_names)
    if later := [value for value, harmed in search.harm_outcomes() if not harmed and not search.is_harmless_up_to(value)]:
        values = join_with_and([search.format_value(value) for value in dict.fromkeys(later)])
        yield f"The edge is not sharp: every limit was kept in {pluralize(len(later), 'run')} with {values}."
    if search.survived is None and search.axis.harmful in later:
        yield "If the other end of the range is the harmless one, swap the ends in --vary."


def _describe_edge(search: SearchResult) -> str:
    kept, broken, first = search.survived, search.first_harm, search.first_broken_limits
    if broken is None:
        values = join_with_and([search.format_value(value) for value in dict(search.harm_outcomes())])
        return f"no limit breaks with {search.field} = {values}" if values else "it is unknown whether a limit breaks"
    names = join_with_and([f'"{name}"' for name in first])
    subject = f"the limit {names} breaks" if len(first) == 1 else f"the limits {names} break"
    if kept is None:
        mildest = "least" if search.axis.is_rising else "most"
        return f"{subject} already with {search.field} = {search.format_value(broken)}, the {mildest} that was tried"
    between = f"between {search.field} = {search.format_value(kept)} and {search.format_value(broken)}"
    if not all(_is_judged_at(search, name, broken) for name in search.limit_names):
        return f"{subject} {between}, and it is unknown which limit breaks first"
    order = "" if len(first) == 1 else ", in an unknown order"
    return f"{subject} first{order}, {between}"


def _is_judged_at(search: SearchResult, name: str, value: float) -> bool:
    return any(run.value == value and limit.status != "unknown" for run, limit in search.limit_results(name))


def _describe_limit(search: SearchResult, name: str, first_harm: float) -> str:
    """Say how one limit ended with the first harmful value, and what the runs beyond that value showed."""
    results, broken_at = search.limit_results(name), search.limit_broken_at(name)
    at_edge = [limit for run, limit in results if run.value == first_harm]
    statuses = [limit.status for limit in at_edge]
    status = next(status for status in ("broken", "kept", "unknown") if status in statuses)
    count = f"{statuses.count(status)} of {pluralize(len(statuses), 'run')}"
    figures = join_with_and([limit.figure or "no value" for limit in at_edge])
    measured = f"{at_edge[0].series}: {figures}; allowed: {describe_bounds(at_edge[0])}"
    sentence = f'With {search.format_value(first_harm)}, "{name}" was {status} in {count} ({measured})'
    if broken_at is not None:
        return f"{sentence}." if broken_at == first_harm else f"{sentence}; it broke with {search.format_value(broken_at)}."
    step = search.axis.step_of_value
    beyond = [run.value for run, limit in results if limit.status == "kept" and step(run.value) > step(first_harm)]
    return f"{sentence}; it was still kept with {search.format_value(beyond[-1])}." if beyond else f"{sentence}."


def describe_bounds(limit: LimitResult) -> str:
    """Return the bounds of a limit with their unit, such as `at most 1 %`."""
    return Limit(name=limit.name, series=limit.series, max=limit.max, min=limit.min).describe_bounds()
