"""Tests the verdict and the report of a run in which one node is taken down on purpose, and the check for a saturated machine."""

import re

import pytest

from lab.core.formatting import NBSP
from lab.report.chain_figures import OTHER_NODES_FIGURE
from lab.report.run.page import render_report
from lab.report.run.pod_moves import describe_losses, find_node_losses
from lab.report.run.sentence import summarize_run
from lab.studies.edge.answer import describe_result
from lab.studies.edge.estimate import SearchAxis
from lab.studies.edge.result import SearchResult, Trial
from tests.support import histories
from tests.support.histories import APP_NODES, OUTAGE, STEADY

FIRST, SECOND, THIRD = APP_NODES[:3]
SECOND_LOST_S = STEADY + 100


def one_node_lost(*, freeze_kubelet=True):
    """Return a run that loses its first app node 60 s after the steady phase began."""
    fault = {"fault": "stress-node", "nodes": 1, "freeze_kubelet": freeze_kubelet}
    story = histories.baseline().asking(faults=[fault], hypothesis_links=[3], expected={"verdict": "deviated", "links": [3, 4]})
    for change in ("open", "injected", "witnessed"):
        story.add(OUTAGE, "fault", fault="stress-node", target="nodes", change=change)
    return story.add(STEADY + 60, "node", node=FIRST, ready="Unknown")


def pods_moved(**fault):
    """Add the eviction of four pods: two go to the second node, one to the third after a wait, and one stays Pending."""
    story = one_node_lost(**fault)
    for number in range(4):
        story.add(STEADY + 70, "pod", pod=f"app-0{number}", node=FIRST, change="evicting", reason="DeletionByTaintManager")
        story.add(STEADY + 71, "pod", pod=f"new-{number}", node="", change="created")
    for number, change, node, at_s in [(0, "scheduled", SECOND, 72), (1, "scheduled", SECOND, 72), (2, "scheduled", THIRD, 90)]:
        story.add(STEADY + at_s, "pod", pod=f"new-{number}", node=node, change=change)
    for number in (2, 3):
        story.add(STEADY + 72, "pod", pod=f"new-{number}", node="", change="unschedulable")
    return story.add(STEADY + 150, "pod", pod="app-00", node=FIRST, change="deleted", reason="DeletionByTaintManager")


def domino():
    story = pods_moved().add(SECOND_LOST_S, "node", node=SECOND, ready="Unknown")
    return story.add(SECOND_LOST_S + 5, "node", node=SECOND, ready="False")


def with_idle_cpu(story, target, span_s, *, capped=True, cap_share=0.4):
    """Pin the second node to core 1, give it this share of its cap, and leave no CPU of this target idle for a while."""
    limits = {SECOND: {"cpus": [1], "cap_cores": 0.22 * capped}}
    settings = {"machine_check": {"nodes": limits}, **({"caps": {"app_cap_cores": 0.22}} if capped else {})}
    story.add(STEADY - 1, "phase", phase="prepare", state="end", settings=settings)
    story.during("node_cpu_cores", SECOND, (SECOND_LOST_S - 12, SECOND_LOST_S), cap_share * 0.22, 0.05, every_s=2)
    for name in ("host", "cpu0", "cpu1"):
        story.during("host_idle_ratio", name, span_s, 0.01 if name == target else 0.3, 0.3, every_s=2)
    return story


@pytest.mark.slow
@pytest.mark.parametrize(
    ("story", "verdict", "others", "sentence"),
    [
        (one_node_lost, "held", 0, "After worker2 was lost, no pod was evicted; the other nodes stayed Ready."),
        (pods_moved, "held", 0, "After worker2 was lost, 3 pods moved to 2 nodes and 1 pod stayed Pending; the other nodes stayed Ready."),
        (domino, "deviated", 1, "stayed Pending; worker3, which had been given 2 pods, was lost 40 s later."),
        (lambda: pods_moved(freeze_kubelet=False), "deviated", None, "1 node became NotReady and 4 of 50 pods were evicted."),
        (lambda: one_node_lost().drop_kind("node", ready="Unknown"), "unknown", 0, "lengthen the fault."),
    ],
)
def test_only_the_loss_of_another_node_breaks_the_hypothesis(story, verdict, others, sentence):
    history, judged = story().judged()
    assert (judged.verdict, OTHER_NODES_FIGURE.of(judged)) == (verdict, others)
    assert judged.as_expected == (verdict == "deviated"), "evictions from the injected node may precede link 3"
    assert summarize_run(history, judged).replace(NBSP, " ").partition(" Consul's p99 stayed below")[0].endswith(sentence)


def test_the_moves_are_told_in_order_of_time():
    story = domino().add(STEADY + 120, "node", node=SECOND, ready="True").add(STEADY + 140, "node", node=SECOND, ready="Unknown")
    assert [line.replace(NBSP, " ") for line in describe_losses(find_node_losses(story.history()), STEADY)] == [
        (
            "At +60 s, worker2 was lost; that was the fault. At +70 s, 4 of its pods were evicted. "
            "Replacements: scheduled 2 to worker3 and 1 to worker4; 1 left Pending."
        ),
        "At +100 s, worker3 was lost, 28 s after it had been given the last of 2 replacement pods. None of its pods was evicted.",
        "At +140 s, worker3 was lost again; it had been given no replacement pod since its return. None of its pods was evicted.",
    ]


def test_a_history_without_scheduling_events_shows_a_pod_that_started_after_its_node_was_lost():
    story = domino().drop_kind("pod", change="scheduled").drop_kind("pod", change="unschedulable")
    first, second = describe_losses(find_node_losses(story.add(200, "pod", pod="new-0", node=SECOND, change="running").history()), STEADY)
    assert first.endswith("scheduled 1 to worker3; 3 not seen on a node.")
    assert "after it had been given a replacement pod" in second
    unseen = domino().drop_kind("pod", change="scheduled").history()
    assert "given" not in describe_losses(find_node_losses(unseen), STEADY)[1]


def test_a_pod_that_is_sent_to_a_lost_node_is_named_apart_from_those_that_it_had_been_given():
    story = domino().add(SECOND_LOST_S - 5, "pod", pod="late", node=APP_NODES[0], change="evicting", reason="DeletionByTaintManager")
    story.add(SECOND_LOST_S - 4, "pod", pod="new", change="created").add(
        SECOND_LOST_S + 0.2, "pod", pod="new", node=SECOND, change="scheduled"
    )
    first, second = describe_losses(find_node_losses(story.history()), STEADY)
    assert ("2 to worker3, 1 to worker3 (already lost)" in first, "the last of 2 replacement pods" in second) == (True, True)


def test_the_picture_has_an_arrow_for_each_wave():
    assert re.findall(r'class="arrow".*?<title>(.*?)</title>', render_report(*domino().judged()).replace(NBSP, " ")) == [
        "+45 s: 1 pod from Pending to worker4",
        "+26 s: 2 pods from worker2 to Pending",
        "+27 s: 2 pods from worker2 to worker3",
    ]
    assert 'id="moves"' not in render_report(*histories.baseline().judged())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "span_s", "verdict"),
    [
        ("host", (SECOND_LOST_S - 20, SECOND_LOST_S), "unknown"),
        ("cpu1", (SECOND_LOST_S - 20, SECOND_LOST_S), "unknown"),
        ("cpu0", (SECOND_LOST_S - 20, SECOND_LOST_S), "deviated"),
        ("host", (SECOND_LOST_S - 6, SECOND_LOST_S + 60), "deviated"),
        ("host", (STEADY, STEADY + 70), "deviated"),
    ],
    ids=["machine", "its core", "another core", "briefly and afterwards", "during the injected loss"],
)
def test_a_node_that_is_lost_on_a_saturated_machine_proves_nothing(target, span_s, verdict):
    history, judged = with_idle_cpu(domino(), target, span_s).judged()
    assert judged.verdict == verdict
    assert ("the machine itself was saturated" in summarize_run(history, judged)) == (verdict == "unknown")


@pytest.mark.parametrize(("cap_share", "grace_s", "doubts"), [(0.99, 12, []), (0.6, 12, ["saturation"]), (0.99, 20, ["saturation"])])
def test_saturation_is_a_doubt_only_if_the_node_did_not_get_its_cap_in_the_grace_period(cap_share, grace_s, doubts):
    story = domino().asking(shape={"node_grace_period_s": grace_s})
    verdict = with_idle_cpu(story, "host", (SECOND_LOST_S - 20, SECOND_LOST_S), cap_share=cap_share).verdict()
    assert [doubt.name for doubt in verdict.doubts] == doubts
    assert ("it got 60% of its cap" in verdict.reasons[0]) == (cap_share == 0.6)


@pytest.mark.parametrize(("multiple", "advice"), [(2.4, "--set shape.cap_multiple=2"), (2, "use fewer pods")])
def test_a_saturated_run_never_suggests_a_multiple_below_2(multiple, advice):
    story = with_idle_cpu(domino().asking(shape={"cap_multiple": multiple}), "cpu1", (SECOND_LOST_S - 20, SECOND_LOST_S))
    (reason,) = [reason for reason in story.verdict().reasons if "saturated" in reason]
    assert reason.endswith(advice)


def test_saturation_only_warns_of_later_losses_and_of_nodes_without_caps():
    later = with_idle_cpu(domino().add(200, "node", node=THIRD, ready="Unknown"), "host", (170, 210))
    for story, node in ((later, THIRD), (with_idle_cpu(domino(), "host", (0, 290), capped=False), SECOND)):
        assert story.verdict().verdict == "deviated"
        assert f"the machine itself was saturated before it lost {node}, so" in " ".join(story.verdict().warnings)


@pytest.mark.parametrize(
    ("stolen", "returns", "links", "result"),
    [
        (0.18, False, [3, 4, 6], ("unknown", False)),
        (0.06, False, [3, 4, 6], ("deviated", False)),
        (0.18, True, [3, 4, 6], ("deviated", False)),
        (0.18, False, [3], ("deviated", True)),
    ],
    ids=["all three", "little steal time", "the node returned", "no link is missing"],
)
def test_a_quiet_link_proves_nothing_if_steal_time_was_high_and_a_node_never_returned(stolen, returns, links, result):
    story = domino().asking(expected={"verdict": "deviated", "links": links})
    story.series("host_stolen_ratio", "host", histories.constant(stolen))
    if returns:
        story.add(SECOND_LOST_S + 30, "node", node=SECOND, ready="True")
    judged = story.verdict()
    assert (judged.verdict, judged.as_expected) == result
    assert (f"{SECOND} never returned" in judged.reasons[0]) == (judged.verdict == "unknown")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("later_ms", "links", "result", "said_in"),
    [
        (2.0, [3, 4, 6], ("unknown", False), {"reasons"}),
        (3.5, [3, 4, 6], ("deviated", False), set()),
        (8.0, [3, 4, 6], ("deviated", False), set()),
        (2.0, [3], ("deviated", True), {"warnings"}),
    ],
    ids=["twice as fast", "a little faster", "slower", "no link is missing"],
)
def test_a_quiet_link_proves_nothing_if_the_machine_became_faster(later_ms, links, result, said_in):
    story = domino().asking(expected={"verdict": "deviated", "links": links})
    steady_end_s = story.history().phase_span_s("steady")[1]
    story.series("host_work_ms", "host", lambda at_s: 4.0 if at_s <= steady_end_s else later_ms)
    judged = story.verdict()
    assert (judged.verdict, judged.as_expected) == result
    assert {part for part in ("reasons", "warnings") if "times as fast" in " ".join(getattr(judged, part))} == said_in


def test_an_edge_search_over_falling_caps_counts_only_the_other_nodes():
    def answer_for(*runs):
        return describe_result(
            SearchResult("", "shape.cap_multiple", SearchAxis(3, 1.25), [Trial(value, story().verdict()) for value, story in runs], {})
        )

    assert answer_for((1.6, pods_moved), (1.4, domino)) == (
        "Your other nodes survive shape.cap_multiple = 1.6. With 1.4, 1 other node was lost after the injected loss. "
        "The runs that lost other nodes were 0 of 1 (0 to 98 %) with 1.6 and 1 of 1 (2 to 100 %) with 1.4."
    )
    assert answer_for((1.6, pods_moved)).endswith(
        "the least that was tried. The runs that lost other nodes were 0 of 1 (0 to 98 %) with 1.6."
    )


@pytest.mark.parametrize(
    ("nodes", "cap_share", "idle_share", "stalled_s", "doubts"),
    [(3, 0.3, 0.0, 200, ["saturation"]), (2, 0.3, 0.0, 200, []), (3, 0.99, 0.0, 200, []), (3, 0.3, 0.3, 200, []), (3, 0.3, 0.0, 150, [])],
    ids=["most nodes", "few nodes", "limited by their caps", "idle machine", "at another time"],
)
def test_a_slow_consul_proves_nothing_while_the_machine_starves_most_nodes(nodes, cap_share, idle_share, stalled_s, doubts):
    story = (
        histories.baseline().during("agent_read_ms", "agents", (200, 230), 5000, 5).during("consul_read_ms", "servers", (200, 230), 5000, 5)
    )
    settings = {"machine_check": {"nodes": {node: {"cap_cores": 0.2} for node in APP_NODES}}, "caps": {"app_cap_cores": 0.2}}
    story.add(STEADY - 1, "phase", phase="prepare", state="end", settings=settings)
    story.during("host_idle_ratio", "host", (100, 250), idle_share, 0.3, every_s=2)
    for node in APP_NODES[:nodes]:
        story.during("node_cpu_cores", node, (100, 250), cap_share * 0.2, 0.05, every_s=2)
        story.during("cri_latency_ms", node, (stalled_s, stalled_s + 12), 8000, 60, every_s=4)
    verdict = story.verdict()
    assert (verdict.link(6).status, [doubt.name for doubt in verdict.doubts]) == ("fired", doubts)
