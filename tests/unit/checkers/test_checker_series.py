"""Tests the arithmetic on samples against known numbers."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.checkers.series import percentile, periods_above, recovery_time_s, with_timeouts_as_values
from lab.history.history import Sample
from lab.report.thin import downsample


def points(*values: float | None) -> list[Sample]:
    """Return one sample a second, from 0 on."""
    return [
        Sample(float(at_s), value, "" if value is not None else "gone")
        for at_s, value in enumerate(values)
    ]


@pytest.mark.parametrize(("share", "expected"), [(0.5, 50), (0.99, 99), (1.0, 100), (0.001, 1)])
def test_a_percentile_is_the_nearest_rank(share: float, expected: float) -> None:
    assert percentile([float(number) for number in range(100, 0, -1)], share) == expected


def test_a_stretch_must_last_and_a_missing_sample_neither_breaks_nor_prolongs_it() -> None:
    assert periods_above(points(0, 9, 9, None, 9, 0, 9), 5, 3) == [(1, 4)]
    assert periods_above(points(9, None, None, None), 5, 1) == []
    assert periods_above(points(0, 9, 0), 5, 0) == [(1, 1)]


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ((0, 9, 9, 1, 1, 1), 3),
        ((0, 9, 1, 9, 1, 1, 1), 4),  # a relapse starts it again
        ((0, 9, 9, 9, 1, 1), None),  # two good samples are chance
        ((0, 9, 1, 1, 1, None), None),  # missing is not healthy
    ],
)
def test_recovery_must_last_until_the_end(
    values: tuple[float | None, ...], expected: float | None
) -> None:
    assert recovery_time_s(points(*values), 5, 1) == expected


def test_recovery_needs_all_targets() -> None:
    lost = [Sample(at_s, 9, target="lost") for at_s in range(4)]
    assert [recovery_time_s([*points(9, 1, 1, 1), *others], 5, 0) for others in ([], lost)] == [
        1,
        None,
    ]


def test_a_request_that_timed_out_took_at_least_the_time_out() -> None:
    reads = [
        Sample(0, None, "timed out after 10 s"),
        Sample(1, None, "timed out"),
        Sample(2, None, "refused"),
        Sample(3, 4.0),
    ]
    assert [read.value for read in with_timeouts_as_values(reads, 5000)] == [
        10_000,
        5000,
        None,
        4.0,
    ]


ANY = settings(max_examples=60)
MAYBE = st.lists(st.one_of(st.none(), st.floats(0, 1e6)), min_size=1, max_size=200)


@ANY
@given(MAYBE, st.integers(1, 30))
def test_thinning_keeps_the_extremes_and_says_where_samples_are_missing(
    values: list[float | None], buckets: int
) -> None:
    at_s, kept = downsample(points(*values), 0, len(values), buckets)
    assert at_s == sorted(set(at_s))
    assert len(at_s) <= max(2 * buckets, 3 * (buckets + 1))
    known = [float(f"{value:.4g}") for value in values if value is not None]
    left = [value for value in kept if value is not None]
    assert (max(known, default=None), min(known, default=None)) == (
        max(left, default=None),
        min(left, default=None),
    )
    assert (None in kept) == (None in values)
