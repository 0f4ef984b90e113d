"""Defines the rows and tables of a comparison, and shortens their cells."""

from collections.abc import Sequence
from dataclasses import dataclass
from os.path import commonprefix
from typing import NamedTuple

from lab.core import screen

CONTEXT_CHARACTERS = 4
"""A cell whose start is cut keeps this many characters before the first difference."""


class DiffRow(NamedTuple):
    """A row has a name, both values, and their difference if that is meaningful."""

    what: str
    first: str
    second: str
    change: str = ""

    @property
    def differs(self) -> bool:
        """Return whether the two runs have different values."""
        return self.first != self.second

    def shortened(self, columns: int) -> "DiffRow":
        """Cut both values to this width. If that would hide their difference, also cut their common start."""
        first, second = screen.shorten(self.first, columns), screen.shorten(self.second, columns)
        if first == second and self.first != self.second:
            start = len(commonprefix([self.first, self.second])) - CONTEXT_CHARACTERS  # noqa: RUF071  # These are not paths.
            first, second = (screen.shorten(f"…{value[start:]}", columns) for value in (self.first, self.second))
        return self._replace(first=first, second=second)


@dataclass(frozen=True, slots=True)
class DiffTable:
    """A table has a title and rows. `change` is the heading of the last column."""

    title: str
    rows: Sequence[DiffRow]
    change: str = ""
