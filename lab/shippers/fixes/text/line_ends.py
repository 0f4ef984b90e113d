"""Lets the editors work on Unix line ends, whichever line ends the user's file has.

An editor converts its input with `to_unix`, and its result back with `restore_line_ends`.
"""

import re

from lab.core.text import BYTE_ORDER_MARK
from lab.shippers.fixes.text.tree_diff import changed_ranges


def to_unix(text: str) -> str:
    """Return a text with Unix line ends and without a byte order mark."""
    return text.removeprefix(BYTE_ORDER_MARK).replace("\r\n", "\n")


def byte_order_mark_of(text: str) -> str:
    """Return the byte order mark with which a text starts, or an empty string."""
    return BYTE_ORDER_MARK if text.startswith(BYTE_ORDER_MARK) else ""


def restore_line_ends(original: str, edited: str) -> str:
    """Give an edited text the byte order mark and the line ends of its original.

    If the original mixes line ends, each unchanged line keeps its own, and the changed lines get
    the more common one.
    """
    mark = byte_order_mark_of(original)
    windows_count = original.count("\r\n")
    unix_count = original.count("\n") - windows_count
    usual_end = "\r\n" if windows_count > unix_count else "\n"
    if windows_count == 0 or unix_count == 0:
        return mark + edited.replace("\n", usual_end)
    return mark + _restore_mixed_ends(original.removeprefix(mark), edited, usual_end)


def _restore_mixed_ends(original: str, edited: str, usual_end: str) -> str:
    lines_with_ends = re.findall(r"[^\n]*\n", original)
    *old_lines, _ = to_unix(original).split("\n")
    *new_lines, unterminated_line = edited.split("\n")

    # Each change is a pair of slices. Going backwards keeps the earlier slices valid.
    for change in reversed(changed_ranges(old_lines, new_lines)):
        lines_with_ends[change.old] = [line + usual_end for line in new_lines[change.new]]
    return "".join(lines_with_ends) + unterminated_line
