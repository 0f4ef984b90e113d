"""Reads the users' requests of a run, as written by the load generator, the simulator or a spreadsheet.

At its end a run copies them into its history. The file is only judged if that has none, as in older or killed runs.
Spreadsheets change separators, decimal marks, letter case and empty cells. Ambiguous values are errors, not skipped.
"""

import csv
import re
from collections.abc import Iterable, Sequence
from math import isfinite
from pathlib import Path
from typing import NamedTuple

from lab.core.stored import find_stored, open_stored

CSV_COLUMNS = ("at_s", "profile", "name", "latency_ms", "status", "error")
REQUIRED_COLUMNS = frozenset({"at_s", "latency_ms"})
CSV_SEPARATORS = ",;\t|"
TIMEOUT_MS = 10_000.0
"""A user waits this long for a response (loadtests/shared.py)."""
HEADER_ROWS_MAX = 20
"""The column names must be within this many rows, which allows for a title, a date and some empty rows."""
BLANK_CELL_TEXTS = frozenset({"", "-", "na", "n/a", "nan", "null", "none", "inf", "-inf", "infinity", "-infinity"})
"""These texts count as an empty cell."""
_THOUSANDS_SEPARATOR = re.compile(r"(?<=\d)[\s'](?=\d)")
REQUESTS_FILES = ("requests.csv", "locust.csv")
"""A run's folder stores the users' requests under the first name. Older runs use the second."""


HISTORY_REQUESTS_MAX = 1_000_000
"""Beyond this number, requests are not copied into the history. They would take over 40 MB, a tenth of the largest readable history."""


class LoadRequest(NamedTuple):
    """Describes one request. `latency_ms` is None without a response, and `at_s` is as in the file (run clock or Unix time)."""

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
        """Return the latency. A failed or unanswered request counts as at least the time-out, because nothing is slower for a user."""
        if self.latency_ms is None or self.failed:
            return max(TIMEOUT_MS, self.latency_ms or 0.0)
        return self.latency_ms


def find_requests(folder: Path) -> Path | None:
    """Return the path of a run's requests file, if it exists in plain or compressed form."""
    return next((folder / name for name in REQUESTS_FILES if find_stored(folder / name)), None)


def requests_for_history(folder: Path) -> list[LoadRequest] | None:
    """Return the rows for the history's `requests` event from a run's folder, or None if the file is unreadable or too long."""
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
        return parse_requests(file.read().decode(errors="replace").splitlines())


def parse_requests(lines: Iterable[str]) -> list[LoadRequest]:
    """Parse a table with the columns at_s, profile, name, latency_ms, status and error, in any order. An incomplete last line is ignored.

    Raises:
        ValueError: it is not such a table, or a value is invalid; the message names the row.
    """
    lines = list(lines)
    if not any(map(str.strip, lines)):
        return []
    rows, begin, columns = _find_header(lines)
    at, profile, name, latency, status, error = (columns.index(column) if column in columns else len(columns) for column in CSV_COLUMNS)
    filled = [(number, row) for number, row in enumerate(rows[begin:], begin + 1) if "".join(row).strip()]
    if (len(filled) > 1 and len(filled[-1][1]) < min(len(filled[-2][1]), len(columns))) or (
        len(filled) == 1 and len(filled[0][1]) < len(columns)
    ):
        filled.pop()  # The load generator was killed in the middle of this line.
    comma = _has_decimal_commas([cell for _, row in filled for index in (at, latency) if index < len(row) and "," in (cell := row[index])])
    found: list[LoadRequest] = []
    for number, cells in filled:
        row = cells[: len(columns)]
        row += [""] * (len(columns) + 1 - len(row))  # The last cell stands for every missing column.
        try:
            at_s = _parse_number(row[at], comma=comma)
            latency_ms = _parse_number(row[latency], comma=comma)
        except ValueError as invalid:
            raise ValueError(f"row {number}: {invalid} is not a number") from invalid
        if at_s is None:
            raise ValueError(f"row {number}: at_s is empty")
        failed = not (row[error] == "" or _is_blank(row[error])) or not (
            row[status] == "200" or _is_success_status(row[status], comma=comma)
        )
        found.append(LoadRequest(at_s, row[profile].strip().lower() or "steady", row[name], latency_ms, failed))
    return found


def _find_header(lines: Sequence[str]) -> tuple[list[list[str]], int, list[str]]:
    """Return all rows, the index of the first row below the header, and the column names."""
    for separator in CSV_SEPARATORS:
        try:
            rows = list(csv.reader(lines, delimiter=separator))
        except csv.Error:  # A quote is not closed.
            continue
        for index, row in enumerate(rows[:HEADER_ROWS_MAX], 1):
            columns = [cell.strip().lower().replace(" ", "_") for cell in row]
            if set(columns) >= REQUIRED_COLUMNS:
                return rows, index, columns
    raise ValueError(f"none of its first rows names the columns {' and '.join(sorted(REQUIRED_COLUMNS))}")


def _has_decimal_commas(cells: Sequence[str]) -> bool:
    """Return whether the comma in these numbers is a decimal mark.

    Raises:
        ValueError: all have three digits after the comma, so it may be a thousands separator.
    """
    for cell in cells:
        integer, _, last = cell.strip().rpartition(",")
        if "." in last or "," in integer:
            return False
        if "." in integer or len(last) != 3:
            return True
    if cells:
        raise ValueError(f"{cells[0].strip()} may be a decimal number or thousands: save the file with decimal points")
    return False


def _parse_number(cell: str, *, comma: bool) -> float | None:
    """Parse the number in a cell, or return None if the cell is empty.

    Raises:
        ValueError: it is not a number; the message quotes it.
    """
    try:
        if not comma and isfinite(number := float(cell)):
            return number
    except ValueError:
        pass
    if _is_blank(cell):
        return None
    text = _THOUSANDS_SEPARATOR.sub("", cell.strip())
    try:
        return float(text.replace(".", "").replace(",", ".") if comma else text.replace(",", ""))
    except ValueError:
        raise ValueError(repr(cell[:40])) from None


def _is_blank(cell: str) -> bool:
    return cell.strip().lower() in BLANK_CELL_TEXTS


def _is_success_status(status: str, *, comma: bool) -> bool:
    """Return whether the HTTP status is below 400. Without a status, only the error column counts."""
    try:
        number = _parse_number(status, comma=comma)
    except ValueError:
        return status.strip().lower() in {"ok", "success", "true"}
    return number is None or 0 < number < 400
