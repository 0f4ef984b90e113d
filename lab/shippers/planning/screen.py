"""Fits the plan of a shipper test into one screen.

The plan's rows are ranked by their labels, so that what decides whether the test is valid comes
first. Those that fit are shown in their original order.
"""

from collections import Counter
from collections.abc import Sequence

from lab.core.formatting import join_with_and, pluralize
from lab.core.screen import wrap
from lab.logs.plan import LABEL_WIDTH, PlanRow

_LABELS_BY_RANK = (
    ("Shipper", "Scenarios", "Last test", "Explore"),
    ("Outputs", "Brokers", "Topics", "Untried", "Warnings", "Image", "Unchecked"),
    (
        "Runs as",
        "Tested",
        "Not tested",
        "Writers",
        "Duplicates",
        "Memory",
        "Disk",
        "CPU burst",
        "Accepted",
    ),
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
_SUMMARY_LINES = 2


def wrapped_rows(rows: Sequence[PlanRow], columns: int) -> list[str]:
    """Return all rows as lines of at most this width. A label that repeats is shown once."""
    lines: list[str] = []
    previous_label = ""
    for row in rows:
        shows_label = row.label != previous_label or row.label == "Shipper"
        lines += _wrap_row(row, columns, shows_label=shows_label)
        previous_label = row.label
    return lines


def fitted_rows(rows: Sequence[PlanRow], columns: int, height: int) -> list[str]:
    """Return the most important rows in at most `height` lines, and say what --verbose adds."""
    shown = set()
    room = height - _SUMMARY_LINES
    for index in _indexes_by_importance(rows):
        needed = len(_wrap_row(rows[index], columns))
        if needed <= room:
            shown.add(index)
            room -= needed

    hidden = Counter(row.label for index, row in enumerate(rows) if index not in shown)
    parts = [
        pluralize(hidden[label], noun) for label, noun in _HIDDEN_NOUNS.items() if hidden[label]
    ]
    summary = PlanRow("More", f"--verbose also lists {join_with_and([*parts, 'the rounds'])}.")
    shown_rows = [rows[index] for index in sorted(shown)]
    return wrapped_rows([*shown_rows, summary], columns)


def _indexes_by_importance(rows: Sequence[PlanRow]) -> list[int]:
    """Return the indexes of the rows that have a rank, the most important first.

    Within a rank, the shippers take turns, so each shows its first warning before any shows a
    second. All further warnings share the second turn, and so keep their original order.
    """
    sort_keys = {}
    rows_by_label = Counter[str]()
    for index, row in enumerate(rows):
        if row.label == "Shipper":  # The next shipper's rows begin.
            rows_by_label.clear()
        rows_by_label[row.label] += 1

        turn = rows_by_label[row.label]
        if row.label == "Warnings":
            turn = min(turn, 2)
        if row.label in _RANKS:
            sort_keys[index] = (_RANKS[row.label], turn)
    return sorted(sort_keys, key=lambda index: sort_keys[index])


def _wrap_row(row: PlanRow, columns: int, *, shows_label: bool = True) -> list[str]:
    label = row.label if shows_label else ""
    first, *others = wrap(row.text, columns=columns - LABEL_WIDTH)
    return [label.ljust(LABEL_WIDTH) + first, *(" " * LABEL_WIDTH + line for line in others)]
