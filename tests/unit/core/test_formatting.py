"""Tests numbers that rounding moves into the next unit."""

import pytest

from lab.core.formatting import NBSP, long_duration, number


@pytest.mark.parametrize(
    ("value", "unit", "text"),
    [
        (999.4, "ms", "999 ms"),
        (999.7, "answer ms", "1 s"),
        (-999.7, "ms", "-1 s"),
        (1_200_000, "ms", "1,200 s"),
        (999_700, "B/s", "1 MB/s"),
        (999.7, "lines", "1,000 lines"),
        (0.996, "share", "99.6 %"),
        (0.99999, "share", "99.9 %"),
        (1, "share", "100 %"),
    ],
)
def test_rounding_gives_neither_an_exponent_nor_a_false_total(value, unit, text):
    assert number(value, unit).replace(NBSP, " ") == text


def test_a_long_duration_has_no_exponent():
    assert long_duration(120 * 3600) == "120 hours"
