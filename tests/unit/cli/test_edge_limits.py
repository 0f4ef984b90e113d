"""`lab edge` finds where a limit breaks in a file whose limits decide."""

import json
import re
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from lab.checkers.limits import LimitResult
from lab.core.errors import Aborted
from tests.unit.cli.fake_backends import LOST, FakeBackends, unknown

pytestmark = pytest.mark.slow

FILE = """
name: slow
title: t
hypothesis: h
steady_s: 30
outage_s: 60
recovery_s: 20
shape: {capped: false}
faults: [{fault: pause-broker}]
limits:
  - {name: leader, series: leader_changes, max: 0}
  - {name: <b>deploys</b>, series: deploys_failed, max: 0}
"""
FIELD = "workload.lines_per_request"
DEPLOYS = "<b>deploys</b>"


def verdict(deploys, leader=False):
    """Return a verdict with these limits broken. It always has lost nodes, which must not count."""
    limits = [
        LimitResult(
            name=name,
            status="broken" if broken else "kept",
            series=series,
            value=3 * broken,
            max=0,
            min=None,
            reason="r",
        )
        for name, series, broken in (
            ("leader", "leader_changes", leader),
            (DEPLOYS, "deploys_failed", deploys),
        )
    ]
    expected = LOST.expected.model_copy(
        update={"verdict": "held", "links": [], "limits_only": True}
    )
    return LOST.model_copy(
        update={
            "limits": limits,
            "expected": expected,
            "verdict": "deviated" if deploys or leader else "held",
        }
    )


class Search:
    def __init__(self, lab, monkeypatch):
        self.lab = lab
        self.outcome = lambda value: verdict(value > 350, value > 700)
        self.backends = FakeBackends(
            monkeypatch, lambda _, experiment: self.outcome(experiment.workload.lines_per_request)
        )

    def __call__(self, *options, span="25..1000"):
        answer = self.lab(
            "edge", "slow.yaml", "--vary", f"{FIELD}={span}", "--out", "here", *options
        )
        self.text = " ".join(answer.text.split())
        return answer.code

    @property
    def values(self):
        return [run.experiment.workload.lines_per_request for run in self.backends.runs]

    @property
    def arm(self):
        return json.loads(Path("here/edge.json").read_text(encoding="utf-8"))["arms"][0]


@pytest.fixture
def search(lab, monkeypatch, tmp_path):
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    Path("slow.yaml").write_text(FILE)
    return Search(lab, monkeypatch)


def test_answer_names_the_first_limit_and_repeats_both_sides(search):
    search.outcome = lambda value: verdict(value > 200, value > 350)
    assert search() == 0, search.text
    assert (search.values, search.backends.simulated) == ([158, 397, 250, 199, 199, 250], [])
    assert f'the limit "{DEPLOYS}" breaks first, between {FIELD} = 199 and 250.' in search.text
    assert "With 199, every limit was kept in 2 of 2 runs." in search.text
    assert (
        f'"{DEPLOYS}" was broken in 2 of 2 runs (deploys_failed: 3 and 3; allowed: at most 0).'
        in search.text
    )
    assert (
        '"leader" was kept in 2 of 2 runs (leader_changes: 0 and 0; allowed: at most 0); it broke with 397.'
        in search.text
    )
    assert "lab report here/03-250" in search.text
    assert search.arm["limit_edge"] == {"first": [DEPLOYS], "kept": 199, "broken": 250}
    assert [run["limits"][1]["value"] for run in search.arm["runs"]] == [0, 3, 3, 0, 0, 3]
    assert search.arm["edges"] == {"nodes_lost": None, "stays_down": None}


def test_page_plots_broken_runs_above_the_bound_and_escapes_names(search):
    search()
    page = Path("here/edge.html").read_text(encoding="utf-8")
    assert DEPLOYS not in page
    first_plot = page.partition("&lt;b&gt;deploys&lt;/b&gt;</b> breaks first")[2].partition(
        "</svg>"
    )[0]
    bound_y = float(re.search(r'stroke-dasharray[^>]*y1="([\d.]+)"', first_plot)[1])
    dots = re.findall(r'<circle class="(\w+)"[^>]*cy="([\d.]+)"', first_plot)
    assert len(dots) == len(search.values)
    assert {(kind, float(y) < bound_y) for kind, y in dots} == {("down", True), ("survived", False)}


@pytest.mark.parametrize("edge", [26, 45, 120, 500, 990])
@pytest.mark.parametrize("is_rising", [True, False])
def test_both_directions_confirm_a_narrow_edge_within_the_printed_estimate(search, edge, is_rising):
    search.outcome = lambda value: verdict((value > edge) == is_rising)
    assert search(span="25..1000" if is_rising else "1000..25") == 0
    low, high = sorted(search.arm["limit_edge"][side] for side in ("kept", "broken"))
    assert low <= edge < high <= 1.3 * low
    assert search.values.count(low) == search.values.count(high) == 2
    assert len(search.values) <= 7
    assert "At most 7 runs, together up to 23 min." in search.text


@pytest.mark.parametrize(
    ("outcome", "said"),
    [
        (lambda _: verdict(False), f"no limit breaks with {FIELD} = 25, 158,"),
        (lambda _: verdict(True), f"breaks already with {FIELD} = 25, the least that was tried"),
        (lambda value: verdict(value < 50), "swap the ends in --vary"),
        (lambda value: verdict(value < 500), "swap the ends in --vary"),
    ],
)
def test_both_ends_are_tried_if_the_runs_show_no_edge(search, outcome, said):
    search.outcome = outcome
    assert search() == 0
    assert {25, 1000} <= set(search.values)
    assert said in search.text
    assert (
        ET.parse("here/junit.xml").find(".//testcase[@name='the edge is found']/failure")
        is not None
    )


def test_limits_that_break_at_the_same_value_are_named_together(search):
    search.outcome = lambda value: verdict(value > 200, value > 210)
    search()
    assert f'the limits "leader" and "{DEPLOYS}" break first, in an unknown order,' in search.text


def test_a_repeat_that_disagrees_moves_the_edge_and_is_reported(search):
    search.outcome = lambda value: verdict(
        value > 200 or (value == 199 and search.values.count(199) == 2)
    )
    search()
    assert (search.arm["limit_edge"]["kept"], search.arm["limit_edge"]["broken"]) == (158, 199)
    assert "was broken in 1 of 2 runs" in search.text
    assert "The edge is not sharp: every limit was kept in 1 run with 199." in search.text


@pytest.mark.parametrize(
    ("was_broken", "code", "edge"),
    [
        (False, 0, {"first": [DEPLOYS], "kept": 315, "broken": 397}),
        (True, 3, {"first": [], "kept": None, "broken": 397}),
    ],
)
def test_unknown_runs_are_on_neither_side_and_no_edge_is_named_above_their_harm(
    search, was_broken, code, edge
):
    usual, search.outcome = search.outcome, lambda _: unknown(verdict(was_broken, was_broken))
    assert (search(), search.values) == (3, [158] * 3)
    assert search.arm["limit_edge"] == {"first": [], "kept": None, "broken": None}
    search.outcome = usual
    assert search() == code
    assert search.arm["limit_edge"] == edge
    assert "Not counted: 3 runs" in search.text


def test_no_limit_is_called_the_first_if_another_is_unknown_at_the_edge(search):
    def outcome(value):
        leader, deploys = verdict(value > 200).limits
        if value > 200:
            leader = leader.model_copy(update={"status": "unknown"})
        return verdict(value > 200).model_copy(update={"limits": [leader, deploys]})

    search.outcome = outcome
    assert search() == 0
    assert (
        f"breaks between {FIELD} = 199 and 250, and it is unknown which limit breaks first."
        in search.text
    )


def test_an_interrupted_search_continues_also_with_another_range(search):
    search.backends.fails_at = 3
    assert search() == Aborted.exit_code
    assert search() == search() == 0
    assert search.values == [158, 397, 250, 250, 315, 315, 397]
    assert search(span="340..360") == 0
    assert (search.arm["limit_edge"]["kept"], search.arm["limit_edge"]["broken"]) == (340, 360)


def test_a_damaged_file_of_an_aborted_attempt_does_not_prevent_the_next_run(search):
    search.backends.fails_at = 3
    search()
    Path("here/03-250/experiment.json").write_text("{")

    search()
    assert search.values[:4] == [158, 397, 250, 250]


@pytest.mark.parametrize(("at_least", "code"), [(300, 0), (340, 0), (360, 1)])
def test_at_least_asks_whether_the_limits_are_kept(search, at_least, code):
    assert search("--at-least", str(at_least)) == code
    assert "At most 8 runs" in search.text
    case, *_ = ET.parse("here/junit.xml").iter("testcase")
    assert case.get("name") == f"limits are kept with {FIELD}={at_least}"


def test_dry_run_estimates_with_the_longest_run(search, lab):
    answer = lab("edge", "slow.yaml", "--vary", "outage_s=10..160", "--dry-run")
    assert "At most 7 runs, together up to 35 min." in " ".join(answer.text.split())
