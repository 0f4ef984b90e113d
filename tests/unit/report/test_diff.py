"""Tests the comparison of two runs."""

import dataclasses
import re
from functools import cache

import pytest

from lab.checkers.judge import judge
from lab.checkers.requests import ProfileSummary, RequestSummary
from lab.checkers.result import SteadyRange
from lab.core.errors import Refused
from lab.core.series import SERIES
from lab.history.history import Sample
from lab.report.diff import page as diff
from lab.report.diff.failovers import FAILOVERS_TITLE, SERIES_TITLES
from lab.report.diff.rows import DiffRow
from lab.report.diff.sides import (
    AlignedRun,
    align_run,
    bucket_maxima,
    build_overviews,
    common_axis,
    overlay_charts,
)
from lab.report.diff.tables import build_diff_tables, changed_settings
from lab.report.diff.terminal import screen_lines
from tests.support import histories
from tests.support.fix_runs import COLLAPSE
from tests.support.histories import FLOOD, Story, cascade, constant, with_link
from tests.support.recordings import recorded
from tests.unit.report.test_failover_figures import stopped_node


@cache
def of(letter: str, name: str) -> AlignedRun:
    return align_run(letter, f"runs/{name}", *getattr(histories, name)().judged())


def pair() -> tuple[AlignedRun, AlignedRun]:
    return of("A", "cascade"), of("B", "contained")


def row(title: str, what: str, sides: tuple[AlignedRun, AlignedRun] | None = None) -> DiffRow:
    table = next(table for table in build_diff_tables(*(sides or pair())) if table.title == title)
    return next(row for row in table.rows if row.what.endswith(what))


def test_times_are_relative_to_the_release() -> None:
    assert of("A", "cascade").origin_s == FLOOD
    fired = row("Links: when they fired", "3 Nodes NotReady")
    assert (fired.first, fired.second, fired.change) == ("+17.0 s", "+19.0 s", "+2.0 s")


def test_a_run_without_a_release_is_aligned_on_its_flood_phase() -> None:
    baseline = of("B", "baseline")
    assert baseline.origin_s == FLOOD
    assert baseline.clock.event == "the start of the flood phase"
    assert (
        row("Links: when they fired", "3 Nodes NotReady", (pair()[0], baseline)).second == "quiet"
    )


def test_runs_with_shifted_clocks_are_aligned() -> None:
    late = cascade()
    late.events = [
        (at_s + 40 if at_s > 0 else at_s, kind, fields) for at_s, kind, fields in late.events
    ]
    late.samples = {
        key: [(at_s + 40, kind, fields) for at_s, kind, fields in told]
        for key, told in late.samples.items()
    }
    history = late.history()
    moved = align_run("B", "late", history, judge(history, None))
    assert row("Links: when they fired", "3 Nodes NotReady", (pair()[0], moved)).change == "+0.0 s"
    panel, _ = next(
        found for found in overlay_charts((pair()[0], moved)) if found[0].id == "shipped"
    )
    assert [(round(p.at_s, 3), p.value) for p in panel.lines[0].points] == [
        (round(p.at_s, 3), p.value) for p in panel.lines[1].points
    ]
    assert (common_axis((pair()[0], moved)).begin_s, common_axis((pair()[0], moved)).end_s) == (
        -90,
        195,
    )


def test_link_without_recovery_has_no_recovery_time() -> None:
    back = row("Links: back in the steady range", "3 Nodes NotReady")
    assert (back.first, back.second, back.change) == ("not before the run ended", "+47.0 s", "")


def test_only_settings_that_differ_are_listed() -> None:
    table = next(
        table for table in build_diff_tables(*pair()) if table.title == "Settings that differ"
    )
    assert [(row.what, row.first, row.second) for row in table.rows] == [
        ("experiment.name", "cascade", "contained"),
    ]
    same = (pair()[0], of("B", "cascade"))
    assert "Settings that differ" not in [table.title for table in build_diff_tables(*same)]


def test_the_text_is_a_table_with_a_warning_about_chance() -> None:
    text = diff.format_diff_text(*pair())
    heads = [line for line in text if "A cascade" in line and "B contained" in line]
    assert len(heads) >= 6
    assert len({line.index("B contained") for line in heads}) == 1
    assert text[-1] == diff.SINGLE_RUN_CAVEAT
    assert max(map(len, text)) < 160


def test_the_lines_of_many_nodes_become_the_highest_of_them() -> None:
    points = [
        [Sample(0.1, 1.0), Sample(2.1, None, "away")],
        [Sample(0.3, 5.0), Sample(2.2, None, "away")],
        [Sample(1.9, 2.0)],
    ]
    assert [(point.at_s, point.value) for point in bucket_maxima(points)] == [
        (1.0, 5.0),
        (3.0, None),
    ]


def test_every_chart_of_the_report_is_overlaid() -> None:
    charts = overlay_charts(pair())
    assert {"kafka", "shipped", "cpu", "pods", "pods-1", "members", "agents", "servers"} <= {
        panel.id for panel, _ in charts
    }
    assert len({panel.id for panel, _ in charts}) == len(charts)
    assert all(
        [line.label for line in panel.lines] == ["A cascade", "B contained"] for panel, _ in charts
    )
    assert {panel.id for panel, _ in charts if "Maximum of all nodes" in panel.note} == {
        "cpu",
        "loggers",
        "throttled",
        "lease",
        "cri",
    }
    pods, words = next(found for found in charts if found[0].title == "Pods by state: running")
    assert max(point.value or 0 for point in pods.lines[0].points) == 50
    assert words[1]["peak"] == "50\u00a0pods"


def test_both_overviews_have_the_same_axis_and_the_same_scale_of_the_backlog() -> None:
    first, second = build_overviews((of("A", "cascade"), of("B", "baseline")))
    assert first.time.ticks() == second.time.ticks()
    assert first.rows[0].curve.ticks == second.rows[0].curve.ticks
    assert (first.rows[0].is_bad, second.rows[0].is_bad) == (True, False)


def test_page_is_small_offline_and_deterministic() -> None:
    page = diff.render_diff_page(*pair())
    assert page == diff.render_diff_page(*pair())
    assert len(page.encode()) < 2_000_000
    assert not re.search(r"""(?:src|href)=["'](?!data:|#)""", page)
    assert page.count("<circle") > 14


def test_a_run_without_a_steady_phase_cannot_be_compared() -> None:
    history = Story().add(0, "run", **histories.header("baseline", "held", [], [])).history()
    with pytest.raises(Refused, match="steady phase never ended"):
        align_run("A", "x", history, judge(history, None))


def test_a_link_that_fired_by_another_sign_than_its_measure_has_no_peak_to_compare() -> None:
    one = pair()[0]
    quiet, calm = (
        {"peak": 0.0, "steady": SteadyRange(low=0, high=2, n=9)},
        "up to 5 logins in a row failed",
    )
    told = dataclasses.replace(
        one, verdict=with_link(one.verdict, 7, status="fired", reason=calm, **quiet)
    )
    assert row("Links: peak", "7 Vault down", (told, pair()[1])).first == calm


def test_peaks_in_different_units_are_not_compared() -> None:
    first, second = pair()
    poisoned = with_link(first.verdict, 5, unit="members", peak=1760, reason="it was poisoned")
    gossip = row(
        "Links: peak", "5 Gossip churns", (dataclasses.replace(first, verdict=poisoned), second)
    )
    assert (gossip.first, gossip.change) == ("it was poisoned", "different measures")


def test_a_link_has_the_title_of_the_run_in_which_it_fired() -> None:
    run = pair()[0]
    quiet = dataclasses.replace(run, verdict=with_link(run.verdict, 5, status="quiet"))
    poisoned = dataclasses.replace(run, verdict=with_link(run.verdict, 5, title="Gossip poisoned"))
    for sides in ((quiet, poisoned), (poisoned, quiet)):
        assert row("Links: when they fired", "5 Gossip poisoned", sides)


def test_what_changes_the_platform_is_named_and_how_a_run_is_judged_is_not() -> None:
    first = with_settings("A", hypothesis_links=[3], rest_of_pool={"members": 41000})
    second = with_settings("B", hypothesis_links=[3, 4], rest_of_pool={"members": 100})
    assert [each.what for each in changed_settings(first, second)] == ["rest_of_pool.members"]


def with_settings(letter: str, **settings: object) -> AlignedRun:
    return align_run(letter, letter, *cascade().asking(**settings).judged())


def test_the_screen_shows_a_changed_bound_before_the_results() -> None:
    limit = {"name": "latency", "series": "consul_read_ms_p99"}
    lines = screen_lines(
        with_settings("A", limits=[limit | {"max": 500}]),
        with_settings("B", limits=[limit | {"max": 10}]),
        20,
    )
    rows = [line.split() for line in lines]
    assert rows.index(["limits.0.max", "500", "10"]) < rows.index(["Limits", "A", "B"])
    assert len(lines) <= 20


def test_a_short_screen_leaves_out_equal_rows_and_keeps_those_that_differ() -> None:
    figures = next(
        table for table in build_diff_tables(*pair()) if table.title == "Figures of the cascade"
    )
    whole = screen_lines(*pair(), 100)
    short = screen_lines(*pair(), len(whole) - 1)
    assert len(short) < len(whole)
    assert [
        row.what
        for row in figures.rows
        if row.first != row.second and row.what not in "\n".join(short)
    ] == []
    assert "2 equal rows are not shown; --verbose prints them" in "\n".join(short)


@pytest.mark.parametrize("field", ["shipper_config", "shipper_command"])
def test_long_settings_are_shown_where_they_differ(field: str) -> None:
    path = "configs/of/the/platform/team/for/production/in/europe/{}/fluent-bit/with/all/outputs/main.conf"
    sides = (
        with_settings("A", workload={field: path.format("before")}),
        with_settings("B", workload={field: path.format("after")}),
    )
    for lines in (screen_lines(*sides, 40), diff.format_diff_text(*sides)):
        assert re.search(f"{field} .*before.* .*after", "\n".join(lines))


def screen_text(first, second, room=37):
    return "\n".join(" ".join(line.split()) for line in screen_lines(first, second, room))


def side(letter, story):
    return align_run(letter, letter, *story.judged())


def test_each_time_of_a_failover_has_a_title():
    failovers = {series.name for series in SERIES.values() if series.origin == "failover"}
    assert set(SERIES_TITLES) == failovers


def test_the_times_of_a_failover_that_only_one_run_has_are_compared():
    text = screen_text(of("A", "baseline"), side("B", stopped_node()))
    assert "node NotReady after - 12.0 s" in text
    assert "pods ran elsewhere after - 34.0 s" in text
    assert "restarted node Ready after - 3.0 s" in text
    assert "no leader" not in text


def test_an_unfinished_failover_is_not_shown_as_a_shorter_one():
    sides = side("A", stopped_node()), side("B", stopped_node(moved=3))
    moved = row(FAILOVERS_TITLE, "pods ran elsewhere after", sides)
    assert moved.second.endswith("unfinished")
    assert moved.change == ""
    assert row(FAILOVERS_TITLE, "node NotReady after", sides).change == "+0.0 s"


def with_latencies(run, **p99_ms_by_phase):
    users = {}
    for phase, p99_ms in p99_ms_by_phase.items():
        users[phase] = ProfileSummary.model_construct(n=100, failed=0, latency_ms_p99=p99_ms)
    requests = RequestSummary.model_construct(users=users)
    return dataclasses.replace(run, verdict=run.verdict.model_copy(update={"requests": requests}))


@pytest.mark.parametrize("room", [14, 37, 100])
def test_the_most_changed_latency_of_the_users_comes_before_equal_rows(room):
    first = with_latencies(of("A", "cascade"), steady=10, flood=48, after_steady=40)
    second = with_latencies(of("B", "cascade"), steady=11, flood=288, after_steady=90)
    tables = screen_text(first, second, room).split("\n\n")
    assert tables[1].splitlines()[:3] == [
        "Users' requests A B",
        "p99 in the flood phase 48 ms 288 ms",
        "p99 after the steady phase 40 ms 90 ms",
    ]


def test_a_table_with_a_difference_comes_before_one_without():
    first = of("A", "cascade")
    later = with_link(first.verdict, 3, fired_at_s=FLOOD + 30)
    with_limit = with_settings("A", limits=[{"name": "a", "series": "pods_running", "min": 0}])
    later = later.model_copy(update={"limits": with_limit.verdict.limits})
    text = screen_text(with_limit, dataclasses.replace(with_limit, verdict=later), 100)
    assert text.index("Links: when they fired") < text.index("Limits A B")


HOST = {"cores": 2, "kernel": "6.18.0", "cgroup": "v1", "nodes_clock_ahead_s": 0.0}


@pytest.mark.parametrize(
    ("host", "sentence"),
    [
        (HOST | {"cores": 16}, "cores 2 vs. 16."),
        (HOST | {"kernel": "7.3", "cgroup": "v2"}, "kernel 6.18.0 vs. 7.3; cgroup v1 vs. v2."),
        ({"server": "k8s.example", "kernel": "6.18.0"}, "cluster kind vs. k8s.example."),
    ],
)
def test_the_screen_says_how_the_machines_differ(host, sentence):
    sides = side("A", cascade().opened(host=HOST)), side("B", cascade().opened(host=host))
    assert f"The machines differ: {sentence}" in screen_text(*sides)
    assert "Machines that differ" in diff.format_diff_text(*sides)


@pytest.mark.parametrize("host", [HOST | {"nodes_clock_ahead_s": 0.2}, {"cores": 2}, {}])
def test_a_clock_offset_or_a_missing_fact_is_no_other_machine(host):
    sides = side("A", cascade().opened(host=HOST)), side("B", cascade().opened(host=host))
    assert "machines differ" not in screen_text(*sides)


@pytest.mark.parametrize(("work_ms", "is_named"), [(11, False), (20, True)])
def test_a_much_slower_machine_is_named(work_ms, is_named):
    first = side("A", cascade().series("host_work_ms", "host", constant(10)))
    second = side("B", cascade().series("host_work_ms", "host", constant(work_ms)))
    assert ("CPU time for the same work 10 ms vs." in screen_text(first, second)) == is_named


def test_the_screen_shows_other_caps_and_versions():
    settings = {"caps": {"app_cap_cores": 0.07, "core_cap_cores": 0.4}}
    other = cascade().opened(settings=settings, versions={"kubernetes": "v1.35.0"})
    text = screen_text(of("A", "cascade"), side("B", other))
    assert "CPU caps: app, core, Consul 0.22, 0.4, none 0.07, 0.4, none" in text
    assert "versions.kubernetes v1.34.3 v1.35.0" in text
    assert "versions.consul" not in text


@pytest.mark.parametrize(
    ("fields", "rows"),
    [
        ({"kubernetes": {"toleration_s": 10}}, []),
        ({"kubernetes": {"toleration_s": 300}}, ["experiment.kubernetes.toleration_s"]),
        ({"seed": 7}, ["experiment.seed"]),
    ],
)
def test_a_new_field_at_its_default_is_no_difference_but_a_seed_is(fields, rows):
    tables = build_diff_tables(of("A", "cascade"), side("B", cascade().asking(**fields)))
    settings = [table for table in tables if table.title == "Settings that differ"]
    assert [row.what for table in settings for row in table.rows] == rows


def test_the_screen_of_a_fix_has_consul_and_vault_and_no_field_of_the_judging():
    fixed = histories.baseline().asking(hypothesis_links=[3, 4], recovery_s_min=100, name="cascade")
    text = screen_text(align_run("A", "A", recorded("queries"), COLLAPSE), side("B", fixed))
    assert ("Consul's p99, peak" in text, "Vault's outage" in text) == (True, True)
    assert ("hypothesis_links" in text, "recovery_s_min" in text) == (False, False)
