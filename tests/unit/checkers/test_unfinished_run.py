"""Tests that a run which ends before its time fails no expectation that it had no time to meet."""

from itertools import takewhile

import pytest

from lab.backends.judging import exit_code_of
from lab.checkers.judge import judge
from lab.history.history import Event, History
from tests.support.disturbances import lose_node
from tests.support.histories import END, OUTAGE, baseline, platform
from tests.support.recordings import recorded, recorded_requests

LOST_NODES_AT_S = 235


def interrupted(history, at_s, requests=None):
    """Return the verdict of this run if Ctrl-C had ended it at this time."""
    events = list(takewhile(lambda event: event.at_s <= at_s, history.events))
    end = Event(events[-1].seq + 1, at_s, "end", None, {"status": "interrupted"})
    return judge(History([*events, end]), requests)


def interrupted_cascade(at_s):
    """Use the run's own requests. With others, the doubt `short-load` would explain the links."""
    return interrupted(recorded("queries"), at_s, recorded_requests("queries"))


@pytest.mark.slow
@pytest.mark.parametrize("at_s", [106, 170, LOST_NODES_AT_S, 300])
def test_an_interrupted_cascade_is_inconclusive(at_s):
    verdict = interrupted_cascade(at_s)

    assert exit_code_of(verdict) == 3
    assert not any("raise recovery_s" in reason for reason in verdict.reasons)


@pytest.mark.slow
def test_the_links_that_fired_before_the_interrupt_still_count():
    verdict = interrupted_cascade(LOST_NODES_AT_S)

    assert verdict.verdict == "deviated"
    assert verdict.link(3).status == "fired"
    assert {doubt.name: doubt.links for doubt in verdict.doubts if doubt.links} == {
        "unfinished-run": [5, 6, 7, 8, 9],
    }


def test_only_a_limit_whose_period_had_ended_stays_kept():
    periods = [{"to_s": 10}, {"during": "outage"}, {"to_s": 100}, {"during": "flood"}, {}]
    limits = [
        {"name": f"limit-{place}", "series": "nodes_not_ready", "max": 0, **period}
        for place, period in enumerate(periods)
    ]

    verdict = interrupted(baseline().asking(limits=limits).history(), OUTAGE + 80)

    assert [limit.status for limit in verdict.limits] == ["kept"] * 2 + ["unknown"] * 3


def test_an_abort_after_the_recovery_phase_explains_no_quiet_link():
    story = baseline().drop_kind("end").add(END + 5, "end", status="aborted")

    assert story.link(3).status == "quiet"


@pytest.mark.parametrize("is_killed", [True, False])
def test_an_expected_link_without_samples_is_unknown_and_not_missed(is_killed):
    story = lose_node(platform(), 100, 130).drop("agent_read_ms")
    story.asking(expected={"verdict": "deviated", "links": [3, 6]})
    verdict = (story.drop_kind("end") if is_killed else story).verdict()
    assert (verdict.link(6).status, exit_code_of(verdict)) == ("unknown", 3)
