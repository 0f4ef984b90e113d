"""Tests the comparison of the lab with the simulator: medians, residuals, order, curves and the page."""

import pytest

from lab.report.simulator import worlds
from lab.report.simulator.worlds import (
    ComparedMeasure,
    ComparedRun,
    ComparedSeries,
    render_page,
    svg_chart_context,
)
from tests.support import histories


def run(name: str) -> ComparedRun:
    return ComparedRun(*getattr(histories, name)().judged())


def row(lab: tuple[float, ...], sim: tuple[float, ...], *, timed: bool = True) -> ComparedMeasure:
    return ComparedMeasure("link 3 fires", "s", lab, sim, 4, 5, timed)


@pytest.mark.parametrize(
    ("lab", "sim", "said"),
    [
        ((60.0, 70.0), (60.0, 80.0), "+8 %, +5 s"),
        ((60.0,), (90.0,), "+50 %, +30 s: NOT within 30 %"),
        ((), (90.0,), "-"),
        ((60.0,), (), "-"),
    ],
)
def test_a_residual_is_that_of_the_medians_and_says_when_it_is_large(
    lab: tuple[float, ...], sim: tuple[float, ...], said: str
) -> None:
    assert worlds.format_row(row(lab, sim))[3] == said


def test_a_row_says_in_how_many_runs_it_is_known() -> None:
    cells = worlds.format_row(row((60.0, 70.0), ()))
    assert cells[1].replace("\u00a0", " ") == "65 s (60 s to 70 s) in 2 of 4"
    assert cells[2] == "in none of 5"


def test_two_equal_worlds_have_no_residual() -> None:
    comparison = worlds.compare_lab_with_simulator([run("cascade")], [run("cascade")])
    assert {measure.residual for measure in comparison.rows if measure.residual is not None} == {
        0.0
    }
    assert {curve.residual for curve in comparison.curves} == {0.0}
    assert comparison.lab_order == comparison.sim_order != "none"


def test_a_world_in_which_nothing_happens_is_seen_to_differ() -> None:
    comparison = worlds.compare_lab_with_simulator([run("cascade")], [run("baseline")])
    assert comparison.sim_order == "none"
    text = "\n".join(worlds.format_comparison(comparison))
    assert "NOT the same" in text
    alive = next(curve for curve in comparison.curves if curve.title == "members alive")
    assert (alive.residual or 0) > 1


def test_a_curve_is_compared_where_both_worlds_are_known() -> None:
    curve = ComparedSeries(
        "a",
        "",
        (0.0, 5.0, 10.0),
        [{0: 1.0, 10: 3.0}],
        [{0: 2.0, 5: 2.0, 10: 3.0}, {0: 4.0, 5: 2.0}],
    )
    assert list(curve.lab_and_sim_means()) == [(1.0, 3.0), (3.0, 3.0)]
    assert curve.residual == pytest.approx(2**0.5)
    assert (svg_chart_context(curve)["lab"], svg_chart_context(curve)["band"]) == (
        ["0,112.5 900,37.5"],
        "0,0 450,75 900,37.5 900,37.5 450,75 0,75",
    )


def test_the_page_draws_each_run_of_the_lab_and_the_band_of_the_simulator() -> None:
    page = render_page(
        worlds.compare_lab_with_simulator([run("cascade")], [run("cascade")]), ["Held out."]
    )
    assert "Held out." in page
    assert page.count('<svg class="both"') >= 4
    assert "partly simulated" in page
