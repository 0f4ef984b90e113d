"""A sweep and a search show every attempt, and name no winner and no edge that depends on one that does not count."""

import csv
import html
import json
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from lab.checkers.limits import LimitResult
from lab.checkers.time_lapse import Backlog
from lab.checkers.verdict import DoubtResult
from lab.core.errors import Aborted
from lab.runner.interrupts import Interrupted
from tests.unit.cli.fake_backends import HELD, LOST, FakeBackends, unknown
from tests.unit.report.test_fix_effect import with_lines

pytestmark = pytest.mark.slow

SWEEP = ("sweep", "cascade", "--out", "here", "--repeat")
EDGE = ("edge", "cascade", "--out", "here", "--set", "workload.shipper=rsyslog")
"""The simulator does not support this shipper, so the search starts in the middle of its range, at 38.7 s."""
BUSY = "this machine was busy"
SMALL_BACKLOG = """
name: small-backlog
title: How long may Kafka be away?
hypothesis: The platform holds, and the backlog stays small.
outage_s: 30
recovery_s: 60
workload: {pods: 10}
faults: [{fault: pause-broker}]
expected: {verdict: held}
limits:
  - {name: backlog, series: log_backlog_bytes, max: 500 kB}
"""


def doubted(verdict, link):
    """Return a deviated verdict in which a doubt explains only this link."""
    links = [result.as_doubted(BUSY) if result.link == link else result for result in verdict.links]
    doubt = DoubtResult(name="saturation", reason=BUSY, links=[link])
    return verdict.model_copy(
        update={
            "links": links,
            "doubts": [doubt],
            "reasons": [BUSY],
            "as_expected": False,
            "expectation_unknown": True,
        }
    )


def with_limit(verdict, value, is_doubted=False):
    status = "broken" if value > 0 else "kept"
    limit = LimitResult(
        name="backlog",
        status="unknown" if is_doubted else status,
        series="deploys_failed",
        value=value,
        max=0,
        min=None,
        reason="r",
    )
    doubts = [DoubtResult(name="saturation", reason=BUSY, limits=["backlog"])] if is_doubted else []
    return verdict.model_copy(update={"limits": [limit], "doubts": doubts})


@pytest.fixture
def backends(monkeypatch, tmp_path):
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    return FakeBackends(monkeypatch, lambda *_: HELD)


def script(backends, usual, exceptions):
    """Give the n-th run the verdict `exceptions[n]`, and any other run that of `usual`."""
    backends.outcome = lambda _, experiment: exceptions.get(len(backends.runs)) or usual(experiment)


def edge_at_140_s(experiment):
    return LOST if experiment.outage_s > 140 else HELD


def words(text):
    return " ".join(text.split())


def read(name):
    return words(html.unescape(Path("here", name).read_text(encoding="utf-8")))


def junit():
    """Return the name and the outcome of each test case."""
    return [
        (case.get("name"), case[0].tag.replace("system-out", "passed"))
        for case in ET.parse("here/junit.xml").iter("testcase")
    ]


def csv_rows():
    with Path("here/runs.csv").open(encoding="utf-8") as file:
        return list(csv.DictReader(file))


def edge_json():
    return json.loads(Path("here/edge.json").read_text(encoding="utf-8"))["arms"][0]


def test_a_sweep_shows_every_attempt_in_order_everywhere(backends, lab):
    script(backends, lambda _: HELD, {1: unknown(LOST), 3: unknown(HELD)})
    backends.fails_at = 2
    first = lab(*SWEEP, "1")
    assert [outcome for _, outcome in junit()] == ["skipped", "error"]
    second = lab(*SWEEP, "1")
    assert (first.code, second.code) == (Aborted.exit_code, 0)
    results = {
        "round 1": f"unknown; nodes were lost; {BUSY}",
        "round 1, attempt 2": "unfinished; no verdict was stored",
        "round 1, attempt 3": f"unknown; {BUSY}",
        "round 1, attempt 4": "held",
    }
    for name, result in results.items():
        assert f"{name}: {result}" in words(first.text + second.text)
        assert f"| {name} | {result} |" in read("table.md")
        assert f">{name}<" in read("sweep.html")
        assert result in read("junit.xml")
    assert [(row["attempt"], row["result"]) for row in csv_rows()] == list(results.items())
    assert [row["link_3"] for row in csv_rows()] == ["", "", "", "quiet"]
    assert [outcome for _, outcome in junit()] == ["skipped", "skipped", "skipped", "passed"]
    assert "unknown, not counted 2 unfinished, not counted 1" in words(second.text)
    assert 'href="unknown-1-01/report.html"' in read("sweep.html")


@pytest.mark.parametrize(("lost", "outcome"), [(210, "failure"), (5, "passed")])
def test_junit_fails_a_fix_that_holds_but_loses_clearly_more_lines(backends, lab, lost, outcome):
    def verdict(experiment):
        is_fixed = experiment.workload.shipper == "rsyslog"
        return with_lines(HELD, lost) if is_fixed else with_lines(LOST, 0)

    script(backends, verdict, {})
    lab(*SWEEP, "1", "--fix", "rsyslog")
    assert [result for _, result in junit()] == ["passed", outcome]
    assert ("it lost 21 % of the log lines" in read("junit.xml")) == (outcome == "failure")


def test_an_interrupted_attempt_is_in_the_tables_at_once(backends, lab):
    backends.fails_at = 1
    backends.error.__cause__ = Interrupted("SIGINT")
    lab(*SWEEP, "1")
    assert [row["result"] for row in csv_rows()] == ["unfinished; no verdict was stored"]


def test_a_fix_that_holds_only_when_it_is_repeated_does_not_win(backends, lab):
    def outcome(_, experiment):
        if experiment.workload.shipper != "rsyslog":
            return LOST
        is_repeat = backends.runs[-1].folder in [run.folder for run in backends.runs[:-1]]
        return HELD if is_repeat else unknown(LOST)

    backends.outcome = outcome
    answer = lab(*SWEEP, "5", "--fix", "rsyslog", "--stop-early")
    assert (answer.code, len(backends.runs)) == (0, 15)
    for text in (words(answer.text), read("table.md"), read("sweep.html"), read("junit.xml")):
        assert "There is no winner." in text
        assert "assumes the worst of 5 attempts" in text


def test_attempts_that_ended_before_the_fault_do_not_delay_a_winner(backends, lab):
    script(
        backends, lambda experiment: HELD if experiment.workload.shipper == "rsyslog" else LOST, {}
    )
    backends.misses = 2
    assert 'The winner is "rsyslog"' in lab(*SWEEP, "4", "--fix", "rsyslog").text
    assert len(csv_rows()) == 10


def test_a_failure_with_a_doubt_about_another_link_counts_and_is_not_repeated(backends, lab):
    script(backends, lambda _: HELD, {1: doubted(LOST, 7)})
    answer = lab(*SWEEP, "2")
    assert (answer.code, len(backends.runs)) == (0, 2)
    assert "held 1 of 2 as expected 1 of 1" in words(answer.text)
    assert [(row["verdict"], row["link_3"], row["link_7"]) for row in csv_rows()] == [
        ("deviated", "fired", "unknown"),
        ("held", "quiet", "unmeasured"),
    ]


def test_a_broken_limit_counts_although_its_attempt_is_repeated_for_the_links(backends, lab):
    script(backends, lambda _: with_limit(HELD, 0), {1: with_limit(unknown(HELD), 1)})
    assert "limit backlog: broken 1 of 2" in words(lab(*SWEEP, "1").text)
    assert "| 1 of 2 (1 to 99 %) |" in read("table.md")
    assert "1 of 2<small>" in read("sweep.html")
    assert [outcome for _, outcome in junit()] == ["failure", "passed"]


def held_with_doubted_limit(value):
    changes = {"as_expected": False, "expectation_unknown": True}
    return with_limit(HELD, value, is_doubted=True).model_copy(update=changes)


@pytest.mark.parametrize("value", [0, 1], ids=["kept", "broken"])
def test_a_run_that_held_is_repeated_while_its_limit_is_in_doubt(backends, lab, value):
    script(backends, lambda _: with_limit(HELD, 0), {1: held_with_doubted_limit(value)})

    answer = lab(*SWEEP, "1")

    assert answer.code == 0
    assert [outcome for _, outcome in junit()] == ["skipped", "passed"]
    assert "✗ round 1: held" in answer.text


def test_a_limit_that_stays_in_doubt_fails_the_sweep_until_a_later_attempt_keeps_it(backends, lab):
    def outcome(experiment):
        return held_with_doubted_limit(1) if experiment.workload.shipper == "rsyslog" else LOST

    script(backends, outcome, {})
    answer = lab(*SWEEP, "1", "--fix", "rsyslog")
    assert (answer.code, len(backends.runs)) == (3, 4)
    assert 'With "rsyslog", a limit was broken' in words(answer.text)

    script(backends, lambda _: with_limit(HELD, 0), {})
    resumed = lab(*SWEEP, "1", "--fix", "rsyslog")
    assert (resumed.code, len(backends.runs)) == (0, 5)
    assert "error" not in [outcome for _, outcome in junit()]


@pytest.mark.parametrize(
    ("fix", "rows"), [("no-eviction", ["cores 0.1 0.2", "logs 100 200"]), ("rsyslog", [])]
)
def test_the_screen_states_caps_and_backlog_only_where_the_arms_differ(backends, lab, fix, rows):
    def outcome(*_):
        backlog_s = 100 * backends.runs[-1].sizing
        return HELD.model_copy(
            update={
                "backlog": Backlog(
                    pause_s=45, asked_s=backlog_s, written_lines=1, written_s=backlog_s
                )
            }
        )

    backends.outcome = outcome
    lines = map(words, lab(*SWEEP, "1", "--fix", fix).text.splitlines())
    assert [
        " ".join(line.split()[-3:])
        for line in lines
        if line.startswith(("cap of an app node", "backlog, in"))
    ] == rows
    assert [row["backlog_s"] for row in csv_rows()] == ["100", "200" if rows else "100"]


@pytest.mark.parametrize("first", [unknown(LOST), doubted(LOST, 3)], ids=["unknown", "deviated"])
@pytest.mark.parametrize(
    ("options", "code"),
    [((), 3), (("--at-least", "60"), 3), (("--at-least", "20"), 0), (("--at-least", "200"), 1)],
)
def test_no_edge_is_named_above_a_loss_that_does_not_count(backends, lab, first, options, code):
    script(backends, edge_at_140_s, {1: first})
    answer = lab(*EDGE, *options)
    assert answer.code == code
    assert (
        "The edge is not known: with outage_s = 38.7 s, an attempt lost nodes but does not count."
        in words(answer.text)
    )
    assert "nodes survive" not in words(answer.text)
    assert edge_json()["edges"]["nodes_lost"] is None
    assert junit()[0][1] == {0: "passed", 1: "failure", 3: "error"}[code]
    assert junit()[1] == ("run 1 with outage_s=38.7", "skipped")


@pytest.mark.parametrize(
    "exceptions",
    [{1: unknown(HELD)}, {1: doubted(HELD.model_copy(update={"verdict": "deviated"}), 3)}],
)
def test_an_attempt_that_saw_no_harm_leaves_the_edge(backends, lab, exceptions):
    script(backends, edge_at_140_s, exceptions)
    answer = lab(*EDGE)
    assert (answer.code, junit()[0]) == (0, ("the edge is found", "passed"))
    assert 110 < edge_json()["edges"]["nodes_lost"]["value"] <= 140
    assert "not counted 38.7" in words(answer.text)


def test_a_doubted_loss_that_a_clear_run_confirms_leaves_the_edge(backends, lab):
    script(
        backends, lambda experiment: LOST if experiment.outage_s > 20 else HELD, {1: unknown(LOST)}
    )
    assert lab(*EDGE).code == 0
    assert 15 < edge_json()["edges"]["nodes_lost"]["value"] <= 20


def test_a_loss_with_a_doubt_about_another_link_counts(backends, lab):
    script(backends, edge_at_140_s, {1: doubted(LOST, 7)})
    assert lab(*EDGE, "--at-least", "60").code == 1
    assert junit()[1] == ("run 1 with outage_s=38.7", "failure")


def test_a_search_shows_an_aborted_attempt_at_once_and_after_it_continues(backends, lab):
    script(backends, edge_at_140_s, {})
    backends.fails_at = 1
    assert "outage_s=38.7, run 1: unfinished" in lab(*EDGE).text
    assert junit() == [("the edge is found", "error"), ("run 1 with outage_s=38.7", "skipped")]
    answer = lab(*EDGE)
    assert (answer.code, "outage_s=38.7, run 1, attempt 2: held" in answer.text) == (0, True)
    assert [attempt["value"] for attempt in edge_json()["attempts"]] == [
        run.experiment.outage_s for run in backends.runs
    ]
    assert len(junit()) - 1 == read("edge.html").count('<th scope="row">') == len(backends.runs)


@pytest.mark.parametrize("verdict", [HELD, LOST], ids=["no loss", "only losses"])
def test_junit_fails_a_search_without_an_edge_and_the_exit_code_stays(backends, lab, verdict):
    script(backends, lambda _: verdict, {})
    assert (lab(*EDGE).code, junit()[0]) == (0, ("the edge is found", "failure"))


@pytest.fixture
def search_with_limit(lab):
    Path("small-backlog.yaml").write_text(SMALL_BACKLOG)
    return lambda *options: lab(
        "edge", "small-backlog.yaml", "--world", "sim", "--out", "here", *options
    )


def test_a_simulated_search_respects_a_limit_that_does_not_decide_the_verdict(search_with_limit):
    answer = search_with_limit("--vary", "outage_s=5..60", "--at-least", "30")
    assert answer.code == 1
    assert 'the limit "backlog" breaks first' in words(answer.text)
    assert junit()[:2] == [
        ("nodes survive outage_s=30", "passed"),
        ("limits are kept with outage_s=30", "failure"),
    ]
    assert search_with_limit("--vary", "outage_s=5..60", "--at-least", "6").code == 0


@pytest.mark.parametrize(
    ("limit_s", "at_least", "code"),
    [(20, "15", 0), (20, "30", 1), (250, "100", 0), (250, "200", 1)],
)
def test_a_search_finds_both_edges_and_either_harm_fails_it(
    backends, search_with_limit, limit_s, at_least, code
):
    script(
        backends,
        lambda experiment: with_limit(
            edge_at_140_s(experiment), int(experiment.outage_s > limit_s)
        ),
        {},
    )
    assert search_with_limit("--at-least", at_least).code == code
    assert 110 < edge_json()["edges"]["nodes_lost"]["value"] <= 140
    assert (
        limit_s / 1.3
        <= edge_json()["limit_edge"]["kept"]
        <= limit_s
        < edge_json()["limit_edge"]["broken"]
    )
    assert "<b>backlog</b> breaks first" in read("edge.html")


def test_a_broken_limit_fails_a_search_whose_links_are_unknown(backends, search_with_limit):
    script(backends, lambda _: with_limit(unknown(HELD), 1), {})
    assert search_with_limit("--at-least", "100").code == 1


@pytest.mark.parametrize(("value", "code"), [(1, 3), (0, 0)], ids=["broken", "kept"])
def test_a_doubted_limit_is_on_neither_side_and_blocks_the_edge_if_it_was_broken(
    backends, search_with_limit, value, code
):
    verdicts = iter([with_limit(HELD, value, is_doubted=True)])
    script(backends, lambda _: next(verdicts, with_limit(HELD, 0)), {})
    assert search_with_limit("--at-least", "100").code == code
    assert edge_json()["runs"][0]["limit_broken"] is None
