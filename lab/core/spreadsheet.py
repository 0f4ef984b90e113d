"""Writes CSV files that are safe to open in a spreadsheet.

A spreadsheet runs a cell that begins with =, +, - or @ as a formula. The lab's tables contain names
and messages that it did not choose, so such text gets an apostrophe in front.
"""

import csv
import io
import re
from collections.abc import Iterable, Sequence

# In many locales, a spreadsheet also starts a new cell after a semicolon, a tab or a line break.
_CELL_START = r"(?:^|(?<=[;\t\r\n]))"
_BEFORE_FORMULA = re.compile(_CELL_START + r'(?=[ "]*[=+\-@])')

_NUMBER = re.compile(r"[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?", re.IGNORECASE)


def csv_text(
    header: Sequence[str], rows: Iterable[Sequence[object]], line_end: str = "\r\n"
) -> str:
    """Return a table as CSV. None becomes an empty field, and `=cmd()` becomes `'=cmd()`."""
    buffer = io.StringIO(newline="")
    writer = csv.writer(buffer, lineterminator=line_end)

    writer.writerow(map(_escape_formula, header))
    for row in rows:
        writer.writerow(map(_escape_formula, row))
    return buffer.getvalue()


def _escape_formula(cell: object) -> object:
    if cell is None or isinstance(cell, int | float):
        return cell

    text = str(cell)
    if _NUMBER.fullmatch(text):  # A number such as "-1.5" begins with a sign, but is no formula.
        return cell
    return _BEFORE_FORMULA.sub("'", text)
