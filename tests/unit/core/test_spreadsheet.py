"""Tests that a spreadsheet finds no formula in the CSV files that the lab writes."""

import csv
import io
import re
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import lab
from lab.core.spreadsheet import csv_text


def read(text, delimiter=","):
    return list(csv.reader(io.StringIO(text, newline=""), delimiter=delimiter))


@pytest.mark.parametrize(
    ("cell", "written"),
    [
        ("=cmd()", "'=cmd()"),
        ("+1 pod", "'+1 pod"),
        ("@SUM(A1)", "'@SUM(A1)"),
        ("-2+3", "'-2+3"),
        ("\t=cmd()", "\t'=cmd()"),
        (" =cmd()", "' =cmd()"),
        ("a;=cmd()", "a;'=cmd()"),
        ("pause-broker, a=b", "pause-broker, a=b"),
        ("-1.5e-3", "-1.5e-3"),
        (-2, "-2"),
        (None, ""),
    ],
)
def test_formulas_are_escaped_and_other_cells_are_unchanged(cell, written):
    assert read(csv_text(["=name", "b"], [[cell, 1]])) == [["'=name", "b"], [written, "1"]]


@pytest.mark.slow
@settings(max_examples=150, derandomize=True, deadline=None)
@given(
    st.lists(st.text(' \t\r\n;,"=+-@a', max_size=6), min_size=1, max_size=3),
    st.sampled_from(",;\t"),
)
def test_no_cell_starts_like_a_formula_whichever_separator_the_spreadsheet_expects(row, delimiter):
    cells = [cell for line in read(csv_text(row, [row]), delimiter) for cell in line]
    assert not [cell for cell in cells if cell.lstrip().startswith(("=", "+", "-", "@"))]


def test_no_other_module_writes_csv():
    root = Path(lab.__file__).parent
    writers = [
        file.name
        for file in root.rglob("*.py")
        if re.search(r"csv\.(Dict)?[wW]riter", file.read_text(encoding="utf-8"))
    ]
    assert writers == ["spreadsheet.py"]
