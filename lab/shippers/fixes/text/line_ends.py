"""Lets the editors work on Unix line ends, whichever line ends the user's file has.

An editor converts its input with `to_unix`, and its result back with `restore_line_ends`.
"""

from lab.shippers.fixes.text.tree_diff import changed_ranges

BYTE_ORDER_MARK = "\ufeff"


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
    windows_ends = original.count("\r\n")
    all_ends = original.count("\n")
    usual_end = "\r\n" if 2 * windows_ends > all_ends else "\n"
    if windows_ends in (0, all_ends):
        return mark + edited.replace("\n", usual_end)

    old_lines = to_unix(original).split("\n")[:-1]
    *new_lines, unterminated_line = edited.split("\n")
    lines = [f"{line}\n" for line in original.removeprefix(mark).split("\n")[:-1]]
    for change in reversed(changed_ranges(old_lines, new_lines)):
        lines[change.old] = [line + usual_end for line in new_lines[change.new]]
    return mark + "".join(lines) + unterminated_line
