"""States the result of an edge search in sentences, for the terminal, the page and the exports.

A search tries values of one field to find its *edge*, at which nodes are lost or an SLO (a *limit*)
breaks. `nodes.py` and `limits.py` describe an edge that was found. This module joins the parts.

An attempt without a clear result is *not counted*. If it failed at a value that seems good
otherwise, it is *suspect*, and the answer says that the edge is not known.
"""

from collections.abc import Iterator

from lab.core.formatting import pluralize
from lab.studies.edge.edges import Edge, LimitEdge, edges_of
from lab.studies.edge.limits import limit_sentences
from lab.studies.edge.nodes import node_sentences
from lab.studies.edge.result import NODES_LOST_LINK, Grade, SearchResult
from lab.studies.edge.shipper import shipper_sentences
from lab.studies.edge.thresholds import round_to_two_digits, runs_saved_by_hint


def describe_result(search: SearchResult) -> str:
    """Return the whole answer, such as "Your nodes survive Kafka being away for 95 s. With ..."."""
    return " ".join(describe_edge(edge) for edge in edges_of(search))


def describe_edge(edge: Edge) -> str:
    """Return the part of the answer that is about lost nodes, or the part about limits."""
    uncounted = _uncounted_sentences(edge)
    if edge.first_suspect is not None:
        sentences = [*_suspect_sentences(edge, edge.first_suspect), *uncounted]
    elif isinstance(edge, LimitEdge):
        sentences = [*limit_sentences(edge), *uncounted]
    else:
        sentences = [*node_sentences(edge.search), *uncounted, *shipper_sentences(edge.search)]
    return " ".join(sentences)


def _suspect_sentences(edge: Edge, suspect: float) -> Iterator[str]:
    failed = edge.describe_grade(Grade.BAD)  # For example, "lost nodes".
    setting = f"{edge.search.field} = {edge.format_value(suspect)}"

    yield f"The edge is not known: with {setting}, an attempt {failed} but does not count."
    if edge.last_trusted_good is not None:
        yield f"Up to {edge.format_value(edge.last_trusted_good)}, no attempt {failed}."
    if edge.first_bad is not None:
        yield f"The first run that counts and {failed} had {edge.format_value(edge.first_bad)}."
    yield "Remove the cause of that attempt's doubt, and search again in another folder with --out."


def _uncounted_sentences(edge: Edge) -> Iterator[str]:
    uncounted = [entry.attempt for entry in edge.attempts_with(Grade.UNKNOWN)]
    if not uncounted:
        return

    yield f"Not counted: {pluralize(len(uncounted), 'run')} without a clear result."
    if edge.is_inconclusive:
        yield f"The search is not finished: its last attempt was {uncounted[-1].describe()}."


def describe_hint(search: SearchResult) -> str | None:
    """Compare the simulator's edge with that of the runs, or return None if either is missing."""
    hint = search.hints.get(NODES_LOST_LINK)
    runs_saved = runs_saved_by_hint(search)
    if hint is None or runs_saved is None:
        return None

    if search.axis.contains(hint):
        where = f"near {search.format_value(round_to_two_digits(hint))}"
    elif search.axis.is_milder(hint, than=search.axis.harmless):
        where = "before this range"
    else:
        where = "beyond this range"

    verb = "costs" if runs_saved < 0 else "saves"
    runs = pluralize(abs(runs_saved), "run")
    return f"The simulator expects the edge {where}. Starting there {verb} {runs} (computed)."
