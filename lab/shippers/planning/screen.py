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
from lab.deployments.plan import LABEL_WIDTH, PlanRow

_LIMIT_LABELS = ("Duplicates", "Memory", "Disk", "CPU burst", "Accepted")
_LABELS_BY_RANK = (
    # What runs.
    ("Shipper", "Scenarios", "Last test", "Explore"),
    # Where the lines go, and what may go wrong. "Image" is from the check of one image.
    ("Outputs", "Brokers", "Topics", "Untried", "Warnings", "Image", "Unchecked"),
    # What the result will cover.
    ("Runs as", "Tested", "Not tested", "Writers", *_LIMIT_LABELS),
    # The details.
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
    """Sorts by importance. `turn` is 1 for a shipper's first row with a label, 2 for its second."""

    rank: int
    turn: int
    position: int
    row: PlanRow


def all_lines_of(rows: Sequence[PlanRow], columns: int) -> list[str]:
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


def fitted_lines_of(rows: Sequence[PlanRow], columns: int, height: int) -> list[str]:
    """Return the most important rows in at most `height` lines, and say what --verbose adds."""
    room = height - _SUMMARY_LINES
    fitting = []
    for ranked in sorted(_rank(rows)):
        needed = len(all_lines_of([ranked.row], columns))
        if needed <= room:
            fitting.append(ranked)
            room -= needed
    visible = [ranked.row for ranked in sorted(fitting, key=attrgetter("position"))]
    return all_lines_of([*visible, _summary_row(rows, visible)], columns)


def _summary_row(rows: Sequence[PlanRow], visible: Sequence[PlanRow]) -> PlanRow:
    hidden = Counter(row.label for row in rows) - Counter(row.label for row in visible)
    parts = [
        pluralize(hidden[label], noun) for label, noun in _HIDDEN_NOUNS.items() if hidden[label]
    ]
    parts.append("the rounds")  # Their rows have no rank, so they are always hidden.
    return PlanRow("More", f"--verbose also lists {join_with_and(parts)}.")


def _rank(rows: Sequence[PlanRow]) -> Iterator[_RankedRow]:
    """Yield the rows that have a rank.

    Within a rank, the shippers take turns, so each shows its first warning before any shows a
    second. All further warnings share the second turn.
    """
    seen_for_shipper = Counter[str]()
    for position, row in enumerate(rows):
        if row.label == "Shipper":
            seen_for_shipper.clear()
        seen_for_shipper[row.label] += 1

        turn = seen_for_shipper[row.label]
        if row.label == "Warnings":
            turn = min(turn, 2)
        if row.label in _RANKS:
            yield _RankedRow(_RANKS[row.label], turn, position, row)
