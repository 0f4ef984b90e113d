"""Defines the tables that compare two runs, for `lab diff` and for `--fix`.

Each run supplies its *cells* by the title of their row, and `pair_cells` puts them side by side.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from os.path import commonprefix
from typing import NamedTuple

from lab.core import screen

MISSING = "-"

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

    def grid(self, labels: Sequence[str]) -> list[tuple[str, ...]]:
        """Return the head and the rows, with a column for each of one or two runs' `labels`."""
        rows = [(self.title, *labels), *(row[: 1 + len(labels)] for row in self.rows)]
        if not self.change:
            return rows
        changes = [self.change, *(row.change for row in self.rows)]
        return [(*row, change) for row, change in zip(rows, changes, strict=True)]


def pair_cells(
    first: Mapping[str, str], second: Mapping[str, str], missing: str = MISSING
) -> list[DiffRow]:
    """Return a row for each title that either run has."""
    titles = {**first, **second}
    return [
        DiffRow(title, first.get(title, missing), second.get(title, missing)) for title in titles
    ]
