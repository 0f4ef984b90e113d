"""Tests that no output makes a variant look fast whose requests get no answer."""

import csv
import io
import re
from pathlib import Path

import pytest

from lab.api import open_run
from lab.report.chain_figures import FIGURES
from lab.report.diff.sides import align_run
from lab.report.diff.tables import build_diff_tables
from lab.report.exports.columns import export_csv
from lab.report.exports.openmetrics import export_openmetrics
from lab.report.exports.stored import StoredRun
from lab.report.folder import read_and_judge
from lab.report.run.page import render_report
from lab.report.sweep.attempts import Attempt
from lab.report.sweep.page import lay_out_plot, render_page
from lab.report.sweep.tables import render_csv, render_markdown
from tests.support import histories
from tests.support.attempts import one_per_round
from tests.support.histories import END, OUTAGE, baseline

LIMIT = {"name": "users wait", "series": "request_latency_ms_p90", "max": 900.0}
P99 = next(figure for figure in FIGURES if figure.name == "requests_ms_p99")


@pytest.fixture(scope="module")
def arms(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """Return a run's folder for each arm. In the last arm every other request is refused at once."""
    answers = {
        "fast": ["5,200,"],
        "slow": ["800,200,"],
        "refusing": ["5,200,", "1,0,connection refused"],
    }
    found = {}
    for arm, rows in answers.items():
        story = baseline().asking(limits=[LIMIT])
        found[arm] = histories.store(story.history(), tmp_path_factory.mktemp("sweep") / arm)
        lines = [
            f"{at_s},steady,page,{rows[at_s % len(rows)]}" for at_s in range(int(OUTAGE), int(END))
        ]
        (found[arm] / "requests.csv").write_text(
            "\n".join(["at_s,profile,name,latency_ms,status,error", *lines])
        )
    return found


@pytest.fixture(scope="module")
def judged(arms: dict[str, Path]) -> dict[str, StoredRun]:
    return {arm: StoredRun(arm, *read_and_judge(folder)) for arm, folder in arms.items()}


def p99_of(numbers: list[float]) -> float:
    return sorted(numbers)[int(0.99 * len(numbers))]


def test_the_tables_of_a_sweep(judged: dict[str, StoredRun]) -> None:
    runs = {(arm,): [run.verdict] for arm, run in judged.items()}
    chain = render_markdown(["arm"], one_per_round(runs)).partition("**The chain**")[2]
    titles, _, *rows = [line.strip("| ").split(" | ") for line in chain.splitlines()[2:7]]
    table = [dict(zip(titles, row, strict=True)) for row in rows]
    assert [row["users' requests after the steady phase: p99"] for row in table] == [
        "5\u00a0ms",
        "800\u00a0ms",
        ">10\u00a0s",
    ]
    assert [row["users' requests after the steady phase: failed"] for row in table] == [
        "0\u00a0%",
        "0\u00a0%",
        "50\u00a0%",
    ]
    assert [row["limit users wait: broken"] for row in table] == [
        "0 of 1 (0 to 98 %)",
        "0 of 1 (0 to 98 %)",
        "1 of 1 (2 to 100 %)",
    ]
    lines = list(csv.DictReader(io.StringIO(render_csv(["arm"], one_per_round(runs)))))
    assert [float(line["requests_ms_p99"]) for line in lines] == [5, 800, 10_000]


def test_the_page_of_a_sweep(judged: dict[str, StoredRun]) -> None:
    runs = {(arm,): [Attempt("round 1", run.verdict)] for arm, run in judged.items()}
    found = lay_out_plot(P99, runs)
    assert [row["label"] for row in found["rows"]] == ["5\u00a0ms", "800\u00a0ms", ">10\u00a0s"]
    assert [row["dots"][0]["x"] for row in found["rows"]] == sorted(
        row["dots"][0]["x"] for row in found["rows"]
    )
    assert "limit users wait: broken</th>" in render_page("baseline", [], ["arm"], runs)


def test_the_comparison_of_two_runs_and_the_report_of_one(judged: dict[str, StoredRun]) -> None:
    slow, refusing = (
        align_run(letter, arm, judged[arm].history, judged[arm].verdict)
        for letter, arm in (("A", "slow"), ("B", "refusing"))
    )
    cells = {
        row.what: (row.first, row.second)
        for table in build_diff_tables(slow, refusing)
        for row in table.rows
    }
    assert cells["p99 after the steady phase"] == ("800\u00a0ms", ">10\u00a0s")
    assert cells["failed in the recovery phase"] == ("0 of 120", "60 of 120")
    assert cells["users wait"] == ("kept, 800\u00a0ms", "broken, >10\u00a0s")
    page = render_report(judged["refusing"].history, judged["refusing"].verdict)
    assert re.search(
        r"all after steady</th><td>240</td><td>120</td><td>5\W+ms</td><td>&gt;10\W+s</td>", page
    )


@pytest.mark.slow
def test_exports_count_unanswered_requests_as_slowest(judged: dict[str, StoredRun]) -> None:
    files = {arm: {**export_csv(run), **export_openmetrics(run)} for arm, run in judged.items()}
    seen = {}
    for arm, written in files.items():
        rows = csv.DictReader(io.StringIO(written["series.csv"].decode()))
        samples = re.findall(
            r"^cascade_lab_request_latency_seconds\S* (\S+) ",
            written["series.txt"].decode(),
            re.MULTILINE,
        )
        told = re.findall(
            r"^cascade_lab_\w*request_latency_p99_seconds.* (\S+)$",
            written["summary.txt"].decode(),
            re.MULTILINE,
        )
        assert len(told) == 5  # a profile, three phases, and all of them
        seen[arm] = (
            p99_of([float(row["value"]) for row in rows if row["series"] == "request_latency_ms"]),
            p99_of(list(map(float, samples))),
            *map(float, told),
        )
    assert seen == {
        "fast": (5, *[0.005] * 6),
        "slow": (800, *[0.8] * 6),
        "refusing": (10_000, *[10] * 6),
    }
    assert [files[arm]["limits.csv"].count(b"broken") for arm in files] == [0, 0, 1]
    assert (
        b'cascade_lab_limit_broken{experiment="baseline",limit="users wait"'
        in files["refusing"]["summary.txt"]
    )


@pytest.mark.slow
def test_the_python_api_counts_unanswered_requests_as_slowest(arms: dict[str, Path]) -> None:
    runs = {arm: open_run(folder) for arm, folder in arms.items()}
    assert "request_latency_ms" in runs["fast"].series_names()
    assert [
        p99_of(run.series("request_latency_ms")["users"].value.tolist()) for run in runs.values()
    ] == [5, 800, 10_000]
    assert runs["refusing"].series("requests_failed_ratio")["users"].value.mean() == 0.5
