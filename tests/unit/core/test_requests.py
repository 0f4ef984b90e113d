"""Tests the parser of requests on files from the load generator and from spreadsheets."""

import csv
import io
from pathlib import Path

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from lab import api
from lab.checkers.judge import judge
from lab.core.errors import Refused
from lab.core.requests import LoadRequest, parse_requests, read_requests
from lab.history.history import History
from lab.report.folder import read_and_judge

LINES = """at_s,epoch_s,profile,name,latency_ms,status,error
1.000,1700000000.0,steady,page,10.5,200,
2.000,1700000001.0,steady,page,1030.25,500,
3.000,1700000002.0,flood,burst,,0,"ConnectTimeout, after 10 s"
4.000,17"""
REQUESTS = [
    LoadRequest(1.0, "steady", "page", 10.5, failed=False),
    LoadRequest(2.0, "steady", "page", 1030.25, failed=True),
    LoadRequest(3.0, "flood", "burst", None, failed=True),
]
ROWS = list(csv.reader(LINES.splitlines()[:-1]))


def saved(
    rows: list[list[str]], separator: str = ",", *, comma: bool = False, **style: object
) -> list[str]:
    """Format rows as a spreadsheet saves them, optionally with decimal commas."""
    text = io.StringIO()
    marked = [
        [cell.replace(".", ",") if comma and cell[:1].isdecimal() else cell for cell in row]
        for row in rows
    ]
    csv.writer(text, delimiter=separator, **style).writerows(marked)
    return text.getvalue().splitlines()


def test_a_line_is_a_request_and_a_torn_line_is_dropped() -> None:
    assert parse_requests(LINES.splitlines()) == REQUESTS


def test_columns_may_come_in_any_order_and_the_header_alone_is_nothing() -> None:
    assert parse_requests(["status,at_s,latency_ms", "200,1.5,2"]) == [
        LoadRequest(1.5, "steady", "", 2.0, failed=False)
    ]
    assert parse_requests(["at_s,profile,name,latency_ms,status,error"]) == []
    assert parse_requests([]) == parse_requests(["", " "]) == []


@pytest.mark.parametrize(
    "lines",
    [
        saved(ROWS, ";", comma=True),
        saved(ROWS, "\t"),
        saved(ROWS, ",", comma=True),
        saved(ROWS, quoting=csv.QUOTE_ALL),
        saved([["Requests of Monday"], [], *ROWS, [], [""] * 7]),
        saved([[cell.upper() for cell in ROWS[0]], *ROWS[1:]]),
        saved([row[:-1] if not row[-1] else row for row in ROWS]),
        saved([[cell.replace("1030.25", "1,030.25") for cell in row] for row in ROWS]),
        [line.replace("1030,25", "1.030,25") for line in saved(ROWS, ";", comma=True)],
    ],
    ids=[
        "semicolons",
        "tabs",
        "quoted commas",
        "all quoted",
        "title",
        "letter case",
        "no empty ends",
        "thousands",
        "thousands with points",
    ],
)
def test_a_table_that_a_spreadsheet_saved_is_the_same(lines: list[str]) -> None:
    assert parse_requests(lines) == REQUESTS


@pytest.mark.parametrize(
    ("lines", "cause"),
    [
        (["time,latency", "1,2"], "none of its first rows names the columns at_s and latency_ms"),
        (["at_s,latency_ms", "1,2", "12. Jan,2"], "row 3: '12. Jan' is not a number"),
        (["at_s,latency_ms", ",2"], "row 2: at_s is empty"),
        (["at_s;latency_ms", "1,000;2,000"], "1,000 may be a decimal number or thousands"),
    ],
)
def test_an_ambiguous_value_is_refused_with_its_row_number(lines: list[str], cause: str) -> None:
    with pytest.raises(ValueError, match=cause):
        parse_requests(lines)


CELLS = (
    st.text(max_size=6)
    | st.floats().map(str)
    | st.sampled_from(["1,5", "1.234,5", '"', "at_s", "latency_ms", "status"])
)


@settings(max_examples=80, derandomize=True, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(st.lists(CELLS, max_size=5).map(";".join), max_size=5))
@example(["status;at_s;latency_ms", "1e999;1;2"])
def test_the_parser_never_crashes_on_random_input(lines: list[str]) -> None:
    try:
        parse_requests(["at_s;latency_ms;status", *lines])
        parse_requests(lines)
    except ValueError as error:
        assert str(error)  # noqa: PT017  # Both parsing and refusing are correct.


@pytest.mark.slow
def test_a_run_is_judged_from_its_history_alone_as_from_its_file(tmp_path: Path) -> None:
    run = api.run("baseline", world="sim", settings={"workload.pods": 10}, out=tmp_path / "run")
    file, history = run.folder / "requests.csv", run.folder / "history.jsonl"
    assert judge(History.read(history), read_requests(file)) == run.verdict
    file.write_text("at_s,latency_ms\n100,1\n")
    assert read_and_judge(run.folder)[1] == run.verdict
    history.write_text(history.read_text().replace('"rows":[[', '"rows":[[null,'))
    with pytest.raises(Refused, match="each of the rows of requests must be"):
        read_and_judge(run.folder)
