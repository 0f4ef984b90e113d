"""Writes the part of an edge search's answer that says what the nodes survive.

For example: "Your nodes survive Kafka being away for 95 s. With 125 s, [what happened]. The runs
that lost nodes were [counts]. From 170 s on, the platform does not recover within 60 s."

A *link* is a numbered step of the cascading failure, which *fires* in a run in which it happens.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence

from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP, join_with_and, long_duration, pluralize
from lab.report.sweep.proportions import format_count
from lab.studies.edge.edges import NodeEdge
from lab.studies.edge.result import (
    BACKLOG_FIELD,
    KAFKA_AWAY_LINK,
    NO_RECOVERY_LINK,
    NODE_STARVED_LINK,
    NODES_LOST_LINK,
    Grade,
    SearchResult,
)
from lab.studies.edge.thresholds import Threshold, loss_threshold, recovery_threshold

EFFECT_LINKS = range(NODE_STARVED_LINK, NO_RECOVERY_LINK)
"""These links, including the loss of nodes, are effects. The experiment causes the earlier ones."""


def node_sentences(search: SearchResult) -> Iterator[str]:
    """Say what the nodes survive, what happens beyond that, and whether the platform recovers."""
    edge = NodeEdge(search)
    node = search.node_noun
    yield _describe_survival(search, edge.last_trusted_good, edge.first_bad)

    if edge.first_bad is not None:
        yield _describe_loss(search, edge.first_bad)

    counts = [
        f"{format_count(*edge.count_losses(value))} with {search.format_value(value)}"
        for value in edge.sides
    ]
    if counts:
        yield f"The runs that lost {node}s were {join_with_and(counts)}."

    threshold = loss_threshold(search)
    if threshold and threshold.good_exceptions:
        values = _list_values(search, threshold.good_exceptions)
        if len(threshold.good_exceptions) == 1:
            yield f"That edge is not sharp: no {node} was lost in one run with {values}."
        else:
            yield f"That edge is not sharp: no {node} was lost with {values}."

    yield from _recovery_sentences(search)


def _describe_survival(search: SearchResult, survived: float | None, lost: float | None) -> str:
    nodes = _name_nodes(search)
    if survived is not None and lost is not None:
        return f"{nodes} survive {_describe_stress(search, survived)}."
    if survived is not None:
        stress = _describe_stress(search, survived)
        harshest = "most" if search.axis.is_rising else "least"
        return f"{nodes} survive {stress}, the {harshest} that was tried."
    if lost is not None:
        stress = _describe_stress(search, lost)
        mildest = "least" if search.axis.is_rising else "most"
        return f"{nodes} do not even survive {stress}, the {mildest} that was tried."

    if search.simulated:
        return "No simulated run shows whether nodes are lost."
    return "No run shows whether nodes are lost."


def _name_nodes(search: SearchResult) -> str:
    if search.simulated:
        return f"The simulated {search.node_noun}s"

    # A log shipper is tested on nodes that the lab starves, which says nothing about the user's.
    tests_shipper = any(run.verdict.shippers for run in search.runs)
    if search.on_kind and tests_shipper:
        return f"The lab's {search.node_noun}s"
    return f"Your {search.node_noun}s"


def _describe_stress(search: SearchResult, value: float) -> str:
    if search.field == BACKLOG_FIELD:
        return f"Kafka's return with the logs of {long_duration(value)}"
    if search.field == "outage_s" and any(run.link_fired(KAFKA_AWAY_LINK) for run in search.runs):
        return f"Kafka being away for {search.format_value(value)}"
    return f"{search.field} = {search.format_value(value)}"


def _describe_loss(search: SearchResult, value: float) -> str:
    """Say what happened in the first run that lost nodes with this value."""
    bad_runs = [run for run in search.runs if run.link_fired(NODES_LOST_LINK)]
    verdict = next(run.verdict for run in bad_runs if run.value == value)
    setting = search.format_value(value)

    if not search.has_injected_loss:
        return f"With {setting}, {_describe_path_to_loss(verdict)}."

    # The fault itself took nodes down, so only the others count.
    other_lost_nodes = verdict.link(NODES_LOST_LINK).evidence["nodes"]
    count = len(other_lost_nodes)
    if count == 1:
        return f"With {setting}, 1 other node was lost after the injected loss."
    return f"With {setting}, {pluralize(count, 'other node')} were lost after the injected loss."


def _describe_path_to_loss(verdict: Verdict) -> str:
    """Return "[first effect], then [loss of nodes]", or only the loss if that came first."""
    fired = [link for link in verdict.links if link.status == "fired"]
    effects = [link for link in fired if link.link in EFFECT_LINKS]
    earliest = min(effects, key=lambda link: link.fired_at_s or 0.0)

    first_effect = _first_clause(earliest.reason)
    loss = _first_clause(verdict.link(NODES_LOST_LINK).reason)
    return loss if first_effect == loss else f"{first_effect}, then {loss}"


def _first_clause(reason: str) -> str:
    """Shorten "1 of 5 nodes became not Ready: worker2" to "1 of 5 nodes became not Ready"."""
    return re.split("[,:;] ", reason)[0]


def _recovery_sentences(search: SearchResult) -> Iterator[str]:
    threshold = recovery_threshold(search)
    if threshold is None:
        return
    recovered = len(search.link_values(NO_RECOVERY_LINK, Grade.GOOD))
    stayed_down = len(search.link_values(NO_RECOVERY_LINK, Grade.BAD))

    # If exactly the runs that lost nodes stayed down, a second threshold would add nothing.
    mirrors_losses = search.outcomes(NO_RECOVERY_LINK) == search.outcomes(NODES_LOST_LINK)
    if recovered and stayed_down and mirrors_losses:
        none_of_them = format_count(0, stayed_down)
        yield f"Of the runs that lost nodes, {none_of_them} recovered {search.in_time}."
        yield from _late_recovery_sentences(search)
        return

    if threshold.value is None:
        count = format_count(recovered, recovered + stayed_down)
        yield f"The platform recovered {search.in_time} in {count} of the runs."
    else:
        value = search.format_value(threshold.value)
        direction = "on" if search.axis.is_rising else "down"
        yield f"From {value} {direction}, the platform does not recover {search.in_time}."
    yield from _recovery_exceptions(search, threshold)
    yield from _late_recovery_sentences(search)


def _late_recovery_sentences(search: SearchResult) -> Iterator[str]:
    """Say how long the runs took that missed the time for a recovery, and how many stayed down."""
    late_runs = [run for run in search.runs if run.link_fired(NO_RECOVERY_LINK)]
    times_s = [run.recovered_after_s for run in late_runs if run.recovered_after_s is not None]
    if times_s:
        shortest = f"{min(times_s):.0f}"
        longest = f"{max(times_s):.0f}"
        span = longest if shortest == longest else f"{shortest} to {longest}"
        runs = pluralize(len(times_s), "run")
        yield f"{runs} recovered later, {span}{NBSP}s after the cause was gone."
    if still_down := len(late_runs) - len(times_s):
        yield f"{pluralize(still_down, 'run')} ended before the platform had recovered."


def _recovery_exceptions(search: SearchResult, threshold: Threshold) -> Iterator[str]:
    """Yield at most one sentence, such as "Exceptions: it recovered in time with 170 s"."""
    clauses = []
    if stayed_down_before := threshold.bad_exceptions:
        clauses.append(f"it took longer with {_list_values(search, stayed_down_before)}")
    if recovered_beyond := threshold.good_exceptions:
        clauses.append(f"it recovered in time with {_list_values(search, recovered_beyond)}")
    if clauses:
        yield f"Exceptions: {', and '.join(clauses)}."


def _list_values(search: SearchResult, values: Sequence[float]) -> str:
    """Return a text such as `95 s and 125 s`, or `95 s (2 runs) and 125 s (1 run)`."""
    if len(set(values)) == len(values):
        return join_with_and([search.format_value(value) for value in values])

    # Every value gets its number of runs, because a single number would read as the total.
    texts = [
        f"{search.format_value(value)} ({pluralize(count, 'run')})"
        for value, count in Counter(values).items()
    ]
    return join_with_and(texts)
