"""Tests the verdict, the summary and the overview's figures after stop-node and kill-consul-leader."""

import re

import pytest

from lab.checkers.failover import LEADER_SERIES
from lab.core.errors import LabError
from lab.core.paths import project
from lab.experiments.load import load_experiment
from lab.report.run.failover import find_failovers
from lab.report.run.page import render_report
from lab.report.run.sentence import summarize_run
from tests.support.histories import APP_NODES, END, OUTAGE, baseline

STOPPED, OTHER = APP_NODES[:2]


def with_fault(name, changes=("injected", "witnessed")):
    story = baseline().asking(faults=[{"fault": name, "inject_at_s": 0, "heal_at_s": 45}])
    for change in changes:
        story.add(OUTAGE, "fault", fault=name, target="any", change=change)
    return story.add(OUTAGE + 45, "fault", fault=name, target="any", change="healed")


def stopped_node(moved=10):
    story = with_fault("stop-node").during("lease_gap_s", STOPPED, (OUTAGE, OUTAGE + 48), 30, 1)
    story.add(OUTAGE + 12, "node", node=STOPPED, ready="Unknown").add(
        OUTAGE + 48, "node", node=STOPPED, ready="True"
    )
    for pod in range(10):
        story.add(
            OUTAGE + 22,
            "pod",
            pod=f"app-0{pod}",
            node=STOPPED,
            change="evicting",
            reason="DeletionByTaintManager",
        )
        story.add(OUTAGE + 23, "pod", pod=f"new-{pod}", node=OTHER, change="created", reason="")
        if pod < moved:
            story.add(
                OUTAGE + 25 + pod, "pod", pod=f"new-{pod}", node=OTHER, change="running", reason=""
            )
    return story


def summary(story):
    return " ".join(summarize_run(*story.judged()).split())


def test_the_summary_counts_from_the_stop_until_the_last_pod_runs():
    text = summary(stopped_node())
    assert text.startswith(
        "Node worker2 was stopped for 45 s. Kubernetes marked it NotReady after 12 s, and its 10 pods ran elsewhere after 34 s. "
        "The node was Ready 3 s after its restart."
    )
    assert "user requests failed" in text
    assert "Kafka" not in text


def test_pods_that_never_become_ready_have_not_moved():
    (failover,) = find_failovers(stopped_node(moved=7).history(), END)
    assert (failover.figure, failover.is_complete) == ("7 of 10 moved", False)


def test_only_other_nodes_count_as_starved_or_lost():
    story = stopped_node()
    assert [link.status for link in story.verdict().links[2:4]] == ["quiet", "quiet"]
    story.during("lease_gap_s", OTHER, (80, 120), 30, 1).add(
        90, "node", node=OTHER, ready="Unknown"
    )
    assert [link.evidence["nodes"] for link in story.verdict().links[2:4]] == [[OTHER], [OTHER]]


@pytest.mark.parametrize(("unanswered_s", "status"), [(45, "quiet"), (70, "fired")])
def test_dead_agents_explain_unanswered_reads_only_while_their_node_is_stopped(
    unanswered_s, status
):
    def read_ms(at_s):
        return None if OUTAGE <= at_s < OUTAGE + unanswered_s and at_s % 1.5 == 0 else 2

    story = stopped_node().series("agent_read_ms", "agents", read_ms, every_s=0.5)
    assert story.link(6).status == status


@pytest.mark.parametrize(
    ("back_s", "words"),
    [
        (OUTAGE + 2, "Consul had no leader for 2.3 s"),
        (END, "Consul did not answer in the remaining 240.0 s"),
    ],
)
def test_the_time_without_a_leader_ends_with_the_first_answer(back_s, words):
    story = with_fault("kill-consul-leader")
    for series in LEADER_SERIES:
        story.drop(series).during(series, "servers", (OUTAGE, back_s), None, 300)
    assert words in summary(story)


def test_only_restarts_beyond_those_of_the_fault_are_warnings():
    node, leader = (
        stopped_node(),
        with_fault("kill-consul-leader", ["open", "injected", "witnessed"]),
    )
    for number in (2, 3):
        node.add(END, "log_file", name=f"kubelet-worker{number}", restarts=1)
        leader.add(
            OUTAGE + number,
            "service_exit",
            service=f"consul-{number}",
            reason="Error",
            exit_code=137,
        )
    assert [text.split()[0] for story in (node, leader) for text in story.verdict().warnings] == [
        "kubelet-worker3",
        "consul-3",
    ]


def test_no_election_is_reported_if_no_leader_was_killed():
    assert summary(with_fault("kill-consul-leader", ["injected"])).startswith(
        "This run cannot be judged"
    )


def test_the_first_experiments_of_the_manual_have_ten_valid_lines(tmp_path):
    files = re.findall(
        r"```yaml[^\n]*\n(.*?)```",
        (project() / "docs/experiments/first-experiments.md").read_text(),
        re.DOTALL,
    )
    assert [len(text.splitlines()) for text in files] == [10] * 5
    for text in files:
        (tmp_path / "first.yaml").write_text(text)
        assert load_experiment(str(tmp_path / "first.yaml")).expected.limits_only


def test_killing_the_leader_needs_consul():
    with pytest.raises(LabError, match="consul_and_vault"):
        load_experiment(
            "log-loss", ["workload.consul_and_vault=false", "faults=[{fault: kill-consul-leader}]"]
        )


def limit_on(story, series, **settings):
    (result,) = (
        story.asking(limits=[{"name": "mine", "series": series, **settings}]).verdict().limits
    )
    return result


@pytest.mark.parametrize(
    ("series", "took_s"), [("node_detection_s", 12), ("pod_move_s", 34), ("node_return_s", 3)]
)
def test_a_limit_judges_each_time_that_the_summary_gives_for_a_stopped_node(series, took_s):
    kept = limit_on(stopped_node(), series, max=took_s)
    assert (kept.status, kept.value) == ("kept", took_s)
    assert limit_on(stopped_node(), series, max=took_s - 1).status == "broken"


@pytest.mark.parametrize(("max_s", "status"), [(100, "broken"), (1000, "unknown")])
def test_a_failover_that_never_finishes_keeps_no_limit(max_s, status):
    result = limit_on(stopped_node(moved=7), "pod_move_s", max=max_s)
    assert result.status == status
    assert "3 of 10 failovers had not finished" in result.reason


def test_a_limit_judges_the_time_without_a_leader():
    story = with_fault("kill-consul-leader")
    for series in LEADER_SERIES:
        story.drop(series)
    story.series(
        "consul_read_ms", "servers", lambda at_s: None if OUTAGE <= at_s < OUTAGE + 4 else 100
    )
    result = limit_on(story, "consul_leaderless_s", max=3)
    assert (result.status, result.value) == ("broken", 4.1)


def repeated_kills(*replaced_after_s):
    story = with_fault("kill-pod")
    for place, after_s in enumerate(replaced_after_s):
        at_s = OUTAGE + 20 * place
        story.add(
            at_s, "fault", fault="kill-pod", target="pods", change="hit", pods=[f"app-0{place}"]
        )
        story.add(at_s + 0.1, "pod", pod=f"app-0{place}", node=STOPPED, change="deleted", reason="")
        story.add(at_s + 0.2, "pod", pod=f"new-{place}", node=OTHER, change="created", reason="")
        story.add(
            at_s + after_s, "pod", pod=f"new-{place}", node=OTHER, change="running", reason=""
        )
    return story


@pytest.mark.parametrize(
    ("series", "period", "status", "value"),
    [
        ("pod_replacement_s", {}, "broken", 18),
        ("pod_replacement_s_mean", {}, "kept", 9),
        ("pod_replacement_s", {"from_s": 30}, "kept", 5),
        ("pod_replacement_s", {"during": "recovery"}, "unknown", None),
    ],
)
def test_a_limit_judges_the_replacement_of_each_pod_that_was_killed_in_its_period(
    series, period, status, value
):
    story = repeated_kills(4, 18, 5)
    result = limit_on(story, series, max=15, **period)
    assert (result.status, result.value) == (status, value)
    assert series in render_report(*story.judged())


def test_a_limit_on_the_replacement_of_pods_is_valid_with_the_fault_that_kills_them():
    changes = [
        "faults=[{fault: kill-pod, every_s: 20}]",
        "limits=[{name: replaced, series: pod_replacement_s, max: 15 s}]",
    ]
    assert load_experiment("log-burst", changes).limits[0].max == 15
