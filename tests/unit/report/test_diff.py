"""Tests the comparison of two runs."""

import dataclasses
import re
from functools import cache

import pytest

from lab.checkers.judge import judge
from lab.checkers.result import SteadyRange
from lab.core.errors import Refused
from lab.history.history import Sample
from lab.report.diff import page as diff
from lab.report.diff.sides import AlignedRun, align_run, bucket_maxima, build_overviews, common_axis, overlay_charts
from lab.report.diff.terminal import screen_lines
from tests.support import histories
from tests.support.histories import FLOOD, Story, cascade, with_link


@cache
def of(letter: str, name: str) -> AlignedRun:
    return align_run(letter, f"runs/{name}", *getattr(histories, name)().judged())


def pair() -> tuple[AlignedRun, AlignedRun]:
    return of("A", "cascade"), of("B", "contained")


def row(title: str, what: str, sides: tuple[AlignedRun, AlignedRun] | None = None) -> diff.DiffRow:
    table = next(table for table in diff.build_diff_tables(*(sides or pair())) if table.title == title)
    return next(row for row in table.rows if row.what.endswith(what))


def test_times_are_relative_to_the_release() -> None:
    assert of("A", "cascade").origin_s == FLOOD
    fired = row("Links: when they fired", "3 Nodes NotReady")
    assert (fired.first, fired.second, fired.change) == ("+17.0 s", "+19.0 s", "+2.0 s")


def test_a_run_without_a_release_is_aligned_on_its_flood_phase() -> None:
    baseline = of("B", "baseline")
    assert baseline.origin_s == FLOOD
    assert baseline.clock.event == "the start of the flood phase"
    assert row("Links: when they fired", "3 Nodes NotReady", (pair()[0], baseline)).second == "quiet"


def test_runs_with_shifted_clocks_are_aligned() -> None:
    late = cascade()
    late.events = [(at_s + 40 if at_s > 0 else at_s, kind, fields) for at_s, kind, fields in late.events]
    late.samples = {key: [(at_s + 40, kind, fields) for at_s, kind, fields in told] for key, told in late.samples.items()}
    history = late.history()
    moved = align_run("B", "late", history, judge(history, None))
    assert row("Links: when they fired", "3 Nodes NotReady", (pair()[0], moved)).change == "+0.0 s"
    panel, _ = next(found for found in overlay_charts((pair()[0], moved)) if found[0].id == "shipped")
    assert [(round(p.at_s, 3), p.value) for p in panel.lines[0].points] == [(round(p.at_s, 3), p.value) for p in panel.lines[1].points]
    assert (common_axis((pair()[0], moved)).begin_s, common_axis((pair()[0], moved)).end_s) == (-90, 195)


def test_link_without_recovery_has_no_recovery_time() -> None:
    back = row("Links: back in the steady range", "3 Nodes NotReady")
    assert (back.first, back.second, back.change) == ("not before the run ended", "+47.0 s", "")


def test_only_settings_that_differ_are_listed() -> None:
    table = next(table for table in diff.build_diff_tables(*pair()) if table.title == "Settings that differ")
    assert [(row.what, row.first, row.second) for row in table.rows] == [
        ("experiment.name", "cascade", "contained"),
    ]
    same = (pair()[0], of("B", "cascade"))
    assert "Settings that differ" not in [table.title for table in diff.build_diff_tables(*same)]


def test_the_text_is_a_table_with_a_warning_about_chance() -> None:
    text = diff.format_diff_text(*pair())
    heads = [line for line in text if "A cascade" in line and "B contained" in line]
    assert len(heads) >= 6
    assert len({line.index("B contained") for line in heads}) == 1
    assert text[-1] == diff.SINGLE_RUN_CAVEAT
    assert max(map(len, text)) < 160


def test_the_lines_of_many_nodes_become_the_highest_of_them() -> None:
    points = [[Sample(0.1, 1.0), Sample(2.1, None, "away")], [Sample(0.3, 5.0), Sample(2.2, None, "away")], [Sample(1.9, 2.0)]]
    assert [(point.at_s, point.value) for point in bucket_maxima(points)] == [(1.0, 5.0), (3.0, None)]


def test_every_chart_of_the_report_is_overlaid() -> None:
    charts = overlay_charts(pair())
    assert {"kafka", "shipped", "cpu", "pods", "pods-1", "members", "agents", "servers"} <= {panel.id for panel, _ in charts}
    assert len({panel.id for panel, _ in charts}) == len(charts)
    assert all([line.label for line in panel.lines] == ["A cascade", "B contained"] for panel, _ in charts)
    assert {panel.id for panel, _ in charts if "Maximum of all nodes" in panel.note} == {"cpu", "loggers", "throttled", "lease", "cri"}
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
    quiet, calm = {"peak": 0.0, "steady": SteadyRange(low=0, high=2, n=9)}, "up to 5 logins in a row failed"
    told = dataclasses.replace(one, verdict=with_link(one.verdict, 7, status="fired", reason=calm, **quiet))
    assert row("Links: peak", "7 Vault down", (told, pair()[1])).first == calm


def with_settings(letter: str, **settings: object) -> AlignedRun:
    return align_run(letter, letter, *cascade().asking(**settings).judged())


def test_the_screen_shows_a_changed_bound_before_the_results() -> None:
    limit = {"name": "latency", "series": "consul_read_ms_p99"}
    lines = screen_lines(with_settings("A", limits=[limit | {"max": 500}]), with_settings("B", limits=[limit | {"max": 10}]), 20)
    rows = [line.split() for line in lines]
    assert rows.index(["limits.0.max", "500", "10"]) < rows.index(["Limits", "A", "B"])
    assert len(lines) <= 20


def test_a_short_screen_leaves_out_equal_rows_and_keeps_those_that_differ() -> None:
    figures = next(table for table in diff.build_diff_tables(*pair()) if table.title == "Figures of the cascade")
    whole = screen_lines(*pair(), 100)
    short = screen_lines(*pair(), len(whole) - 1)
    assert len(short) < len(whole)
    assert [row.what for row in figures.rows if row.first != row.second and row.what not in "\n".join(short)] == []
    assert "2 equal rows are not shown; --verbose prints them" in "\n".join(short)


@pytest.mark.parametrize("field", ["shipper_config", "shipper_command"])
def test_long_settings_are_shown_where_they_differ(field: str) -> None:
    path = "configs/of/the/platform/team/for/production/in/europe/{}/fluent-bit/with/all/outputs/main.conf"
    sides = with_settings("A", workload={field: path.format("before")}), with_settings("B", workload={field: path.format("after")})
    for lines in (screen_lines(*sides, 40), diff.format_diff_text(*sides)):
        assert re.search(f"{field} .*before.* .*after", "\n".join(lines))
