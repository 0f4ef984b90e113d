"""Fits the plan of a shipper test into one screen.

The plan is a list of rows, each with a label and a text, such as `Memory  at most 200 MB`. A row
with the label `Shipper` begins the rows of a shipper. Rows are ranked by their labels, and those
that fit are shown in their original order.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple

from lab.core.formatting import join_with_and, pluralize
from lab.core.screen import wrap
from lab.logs.plan import LABEL_WIDTH, PlanRow

_LIMIT_LABELS = ("Duplicates", "Memory", "Disk", "CPU burst", "Accepted")
_LABELS_BY_RANK = (
    ("Shipper", "Scenarios", "Last test", "Explore"),
    ("Outputs", "Brokers", "Topics", "Untried", "Warnings", "Image", "Unchecked"),
    ("Runs as", "Tested", "Not tested", "Writers", *_LIMIT_LABELS),
    ("Images", "Server", "Filters", "Not run"),
    ("Flush", "Node state"),
)
"""Rows are added in this order while they fit. Those with other labels need --verbose."""
_RANKS = {label: rank for rank, labels in enumerate(_LABELS_BY_RANK) for label in labels}
_HIDDEN_NOUNS = {
    "Warnings": "more warning",
    "Not tested": "more untested part",
    "Substituted": "substitution",
    "Left out": "omission",
}
"""The last row counts the hidden rows with these labels, as in `2 more warnings`."""
_SUMMARY_LINES = 2


class _RankedRow(NamedTuple):
    """Sorts the most important row first."""

    rank: int
    turn: int
    position: int
    row: PlanRow


def wrapped_rows(rows: Sequence[PlanRow], columns: int) -> list[str]:
    """Return all rows as lines of at most this width. A label that repeats is shown once."""
    lines = []
    previous_label = ""
    for row in rows:
        is_repeat = row.label == previous_label and row.label != "Shipper"
        label = "" if is_repeat else row.label
        first, *others = wrap(row.text, columns=columns - LABEL_WIDTH)
        lines.append(label.ljust(LABEL_WIDTH) + first)
        lines += [" " * LABEL_WIDTH + line for line in others]
        previous_label = row.label
    return lines


def fitted_rows(rows: Sequence[PlanRow], columns: int, height: int) -> list[str]:
    """Return the most important rows in at most `height` lines, and say what --verbose adds."""
    room = height - _SUMMARY_LINES
    fitting = []
    for ranked in sorted(_rank(rows)):
        needed = len(wrapped_rows([ranked.row], columns))
        if needed <= room:
            fitting.append(ranked)
            room -= needed
    visible = [ranked.row for ranked in sorted(fitting, key=attrgetter("position"))]

    hidden = Counter(row.label for row in rows) - Counter(row.label for row in visible)
    parts = [
        pluralize(hidden[label], noun) for label, noun in _HIDDEN_NOUNS.items() if hidden[label]
    ]
    summary = PlanRow("More", f"--verbose also lists {join_with_and([*parts, 'the rounds'])}.")
    return wrapped_rows([*visible, summary], columns)


def _rank(rows: Sequence[PlanRow]) -> Iterator[_RankedRow]:
    """Yield the rows that have a rank.

    Within a rank, the shippers take turns, so each shows its first warning before any shows a
    second. All further warnings share the second turn.
    """
    rows_by_label = Counter[str]()
    for position, row in enumerate(rows):
        if row.label == "Shipper":
            rows_by_label.clear()
        rows_by_label[row.label] += 1

        turn = rows_by_label[row.label]
        if row.label == "Warnings":
            turn = min(turn, 2)
        if row.label in _RANKS:
            yield _RankedRow(_RANKS[row.label], turn, position, row)
