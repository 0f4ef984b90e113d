"""Writes CSV text in which a spreadsheet finds no formula, whatever names and messages the cells contain."""

import csv
import io
import re
from collections.abc import Iterable, Sequence

_FORMULA_START = re.compile(r"""(?:^|(?<=[;\t\r\n]))(?=[ "]*[=+\-@])""")
"""This matches in front of a formula. In many locales a spreadsheet also starts a cell after a semicolon, a tab or a line break."""
_NUMBER = re.compile(r"[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?", re.IGNORECASE)


def csv_text(header: Sequence[str], rows: Iterable[Sequence[object]], line_end: str = "\r\n") -> str:
    """Return a table as CSV. None becomes an empty field, and text such as `=cmd()` or `+1 pod` gets an apostrophe in front."""
    text = io.StringIO(newline="")
    writer = csv.writer(text, lineterminator=line_end)
    writer.writerow(map(_escape_formula, header))
    writer.writerows(map(_escape_formula, row) for row in rows)
    return text.getvalue()


def _escape_formula(cell: object) -> object:
    if cell is None or isinstance(cell, int | float) or _NUMBER.fullmatch(str(cell)):
        return cell
    return _FORMULA_START.sub("'", str(cell))
