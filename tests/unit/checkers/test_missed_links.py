"""Tests that an expected link that stayed quiet gets a reason and a setting to change."""

import pytest

from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.missed_links import explain_missed_links
from lab.checkers.run_times import RunTimes
from lab.experiments.load import load_experiment
from tests.support.disturbances import lose_node, with_settings
from tests.support.histories import FLOOD, cascade, contained, platform, with_link


def reasons(story, expected, flood_s, quiet=(), answer="deviated", **experiment):
    """Return the reasons if these links were quiet, and the backlog was shipped after this time."""
    history, verdict = story.asking(
        expected={"verdict": "deviated", "links": expected}, **experiment
    ).judged()
    times = RunTimes.from_history(history)
    verdict = with_link(verdict, 1, recovered_at_s=times.release_s + flood_s)
    for link in quiet:
        verdict = with_link(verdict, link, status="quiet", reason="all was well")
    return explain_missed_links(
        MeasuredRun(
            history=history,
            times=times,
            requests=None,
            links=verdict.links,
            hypothesis=[],
            limits=[],
            recovery=None,
            answer=answer,
        )
    )


@pytest.mark.parametrize(
    ("backlog_s", "planned_s", "flood_s", "wanted_s"),
    [(240, 40, 36, 740), (600, 110, 30, 2200), (240, None, 36, 600)],
)
def test_a_short_flood_is_named_once_with_settings_that_are_valid(
    backlog_s, planned_s, flood_s, wanted_s
):
    story = with_settings(contained(), sizing={"planned_flood_s": planned_s})
    first, second = reasons(
        story, [7, 8], flood_s, (7, 8), outage_s=60, workload={"backlog_s": backlog_s}
    )
    assert f"link 7 was expected to fire and did not: the flood lasted only {flood_s} s" in first
    assert second.endswith("see link 7")
    settings = [word.rstrip(",") for word in first.split() if "=" in word]
    assert load_experiment("cascade", settings).workload.backlog_s == wanted_s


def test_a_flood_that_was_long_enough_is_not_blamed():
    [reason] = reasons(contained(), [7], 85, (7,))
    assert reason.endswith(
        "all was well; raise workload.watches, or lower shape.consul_cap_multiple"
    )


def test_a_short_synthetic_burst_names_its_rate():
    assert reasons(contained(), [7], 20, (7,), workload={"flood_lines_per_s": 700})[0].endswith(
        "raise workload.flood_lines_per_s"
    )


def test_a_later_link_refers_to_the_first_quiet_one():
    first, second = reasons(contained(), [4, 7], 90, (4, 7))
    assert (
        "kubernetes.evict_pods" in first,
        second.endswith("link 4 before it stayed quiet too"),
    ) == (True, True)


def test_nodes_that_never_returned_need_a_longer_run():
    assert "returned; raise recovery_s" in reasons(cascade(), [7], 90, (7,))[0]


def test_nodes_that_were_lost_late_do_not_need_more_load_on_consul():
    story = lose_node(contained().drop_kind("node", ready="Unknown"), FLOOD + 79, FLOOD + 100)
    [reason] = reasons(story, [7], 90, (7,))
    assert "the first node was lost only 79 s after Kafka's return" in reason
    assert "workload.watches" not in reason


def test_an_unknown_verdict_gets_no_advice_on_its_links():
    assert reasons(contained(), [7], 20, (7,), "unknown") == [
        "link 7 was expected to fire and did not: all was well"
    ]


@pytest.mark.parametrize(
    ("kubernetes", "advice"),
    [
        ({"toleration_s": 300}, "pods tolerate that for 300 s; lower kubernetes.toleration_s"),
        ({"evict_pods": False}, "kubernetes.evict_pods is false"),
        ({}, "lengthen the fault, or check kubernetes.evict_pods, toleration_s and"),
    ],
)
def test_a_missed_eviction_names_the_setting_that_kept_the_pods(kubernetes, advice):
    story = lose_node(platform(), 100, 160)
    story.asking(expected={"verdict": "deviated", "links": [3, 4]}, kubernetes=kubernetes)
    assert advice in story.verdict().reasons[-1]
