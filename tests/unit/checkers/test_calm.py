"""A run with a fix may stop early only if nothing shows that a collapse is still to come."""

from dataclasses import replace

import pytest

from lab.checkers.judge import judge
from lab.history.history import Event, History
from lab.runner.link_judge import judge_so_far
from tests.support import histories
from tests.support.histories import APP_NODES, END, OUTAGE, between, constant
from tests.support.recordings import recorded, renumbered


def is_calm(history, at_s=END - 1):
    so_far = History([event for event in history.events if event.at_s <= at_s])
    return judge_so_far(so_far, (), judge_recovery=False, judge_calm=True).is_calm


def draining(at_s):
    return 400.0 if at_s < OUTAGE else 9e6 - 20_000 * at_s


def with_backlogs(*shapes):
    story = histories.baseline()
    for node, shape in zip(APP_NODES, [*shapes, *[draining] * 5], strict=False):
        story.series("log_backlog_bytes", node, shape)
    return story


def test_a_steady_platform_is_calm_with_a_backlog_that_is_draining_or_gone():
    assert is_calm(histories.baseline().history())
    assert is_calm(with_backlogs().history())
    assert is_calm(with_backlogs(constant(400)).history())


@pytest.mark.parametrize(
    "shapes",
    [
        pytest.param(
            [lambda at_s: 400.0 if at_s < OUTAGE else 2000 * at_s],
            id="one shipper has yet to retry",
        ),
        pytest.param([lambda at_s: draining(min(at_s, 225))] * 5, id="all shippers have stalled"),
        pytest.param(
            [between(OUTAGE, END, lambda at_s: 2000 * at_s, constant(400))] * 5,
            id="all shippers fall behind",
        ),
    ],
)
def test_a_flood_that_is_still_to_come_is_not_calm(shapes):
    assert not is_calm(with_backlogs(*shapes).history())


@pytest.mark.parametrize(
    ("until_s", "expected"), [(END, False), (END - 50, False), (END - 70, True)]
)
def test_a_starved_node_that_is_still_ready_must_have_been_normal_for_a_minute(until_s, expected):
    story = with_backlogs().series(
        "lease_gap_s", APP_NODES[0], between(150, until_s, lambda at_s: at_s - 150, constant(1))
    )
    assert (story.link(2).status, story.link(3).status) == ("fired", "quiet")
    assert is_calm(story.history()) == expected


def test_a_link_that_cannot_be_judged_is_not_calm():
    assert not is_calm(with_backlogs().drop_kind("node").history())


@pytest.mark.slow
@pytest.mark.parametrize("run", ["queries", "shared-service"])
def test_a_recorded_collapse_is_never_calm_before_its_last_link(run):
    history = recorded(run)
    last_s = max(link.fired_at_s or 0 for link in judge(history, None).links)
    moments_s = range(round(history.phase_span_s("recovery")[0]), round(last_s) + 60, 10)
    assert moments_s
    assert not any(is_calm(history, at_s) for at_s in moments_s)


def stopped_at(history, at_s):
    """Return the history of the same run, had it stopped at this time."""
    end_s = history.phase_span_s("recovery")[1]
    stop = Event(
        0,
        at_s,
        "recovery",
        None,
        {"state": "stopped early, because the platform is calm", "reason_code": "stopped_early"},
    )
    closing = [
        replace(event, at_s=event.at_s - end_s + at_s)
        for event in history.events
        if event.at_s >= end_s and event.kind != "sample"
    ]
    return renumbered([*(event for event in history.events if event.at_s < at_s), stop, *closing])


@pytest.mark.parametrize("recovery_s", [90, 180])
def test_the_quota_gets_the_same_answer_if_its_run_stops_early(recovery_s):
    history = recorded("quota-fix")
    at_s = history.phase_span_s("recovery")[0] + recovery_s
    assert is_calm(history, at_s)
    whole, early = judge(history, None), judge(stopped_at(history, at_s), None)
    assert (
        (early.verdict, early.as_expected, early.doubts)
        == (whole.verdict, whole.as_expected, whole.doubts)
        == ("held", True, [])
    )
    assert [link.status for link in early.links] == [link.status for link in whole.links]
    assert early.quota.catch_up_estimate_s == pytest.approx(
        whole.quota.catch_up_estimate_s, rel=0.15
    )
