"""Tests the verdict and the report of a run in which one node is taken down on purpose."""

import re

import pytest

from lab.checkers.node_losses import find_node_losses
from lab.core.formatting import NBSP
from lab.report.chain_figures import OTHER_NODES_FIGURE
from lab.report.run.page import render_report
from lab.report.run.pod_moves import describe_losses
from lab.report.run.sentence import summarize_run
from lab.studies.edge.answer import describe_result
from lab.studies.edge.estimate import SearchAxis
from lab.studies.edge.result import SearchResult, SearchRun
from tests.support import histories
from tests.support.histories import APP_NODES, OUTAGE, STEADY

FIRST, SECOND, THIRD = APP_NODES[:3]
SECOND_LOST_S = STEADY + 100


def one_node_lost(*, freeze_kubelet=True):
    """Return a run that loses its first app node 60 s after the steady phase began."""
    fault = {"fault": "stress-node", "nodes": 1, "freeze_kubelet": freeze_kubelet}
    story = histories.baseline().asking(
        faults=[fault], hypothesis_links=[3], expected={"verdict": "deviated", "links": [3, 4]}
    )
    for change in ("open", "injected", "witnessed"):
        story.add(OUTAGE, "fault", fault="stress-node", target="nodes", change=change)
    return story.add(STEADY + 60, "node", node=FIRST, ready="Unknown")


def pods_moved(**fault):
    """Add the eviction of four pods: two go to the second node, one to the third after a wait, and one stays Pending."""
    story = one_node_lost(**fault)
    for number in range(4):
        story.add(
            STEADY + 70,
            "pod",
            pod=f"app-0{number}",
            node=FIRST,
            change="evicting",
            reason="DeletionByTaintManager",
        )
        story.add(STEADY + 71, "pod", pod=f"new-{number}", node="", change="created")
    for number, change, node, at_s in [
        (0, "scheduled", SECOND, 72),
        (1, "scheduled", SECOND, 72),
        (2, "scheduled", THIRD, 90),
    ]:
        story.add(STEADY + at_s, "pod", pod=f"new-{number}", node=node, change=change)
    for number in (2, 3):
        story.add(STEADY + 72, "pod", pod=f"new-{number}", node="", change="unschedulable")
    return story.add(
        STEADY + 150,
        "pod",
        pod="app-00",
        node=FIRST,
        change="deleted",
        reason="DeletionByTaintManager",
    )


def domino():
    story = pods_moved().add(SECOND_LOST_S, "node", node=SECOND, ready="Unknown")
    return story.add(SECOND_LOST_S + 5, "node", node=SECOND, ready="False")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("story", "verdict", "others", "sentence"),
    [
        (
            one_node_lost,
            "held",
            0,
            "After worker2 was lost, no pod was evicted; the other nodes stayed Ready.",
        ),
        (
            pods_moved,
            "held",
            0,
            "After worker2 was lost, 3 pods moved to 2 nodes (3 never became Ready) and 1 pod stayed Pending; the other nodes stayed Ready.",
        ),
        (
            domino,
            "deviated",
            1,
            "stayed Pending; worker3, which had been given 2 pods, was lost 40 s later.",
        ),
        (
            lambda: pods_moved(freeze_kubelet=False),
            "deviated",
            None,
            (
                "1 node became NotReady and 4 of 50 pods were evicted. 3 replacement pods went to "
                "worker3 and worker4, and never became Ready; 1 more stayed Pending."
            ),
        ),
        (
            lambda: one_node_lost().drop_kind("node", ready="Unknown"),
            "unknown",
            0,
            "lengthen the fault.",
        ),
    ],
)
def test_only_the_loss_of_another_node_breaks_the_hypothesis(story, verdict, others, sentence):
    history, judged = story().judged()
    assert (judged.verdict, OTHER_NODES_FIGURE.of(judged)) == (verdict, others)
    assert judged.as_expected == (verdict == "deviated"), (
        "evictions from the injected node may precede link 3"
    )
    assert (
        summarize_run(history, judged)
        .replace(NBSP, " ")
        .partition(" Consul's p99 stayed below")[0]
        .endswith(sentence)
    )


def test_the_moves_are_told_in_order_of_time():
    story = (
        domino()
        .add(STEADY + 120, "node", node=SECOND, ready="True")
        .add(STEADY + 140, "node", node=SECOND, ready="Unknown")
    )
    assert [
        line.replace(NBSP, " ")
        for line in describe_losses(find_node_losses(story.history()), STEADY)
    ] == [
        (
            "At +60 s, worker2 was lost; that was the fault. At +70 s, 4 of its pods were evicted. "
            "Replacements: scheduled 2 to worker3 and 1 to worker4 (Pending until +90 s); "
            "3 of these never became Ready; 1 left Pending."
        ),
        "At +100 s, worker3 was lost, 28 s after it had been given the last of 2 replacement pods. None of its pods was evicted.",
        "At +140 s, worker3 was lost again; it had been given no replacement pod since its return. None of its pods was evicted.",
    ]


def test_a_history_without_scheduling_events_shows_a_pod_that_started_after_its_node_was_lost():
    story = domino().drop_kind("pod", change="scheduled").drop_kind("pod", change="unschedulable")
    first, second = describe_losses(
        find_node_losses(
            story.add(200, "pod", pod="new-0", node=SECOND, change="running").history()
        ),
        STEADY,
    )
    assert first.endswith("scheduled 1 to worker3; 3 not seen on a node.")
    assert "after it had been given a replacement pod" in second
    unseen = domino().drop_kind("pod", change="scheduled").history()
    assert "given" not in describe_losses(find_node_losses(unseen), STEADY)[1]


def test_a_pod_that_is_sent_to_a_lost_node_is_named_apart_from_those_that_it_had_been_given():
    story = domino().add(
        SECOND_LOST_S - 5,
        "pod",
        pod="late",
        node=APP_NODES[0],
        change="evicting",
        reason="DeletionByTaintManager",
    )
    story.add(SECOND_LOST_S - 4, "pod", pod="new", change="created").add(
        SECOND_LOST_S + 0.2, "pod", pod="new", node=SECOND, change="scheduled"
    )
    first, second = describe_losses(find_node_losses(story.history()), STEADY)
    assert (
        "2 to worker3, 1 to worker3 (already lost)" in first,
        "the last of 2 replacement pods" in second,
    ) == (True, True)


def test_the_picture_has_an_arrow_for_each_wave():
    assert re.findall(
        r'class="arrow".*?<title>(.*?)</title>',
        render_report(*domino().judged()).replace(NBSP, " "),
    ) == [
        "+45 s: 1 pod from Pending to worker4",
        "+26 s: 2 pods from worker2 to Pending",
        "+27 s: 2 pods from worker2 to worker3",
    ]
    assert 'id="moves"' not in render_report(*histories.baseline().judged())


def test_an_edge_search_over_falling_caps_counts_only_the_other_nodes():
    def answer_for(*runs):
        return describe_result(
            SearchResult(
                "",
                "shape.cap_multiple",
                SearchAxis(3, 1.25),
                [SearchRun(value, story().verdict()) for value, story in runs],
                {},
            )
        )

    assert answer_for((1.6, pods_moved), (1.4, domino)) == (
        "Your other nodes survive shape.cap_multiple = 1.6. With 1.4, 1 other node was lost after the injected loss. "
        "The runs that lost other nodes were 0 of 1 (0 to 98 %) with 1.6 and 1 of 1 (2 to 100 %) with 1.4."
    )
    assert answer_for((1.6, pods_moved)).endswith(
        "the least that was tried. The runs that lost other nodes were 0 of 1 (0 to 98 %) with 1.6."
    )
