"""Tests the report without a browser."""

import json
import re
from dataclasses import replace
from functools import cache

import pytest

from lab.checkers.judge import judge
from lab.checkers.run_times import RunTimes
from lab.checkers.series import peak_value
from lab.checkers.verdict import Verdict
from lab.cli.example_command import RECORDED_RUN_FOLDER
from lab.core import formatting
from lab.core.formatting import NBSP
from lab.history.history import History, Sample
from lab.report.folder import read_and_judge
from lab.report.panels import build_panels, embedded_chart_data, legend_rows
from lab.report.run import chain, kube_log
from lab.report.run.page import render_report
from lab.report.run.sentence import summarize_run
from lab.report.run.tables import settings_by_group
from lab.report.thin import round_for_chart
from tests.support import histories, neighbours
from tests.support.histories import (
    APP_NODES,
    NODES,
    baseline,
    cascade,
    constant,
    contained,
    killed,
    platform,
    unknown,
)

PAGE_BYTES_MAX = 2_000_000


@cache
def rendered(name: str) -> tuple[History, Verdict, str]:
    """Provide a story with its verdict and its page."""
    history, verdict = getattr(histories, name)().judged()
    return history, verdict, render_report(history, verdict)


def drawn(page: str) -> dict:
    """Return the data that the page's script draws."""
    found = re.search(
        r'<script type="application/json" id="chart-data">(.*?)</script>', page, re.DOTALL
    )
    assert found
    return json.loads(found[1])


@pytest.mark.parametrize(
    "story",
    [
        platform,
        cascade,
        unknown,
        lambda: unknown().drop_kind("phase"),
        lambda: baseline().stop(0.1),
    ],
)
def test_any_run_has_a_small_page_that_needs_no_network_and_is_the_same_each_time(story) -> None:
    history, verdict = story().judged()
    page = render_report(history, verdict)
    assert page == render_report(history, verdict)
    assert len(page.encode()) < PAGE_BYTES_MAX
    assert not re.search(r"""(?:src|href)=["'](?!data:|#)|url\(|@import|neighbour""", page)
    assert (
        {"fidelity-title"}
        <= set(re.findall(r'href="#([^"]+)"', page))
        <= set(re.findall(r'id="([^"]+)"', page))
    )
    assert ('id="panel-vault"' in page) == bool(history.targets("vault_health_code"))


@pytest.mark.parametrize(
    ("story", "pattern"),
    [
        (
            platform,
            "Nothing left its steady state in 240 s: 7 nodes stayed Ready.* deploys succeeded",
        ),
        (
            cascade,
            "When Kafka returned after 45 s, .*4 nodes became NotReady.*40 of 50 pods were evicted.*; the system did not recover",
        ),
        (
            contained,
            "1 node became NotReady.*10 of 50 pods.*; the system recovered \\d+.s after Kafka's return",
        ),
        (
            lambda: cascade().series("kafka_answer_ms", "broker", constant(4)),
            "^With 4,000 extra log lines/s, 4 nodes became NotReady",
        ),
        (
            lambda: killed().members(range(60), 110, "failed"),
            "and 60 gossip members and replacements failed",
        ),
        (
            lambda: platform().during("vault_sealed", "vault-1", (100, 150), 1, 0),
            " a Vault instance was sealed",
        ),
        (
            lambda: (
                platform()
                .drop("vault_login_ms")
                .during("vault_login_ms", "vault-0", (100, 150), None, 30)
            ),
            " Vault was down for \\d+.s",
        ),
        (
            lambda: (
                baseline()
                .opened(world="simulated")
                .add(296, "end", status="aborted", reason="long " * 40)
            ),
            "^Simulated: This run",
        ),
        (
            lambda: killed().members(range(30), 110, "failed"),
            "^Consul agents were killed, and 30 of 53 gossip members",
        ),
        (
            lambda: (
                killed().members(["new"], 105, "alive").members([*range(30), "new"], 110, "failed")
            ),
            "and 31 gossip members and replacements failed",
        ),
        (
            lambda: baseline().during("agent_read_ms", "agents", (100, 150), 900, 2),
            "Consul's p99 rose from 2.ms to 900.ms",
        ),
        (
            lambda: platform().during("lb_config_age_s", "balancer", (100, 150), 31, 0),
            "the load balancer's configuration was up to 31 s",
        ),
        (
            lambda: baseline().add(296, "end", status="aborted", reason="no engine:\nline 2"),
            "judged: the run was aborted: no engine.$",
        ),
    ],
)
def test_at_most_two_sentences_say_what_happened(story, pattern: str) -> None:
    sentence = summarize_run(*story().judged())
    assert re.search(pattern, sentence)
    assert (sentence[-1], sentence.count(". ") <= 1) == (".", True)
    assert len(sentence.split()) <= 65


@pytest.mark.slow
def test_a_simulated_summary_has_the_clauses_of_a_real_one() -> None:
    history, verdict = read_and_judge(RECORDED_RUN_FOLDER)
    simulated = History(
        [
            replace(history.events[0], fields={**history.events[0].fields, "world": "simulated"}),
            *history.events[1:],
        ]
    )
    assert summarize_run(simulated, verdict) == f"Simulated: {summarize_run(history, verdict)}"


def test_foreign_text_is_escaped() -> None:
    story = (
        baseline()
        .asking(title="<script>alert(1)</script>")
        .series("node_cpu_cores", "</script><b>", constant(1))
    )
    assert not re.search("<script>alert|</script><b>", render_report(*story.judged()))


def test_every_setting_is_on_the_page() -> None:
    history, _, page = rendered("cascade")
    names = {name: dict(rows) for name, rows in settings_by_group(history)}
    assert names["experiment"]["faults.0.fault"] == "pause-broker"
    assert names["settings"]["caps.app_cap_cores"] == "0.22"
    assert names["run"]["command"] == "lab run cascade"
    assert names["git"]["dirty"] == "False"
    assert "0123456789abcdef" in page


def test_settings_from_the_preparation_override_the_header() -> None:
    story = baseline().add(
        4, "phase", phase="prepare", state="end", settings={"caps": {"app_cap_cores": 0.31}}
    )
    assert dict(dict(settings_by_group(story.history()))["settings"]) == {
        "caps.app_cap_cores": "0.31"
    }


def test_fault_and_flood_are_shaded_where_they_were() -> None:
    spans = drawn(rendered("cascade")[2])["shades"]
    assert [(span["kind"], span["begin_s"], span["end_s"]) for span in spans] == [
        ("fault", -44.8, 0.3),
        ("flood", 0, 117),
    ]
    assert drawn(rendered("baseline")[2])["shades"] == []


def test_two_faults_at_once_are_two_stretches_and_each_goes_by_its_own_name() -> None:
    story = baseline()
    for at_s, fault, change in (
        (50, "kill-agents", "injected"),
        (60, "churn-pods", "injected"),
        (70, "kill-agents", "healed"),
    ):
        story.add(at_s, "fault", fault=fault, target="t", change=change)
    spans = chain.shaded_periods(
        story.history(), RunTimes.from_history(story.history()), chain.TimeAxis(0.0, 290.0)
    )
    assert [(span["label"], span["begin_s"], span["end_s"]) for span in spans] == [
        ("Agents killed", 50, 70),
        ("Pods scaled up and down", 60, 290),
    ]


def test_missing_samples_are_gaps() -> None:
    kafka = next(
        panel for panel in drawn(rendered("cascade")[2])["panels"] if panel["id"] == "kafka"
    )
    known = dict(zip(kafka["lines"][0]["x"], kafka["lines"][0]["y"], strict=True))
    assert known[-30.0] is None
    assert known[-50.0] is not None


def test_answers_of_the_same_moment_are_all_kept() -> None:
    assert round_for_chart([Sample(1, 5.0), Sample(1, 6.0), Sample(1.004, 7.0)]) == (
        [1, 1.01, 1.02],
        [5, 6, 7],
    )


def test_the_timeline_draws_each_link_after_its_cause() -> None:
    history, verdict, _ = rendered("cascade")
    marks = chain.link_marks(
        verdict.links, chain.run_time_axis(history, RunTimes.from_history(history))
    )
    assert [mark.text for mark in marks[7:10]] == ["not measured"] * 3
    assert all(
        mark.from_row is None or (mark.from_row < row and mark.from_x <= mark.x)
        for row, mark in enumerate(marks)
    )
    assert all(0 <= mark.x <= mark.x + mark.width <= 100.01 for mark in marks)
    assert marks[4].text == f"+27{NBSP}s, 10 s after link 3"


def test_strips_cover_the_time_of_every_node() -> None:
    history, _, _ = rendered("cascade")
    rows = chain.node_strips(history, chain.run_time_axis(history, RunTimes.from_history(history)))
    assert len(rows) == len(NODES)
    lost = next(row for row in rows if row["node"] == "worker3")
    assert [part["ready"] for part in lost["parts"]] == ["True", "Unknown", "True"]
    assert sum(part["width"] for part in lost["parts"]) == pytest.approx(100, abs=0.1)


def test_of_very_many_nodes_the_first_have_a_strip_and_the_others_a_sentence(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(chain, "NODE_STRIPS_MAX", 2)
    history, _, _ = rendered("cascade")
    rows = chain.node_strips(history, chain.run_time_axis(history, RunTimes.from_history(history)))
    assert len(rows) == 3
    assert rows[2]["node"] == f"{len(NODES) - 2} more"
    assert rows[2]["words"].endswith("of them were not Ready at some time")


def test_chart_has_a_text_alternative() -> None:
    history, _, _ = rendered("cascade")
    times = RunTimes.from_history(history)
    pods = next(panel for panel in build_panels(history) if panel.id == "pods")
    rows = {row["label"]: row for row in legend_rows(pods, times)}
    assert (rows["running"]["steady"], rows["running"]["peak"]) == ("50\u00a0pods", "50\u00a0pods")
    assert rows["terminating"]["peak"] == "40\u00a0pods"


def test_stacked_areas_add_up() -> None:
    history, _, _ = rendered("cascade")
    shown = embedded_chart_data(
        next(panel for panel in build_panels(history) if panel.id == "pods"), 5, 290
    )["lines"]
    place = shown[0]["x"].index(150.0)
    assert [line["y"][place] for line in shown[:3]] == [14 + 26 + 20, 14 + 26, 14]


@pytest.mark.parametrize(
    ("value", "unit", "text"),
    [
        (None, "ms", "-"),
        (2.345, "ms", "2.35 ms"),
        (10_400, "ms", "10.4 s"),
        (12_375_000, "B", "12.4 MB"),
        (0.8, "share", "80 %"),
        (0.0058, "share", "0.58 %"),
        (0.0, "share", "0 %"),
        (0.0149, "share", "1 %"),
        (1, "nodes", "1 node"),
        (2, "nodes", "2 nodes"),
        (3375, "lines/s", "3,375 lines/s"),
        (0, "", "0"),
    ],
)
def test_numbers_are_short_and_keep_their_unit(value: float | None, unit: str, text: str) -> None:
    assert formatting.number(value, unit).replace(formatting.NBSP, " ") == text


def test_the_log_of_kubernetes_names_the_node_of_a_pod() -> None:
    history = rendered("cascade")[0]
    rows = kube_log.event_rows(
        history, chain.run_time_axis(history, RunTimes.from_history(history))
    )
    assert len(rows) == 44
    pod = next(row for row in rows if row.about == "Pod app-00")
    assert (pod.node, pod.reason) == ("worker2", "Unhealthy")
    assert next(row for row in rows if row.reason == "NodeNotReady").about == "Node worker2"


def test_events_that_fall_together_are_one_mark_on_the_strip_of_their_node() -> None:
    history = rendered("cascade")[0]
    time = chain.run_time_axis(history, RunTimes.from_history(history))
    rows = kube_log.event_rows(history, time)
    marks = kube_log.event_marks_by_node(rows, time)
    assert set(marks) == {"worker2", "worker3", "worker4", "worker5"}
    assert any(" more" in said for _, said in marks["worker2"])
    assert len(marks["worker2"]) < 11


def test_a_long_log_is_cut_and_the_page_says_so() -> None:
    story = baseline()
    for number in range(kube_log.ROWS_MAX + 7):
        story.add(
            60 + number / 50,
            "kube_event",
            reason="Unhealthy",
            object="Pod/app-00",
            message="x" * 300,
        )
    history = story.history()
    page = render_report(history, judge(history, None))
    assert f"The first {kube_log.ROWS_MAX} of {kube_log.ROWS_MAX + 7}" in page
    assert "x" * (kube_log.MESSAGE_CHARACTERS_MAX - 4) + " ..." in page
    assert len(page.encode()) < PAGE_BYTES_MAX


def test_what_led_to_each_link_is_on_the_page() -> None:
    page = rendered("cascade")[2]
    assert page.count('class="path"') == 8
    assert "node worker2 was lost: Ready became Unknown" in page


def test_a_neighbour_has_a_part_of_the_page_with_its_own_charts_and_links() -> None:
    history = neighbours.churned(neighbours.story()).history()
    verdict = judge(history, histories.requests())
    page = render_report(history, verdict)
    assert "The neighbour, in the same pool: poisoned" in page
    assert (
        "The neighbour, in the same pool, was poisoned; its running agents were marked as failed 0 times"
        in page
    )
    assert re.findall(r'id="neighbour-link-(\d+)"', page) == ["2", "3", "5", "6"]
    ids = [panel["id"] for panel in drawn(page)["panels"]]
    assert {"agents", "neighbour-agents", "neighbour-members"} <= set(ids)
    assert len(ids) == len(set(ids))
    shown = {panel["id"]: panel["lines"] for panel in drawn(page)["panels"]}
    assert max(shown["neighbour-members"][0]["y"]) == 33  # its own samples, not the first cluster's
    assert [(line["label"], line["tone"]) for line in shown["neighbour-lease"]] == [
        ("neighbour-control", "grey"),
        ("neighbour-worker", "n1"),
    ]
    assert "The pool: calm" in page


@pytest.mark.parametrize(
    ("series", "chart"),
    [
        ("agent_read_ms", "agents"),
        ("consul_write_ms", "servers"),
        ("lb_answer_ms", "answers"),
        ("deploy_ms", "deploys"),
    ],
)
def test_no_chart_makes_refused_requests_look_fast(series: str, chart: str) -> None:
    reason = "No cluster leader" if chart == "agents" else "connection refused"
    history = (
        platform().drop(series).during(series, "any", (100, 150), None, 2, reason=reason).history()
    )
    rows = legend_rows(
        next(panel for panel in build_panels(history) if panel.id == chart),
        RunTimes.from_history(history),
    )
    assert rows[-1]["peak"] in {f"10{NBSP}s", f"2{NBSP}ms or no answer"}


def test_the_chart_and_link_6_both_leave_out_reads_whose_pod_is_gone() -> None:
    story = (
        platform()
        .drop("agent_read_ms")
        .during("agent_read_ms", "any", (100, 125), None, 2, reason="closed connection")
    )
    history = story.history()
    rows = legend_rows(
        next(panel for panel in build_panels(history) if panel.id == "agents"),
        RunTimes.from_history(history),
    )
    assert [row["label"] for row in rows] == ["each read", "pod gone, not counted", "p99 over 20 s"]
    assert (rows[-1]["peak"], judge(history, None).link(6).status) == (f"2{NBSP}ms", "quiet")


@pytest.mark.slow
@pytest.mark.parametrize("failing_s", [0, 1, 50])
def test_the_tile_of_consul_has_the_peak_of_its_charts(failing_s) -> None:
    story = platform().drop("agent_read_ms").during("agent_read_ms", "slow", (100, 150), 900, 2)
    history = story.during(
        "agent_read_ms", "failing", (100, 100 + failing_s), None, 2, reason="No cluster leader"
    ).history()
    peaks = [
        peak_value(line.points)
        for panel in build_panels(history)
        for line in panel.lines
        if "over 20 s" in line.label
    ]
    assert judge(history, None).link(6).peak == max(peaks) == 900


def test_the_loggers_of_an_older_run_never_use_more_than_their_node() -> None:
    story = (
        baseline()
        .series("node_cpu_cores", APP_NODES[0], constant(0.1))
        .during("sidecar_cpu_cores", APP_NODES[0], (99, 100), 0.26, 0)
    )
    loggers = next(panel for panel in build_panels(story.history()) if panel.id == "loggers")
    assert (peak_value(loggers.lines[0].points), "peaks are cut" in loggers.note) == (0.1, True)


def test_a_chart_that_stays_at_zero_becomes_a_sentence() -> None:
    page = render_report(*baseline().during("joins_per_s", "pool", (100, 103), None, 0).judged())
    assert not {"joins", "leader"} & {panel["id"] for panel in drawn(page)["panels"]}
    assert "Joins (3 of 285 samples are missing)" in page
    assert "These stayed at zero: Changes of Consul&#39;s leader." in page
    assert "joins" in {panel["id"] for panel in drawn(rendered("cascade")[2])["panels"]}


def test_the_lease_chart_marks_the_gap_at_which_a_node_is_lost() -> None:
    history = baseline().asking(shape={"node_grace_period_s": 20}).history()
    assert next(panel for panel in build_panels(history) if panel.id == "lease").bound == (
        20,
        "NotReady after 20 s",
    )


def test_warnings_stand_in_the_header() -> None:
    history, verdict = histories.baseline().judged()
    html = render_report(history, verdict.model_copy(update={"warnings": ["the machine was busy"]}))
    assert "<li>the machine was busy</li>" in html.partition("</header>")[0]


def test_the_chart_of_failed_deploys_never_falls_although_overlapping_deploys_are_stored_out_of_order() -> (
    None
):
    story = baseline()
    for at_s, total in ((100, 1), (104, 3), (108, 2), (112, 4)):
        story.add(at_s, "sample", series="deploys_failed", target="token", value=total)
    (line,) = next(panel for panel in build_panels(story.history()) if panel.id == "failed").lines
    assert [point.value for point in line.points] == [1, 2, 3, 4]


def test_only_a_run_with_saved_logs_has_a_section_for_them():
    with_log = baseline().add(1, "log_file", name="consul-0", lines=1)

    assert "Logs of the services" in render_report(*with_log.judged())
    assert "Logs of the services" not in render_report(*baseline().judged())
