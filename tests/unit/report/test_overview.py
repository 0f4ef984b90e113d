"""Tests that the overview draws what its figures say."""

import re

import pytest

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.run_times import RunTimes
from lab.core.formatting import NBSP
from lab.report.run import chain
from lab.report.run.overview import NODE_STRIPS_MAX, Overview
from lab.report.run.page import render_report
from lab.report.run.sentence import summarize_run
from lab.report.run.strips import vault_instance_strips
from tests.support.histories import (
    APP_NODES,
    END,
    FLOOD,
    NODES,
    OUTAGE,
    baseline,
    between,
    cascade,
    constant,
    platform,
)


def overview_of(story):
    history, verdict = story.judged()
    times = RunTimes.from_history(history)
    time = chain.incident_axis(chain.run_time_axis(history, times), times)
    return Overview(
        history,
        verdict.links,
        verdict.requests,
        IncidentClock.from_history(history),
        time,
        time.end_s,
        limits=verdict.limits,
    )


def row_of(story, name):
    return next(row for row in overview_of(story).rows if row.name == name)


def tooltips(strip, tone):
    return [part.tooltip.replace(NBSP, " ") for part in strip.parts if part.tone == tone]


def test_the_nodes_without_a_backlog_are_marked():
    story = cascade().add(OUTAGE, "backlog", state="pause", nodes=list(APP_NODES[:3]))
    marked = [
        strip.label for strip in row_of(story, "nodes").strips if strip.remark == "no backlog"
    ]
    assert marked == ["worker5", "worker6"]


def test_the_axis_begins_before_the_outage_and_counts_from_kafkas_return():
    assert overview_of(cascade()).time == chain.TimeAxis(OUTAGE - 30, END, FLOOD)


@pytest.mark.parametrize(
    ("story", "names"),
    [
        (
            platform,
            ["logs", "nodes", "gossip", "consul", "vault", "backends", "requests", "deploys"],
        ),
        (
            lambda: baseline().drop("agent_read_ms").drop("consul_read_ms"),
            ["logs", "nodes", "gossip"],
        ),
        (
            lambda: (
                baseline()
                .drop("kafka_answer_ms")
                .drop("log_backlog_bytes")
                .drop_kind("node")
                .drop_kind("pod")
                .drop("members_alive")
            ),
            ["consul"],
        ),
    ],
)
def test_only_what_was_measured_has_a_row(story, names):
    assert [row.name for row in overview_of(story()).rows] == names


@pytest.mark.parametrize(
    ("least", "figure", "is_bad"),
    [
        (10, "never below 10", False),
        (9, "fell from 10 to 9", False),
        (0, "fell from 10 to 0", True),
    ],
)
def test_the_backends_row_gives_their_low(least, figure, is_bad):
    row = row_of(
        platform().during("lb_backends_live", "balancer", (100, 140), least, 10), "backends"
    )
    assert (row.figure, row.is_bad) == (figure, is_bad)


def heights(curve):
    """Return the heights of a curve in percent from the top, in order of time."""
    return [float(height) for height in re.findall(r" ([\d.]+)", curve.paths().line)]


def with_system_cpu(story, least_cores):
    for node in APP_NODES:
        story.series("system_services_cpu_cores", node, constant(0.02), 2)
    return story.during(
        "system_services_cpu_cores", APP_NODES[0], (FLOOD - 5, 200), least_cores, 0.02, every_s=2
    )


def test_the_cpu_row_and_the_summary_give_what_the_worst_node_kept():
    story = with_system_cpu(cascade(), 0.004)
    row = row_of(story, "cpu")
    assert (row.figure, row.is_bad) == (f"20{NBSP}% of the usual", True)
    assert (heights(row.curve)[0], max(heights(row.curve)), heights(row.curve)[-1]) == (0, 80, 0)
    assert (
        f"kubelet and runtime kept 20{NBSP}% of their usual CPU, 4 nodes became NotReady"
        in summarize_run(*story.judged())
    )


def test_a_kubelet_that_needs_less_cpu_is_not_starved():
    story = with_system_cpu(baseline(), 0.01)
    assert (row_of(story, "cpu").figure, row_of(story, "cpu").is_bad) == ("not starved", False)
    assert "CPU" not in summarize_run(*story.judged())


@pytest.mark.parametrize(
    ("limit", "red_side", "is_beyond"),
    [
        ({"series": "consul_write_ms_p50", "max": 100}, None, False),
        ({"series": "consul_write_ms_p99", "max": 100}, "above", True),
        ({"series": "consul_write_ms", "max": 100}, "above", True),
        ({"series": "pods_running", "min": 45}, "below", True),
        ({"series": "leader_changes", "max": 1}, "above", True),
        ({"series": "leader_changes", "max": 2}, None, False),
    ],
)
def test_a_limits_curve_is_its_figure_and_only_a_broken_one_is_red(limit, red_side, is_beyond):
    story = baseline().series(
        "consul_write_ms", "servers", lambda at_s: 1000 if at_s % 5 == 0 else 10
    )
    story.during("pods_running", "lab", (100, 120), 40, 50).series(
        "leader_changes", "servers", between(100, END, constant(2), constant(0))
    )
    story.asking(limits=[{"name": "a", **limit}])
    (row,) = overview_of(story).limit_rows
    drawn, (bound, _) = heights(row.curve), row.curve.threshold
    assert (row.is_bad, row.curve.red_side) == (bool(red_side), red_side)
    assert (max(drawn) > bound if "min" in limit else min(drawn[:-1]) < bound) == is_beyond
    assert (
        'class="red '
        in render_report(*story.judged())
        .partition('class="lane limit"')[2]
        .partition('class="lane ')[0]
    ) == is_beyond


def test_each_lost_node_is_red_from_its_loss_and_has_its_evictions():
    row = row_of(cascade(), "nodes")
    strips = {strip.label: strip for strip in row.strips}
    assert (
        row.figure,
        sum(bool(tooltips(strip, "down")) for strip in row.strips),
        len(strips),
    ) == ("4 became NotReady", 4, len(NODES))
    assert tooltips(strips["worker3"], "down") == ["NotReady (no heartbeat) from +23 s to +95 s"]
    assert sum(part.count for part in strips["worker3"].parts if part.tone == "evicted") == 10


def test_a_large_cluster_has_a_curve_of_its_lost_nodes():
    story = baseline()
    for number in range(20 - len(NODES)):
        story.add(0.5, "node", node=f"extra{number}", ready="True")
    for number in range(10):
        story.add(155, "node", node=f"extra{number}", ready="Unknown")
    row = row_of(story, "nodes")
    assert NODE_STRIPS_MAX < 20
    assert (row.figure, row.strips, row.curve.paths().line) == (
        "10 became NotReady",
        [],
        "M0 100L50 100L50 50L100 50h0",
    )


@pytest.mark.parametrize(("story", "is_slow"), [(cascade, True), (baseline, False)])
def test_consuls_curve_passes_its_threshold_only_if_the_link_fired(story, is_slow):
    row = row_of(story(), "consul")
    highest = min(float(height) for height in re.findall(r" ([\d.]+)", row.curve.paths().line))
    assert (row.is_bad, highest < row.curve.threshold[0]) == (is_slow, is_slow)


def test_the_chart_marks_the_steady_p99_that_the_figure_gives():
    row = row_of(cascade(), "consul")
    height, label = row.curve.steady
    assert (label, height > row.curve.threshold[0]) == (
        f"steady {row.figure.partition(' → ')[0]}",
        True,
    )


def test_slow_reads_at_the_servers_alone_raise_the_curve():
    curve = row_of(
        baseline().during("consul_read_ms", "servers", (100, 150), 1000, 2), "consul"
    ).curve
    assert (
        min(float(height) for height in re.findall(r" ([\d.]+)", curve.paths().line)) == 25
    )  # The scale has four decades.


def test_the_noise_of_a_calm_backlog_stays_at_the_bottom():
    assert (
        min(
            float(height)
            for height in re.findall(r" ([\d.]+)", row_of(baseline(), "logs").curve.paths().line)
        )
        > 80
    )


def test_vault_is_red_for_as_long_as_its_figure_says_and_each_instance_has_its_states():
    story = platform().during("vault_health_code", "vault-0", (100, 140), None, 200, every_s=2)
    row = row_of(story, "vault")
    assert (row.figure, tooltips(row.strips[0], "down")) == (
        f"down for 40{NBSP}s",
        ["down from +4 s to +44 s"],
    )
    active, standby = vault_instance_strips(story.history(), overview_of(story).time, END)
    assert ([part.tone for part in active.parts], tooltips(standby, "up")) == (
        ["active", "down", "active"],
        ["standby from -75 s to +195 s"],
    )


def test_a_strip_is_empty_where_the_probe_wrote_nothing():
    story = baseline()
    story.samples["kafka_answer_ms", "broker"] = [
        sample for sample in story.samples["kafka_answer_ms", "broker"] if sample[0] <= 100
    ]
    assert tooltips(row_of(story, "logs").strips[0], "up") == ["answering from -75 s to +20 s"]


def test_the_crosses_of_failed_deploys_add_up_to_the_figure():
    row = row_of(
        platform().during(
            "deploy_ms", "canary", (100, 140), None, 1800, every_s=4, reason="failed at token: 500"
        ),
        "deploys",
    )
    assert (
        row.figure,
        sum(part.count for part in row.strips[0].parts if part.tone == "failed"),
    ) == ("10 of 60 failed", 10)


def test_a_bar_has_the_share_of_the_requests_that_failed():
    row = row_of(platform().during("lb_answer_ms", "balancer", (101, 102), None, 6), "requests")
    assert [
        (part.tooltip.split(" at ")[0], part.height)
        for part in row.strips[0].parts
        if part.tone == "down"
    ] == [("1 of 3 failed", 33.3)]
