"""The comparison of a fix says what it stopped and whom it spared, and a collapse suggests the next step."""

import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from lab.backends.judging import JudgedRun
from lab.checkers.judge import judge
from lab.checkers.verdict import DoubtResult, Verdict
from lab.experiments.load import read_source
from lab.history.sizing import CpuCaps
from lab.report.common_time import CommonTime
from lab.report.fix_effect import (
    FixEffect,
    describe_harm,
    judge_with_fix,
    link_effects,
    suggested_commands,
)
from lab.report.run.page import render_report
from lab.report.sweep.conclusion import Conclusion
from lab.studies.fix import FixTest
from tests.support.attempts import one_per_round
from tests.support.fix_runs import COLLAPSE, NODES_LOST, QUIET, with_failures, with_users_p99
from tests.support.histories import with_link
from tests.support.recordings import recorded, recorded_requests, renumbered
from tests.support.screens import result_text


def doubted(verdict, *numbers):
    links = [
        link.as_doubted("the machine was slow") if link.link in numbers else link
        for link in verdict.links
    ]
    return verdict.model_copy(update={"links": links, "verdict": "unknown"})


def effects(fixed, unfixed):
    return {link.link: outcome for link, outcome in link_effects(fixed, [unfixed])}


def test_only_a_link_that_fired_without_the_fix_and_was_quiet_with_it_was_stopped():
    unfixed = doubted(with_link(with_link(COLLAPSE, 3, status="quiet"), 7, status="quiet"), 8)
    stopped = dict.fromkeys((4, 5, 9, 10), "stopped")
    assert effects(doubted(NODES_LOST, 6), unfixed) == {
        2: "not stopped",
        3: "only with the fix",
        6: "unknown",
        8: "unknown",
        **stopped,
    }


@pytest.mark.parametrize(
    ("fixed", "opening"),
    [
        (NODES_LOST, "No request or deploy failed (1,000 requests, 100 deploys);"),
        (with_link(QUIET, 9, status="unmeasured"), "None of 1,000 requests failed;"),
        (doubted(NODES_LOST, 2, 3), "No request or deploy failed"),
        (doubted(QUIET, 8), "It is uncertain"),
        (doubted(QUIET, 9), "It is uncertain"),
        (with_failures(QUIET, 1, 0), "Users were harmed: 1 of 1,000"),
        (with_failures(QUIET, 0, 1), "Users were harmed"),
    ],
)
def test_harm_to_users_is_told_with_the_failures_of_both_runs(fixed, opening):
    sentences = describe_harm(fixed, [COLLAPSE])
    assert sentences.startswith(opening)
    assert "Without the fix, 230 of 1,000 requests and 13 of 100 deploys failed" in sentences


def conclusion(fixed, unfixed=COLLAPSE, *, verbose=False, **fields):
    effect = FixEffect(name="it", drawbacks=[], unfixed=[unfixed], **fields)
    text = result_text(recorded("queries"), fixed, effect, room=60, verbose=verbose)
    return " ".join(text.split())


def test_a_stopped_link_has_the_title_of_the_run_in_which_it_fired():
    poisoned = with_link(COLLAPSE, 5, title="Gossip poisoned")
    assert QUIET.link(5).title == "Gossip churns"
    assert "link 5 Gossip poisoned stopped" in conclusion(QUIET, poisoned)


def test_slow_requests_are_reported_although_none_failed():
    text = conclusion(with_users_p99(NODES_LOST, steady_ms=5, later_ms=1800))
    assert "the users' p99 was 1.8 s, against 5 ms at rest." in text
    assert "and the p99 was >10 s." in text
    assert "not harmed" not in text


def cascade_until(end_s):
    """Return the verdict of the recorded cascade, as if its recovery phase had ended earlier."""
    history = recorded("queries")
    _, real_end_s = history.phase_span_s("recovery")
    before = [event for event in history.events if event.at_s < end_s]
    after = [event for event in history.events if event.at_s >= real_end_s]
    moved = [replace(event, at_s=event.at_s - real_end_s + end_s) for event in after]
    return judge(renumbered(before + moved), recorded_requests("queries"))


def test_a_run_that_ends_before_the_lost_nodes_return_has_stopped_no_later_link():
    fixed = cascade_until(285)
    assert [fixed.link(link).status for link in range(5, 10)] == ["quiet"] * 5
    assert [effects(fixed, COLLAPSE)[link] for link in range(5, 11)] == ["unknown"] * 6

    text = conclusion(fixed)
    assert "It is uncertain whether the fix spares the users" in text
    assert "raise recovery_s" in text
    assert "raise recovery_s" not in conclusion(NODES_LOST)


def test_a_longer_run_is_not_advised_once_all_later_links_have_fired():
    still_lost = with_link(COLLAPSE, 3, recovered_at_s=None)
    assert "raise recovery_s" not in conclusion(still_lost)
    assert "raise recovery_s" in conclusion(with_link(still_lost, 7, status="quiet"))


def test_a_fix_that_holds_while_a_node_is_still_lost_has_not_prevented_the_collapse():
    fixed = with_link(NODES_LOST, 3, recovered_at_s=None).model_copy(update={"verdict": "held"})
    assert "prevented" not in conclusion(fixed)
    assert effects(doubted(fixed, 3), COLLAPSE)[7] == "unknown"
    assert effects(fixed, COLLAPSE)[4] == "stopped"


def test_a_doubt_about_the_run_without_the_fix_is_printed():
    doubt = DoubtResult(name="slower-machine", reason="the machine was slow")
    unfixed = doubted(COLLAPSE, 6).model_copy(update={"doubts": [doubt]})
    assert "without the fix is in doubt: the machine was slow." in conclusion(QUIET, unfixed)
    assert "in doubt" not in conclusion(QUIET)


def test_the_costs_begin_with_the_users_and_say_that_the_runs_differ_in_length():
    common_time = CommonTime.of(recorded("quota-fix"), recorded("queries"))
    text = conclusion(QUIET, common_time=common_time, caps=(None, None), verbose=True)
    rows = ["users' requests", "deploys until", "lines lost", "caps in cores", "differ in length"]
    assert sorted(rows, key=text.index) == rows
    assert "differ in length" not in conclusion(QUIET, verbose=True)


def test_a_run_without_recorded_requests_does_not_claim_to_have_spared_the_users():
    assert describe_harm(QUIET.model_copy(update={"requests": None}), [COLLAPSE]).startswith(
        "It is not known"
    )


def test_a_run_without_a_verdict_still_shows_its_links_and_its_cost():
    fixed, caps = doubted(NODES_LOST, 2, 3), (CpuCaps(0.15, 0.5, 0.09), None)
    text = conclusion(fixed, caps=caps)
    assert all(words in text for words in ("starve unknown", "evicted stopped", "lines lost"))
    assert "0.15, 0.5, 0.09 none" in conclusion(fixed, caps=caps, verbose=True)


def test_a_fix_says_its_result_once_and_its_sizing_only_on_request():
    text = conclusion(QUIET, caps=(None, None), changes=("a quota",))
    assert text.startswith("it prevented the collapse")
    assert "What the fix changes: a quota." in text
    assert "Vault down stopped without the fix, Vault was down for 53 s" in text
    assert text.count("Nodes NotReady") == 1
    for words in ("The platform held", "caps in cores", "growth of the backlog", "planned for"):
        assert words not in text


def with_growing_backlog(verdict):
    evidence = verdict.link(1).evidence | {"backlog_growth_bytes_per_s": 37000}
    expected = verdict.expected.model_copy(update={"backlog_may_grow": False})
    return with_link(verdict, 1, evidence=evidence).model_copy(update={"expected": expected})


def test_faster_shippers_are_advised_only_if_the_platform_held():
    held = conclusion(with_growing_backlog(QUIET))
    assert "the backlog of logs kept growing. Let the shippers send faster" in held

    collapsed = conclusion(with_growing_backlog(COLLAPSE))
    assert "the backlog of logs kept growing." in collapsed
    assert "send faster" not in collapsed


def with_lines(verdict, lost, backlog=0):
    counts = {"written": 1000, "lost": lost, "backlog": backlog, "delivered": 1000 - lost - backlog}
    return verdict.model_copy(update={"logs": verdict.logs.model_copy(update=counts)})


@pytest.mark.parametrize(("lost", "code"), [(210, 1), (5, 0)])
def test_a_fix_that_loses_clearly_more_lines_than_its_control_fails(tmp_path, lost, code):
    effect = FixEffect(name="it", drawbacks=[], unfixed=[COLLAPSE])
    fixed = with_lines(QUIET, lost)
    run = JudgedRun(tmp_path, recorded("queries"), fixed).add_fix_effect(effect)

    stored = Verdict.from_json((tmp_path / "verdict.json").read_text())
    assert (run.exit_code, stored.as_expected) == (code, not code)
    text = conclusion(judge_with_fix(effect, fixed))
    assert f"{lost} log lines" in text.partition(". ")[0]
    assert text.count("the run with the fix lost 21 % of the log lines") == code


def test_lost_lines_are_not_final_while_others_are_still_waiting():
    assert "lines lost 0 % so far" in conclusion(with_lines(QUIET, 0, backlog=200))
    assert "so far" not in conclusion(with_lines(QUIET, 0))


def test_the_stored_comparison_shows_the_caps_and_the_backlog_of_both_runs_on_the_page():
    fixed, unfixed = (
        JudgedRun(Path(), recorded("quota-fix"), QUIET),
        JudgedRun(Path(), recorded("queries"), COLLAPSE),
    )
    effect = FixTest.load(read_source("cascade"), [], ["broker-quota"]).effect_on_kind(
        fixed, unfixed
    )
    page = render_report(
        fixed.history, QUIET, fix=FixEffect.model_validate_json(effect.model_dump_json())
    )
    caps = [f"<td>{run.history.sizing.caps.app_cap_cores:.3g}, " for run in (fixed, unfixed)]
    assert page.index(caps[0]) < page.index(caps[1])
    assert (
        page.count("<td>stopped</td>"),
        "largest backlog of logs" in page,
        "No request or deploy failed" in page,
    ) == (9, True, True)


def test_only_a_collapse_of_the_unfixed_cascade_suggests_fixes():
    expecting_to_hold = COLLAPSE.model_copy(
        update={"expected": COLLAPSE.expected.model_copy(update={"verdict": "held"})}
    )
    others = (NODES_LOST, expecting_to_hold, COLLAPSE.model_copy(update={"experiment": "domino"}))
    assert [suggested_commands(verdict) for verdict in others] == [[], [], []]
    page = render_report(recorded("queries"), COLLAPSE)
    assert [shlex.split(command)[4] for command, _ in suggested_commands(COLLAPSE)] == [
        "kubelet-weight",
        "broker-quota",
    ]
    for command, _ in suggested_commands(COLLAPSE):
        assert command in page
        assert FixTest.load(
            read_source("cascade"), ["stop_early=true"], [shlex.split(command)[4]]
        ).fixed.stop_early
    assert "your-platform.md" in page


@pytest.mark.parametrize(("lost", "is_named"), [(210, True), (5, False)])
def test_a_sweep_names_a_variant_that_held_but_lost_clearly_more_lines(lost, is_named):
    runs = {("drops",): [with_lines(QUIET, lost)], ("keeps",): [with_lines(QUIET, 0)]}
    text = " ".join(Conclusion.from_attempts(one_per_round(runs)).describe().split())
    assert (
        '"drops" lost up to 21 % of the log lines, against 0 % with "keeps".' in text
    ) == is_named
