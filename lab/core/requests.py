"""Reads the table of the users' requests, which has one row for each request of a run.

The load generator or the simulator writes the table to requests.csv. At its end, a run copies the
rows into its history. The file itself is judged only if the history has no such copy, as in older
or killed runs.

By then a user may have saved the file with a spreadsheet, which changes separators, decimal marks,
letter case and empty cells. The parser accepts all of that. A value that remains ambiguous is an
error, and is never skipped.
"""

import csv
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from math import isfinite
from pathlib import Path
from typing import NamedTuple

from lab.core.stored import find_stored, open_stored

REQUESTS_FILES = ("requests.csv", "locust.csv")
"""A run's folder stores the users' requests under the first name. Older runs use the second."""

TIMEOUT_MS = 10_000.0
"""A user waits this long for a response (loadtests/shared.py)."""

HISTORY_REQUESTS_MAX = 1_000_000
"""More requests are not copied into the history. They would take over 40 MB, which is a tenth of
the largest history that the lab reads."""

_REQUIRED_COLUMNS = frozenset({"at_s", "latency_ms"})
_SEPARATORS = ",;\t|"
_HEADER_ROWS_MAX = 20
"""The header must be within this many rows, which allows for a title, a date and empty rows."""

_BLANK_CELL_TEXTS = frozenset(
    {"", "-", "na", "n/a", "nan", "null", "none", "inf", "-inf", "infinity", "-infinity"}
)
_SUCCESS_WORDS = frozenset({"ok", "success", "true"})
_THOUSANDS_SEPARATOR = re.compile(r"(?<=\d)[\s'](?=\d)")


class LoadRequest(NamedTuple):
    """Describes one request, such as (12.5, "steady", "page", 8.1, False).

    `at_s` is as in the file, on the run clock or in Unix time. `latency_ms` is None if there was no
    response.
    """

    at_s: float
    profile: str
    name: str
    latency_ms: float | None
    failed: bool

    @property
    def by_user(self) -> bool:
        """Return False for the lab's own requests, which produce the synthetic log burst."""
        return (self.profile, self.name) != ("flood", "log")

    @property
    def waited_ms(self) -> float:
        """Return the latency as a user feels it.

        A failed or unanswered request counts as at least the time-out, because nothing is slower.
        """
        if self.latency_ms is None or self.failed:
            return max(TIMEOUT_MS, self.latency_ms or 0.0)
        return self.latency_ms


def find_requests(folder: Path) -> Path | None:
    """Return the path of a run's requests file, if it exists in plain or compressed form."""
    for name in REQUESTS_FILES:
        if find_stored(folder / name):
            return folder / name
    return None


def requests_for_history(folder: Path) -> list[LoadRequest] | None:
    """Return a run's requests for its history, or None if the file is unreadable or too long."""
    try:
        requests = read_requests(folder / REQUESTS_FILES[0])
    except (OSError, EOFError, ValueError, MemoryError):
        return None
    return requests if len(requests) <= HISTORY_REQUESTS_MAX else None


def read_requests(path: Path) -> list[LoadRequest]:
    """Read the requests of a plain or compressed file.

    Raises:
        OSError, EOFError: the file cannot be read.
        ValueError: the file is not a valid table of requests.
    """
    with open_stored(path) as file:
        lines = file.read().decode(errors="replace").splitlines()
    return parse_requests(lines)


def parse_requests(lines: Iterable[str]) -> list[LoadRequest]:
    """Parse a table with the columns at_s, profile, name, latency_ms, status and error.

    The columns may have any order, and only at_s and latency_ms are required.

    Raises:
        ValueError: the lines are not such a table, or a value is invalid. The message has its row.
    """
    lines = list(lines)
    if not any(map(str.strip, lines)):
        return []

    table = _read_table(lines)
    if table.ends_mid_row():  # The load generator was killed while it wrote this row.
        table.rows.pop()
    return _parse_rows(table, decimal_comma=_has_decimal_commas(table))


@dataclass(frozen=True, slots=True)
class _Table:
    """Holds the column names of a CSV file, and the number and cells of each non-empty row."""

    columns: list[str]
    rows: list[tuple[int, list[str]]]

    def index_of(self, column: str) -> int:
        """Return the index of a column. A missing column gets the index after the last one."""
        return self.columns.index(column) if column in self.columns else len(self.columns)

    def ends_mid_row(self) -> bool:
        """Return whether the last row has fewer cells than both the header and the row before."""
        if not self.rows:
            return False

        expected_count = len(self.columns)
        if len(self.rows) > 1:
            _, previous_cells = self.rows[-2]
            expected_count = min(expected_count, len(previous_cells))

        _, last_cells = self.rows[-1]
        return len(last_cells) < expected_count


def _read_table(lines: Sequence[str]) -> _Table:
    """Split the lines with the first separator that reveals a header with the required columns."""
    for separator in _SEPARATORS:
        try:
            rows = list(csv.reader(lines, delimiter=separator))
        except csv.Error:  # A quote is not closed.
            continue

        for header_number, header in enumerate(rows[:_HEADER_ROWS_MAX], start=1):
            columns = [cell.strip().lower().replace(" ", "_") for cell in header]
            if _REQUIRED_COLUMNS.issubset(columns):
                below = enumerate(rows[header_number:], start=header_number + 1)
                filled = [(number, cells) for number, cells in below if "".join(cells).strip()]
                return _Table(columns, filled)

    required = " and ".join(sorted(_REQUIRED_COLUMNS))
    raise ValueError(f"none of its first rows names the columns {required}")


def _has_decimal_commas(table: _Table) -> bool:
    """Return whether the commas in the table's times are decimal marks, not thousands marks.

    The first number that can be read in only one way decides for the whole table.

    Raises:
        ValueError: all numbers with a comma look like "1,234", which can be read in both ways.
    """
    ambiguous = []
    for number in _times_with_comma(table):
        before_comma, _, after_comma = number.rpartition(",")
        if "." in after_comma or "," in before_comma:  # 1,234.5 or 1,234,567
            return False
        if "." in before_comma or len(after_comma) != 3:  # 1.234,5 or 1,5
            return True
        ambiguous.append(number)

    if ambiguous:
        problem = f"{ambiguous[0]} may be a decimal number or thousands"
        raise ValueError(f"{problem}: save the file with decimal points")
    return False


def _times_with_comma(table: _Table) -> Iterator[str]:
    time_columns = (table.index_of("at_s"), table.index_of("latency_ms"))
    for _, cells in table.rows:
        for column in time_columns:
            if column < len(cells) and "," in cells[column]:
                yield cells[column].strip()


def _parse_rows(table: _Table, *, decimal_comma: bool) -> list[LoadRequest]:
    width = len(table.columns)
    at_column = table.index_of("at_s")
    profile_column = table.index_of("profile")
    name_column = table.index_of("name")
    latency_column = table.index_of("latency_ms")
    status_column = table.index_of("status")
    error_column = table.index_of("error")

    requests = []
    for row_number, cells in table.rows:
        # Pad the row to one cell more than the header. That cell stands for every missing column.
        row = cells[:width]
        row += [""] * (width + 1 - len(row))

        try:
            at_s = _parse_number(row[at_column], decimal_comma)
            latency_ms = _parse_number(row[latency_column], decimal_comma)
        except ValueError as invalid_cell:
            raise ValueError(f"row {row_number}: {invalid_cell} is not a number") from invalid_cell
        if at_s is None:
            raise ValueError(f"row {row_number}: at_s is empty")

        profile = row[profile_column].strip().lower() or "steady"
        failed = _has_failed(row[status_column], row[error_column], decimal_comma)
        requests.append(LoadRequest(at_s, profile, row[name_column], latency_ms, failed))
    return requests


def _parse_number(cell: str, decimal_comma: bool) -> float | None:
    """Return the number in a cell, or None if the cell is blank.

    Raises:
        ValueError: the cell holds something else. The message is the quoted cell.
    """
    # A file can have a million rows, so the lab's own format is tried first.
    if not decimal_comma:
        try:
            number = float(cell)
            if isfinite(number):
                return number
        except ValueError:
            pass

    if _is_blank(cell):
        return None

    text = _THOUSANDS_SEPARATOR.sub("", cell.strip())
    text = text.replace(".", "").replace(",", ".") if decimal_comma else text.replace(",", "")
    try:
        return float(text)
    except ValueError:
        raise ValueError(repr(cell[:40])) from None


def _has_failed(status: str, error: str, decimal_comma: bool) -> bool:
    """Return whether a request has an error or a bad status. A blank status is not a bad one."""
    if error and not _is_blank(error):
        return True
    if status == "200":
        return False

    try:
        code = _parse_number(status, decimal_comma)
    except ValueError:
        return status.strip().lower() not in _SUCCESS_WORDS
    return code is not None and not 0 < code < 400


def _is_blank(cell: str) -> bool:
    return cell.strip().lower() in _BLANK_CELL_TEXTS
