"""A fault excuses the nodes that it hit, and only for its own time."""

import pytest

from lab.backends.judging import exit_code_of
from lab.checkers.links.nodes_not_ready import ready_intervals
from lab.report.run.sentence import summarize_run
from tests.support.histories import APP_NODES, END, OUTAGE, baseline

NODE, OTHER = APP_NODES[3], APP_NODES[0]
HEALED_S = OUTAGE + 45
LIMITS_DECIDE = {
    "limits": [{"name": "a", "series": "leader_changes", "max": 0}],
    "expected": {"verdict": "held", "limits_only": True},
}


def taken_away(effect, *losses):
    """Return a run with a fault of another version of the lab, and with these periods in which nodes are lost."""
    story = baseline().asking(faults=[{"fault": "mine"}], hypothesis_links=[2, 3])
    story.add(
        OUTAGE,
        "fault",
        fault="mine",
        target="nodes",
        change="open",
        number=0,
        effects=[effect],
        nodes=[NODE],
    )
    for at_s, change in ((OUTAGE + 1, "injected"), (OUTAGE + 2, "witnessed"), (HEALED_S, "healed")):
        story.add(at_s, "fault", fault="mine", target="nodes", change=change, number=0)
    for node, lost_s, ready_s in losses:
        story.add(lost_s, "node", node=node, ready="Unknown")
        if ready_s:
            story.add(ready_s, "node", node=node, ready="True")
    return story


@pytest.mark.parametrize("effect", ["nodes-stopped", "kubelets-frozen"])
@pytest.mark.parametrize(
    ("losses", "code", "fired_at_s"),
    [
        ([(NODE, OUTAGE + 15, HEALED_S + 3)], 0, None),
        ([(NODE, OUTAGE + 15, None)], 1, HEALED_S + 30),
        ([(NODE, OUTAGE + 15, HEALED_S + 50)], 1, HEALED_S + 30),
        ([(NODE, OUTAGE + 15, HEALED_S + 3), (NODE, 200, 220)], 1, 200),
        ([(NODE, OUTAGE + 15, HEALED_S + 3), (OTHER, OUTAGE + 20, HEALED_S)], 1, OUTAGE + 20),
        ([(NODE, 200, 220)], 1, 200),
    ],
    ids=[
        "returns",
        "never returns",
        "returns late",
        "is lost again",
        "another node",
        "is lost only later",
    ],
)
def test_only_the_node_that_was_hit_is_excused_and_only_until_soon_after_the_heal(
    effect, losses, code, fired_at_s
):
    verdict = taken_away(effect, *losses).verdict()
    assert (exit_code_of(verdict), verdict.link(3).fired_at_s) == (code, fired_at_s)


@pytest.mark.parametrize(("ready_s", "doubts"), [(HEALED_S + 3, []), (None, ["node-not-back"])])
def test_a_run_that_its_limits_decide_has_no_verdict_if_its_node_never_returns(ready_s, doubts):
    verdict = (
        taken_away("nodes-stopped", (NODE, OUTAGE + 15, ready_s))
        .asking(hypothesis_links=[], **LIMITS_DECIDE)
        .verdict()
    )
    assert [doubt.name for doubt in verdict.doubts] == doubts
    assert exit_code_of(verdict) == (3 if doubts else 0)


@pytest.mark.parametrize(
    ("silent_s", "status"), [((OUTAGE, HEALED_S + 3), "quiet"), ((200, 230), "fired")]
)
def test_a_stopped_node_can_still_starve_after_its_return(silent_s, status):
    story = taken_away("nodes-stopped", (NODE, OUTAGE + 15, HEALED_S + 3))
    story.series(
        "lease_gap_s",
        NODE,
        lambda at_s: at_s - silent_s[0] if silent_s[0] <= at_s < silent_s[1] else at_s % 2,
    )
    assert story.link(2).status == status


def test_the_summary_tells_the_failover_of_a_fault_that_it_does_not_know():
    summary = summarize_run(
        *taken_away("nodes-stopped", (NODE, OUTAGE + 15, HEALED_S + 3)).judged()
    ).replace("\u00a0", " ")
    assert summary.startswith(
        "Node worker5 was stopped for 44 s. Kubernetes marked it NotReady after 14 s"
    )


@pytest.mark.parametrize("first_event_s", [200, 201])
def test_a_node_has_no_states_before_its_first_event(first_event_s):
    history = baseline().add(first_event_s, "node", node="late", ready="True").history()
    intervals = ready_intervals(history, end_s=200)
    assert "late" not in intervals
    assert intervals[NODE][-1].end_s == 200


def test_a_node_that_first_appears_after_the_run_crashes_no_check():
    story = taken_away("nodes-stopped").drop_kind("node", node=NODE)
    verdict = story.add(END + 1, "node", node=NODE, ready="True").verdict()
    assert verdict.link(3).as_measured().status == "quiet"
    assert "crashed-check" not in [doubt.name for doubt in verdict.doubts]
