"""Tests that the overview draws what its figures say."""

import re

import pytest

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.run_times import RunTimes
from lab.core.formatting import NBSP
from lab.report.run import chain
from lab.report.run.overview import NODE_STRIPS_MAX, Overview
from lab.report.run.strips import vault_instance_strips
from tests.support.histories import END, FLOOD, NODES, OUTAGE, baseline, cascade, platform


def overview_of(story):
    history, verdict = story.judged()
    times = RunTimes.from_history(history)
    time = chain.incident_axis(chain.run_time_axis(history, times), times)
    return Overview(history, verdict.links, verdict.requests, IncidentClock.from_history(history), time, time.end_s)


def row_of(story, name):
    return next(row for row in overview_of(story).rows if row.name == name)


def tooltips(strip, tone):
    return [part.tooltip.replace(NBSP, " ") for part in strip.parts if part.tone == tone]


def test_the_axis_begins_before_the_outage_and_counts_from_kafkas_return():
    assert overview_of(cascade()).time == chain.TimeAxis(OUTAGE - 30, END, FLOOD)


@pytest.mark.parametrize(
    ("story", "names"),
    [
        (platform, ["logs", "nodes", "consul", "vault", "backends", "requests", "deploys"]),
        (lambda: baseline().drop("agent_read_ms").drop("consul_read_ms"), ["logs", "nodes"]),
        (lambda: baseline().drop("kafka_answer_ms").drop("log_backlog_bytes").drop_kind("node"), ["consul"]),
    ],
)
def test_only_what_was_measured_has_a_row(story, names):
    assert [row.name for row in overview_of(story()).rows] == names


@pytest.mark.parametrize(
    ("least", "figure", "is_bad"), [(10, "never below 10", False), (9, "fell from 10 to 9", False), (0, "fell from 10 to 0", True)]
)
def test_the_backends_row_gives_their_low(least, figure, is_bad):
    row = row_of(platform().during("lb_backends_live", "balancer", (100, 140), least, 10), "backends")
    assert (row.figure, row.is_bad) == (figure, is_bad)


def test_each_lost_node_is_red_from_its_loss_and_has_its_evictions():
    row = row_of(cascade(), "nodes")
    strips = {strip.label: strip for strip in row.strips}
    assert (row.figure, sum(bool(tooltips(strip, "down")) for strip in row.strips), len(strips)) == ("4 became NotReady", 4, len(NODES))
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
    assert (row.figure, row.strips, row.curve.line) == ("10 became NotReady", [], "M0 100L50 100L50 50L100 50h0")


@pytest.mark.parametrize(("story", "is_slow"), [(cascade, True), (baseline, False)])
def test_consuls_curve_passes_its_threshold_only_if_the_link_fired(story, is_slow):
    row = row_of(story(), "consul")
    highest = min(float(height) for height in re.findall(r" ([\d.]+)", row.curve.line))
    assert (row.is_bad, highest < row.curve.threshold[0]) == (is_slow, is_slow)


def test_the_chart_marks_the_steady_p99_that_the_figure_gives():
    row = row_of(cascade(), "consul")
    height, label = row.curve.steady
    assert (label, height > row.curve.threshold[0]) == (f"steady {row.figure.partition(' → ')[0]}", True)


def test_slow_reads_at_the_servers_alone_raise_the_curve():
    curve = row_of(baseline().during("consul_read_ms", "servers", (100, 150), 1000, 2), "consul").curve
    assert min(float(height) for height in re.findall(r" ([\d.]+)", curve.line)) == 25  # The scale has four decades.


def test_the_noise_of_a_calm_backlog_stays_at_the_bottom():
    assert min(float(height) for height in re.findall(r" ([\d.]+)", row_of(baseline(), "logs").curve.line)) > 80


def test_vault_is_red_for_as_long_as_its_figure_says_and_each_instance_has_its_states():
    story = platform().during("vault_health_code", "vault-0", (100, 140), None, 200, every_s=2)
    row = row_of(story, "vault")
    assert (row.figure, tooltips(row.strips[0], "down")) == (f"down for 40{NBSP}s", ["down from +4 s to +44 s"])
    active, standby = vault_instance_strips(story.history(), overview_of(story).time, END)
    assert ([part.tone for part in active.parts], tooltips(standby, "up")) == (
        ["active", "down", "active"],
        ["standby from -75 s to +195 s"],
    )


def test_a_strip_is_empty_where_the_probe_wrote_nothing():
    story = baseline()
    story.samples["kafka_answer_ms", "broker"] = [sample for sample in story.samples["kafka_answer_ms", "broker"] if sample[0] <= 100]
    assert tooltips(row_of(story, "logs").strips[0], "up") == ["answering from -75 s to +20 s"]


def test_the_crosses_of_failed_deploys_add_up_to_the_figure():
    row = row_of(platform().during("deploy_ms", "canary", (100, 140), None, 1800, every_s=4, reason="failed at token: 500"), "deploys")
    assert (row.figure, sum(part.count for part in row.strips[0].parts if part.tone == "failed")) == ("10 of 60 failed", 10)


def test_a_bar_has_the_share_of_the_requests_that_failed():
    row = row_of(platform().during("lb_answer_ms", "balancer", (101, 102), None, 6), "requests")
    assert [(part.tooltip.split(" at ")[0], part.height) for part in row.strips[0].parts if part.tone == "down"] == [
        ("1 of 3 failed", 33.3)
    ]
