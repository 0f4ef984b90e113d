"""Tests the verdict on the recovery, its report and the comparison of runbooks, on made-up histories."""

import csv
import inspect
import re

import pytest

from lab.backends.judging import exit_code_of, judge_and_report
from lab.cli.sweep_commands import sweep
from lab.core.errors import Refused
from lab.core.formatting import NBSP
from lab.experiments.load import load_experiment
from lab.experiments.runbook_files import load_runbook
from lab.history.history import History
from lab.report.run.page import render_report
from lab.report.run.sentence import summarize_run
from lab.runner.link_judge import judge_so_far
from tests.support import histories
from tests.support.histories import END
from tests.support.screens import result_text

BACK_S = 184.0
"""In `contained`, the last terminating pod is gone at this time, which is after every link has recovered."""


def compare_runbooks(runbooks, out, repeat=1):
    inspect.unwrap(sweep)("rehearsal", out, runbooks=runbooks, repeat=repeat, target=None)


def acted(story, action, started_s, ended_s=None, *, step=0, **trigger):
    fields = {"action": action, "number": 1}
    story.asking(
        **({"hold": True} if step is None else {"runbook": [{"action": action, **trigger}]})
    )
    story.add(
        started_s,
        "action",
        change="started",
        step=step,
        settings={"for_s": None, "steps": 2},
        **fields,
    )
    story.add(started_s + 1, "action", change="witnessed", evidence="<b>seen</b>", **fields)
    if ended_s is not None:
        story.add(ended_s - 10, "action", change="released", **fields)
    return story.add(END + 1 if ended_s is None else ended_s, "action", change="ended", **fields)


def brief_collapse():
    """Return `contained` with 30 of its 50 pods evicted, instead of 10."""
    story = histories.contained()
    for pod in range(10, 30):
        story.add(
            126.0,
            "pod",
            pod=f"app-{pod}",
            node=histories.APP_NODES[0],
            change="evicting",
            reason="DeletionByTaintManager",
        )
    return story


def test_a_run_without_actions_has_no_recovery_in_its_verdict():
    assert '"recovery": {\n    "status"' not in histories.contained().verdict().to_json()


def test_recovery_counts_from_the_first_action_for_the_platform_and_each_link():
    recovery = acted(histories.contained(), "add-app-cpu", 130).verdict().recovery
    assert (recovery.status, recovery.after_s) == ("recovered", BACK_S - 130)
    assert {link.link: link.after_s for link in recovery.links}[3] == 12
    assert (
        recovery.requests
        == sum(request.by_user and 130 <= request.at_s < BACK_S for request in histories.requests())
        > 0
    )


@pytest.mark.parametrize(
    ("ended_s", "status", "after_s"),
    [(220, "recovered", 90), (END - 10, "unknown", None), (None, "not recovered", None)],
)
def test_recovery_needs_the_full_load_for_the_stable_time(ended_s, status, after_s):
    history, verdict = acted(histories.contained(), "shed-queries", 130, ended_s).judged()
    assert (verdict.recovery.status, verdict.recovery.after_s) == (status, after_s)
    assert ("the system recovered" in summarize_run(history, verdict)) == (status == "recovered")


@pytest.mark.parametrize(
    ("until_s", "lasted", "ending"),
    [
        (200, False, "recovered 105\u00a0s after Kafka's return."),
        (END - 10, None, "may have recovered."),
        (END + 1, None, "had not recovered by the end: pods were terminating."),
    ],
)
def test_a_run_without_actions_needs_the_same_evidence_for_a_recovery(until_s, lasted, ending):
    history, verdict = (
        histories.contained().during("pods_terminating", "lab", (124, until_s), 10, 0).judged()
    )
    assert (verdict.link(10).status, verdict.metastable.verdict) == ("quiet", lasted)
    assert summarize_run(history, verdict).endswith(f"the system {ending}")


def test_links_that_did_not_recover_share_one_phrase():
    reason = acted(histories.cascade(), "add-app-cpu", 130).verdict().recovery.reason
    assert reason.count("link ") > 1
    assert reason.count("steady range") == 1


def test_a_failure_without_a_fault_is_no_recovery():
    history, verdict = (
        histories.baseline().add(100, "node", node=histories.APP_NODES[0], ready="Unknown").judged()
    )
    assert (verdict.link(10).status, verdict.metastable.verdict) == ("unknown", None)
    assert (
        "the system had not recovered by the end: the nodes had not returned to normal."
        in summarize_run(history, verdict)
    )


@pytest.mark.slow
def test_a_run_that_was_stopped_early_says_nothing_about_a_recovery():
    stopped = histories.cascade().add(
        END - 1, "recovery", state="stopped early, because the expected links have fired"
    )
    assert ">did not recover<" in render_report(*histories.cascade().judged())
    assert ">did not recover<" not in render_report(*stopped.judged())
    assert "recover" not in summarize_run(*stopped.judged())


def test_the_runner_learns_the_time_at_which_the_verdict_decides_link_10():
    history, verdict = histories.cascade().judged()
    decided_at_s = judge_so_far(history, [], judge_recovery=False).metastable_decidable_at_s
    assert decided_at_s == verdict.metastable.judged_at_s
    for end_s, fired in ((decided_at_s - 2, []), (decided_at_s + 2, [(10, decided_at_s)])):
        so_far = judge_so_far(
            History([event for event in history.events if event.at_s <= end_s]),
            [10],
            judge_recovery=False,
        )
        assert (so_far.fired, so_far.metastable_decidable_at_s) == (fired, decided_at_s)


def test_the_runner_does_not_wait_for_link_10_where_waiting_cannot_decide_it():
    calm, cascade = histories.baseline().judged()[0], histories.cascade().judged()[0]
    unprobed = History(
        [event for event in cascade.events if event.get("series") != "kafka_answer_ms"]
    )
    for history in (calm, unprobed):
        assert (
            judge_so_far(history, [], judge_recovery=False).metastable_decidable_at_s
            == history.phase_span_s("steady")[1]
        )


def test_a_relapse_moves_the_recovery():
    story = acted(histories.contained(), "add-app-cpu", 130).during(
        "nodes_not_ready", "cluster", (230, 240), 1, 0
    )
    assert story.verdict().recovery.after_s == 110


def test_a_trigger_that_never_fired_makes_the_verdict_unknown():
    verdict = (
        histories.baseline()
        .asking(runbook=[{"action": "add-app-cpu", "after_link": 4}, {"action": "scale-app"}])
        .verdict()
    )
    assert verdict.verdict == "unknown"
    assert "its trigger, link 4, never fired" in verdict.reasons[0]
    assert verdict.recovery.actions[1].reason == "it follows add-app-cpu, which never started"


def test_the_runner_sees_links_and_the_recovery_only_once_they_have_happened():
    events = histories.contained().history().events

    def judged(until_s):
        found = judge_so_far(
            History([event for event in events if event.at_s <= until_s]), [4], judge_recovery=True
        )
        return found.fired, found.recovered_at_s

    assert [judged(at_s) for at_s in (120, 200, 230)] == [
        ([], None),
        ([(4, 124)], None),
        ([(4, 124)], BACK_S),
    ]


def test_a_run_that_ended_early_never_says_that_it_did_not_recover():
    story = histories.contained().during("pods_running", "lab", (END - 2, END), 0, histories.PODS)
    assert story.link(4).recovered_at_s is None
    judged_seq = max(event.seq for event in story.history().events if event.at_s < END - 3)
    history, verdict = story.add(
        END - 1, "recovery", state="ended early", judged_seq=judged_seq
    ).judged()
    assert (verdict.recovery.status, verdict.recovery.ended_early) == ("recovered", True)
    assert "the system recovered" in summarize_run(history, verdict)


@pytest.mark.slow
def test_actions_by_hand_become_a_runbook_that_can_be_loaded(tmp_path):
    run = judge_and_report(
        histories.store(
            acted(histories.contained(), "shed-queries", 130, 220, step=None).history(),
            tmp_path / "run",
        )
    )
    (step,) = load_runbook(str(run.folder / "runbook.yaml"))
    assert (step.action, step.after_link, step.wait_s, step.for_s, step.steps) == (
        "shed-queries",
        4,
        6,
        80,
        2,
    )
    page = (run.folder / "report.html").read_text()
    assert "after_link: 4" in page
    assert "<b>seen" not in page
    assert "  link 3 recovered after 12 s" in run.summary().splitlines()


@pytest.mark.slow
def test_stored_runs_are_compared_with_their_control(tmp_path):
    stories = {
        "cpu": acted(brief_collapse(), "add-app-cpu", 130),
        "none": acted(histories.cascade(), "do-nothing", 130, 140),
    }
    compare_runbooks(
        [str(histories.store(story.history(), tmp_path / name)) for name, story in stories.items()],
        tmp_path / "out",
    )
    table = (tmp_path / "out" / "table.md").read_text()
    assert "| none (stored), round 1 | not within 160 s |" in table
    assert re.search(r"\| cpu \(stored\), round 1 \| 54 s \|.* \+0 \|", table)
    page = (tmp_path / "out" / "sweep.html").read_text()
    assert "Recovered with cpu (stored): 1 of 1 collapse; none (stored): 0 of 1" in page
    assert f'href="{(tmp_path / "cpu/report.html").as_uri()}"' in page


@pytest.mark.slow
def test_the_command_runs_each_runbook_and_the_control_once_and_can_be_continued(
    tmp_path, monkeypatch
):
    ran = []

    def run(_runner, planned, experiment, *_):
        ran.append(action := experiment.runbook[0].action)
        story = acted(
            histories.cascade() if action == "do-nothing" else brief_collapse(), action, 130, 140
        )
        return judge_and_report(
            histories.store(story.history(), tmp_path / planned.folder_name)
        ).verdict

    for name, fake in (
        ("run", run),
        ("prepare", lambda *_: None),
        ("_verify_inputs", lambda _: None),
    ):
        monkeypatch.setattr(f"lab.studies.containers.ContainerRunner.{name}", fake)
    for _ in range(2):
        compare_runbooks(["shed-queries"], tmp_path)
    assert sorted(ran) == ["do-nothing", "shed-queries"]
    assert "| shed-queries, round 1 | 54 s |" in (tmp_path / "table.md").read_text()
    assert f"| recovered after | not seen | 54{NBSP}s |" in (tmp_path / "table.md").read_text()
    with (tmp_path / "runs.csv").open() as rows:
        assert [row["recovered_after_s"] for row in csv.DictReader(rows)] == ["inf", "54"]
    assert 'href="01-do-nothing/report.html"' in (tmp_path / "sweep.html").read_text()


@pytest.mark.slow
@pytest.mark.parametrize(("collapses", "is_decided"), [(2, False), (3, True)])
def test_a_run_that_never_collapsed_is_no_recovery(tmp_path, monkeypatch, collapses, is_decided):
    def run(_runner, planned, experiment, *_):
        action = experiment.runbook[0].action
        story = histories.cascade() if action == "do-nothing" else next(with_action)
        return judge_and_report(
            histories.store(
                acted(story, action, 130, 140).history(), tmp_path / planned.folder_name
            )
        ).verdict

    with_action = iter([histories.contained(), *(brief_collapse() for _ in range(collapses))])
    for name, fake in (
        ("run", run),
        ("prepare", lambda *_: None),
        ("_verify_inputs", lambda _: None),
    ):
        monkeypatch.setattr(f"lab.studies.containers.ContainerRunner.{name}", fake)
    compare_runbooks(["shed-queries"], tmp_path, repeat=collapses + 1)
    for name in ("table.md", "sweep.html"):
        text = (tmp_path / name).read_text()
        assert f"{collapses} of {collapses} collapses" in text, name
        assert f"0 of {collapses + 1} collapses" in text, name
        assert ("Not decided: a comparison needs 3 collapses" not in text) == is_decided, name
    assert "| shed-queries, round 1 | no collapse |" in (tmp_path / "table.md").read_text()
    with (tmp_path / "runs.csv").open() as rows:
        assert [row["recovered_after_s"] for row in csv.DictReader(rows)][collapses + 1 :] == [
            "",
            *["54"] * collapses,
        ]


def steady_only_at_the_end():
    return histories.contained().during("pods_terminating", "lab", (124, END - 10), 1, 0)


@pytest.mark.parametrize(
    ("story", "expected", "exit_code", "words"),
    [
        (histories.cascade, None, 0, "collapsed, as expected"),
        (histories.cascade, "recovered", 1, "was expected to recover, and did not: at the end"),
        (histories.cascade, "not recovered", 0, "collapsed, as expected"),
        (histories.contained, "recovered", 0, "as expected"),
        (histories.contained, "not recovered", 1, "recovered, but was expected not to"),
        (steady_only_at_the_end, "recovered", 3, "unknown whether the platform recovered"),
    ],
)
def test_the_expected_recovery_decides_the_exit_code(story, expected, exit_code, words):
    expectation = {"verdict": "deviated", "links": [3], "recovery": expected}
    history, verdict = acted(story(), "add-app-cpu", 130).asking(expected=expectation).judged()
    assert exit_code_of(verdict) == exit_code
    assert words in " ".join(result_text(history, verdict).split())


def test_a_recovery_can_be_expected_without_a_runbook():
    expectation = {"verdict": "deviated", "recovery": "recovered"}
    assert exit_code_of(histories.cascade().asking(expected=expectation).verdict()) == 1
    assert exit_code_of(histories.contained().asking(expected=expectation).verdict()) == 0


def test_the_incident_expects_the_cascade_and_its_cure():
    expected = load_experiment("incident").expected
    assert (expected.recovery, expected.links) == (
        "recovered",
        load_experiment("cascade").expected.links,
    )


def test_a_run_that_stops_early_cannot_expect_a_recovery():
    with pytest.raises(Refused, match=r"stop_early cannot be used with expected\.recovery"):
        load_experiment("cascade", ["stop_early=true", "expected.recovery=recovered"])
