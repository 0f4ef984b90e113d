"""Tests the drawing of series as characters."""

import pytest

from lab.live.fragments import Line
from lab.live.strips import (
    ASCII_GLYPHS,
    UNICODE_GLYPHS,
    Glyphs,
    SparklineScale,
    TimeScale,
    node_strip,
    phase_ruler,
    sparkline,
)

TEN = TimeScale(0, 100, 100, 10)
PLAIN = SparklineScale(0.0, 1.0)


def text(pieces: Line) -> str:
    return "".join(piece for piece, _ in pieces)


def test_the_ruler_names_each_phase_where_it_begins_and_cuts_it_at_the_next() -> None:
    assert (
        phase_ruler([("steady", 0), ("outage", 30), ("flood", 60)], TEN, ASCII_GLYPHS)
        == "|st|ou|flo"
    )


def test_a_node_shows_the_worst_of_each_column_and_nothing_of_the_future() -> None:
    told = [(5.0, "True"), (42.0, "Unknown"), (47.0, "True"), (61.0, "False")]
    assert text(node_strip(told, TimeScale(0, 100, 75, 10), ASCII_GLYPHS)) == "----?-##  "
    assert text(node_strip(told, TimeScale(0, 100, 75, 10), UNICODE_GLYPHS)) == "────▒─██··"


def test_before_a_node_is_known_there_is_a_blank() -> None:
    assert text(node_strip([(35.0, "True")], TEN, ASCII_GLYPHS)) == "   -------"


def test_a_sparkline_begins_at_zero_and_ends_at_its_greatest() -> None:
    assert (
        text(
            sparkline({0: 0.0, 15: 50.0, 25: 100.0}, TimeScale(0, 40, 40, 4), UNICODE_GLYPHS, PLAIN)
        )
        == "▁▅█ "
    )


def test_noise_far_below_the_usual_height_stays_at_the_bottom() -> None:
    assert (
        text(
            sparkline(
                {0: 3.0, 15: 9.0, 25: 5.0},
                TimeScale(0, 30, 30, 3),
                UNICODE_GLYPHS,
                SparklineScale(0.0, 100.0),
            )
        )
        == "▁▁▁"
    )


def test_logarithmic_sparkline_has_equal_steps_and_is_clamped() -> None:
    row = {second * 10: 10.0 ** (second / 2) for second in range(9)}
    row[90] = 0.001
    assert (
        text(sparkline(row, TEN, UNICODE_GLYPHS, SparklineScale(1.0, 10_000.0, logarithmic=True)))
        == "▁▂▃▄▅▆▇██▁"
    )


def test_column_shows_its_maximum_or_minimum() -> None:
    row = {1: 10.0, 2: 80.0, 3: 20.0, 11: 80.0}
    assert text(sparkline(row, TimeScale(0, 20, 20, 2), UNICODE_GLYPHS, PLAIN)) == "██"
    assert (
        text(
            sparkline(
                row,
                TimeScale(0, 20, 20, 2),
                UNICODE_GLYPHS,
                SparklineScale(0.0, 80.0, shows_minimum=True),
            )
        )
        == "▂█"
    )


@pytest.mark.parametrize("glyphs", [UNICODE_GLYPHS, ASCII_GLYPHS])
def test_each_state_has_its_own_sign_without_any_colour(glyphs: Glyphs) -> None:
    assert len({glyphs.ready, glyphs.not_ready, glyphs.unknown, glyphs.future}) == 4
    assert glyphs.fired != glyphs.quiet
    assert all(
        len(sign) == 1
        for sign in (
            glyphs.ready,
            glyphs.not_ready,
            glyphs.unknown,
            glyphs.future,
            glyphs.fired,
            glyphs.quiet,
        )
    )
