"""Lays out text for a terminal: wrapped paragraphs, tables and suggested commands.

Each command of the lab ends with one screen of at most `LINES` lines and `COLUMNS` columns. The
functions here return lines and print nothing. A shell command is broken only in a way that still
lets the user paste it.
"""

import textwrap
from collections.abc import Sequence
from itertools import zip_longest

from lab.core.errors import commands_in
from lab.core.invocation import SHELL_WORD, with_program

# The size of a screen is chosen so that a result fits into a laptop's terminal without scrolling.
COLUMNS = 100
LINES = 40

COMMAND_COLUMNS = 48
"""The purposes of suggested commands are aligned after this many columns."""

_CELL_GAP = "  "

_UNBREAKABLE_SPACE = "\0"
"""This stands for the spaces of a command while a text is wrapped, so that it counts as a word."""


def wrap(text: str, hang: int = 2, columns: int = COLUMNS) -> list[str]:
    """Break each line of `text` at spaces. Words stay whole, and a `Command` can still be pasted.

    A continuation is indented by `hang` more spaces than its line.
    """
    # The longest goes first, because a command may contain another one.
    for command in sorted(commands_in(text), key=len, reverse=True):
        text = text.replace(command, with_program(command).replace(" ", _UNBREAKABLE_SPACE))

    lines = []
    for paragraph in text.split("\n"):
        for line in _wrap_words(paragraph, hang, columns):
            spaced = line.replace(_UNBREAKABLE_SPACE, " ")
            if _UNBREAKABLE_SPACE in line and len(line) > columns:
                lines += wrap_command(spaced.lstrip(" "), _indent_of(line), columns)
            else:
                lines.append(spaced)
    return lines


def _wrap_words(line: str, hang: int, columns: int) -> list[str]:
    if len(line) <= columns:
        return [line]

    return textwrap.wrap(
        line.lstrip(" "),
        columns,
        initial_indent=_indent_of(line),
        subsequent_indent=_indent_of(line) + " " * hang,
        break_long_words=False,
        break_on_hyphens=False,
    )


def _indent_of(line: str) -> str:
    return line.removesuffix(line.lstrip(" "))


def wrap_command(command: str, indent: str = "", columns: int = COLUMNS) -> list[str]:
    """Break a shell command with backslashes. An option stays on the line of its value."""
    command = with_program(command)
    parts = _unbreakable_parts(command)
    if not parts or len(indent + command) <= columns:
        return [indent + command]

    lines = [indent + parts[0]]
    for part in parts[1:]:
        # Leave room for a backslash, in case the next part does not fit.
        if len(f"{lines[-1]} {part} \\") <= columns:
            lines[-1] += f" {part}"
        else:
            lines[-1] += " \\"
            lines.append(f"{indent}  {part}")
    return lines


def _unbreakable_parts(command: str) -> list[str]:
    """Split a command into words, and join each option to its value: ["lab", "run", "--out x"]."""
    parts: list[str] = []
    for word in SHELL_WORD.findall(command):
        previous = parts[-1] if parts else ""
        follows_bare_option = previous.startswith("-") and " " not in previous
        if follows_bare_option and not word.startswith("-"):
            parts[-1] += f" {word}"
        else:
            parts.append(word)
    return parts


def shorten(text: str, columns: int = COLUMNS) -> str:
    """Cut a text to one line, and mark the cut with an ellipsis.

    The cut is made between two words, unless that would waste a third of the line.
    """
    text = text.replace("\n", " ")
    if len(text) <= columns:
        return text

    whole_words, _, _ = text[:columns].rpartition(" ")
    whole_words = whole_words.rstrip(" ,;:")
    if len(whole_words) > columns * 2 // 3:
        return whole_words + "…"
    return text[: max(columns - 1, 0)] + "…"


def shorten_middle(text: str, length: int) -> str:
    """Cut a text to `length` characters by replacing its middle with an ellipsis.

    Use this for the errors of kubelets and container runtimes, which end with their cause.
    """
    if len(text) <= length:
        return text

    tail_length = length // 2
    head = text[: length - tail_length - 1]
    tail = text[len(text) - tail_length :]
    return f"{head}…{tail}"


def table(rows: Sequence[Sequence[str]], indent: str = "", columns: int = COLUMNS) -> list[str]:
    """Align the cells of the rows below each other. In a table that is too wide, cells wrap."""
    if not rows:
        return []

    # Rows with fewer cells are filled up with empty ones.
    cells_by_column = list(zip_longest(*rows, fillvalue=""))
    gaps_width = len(_CELL_GAP) * (len(cells_by_column) - 1)
    widths = _fit_widths(cells_by_column, available=columns - len(indent) - gaps_width)

    lines = []
    for row in zip(*cells_by_column, strict=True):
        wrapped_cells = [_wrap_cell(cell, width) for cell, width in zip(row, widths, strict=True)]
        for pieces in zip_longest(*wrapped_cells, fillvalue=""):
            padded = [piece.ljust(width) for piece, width in zip(pieces, widths, strict=True)]
            lines.append((indent + _CELL_GAP.join(padded)).rstrip())
    return lines


def _fit_widths(cells_by_column: Sequence[Sequence[str]], available: int) -> list[int]:
    """Return a width for each column, so that all together are at most `available` wide.

    Each column starts with the width of its longest cell. Then the widest column is narrowed, one
    character at a time. Columns that can still wrap at spaces go first, so that a word is broken
    only if nothing else helps.
    """
    widths = [max(1, *map(len, cells)) for cells in cells_by_column]
    word_widths = [_longest_word_length(cells) for cells in cells_by_column]
    all_columns = range(len(widths))

    # Each column keeps at least one character, even if the table then does not fit.
    while sum(widths) > max(available, len(widths)):
        wrappable = [column for column in all_columns if widths[column] > word_widths[column]]
        widest = max(wrappable or all_columns, key=lambda column: widths[column])
        widths[widest] -= 1
    return widths


def _longest_word_length(cells: Sequence[str]) -> int:
    words = " ".join(cells).split(" ")
    return max(1, *map(len, words))


def _wrap_cell(cell: str, width: int) -> list[str]:
    if len(cell) <= width and "\n" not in cell:
        return [cell]
    return textwrap.wrap(cell, width, break_on_hyphens=False)


def first_lines(lines: Sequence[str], count: int, indent: str = "  ") -> list[str]:
    """Return at most `count` lines. If there are more, the last one says how many are left out."""
    if len(lines) <= count:
        return list(lines)

    kept = lines[: max(count - 1, 0)]
    return [*kept, f"{indent}… {len(lines) - len(kept)} more lines; --verbose prints them"]


def next_steps(*steps: tuple[str, str], columns: int = COLUMNS) -> list[str]:
    """Return the end of a screen, which suggests commands.

    Each step is a command and its purpose. The purpose becomes a shell comment, so that the user
    can paste the whole line.
    """
    if not steps:
        return []

    lines = ["Next:"]
    for command, purpose in steps:
        lines += _step_lines(with_program(command), purpose, columns)
    return lines


def _step_lines(command: str, purpose: str, columns: int) -> list[str]:
    """Put the purpose beside the command if it fits there, and otherwise above it."""
    aligned = f"  {command:<{COMMAND_COLUMNS}}  # {purpose}"
    if len(aligned) <= columns:
        return [aligned]

    compact = f"  {command}  # {purpose}"
    if len(compact) <= columns:
        return [compact]

    return [shorten(f"  # {purpose}", columns), *wrap_command(command, "  ", columns)]
