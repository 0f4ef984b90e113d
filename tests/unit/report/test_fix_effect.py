"""The comparison of a fix says what it stopped and whom it spared, and a collapse suggests the next step."""

import shlex
from pathlib import Path

import pytest

from lab.backends.judging import JudgedRun
from lab.experiments.load import read_source
from lab.history.sizing import CpuCaps
from lab.report.fix_effect import FixEffect, conclusion_lines, describe_harm, link_effects, suggested_commands
from lab.report.run.page import render_report
from lab.studies.fix import FixTest
from tests.support.fix_runs import COLLAPSE, NODES_LOST, QUIET, with_failures
from tests.support.histories import with_link
from tests.support.recordings import recorded


def doubted(verdict, *numbers):
    links = [link.as_doubted("the machine was slow") if link.link in numbers else link for link in verdict.links]
    return verdict.model_copy(update={"links": links, "verdict": "unknown"})


def effects(fixed, unfixed):
    return {link.link: outcome for link, outcome in link_effects(fixed, [unfixed])}


def test_only_a_link_that_fired_without_the_fix_and_was_quiet_with_it_was_stopped():
    unfixed = doubted(with_link(with_link(COLLAPSE, 3, status="quiet"), 7, status="quiet"), 8)
    stopped = dict.fromkeys((4, 5, 9, 10), "stopped")
    assert effects(doubted(NODES_LOST, 6), unfixed) == {2: "not stopped", 3: "only with the fix", 6: "unknown", 8: "unknown", **stopped}


@pytest.mark.parametrize(
    ("fixed", "opening"),
    [
        (NODES_LOST, "Users were not harmed: 0 of 1,000 requests and 0 of 100 deploys failed."),
        (doubted(NODES_LOST, 2, 3), "Users were not harmed"),
        (doubted(QUIET, 8), "It is uncertain"),
        (with_failures(QUIET, 1, 0), "Users were harmed: 1 of 1,000"),
        (with_failures(QUIET, 0, 1), "Users were harmed"),
    ],
)
def test_harm_to_users_is_told_with_the_failures_of_both_runs(fixed, opening):
    sentences = describe_harm(fixed, [COLLAPSE])
    assert sentences.startswith(opening)
    assert sentences.endswith("Without the fix, 230 of 1,000 requests and 13 of 100 deploys failed.")


def test_a_run_without_recorded_requests_does_not_claim_to_have_spared_the_users():
    assert describe_harm(QUIET.model_copy(update={"requests": None}), [COLLAPSE]).startswith("It is not known")


def test_a_run_without_a_verdict_still_shows_its_links_and_its_cost():
    effect = FixEffect(name="no-eviction", drawbacks=[], unfixed=[COLLAPSE], caps=(CpuCaps(0.15, 0.5, 0.09), None))
    text = " ".join(" ".join(conclusion_lines(effect, [doubted(NODES_LOST, 2, 3)], simulated=False)).split())
    assert all(words in text for words in ("unknown: 2 (", "stopped: 4 (", "0.15, 0.5, 0.09 none", "lines lost"))


def test_the_stored_comparison_shows_the_caps_and_the_backlog_of_both_runs_on_the_page():
    fixed, unfixed = JudgedRun(Path(), recorded("quota-fix"), QUIET), JudgedRun(Path(), recorded("example"), COLLAPSE)
    effect = FixTest.load(read_source("cascade"), [], ["broker-quota"]).effect_on_kind(fixed, unfixed)
    page = render_report(fixed.history, QUIET, fix=FixEffect.model_validate_json(effect.model_dump_json()))
    caps = [f"<td>{run.history.sizing.caps.app_cap_cores:.3g}, " for run in (fixed, unfixed)]
    assert page.index(caps[0]) < page.index(caps[1])
    assert (page.count("<b>stopped</b>"), "largest backlog of logs" in page, "Users were not harmed" in page) == (9, True, True)


def test_only_a_collapse_of_the_unfixed_cascade_suggests_fixes():
    expecting_to_hold = COLLAPSE.model_copy(update={"expected": COLLAPSE.expected.model_copy(update={"verdict": "held"})})
    others = (NODES_LOST, expecting_to_hold, COLLAPSE.model_copy(update={"experiment": "domino"}))
    assert [suggested_commands(verdict) for verdict in others] == [[], [], []]
    page = render_report(recorded("example"), COLLAPSE)
    assert [shlex.split(command)[4] for command, _ in suggested_commands(COLLAPSE)] == ["kubelet-weight", "broker-quota"]
    for command, _ in suggested_commands(COLLAPSE):
        assert command in page
        assert FixTest.load(read_source("cascade"), ["stop_early=true"], [shlex.split(command)[4]]).fixed.stop_early
    assert "your-platform.md" in page
