"""The confidence interval of a median has the exact bounds and level."""

import math

import pytest

from lab.report.sweep.order_statistics import MedianWithInterval, median_with_interval


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ([5.0, 1.0, 3.0, 2.0, 4.0], MedianWithInterval(3, 1, 5, 0.9375, 5)),
        ([7.0], MedianWithInterval(7, 7, 7, 0.0, 1)),
        ([1.0, 2.0, 3.0, 4.0], MedianWithInterval(2.5, 1, 4, 0.875, 4)),
        ([1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0, 9.0], MedianWithInterval(5, 2, 8, 0.9609375, 9)),
        ([1.0, 2.0, 3.0, math.inf, math.inf], MedianWithInterval(3, 1, math.inf, 0.9375, 5)),
    ],
    ids=["five", "one", "four", "nine", "two not seen to end"],
)
def test_the_interval_lies_between_two_of_the_values(
    values: list[float], expected: MedianWithInterval
) -> None:
    assert median_with_interval(values) == expected
