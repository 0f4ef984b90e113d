"""Lays out text for one screen of a terminal. Each command ends with at most `LINES` lines of `COLUMNS` columns."""

import re
import textwrap
from collections.abc import Sequence

from lab.core.invocation import with_program

COLUMNS = 100
LINES = 40
"""These sizes are chosen so that a result fits into a laptop's terminal without scrolling."""
COMMAND_COLUMNS = 48
"""The purposes of suggested commands are aligned after this many columns."""

_PROGRAMS = (
    "lab make git helm helmfile kustomize kubectl kind docker sudo systemctl apt-get pip uv export "
    "unset cp rm less iconv expand ss lsof brew colima powerprofilesctl echo"
)
_LAB_BY_PATH = r"\S*/lab|'[^']*/lab'"
_TRAILING_COMMAND = re.compile(rf"(?:^|(?<=[:;,] ))(?:{_LAB_BY_PATH}|{_PROGRAMS.replace(' ', '|')})(?!.*(?:[;,.] | the | an? )) .*$")
"""This matches a command that ends a line. Punctuation or an article shows that the words are a sentence instead."""
_QUOTED_OR_PLAIN_WORD = re.compile(r"""(?:'[^']*'|"[^"]*"|\S)+""")


def wrap(text: str, hang: int = 2, columns: int = COLUMNS) -> list[str]:
    """Break each line of `text` at spaces. A continuation is indented by `hang` more than its line.

    Words are never broken, and a command can still be pasted.
    """
    return [part for line in with_program(text).split("\n") for part in _wrap_line(line, hang, columns)]


def wrap_command(command: str, indent: str = "", columns: int = COLUMNS) -> list[str]:
    """Break a shell command with backslashes, so that it can be pasted. An option stays on the line of its value."""
    command = with_program(command)
    groups: list[str] = []
    for word in _QUOTED_OR_PLAIN_WORD.findall(command):
        if groups and groups[-1].startswith("-") and " " not in groups[-1] and not word.startswith("-"):
            groups[-1] += f" {word}"
        else:
            groups.append(word)
    if len(indent + command) <= columns or not groups:
        return [indent + command]
    lines = [indent + groups[0]]
    for group in groups[1:]:
        if len(f"{lines[-1]} {group} \\") <= columns:
            lines[-1] += f" {group}"
        else:
            lines[-1] += " \\"
            lines.append(f"{indent}  {group}")
    return lines


def shorten(text: str, columns: int = COLUMNS) -> str:
    """Cut a text to one line, at a space if there is one near the end, and mark the cut with an ellipsis."""
    text = text.replace("\n", " ")
    if len(text) <= columns:
        return text
    cut = text[: max(columns - 1, 0)]
    at_space = text[:columns].rpartition(" ")[0].rstrip(" ,;:")
    return (at_space if len(at_space) > columns * 2 // 3 else cut) + "…"


def shorten_middle(text: str, length: int) -> str:
    """Replace the middle of a longer text with an ellipsis. The errors of kubelets and container runtimes end with their cause."""
    if len(text) <= length:
        return text
    tail = length // 2
    return f"{text[: length - tail - 1]}…{text[len(text) - tail :]}"


def table(rows: Sequence[Sequence[str]], indent: str = "", columns: int = COLUMNS) -> list[str]:
    """Align the cells in columns. If the table is too wide, the widest columns get narrower and their cells wrap, if possible at spaces."""
    if not rows:
        return []
    count = max(map(len, rows))
    cells = [[*row, *[""] * (count - len(row))] for row in rows]
    widths = [max(len(row[column]) for row in cells) or 1 for column in range(count)]
    words = [max((len(word) for row in cells for word in row[column].split(" ")), default=1) for column in range(count)]
    while sum(widths) > max(columns - len(indent) - 2 * (count - 1), count):
        widths[max(range(count), key=lambda column: (widths[column] > max(words[column], 1), widths[column]))] -= 1
    lines = []
    for row in cells:
        parts = [_wrap_cell(cell, width) for cell, width in zip(row, widths, strict=True)]
        for place in range(max(map(len, parts))):
            padded = ((part[place] if place < len(part) else "").ljust(width) for part, width in zip(parts, widths, strict=True))
            lines.append((indent + "  ".join(padded)).rstrip())
    return lines


def first_lines(lines: Sequence[str], count: int, indent: str = "  ") -> list[str]:
    """Return at most `count` lines. If there are more, the last one says how many are left out."""
    if len(lines) <= count:
        return list(lines)
    kept = max(count - 1, 0)
    return [*lines[:kept], f"{indent}… {len(lines) - kept} more lines; --verbose prints them"]


def next_steps(*steps: tuple[str, str], columns: int = COLUMNS) -> list[str]:
    """Return the last lines of a screen. Each step is a command and its purpose, which is shown as a shell comment."""
    lines = ["Next:"] if steps else []
    for written, purpose in steps:
        command = with_program(written)
        candidates = (f"  {command:<{COMMAND_COLUMNS}}  # {purpose}", f"  {command}  # {purpose}")
        fitting = [line for line in candidates if len(line) <= columns]
        lines += fitting[:1] or [shorten(f"  # {purpose}", columns), *wrap_command(command, "  ", columns)]
    return lines


def _wrap_cell(cell: str, width: int) -> list[str]:
    return [cell] if len(cell) <= width and "\n" not in cell else textwrap.wrap(cell, width, break_on_hyphens=False)


def _wrap_line(line: str, hang: int, columns: int) -> list[str]:
    if len(line) <= columns:
        return [line]
    text = line.lstrip(" ")
    indent = line[: len(line) - len(text)]
    hanging = indent + " " * hang
    for clause_end in re.finditer(r"(?<=[;,.]) ", text):
        first, rest = text[: clause_end.start()], text[clause_end.end() :]
        if _TRAILING_COMMAND.search(first):  # A command in the middle of the text gets the end of a line too.
            return [*_wrap_line(indent + first, hang, columns), *_wrap_line(hanging + rest, 0, columns)]
    command = _TRAILING_COMMAND.search(text)
    prose = text[: command.start()].rstrip() if command else text
    lines = textwrap.wrap(prose, columns, initial_indent=indent, subsequent_indent=hanging, break_long_words=False, break_on_hyphens=False)
    if not command:
        return lines
    if lines and len(f"{lines[-1]} {command[0]}") <= columns:
        return [*lines[:-1], f"{lines[-1]} {command[0]}"]
    return [*lines, *wrap_command(command[0], (hanging if hang else f"{indent}  ") if lines else indent, columns)]
