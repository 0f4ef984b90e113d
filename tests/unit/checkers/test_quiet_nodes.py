"""Tests that flooded nodes are told from quiet ones, and that a cause needs figures that show it."""

import pytest

from lab.core.formatting import NBSP
from lab.report.run.sentence import summarize_run
from lab.report.run.why import answer_question, pod_move_lines
from tests.support.histories import APP_NODES, END, FLOOD, OUTAGE, cascade, contained

FLOODED = APP_NODES[:3]
FALLING, STANDING = APP_NODES[3:]
FELL_AT_S = 150
AT_REST = {
    "node_cpu_cores": 0.05,
    "consul_agent_cpu_cores": 0.005,
    "sidecar_cpu_cores": 0.02,
    "system_services_cpu_cores": 0.02,
}


def partly_flooded(story, flooded=FLOODED):
    story.add(OUTAGE + 1, "backlog", state="pause", nodes=list(flooded), nodes_share=0.6)
    story.add(FLOOD, "backlog", state="end", written=1000)
    for node in set(APP_NODES) - set(flooded):
        story.during("log_backlog_bytes", node, (OUTAGE, FLOOD + 8), 100_000, 400)
    return story


def fallen(*cores):
    """Return a cascade in which a quiet node has this CPU use, in the order of `AT_REST`, when it falls."""
    story = partly_flooded(cascade())
    for (series, at_rest), used in zip(AT_REST.items(), cores, strict=True):
        if used is not None:
            story.during(series, FALLING, (125, END), used, at_rest)
    return story


def told(story):
    return summarize_run(*story.judged()).replace(NBSP, " ")


def test_a_node_that_fell_after_a_redeployment_is_no_spread_of_the_failure():
    story = fallen(0.12, 0.09, 0.02, 0.003).asking(hold=True)
    story.add(
        FELL_AT_S - 1, "action", action="new-gossip-key", change="started", number=1, step=None
    )
    assert "NotReady (1 after the operator acted)" in told(story)
    assert "Before the operator acted, the 2 nodes without the backlog stayed Ready" in told(story)


def test_the_verdict_says_which_quiet_nodes_fell_and_when():
    link = fallen(0.12, 0.09, 0.02, 0.003).link(3).as_measured()
    (loss,) = link.evidence["quiet_nodes_lost"]
    assert (loss["node"], loss["at_s"], loss["cause"]) == (FALLING, FELL_AT_S, "consul_agents")
    assert link.evidence["quiet_nodes"] == [FALLING, STANDING]
    assert link.reason.startswith("3 of 3 flooded and 1 of 2 quiet nodes became not Ready")


@pytest.mark.parametrize(
    ("cores", "words"),
    [
        ((0.12, 0.09, 0.02, 0.003), "Consul's agents took 75 % of its CPU (0.090 cores, against"),
        ((0.12, 0.005, 0.108, 0.003), "the log shippers took 90 % of its CPU"),
        ((0.12, 0.05, 0.06, 0.003), "show no single cause"),
        ((0.12, 0.01, 0.02, 0.003), "show no single cause"),
        ((0.12, None, 0.02, 0.003), "show no single cause"),
        ((0.05, 0.005, 0.02, 0.02), "show no single cause"),
    ],
    ids=["agents", "shippers", "both", "the app", "agents not measured", "nothing rose"],
)
def test_a_cause_is_named_only_if_it_took_most_of_the_added_cpu(cores, words):
    story = fallen(*cores)
    assert "1 of the 2 nodes without the backlog fell at +55 s" in told(story)
    assert words in told(story)
    assert words in story.link(3).reason.replace(NBSP, " ")


def test_a_cause_is_not_extended_to_a_node_whose_figures_do_not_show_it():
    story = fallen(0.12, 0.09, 0.02, 0.003).add(200, "node", node=STANDING, ready="Unknown")
    assert "Consul's agents took 75 % of the CPU on 1 of them" in told(story)


def test_busy_agents_are_no_cause_on_a_node_that_had_cpu_to_spare():
    story = fallen(0.12, 0.09, 0.02, 0.003).series("node_throttled_ratio", FALLING, lambda _: 0.1)
    assert "show no single cause" in told(story)


@pytest.mark.parametrize(
    ("agents", "last"), [(0.09, "consul_agent_cpu_cores"), (0.01, "lease_gap_s")]
)
def test_lab_why_does_not_blame_the_backlog_for_a_quiet_node(agents, last):
    history, verdict = fallen(0.12, agents, 0.02, 0.003).judged()
    answer = answer_question(history, verdict, FALLING)
    assert answer.path[-1]["series"] == last
    assert f"Consul's agents {agents:.3f} (0.005)" in answer.answer
    assert "the quiet node worker5 was lost" in " ".join(pod_move_lines(history, "link3"))

    flooded = answer_question(history, verdict, FLOODED[0])
    assert "log_backlog_bytes" in [event.get("series") for event in flooded.path]


@pytest.mark.parametrize(("busy_until_s", "starved"), [(FLOOD + 12, 0), (FLOOD + 40, 1)])
def test_a_quiet_node_that_only_ships_the_lines_of_the_pause_is_not_starved(busy_until_s, starved):
    story = partly_flooded(contained(), APP_NODES[:1])
    story.during("lease_gap_s", STANDING, (FLOOD + 2, busy_until_s), 9, 1)
    story.during("node_throttled_ratio", STANDING, (FLOOD, busy_until_s), 1, 0.1)
    assert (
        story.link(2)
        .as_measured()
        .reason.startswith(f"1 of 1 flooded and {starved} of 4 quiet nodes starved")
    )
    assert "The 4 nodes without the backlog stayed Ready." in told(story)


def test_a_run_without_a_record_of_flooded_nodes_has_no_quiet_ones():
    assert "quiet" not in cascade().link(2).reason + cascade().link(3).reason
    assert "quiet_nodes_lost" not in cascade().link(3).evidence


def test_link_10_says_if_the_platform_recovered_after_the_deadline():
    slow = (
        contained().asking(metastable_after_s=10).during("pods_running", "lab", (124, 250), 40, 50)
    )
    link = slow.link(10)
    assert link.reason.endswith(f"they had recovered {250 - link.fired_at_s:.0f} s later")
    assert "had recovered" not in cascade().link(10).reason
