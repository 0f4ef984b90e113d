"""States the result of an edge search in sentences, for the terminal, the page and the exports.

A typical answer begins: "Your nodes survive Kafka being away for 95 s. With 125 s, ...".
`limits.py` and `shipper.py` add the sentences about *limits* (the experiment's SLOs) and about a
tested log shipper. A *link* is a numbered step of the cascade, which *fires* if a run shows it. An
attempt does not *count* if it was aborted, or if a *doubt*, such as a busy host, could explain it.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator

from lab.core.formatting import join_with_and, long_duration, pluralize
from lab.report.sweep.proportions import format_count
from lab.studies.edge.limits import limit_sentences
from lab.studies.edge.result import (
    BACKLOG_FIELD,
    NO_RECOVERY_LINK,
    NODES_LOST_LINK,
    SearchResult,
    Threshold,
    round_to_two_digits,
)
from lab.studies.edge.shipper import shipper_sentences

KAFKA_AWAY_LINK = 0
FIRST_EFFECT_LINK = 2
"""The links before this one are the outage and its backlog, which the experiment itself causes."""


def describe_result(search: SearchResult) -> str:
    """Return the whole answer: first about lost nodes, and then about limits."""
    return " ".join(map(describe_view, search.views))


def describe_view(search: SearchResult) -> str:
    """Return the answer for one *view* of a search, which judges either lost nodes or limits."""
    if search.doubted_harm:
        parts = [_doubted_harm_sentences(search, search.doubted_harm), _uncounted_sentences(search)]
    elif search.by_limits:
        parts = [limit_sentences(search), _uncounted_sentences(search)]
    else:
        parts = [
            _survival_sentences(search),
            _recovery_sentences(search),
            _uncounted_sentences(search),
            shipper_sentences(search),
        ]
    return " ".join(sentence for part in parts for sentence in part)


def describe_hint(search: SearchResult) -> str | None:
    """Say where the simulator expected the edge, or return None if it was not asked."""
    runs_saved = search.runs_saved()
    if runs_saved is None:
        return None

    hint = search.hints[NODES_LOST_LINK]
    if search.axis.contains(hint):
        where = f"near {search.format_value(round_to_two_digits(hint))}"
    elif search.axis.step_of_value(hint) < 0:
        where = "before this range"
    else:
        where = "beyond this range"

    verb = "costs" if runs_saved < 0 else "saves"
    runs = pluralize(abs(runs_saved), "run")
    return f"The simulator expects the edge {where}. Starting there {verb} {runs} (computed)."


def attempt_rows(search: SearchResult) -> list[list[str]]:
    """Return a table row for each kind of outcome, such as `["lost nodes", "125, 170"]`."""
    rows = []
    for view in search.views:
        # The keys are the values of `is_harmful`, which is None if an attempt does not count.
        if view.by_limits:
            titles = {False: "kept every limit", True: _harm(view), None: "not counted for limits"}
        else:
            titles = {False: f"lost no {view.node_noun}", True: _harm(view), None: "not counted"}

        for is_harmful, title in titles.items():
            values = [entry.value for entry in view.attempts if entry.is_harmful is is_harmful]
            if values:
                values.sort(key=view.axis.step_of_value)
                rows.append([title, ", ".join(f"{value:g}" for value in values)])
    return rows


def _harm(search: SearchResult) -> str:
    return "broke a limit" if search.by_limits else f"lost {search.node_noun}s"


def _doubted_harm_sentences(search: SearchResult, value: float) -> Iterator[str]:
    harm = _harm(search)
    setting = f"{search.field} = {search.format_value(value)}"
    yield f"The edge is not known: with {setting}, an attempt {harm} but does not count."
    if search.survived:
        yield f"Up to {search.format_value(search.survived)}, no attempt {harm}."
    if search.first_harm:
        yield f"The first run that counts and {harm} had {search.format_value(search.first_harm)}."
    yield "Remove the cause of that attempt's doubt, and search again in another folder with --out."


def _survival_sentences(search: SearchResult) -> Iterator[str]:
    """Say what the nodes survive, what happens beyond that, and how reliable that edge is."""
    yield _describe_survived_value(search)

    if search.first_harm is not None:
        harm = _describe_harm(search, search.first_harm)
        yield f"With {search.format_value(search.first_harm)}, {harm}."

    counts = [
        f"{format_count(*search.count_losses(value))} with {search.format_value(value)}"
        for value in search.sides_of_edge
    ]
    if counts:
        yield f"The runs that lost {search.node_noun}s were {join_with_and(counts)}."

    threshold = search.threshold(NODES_LOST_LINK)
    if threshold and threshold.exceptions:
        values = _list_values(search, [value for value, _ in threshold.exceptions])
        node = search.node_noun
        if len(threshold.exceptions) == 1:
            yield f"That edge is not sharp: no {node} was lost in one run with {values}."
        else:
            yield f"That edge is not sharp: no {node} was lost with {values}."


def _describe_survived_value(search: SearchResult) -> str:
    nodes = f"{_owner_of_nodes(search)} {search.node_noun}s"

    if search.survived is not None:
        survived = _describe_value(search, search.survived)
        if search.first_harm is not None:
            return f"{nodes} survive {survived}."
        harshest = "most" if search.axis.is_rising else "least"
        return f"{nodes} survive {survived}, the {harshest} that was tried."

    if search.first_harm is not None:
        harmful = _describe_value(search, search.first_harm)
        mildest = "least" if search.axis.is_rising else "most"
        return f"{nodes} do not even survive {harmful}, the {mildest} that was tried."

    if search.simulated:
        return "No simulated run shows whether nodes are lost."
    return "No run shows whether nodes are lost."


def _owner_of_nodes(search: SearchResult) -> str:
    if search.simulated:
        return "The simulated"
    # A test of a shipper on kind promises nothing for the user's own nodes.
    if search.on_kind and any(run.verdict.shippers for run in search.runs):
        return "The lab's"
    return "Your"


def _describe_value(search: SearchResult, value: float) -> str:
    if search.field == BACKLOG_FIELD:
        return f"Kafka's return with the logs of {long_duration(value)}"
    if search.field == "outage_s" and any(run.link_fired(KAFKA_AWAY_LINK) for run in search.runs):
        return f"Kafka being away for {search.format_value(value)}"
    return f"{search.field} = {search.format_value(value)}"


def _describe_harm(search: SearchResult, value: float) -> str:
    """Say what happened in the first run that lost nodes with this value."""
    runs_with_value = [run for run in search.runs if run.value == value]
    verdict = next(run.verdict for run in runs_with_value if run.link_fired(NODES_LOST_LINK))
    loss = verdict.link(NODES_LOST_LINK)

    # If the fault itself takes nodes down, only the loss of other nodes is harm.
    if search.has_injected_loss:
        count = len(loss.evidence["nodes"])
        verb = "was" if count == 1 else "were"
        return f"{pluralize(count, 'other node')} {verb} lost after the injected loss"

    fired = [link for link in verdict.links if link.status == "fired"]
    effects = [link for link in fired if FIRST_EFFECT_LINK <= link.link < NO_RECOVERY_LINK]
    first_effect = min(effects, key=lambda link: link.fired_at_s or 0.0)

    # Each link gives the first clause of its reason. The first effect may be the loss itself.
    clauses = [re.split("[,:;] ", link.reason)[0] for link in (first_effect, loss)]
    return ", then ".join(dict.fromkeys(clauses))


def _recovery_sentences(search: SearchResult) -> Iterator[str]:
    threshold = search.threshold(NO_RECOVERY_LINK)
    if threshold is None:
        return

    outcomes = search.outcomes(NO_RECOVERY_LINK)
    recovered = sum(not stayed_down for _, stayed_down in outcomes)
    # If exactly the runs that lost nodes stayed down, a second threshold would add nothing.
    if 0 < recovered < len(outcomes) and outcomes == search.outcomes(NODES_LOST_LINK):
        count = format_count(0, len(outcomes) - recovered)
        yield f"Of the runs that lost nodes, {count} recovered by themselves."
        return

    if threshold.value is None:
        count = format_count(recovered, len(outcomes))
        yield f"The platform recovered by itself in {count} of the runs."
    else:
        value = search.format_value(threshold.value)
        direction = "on" if search.axis.is_rising else "down"
        yield f"From {value} {direction}, the platform does not recover by itself."

    if threshold.exceptions:
        yield _describe_recovery_exceptions(search, threshold)


def _describe_recovery_exceptions(search: SearchResult, threshold: Threshold) -> str:
    stayed_down = [value for value, fired in threshold.exceptions if fired]
    recovered = [value for value, fired in threshold.exceptions if not fired]

    clauses = []
    if stayed_down:
        clauses.append(f"it did not recover with {_list_values(search, stayed_down)}")
    if recovered:
        clauses.append(f"it recovered with {_list_values(search, recovered)}")
    return f"Exceptions: {', and '.join(clauses)}."


def _uncounted_sentences(search: SearchResult) -> Iterator[str]:
    uncounted = [entry.attempt for entry in search.attempts if entry.is_harmful is None]
    if not uncounted:
        return

    yield f"Not counted: {pluralize(len(uncounted), 'run')} without a clear result."
    if search.inconclusive:
        yield f"The search is not finished: its last attempt was {uncounted[-1].describe()}."


def _list_values(search: SearchResult, values: Iterable[float]) -> str:
    """Return a text such as `95 s and 125 s`, or `95 s (2 runs) and 125 s (1 run)`."""
    run_counts = Counter(values)
    if run_counts.total() == len(run_counts):
        return join_with_and([search.format_value(value) for value in run_counts])

    # Every value gets its number of runs, because a single number would read as the total.
    texts = [
        f"{search.format_value(value)} ({pluralize(count, 'run')})"
        for value, count in run_counts.items()
    ]
    return join_with_and(texts)
