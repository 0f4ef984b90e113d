"""Builds lines from pieces of styled text, and cuts them to the size of a terminal."""

from collections.abc import Sequence
from itertools import groupby
from typing import NamedTuple


class Fragment(NamedTuple):
    """Holds a part of a line that has one style."""

    text: str
    style: str = ""  # a Rich style such as "bold red"; by default, the terminal's own colours


Line = list[Fragment]


def merge_same_style(fragments: Sequence[Fragment]) -> Line:
    """Join adjacent fragments of the same style, which makes drawing cheaper."""
    merged = []
    for style, neighbours in groupby(fragments, key=lambda fragment: fragment.style):
        merged.append(Fragment("".join(fragment.text for fragment in neighbours), style))
    return merged


def fit(text: str, columns: int) -> str:
    """Cut or pad a text to exactly `columns`, of which the last is always a space."""
    return text[: columns - 1].ljust(columns)


def share_height(sections: Sequence[list[Line]], height: int) -> list[list[Line]]:
    """Cut sections to `height` lines in total. Earlier sections get their lines first.

    For example, sections of 2, 3 and 4 lines keep 2, 2 and 0 lines in a height of 4.
    """
    free_lines = max(height, 0)
    trimmed_sections = []
    for section in sections:
        trimmed = section[:free_lines]
        trimmed_sections.append(trimmed)
        free_lines -= len(trimmed)
    return trimmed_sections


def crop_line(line: Line, width: int) -> Line:
    """Cut a line off at `width`, and remove the spaces at its end."""
    whole_text = "".join(fragment.text for fragment in line)
    free_columns = len(whole_text[:width].rstrip())

    cropped = []
    for text, style in line:
        if free_columns > 0:
            cropped.append(Fragment(text[:free_columns], style))
        free_columns -= len(text)
    return cropped
