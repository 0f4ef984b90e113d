"""Defines the rows and tables of a comparison, which the page and the terminal both show."""

from collections.abc import Sequence
from dataclasses import dataclass
from os.path import commonprefix
from typing import NamedTuple

from lab.core import screen

CONTEXT_CHARACTERS = 4
"""A cell whose start is cut keeps this many characters before the first difference."""


class DiffRow(NamedTuple):
    """Holds the cells of a row: what is compared, its value in each run, and any difference."""

    what: str
    first: str
    second: str
    change: str = ""

    @property
    def differs(self) -> bool:
        return self.first != self.second

    def shortened(self, columns: int) -> "DiffRow":
        """Cut both values to this width, in such a way that their difference stays visible."""
        first = screen.shorten(self.first, columns)
        second = screen.shorten(self.second, columns)

        if self.differs and first == second:
            # The difference was in the part that was cut off, so cut the common start as well.
            common = commonprefix([self.first, self.second])  # noqa: RUF071  # These are not paths.
            start = len(common) - CONTEXT_CHARACTERS
            first = screen.shorten(f"…{self.first[start:]}", columns)
            second = screen.shorten(f"…{self.second[start:]}", columns)

        return self._replace(first=first, second=second)


@dataclass(frozen=True, slots=True)
class DiffTable:
    """Holds one table. `change` heads the column of differences, such as "B less A"."""

    title: str
    rows: Sequence[DiffRow]
    change: str = ""
