"""Fits the plan of a shipper test into one screen. What decides whether the test is valid comes first."""

from collections import Counter
from collections.abc import Sequence

from lab.core.formatting import join_with_and, pluralize
from lab.core.screen import wrap
from lab.logs.plan import LABEL_WIDTH, Row

_LABELS_BY_RANK = (
    ("Shipper", "Scenarios", "Last test", "Explore"),
    ("Outputs", "Brokers", "Topics", "Untried", "Warnings", "Image", "Unchecked"),
    ("Runs as", "Tested", "Not tested", "Writers", "Duplicates", "Memory", "Disk", "CPU burst", "Accepted"),
    ("Images", "Server", "Filters", "Not run"),
    ("Flush", "Node state"),
)
"""Rows are added in this order while they fit. Those with other labels need --verbose."""
_RANKS = {label: rank for rank, labels in enumerate(_LABELS_BY_RANK) for label in labels}
_HIDDEN_NOUNS = {"Warnings": "more warning", "Not tested": "more untested part", "Substituted": "substitution", "Left out": "omission"}
_SUMMARY_LINES = 2


def wrapped_rows(rows: Sequence[Row], columns: int) -> list[str]:
    """Return all rows as lines of at most this width. A label that repeats is shown once."""
    lines: list[str] = []
    for before, row in zip([Row("", ""), *rows], rows, strict=False):
        lines += _wrapped(row, columns, shows_label=row.label != before.label or row.label == "Shipper")
    return lines


def fitted_rows(rows: Sequence[Row], columns: int, height: int) -> list[str]:
    """Return the most important rows in at most `height` lines, and say what --verbose adds. Each shipper gets its first warning."""
    places, seen = {}, Counter[str]()
    for index, row in enumerate(rows):
        if row.label == "Shipper":
            seen.clear()
        seen[row.label] += 1
        if row.label in _RANKS:
            places[index] = _RANKS[row.label], seen[row.label] if row.label != "Warnings" else min(seen[row.label], 2)
    shown, room = set(), height - _SUMMARY_LINES
    for index in sorted(places, key=places.__getitem__):
        if (needed := len(_wrapped(rows[index], columns))) <= room:
            shown.add(index)
            room -= needed
    hidden = Counter(row.label for index, row in enumerate(rows) if index not in shown)
    parts = [pluralize(hidden[label], noun) for label, noun in _HIDDEN_NOUNS.items() if hidden[label]]
    summary = Row("More", f"--verbose also lists {join_with_and([*parts, 'the rounds'])}.")
    return wrapped_rows([*(rows[index] for index in sorted(shown)), summary], columns)


def _wrapped(row: Row, columns: int, *, shows_label: bool = True) -> list[str]:
    first, *others = wrap(row.text, columns=columns - LABEL_WIDTH)
    return [f"{row.label if shows_label else '':<{LABEL_WIDTH}}{first}", *(" " * LABEL_WIDTH + line for line in others)]
