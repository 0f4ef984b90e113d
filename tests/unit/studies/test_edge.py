"""The threshold is estimated from given outcomes, and in simulated searches with noise and outliers."""

import math

import numpy as np
import pytest

from lab.studies.edge.estimate import (
    ESTIMATE_RUNS_MAX,
    SearchAxis,
    ThresholdEstimate,
    estimate_threshold,
)

OUTAGE = SearchAxis(30, 300)


def search(
    axis: SearchAxis, edge: float, seed: int, hint: float | None = None
) -> tuple[ThresholdEstimate, int]:
    """Search a platform that breaks at `edge`, with 15 % noise and 2 % outliers."""
    generator = np.random.default_rng(seed)
    outcomes: list[tuple[float, bool]] = []
    while (
        not (estimated := estimate_threshold(axis, outcomes, hint)).converged
        and len(outcomes) < ESTIMATE_RUNS_MAX
    ):
        beyond = axis.step_of_value(estimated.next) * math.log(
            1.09
        ) + 0.15 * generator.normal() > axis.step_of_value(edge) * math.log(1.09)
        outcomes.append((estimated.next, beyond != (generator.random() < 0.02)))
    return estimated, len(outcomes)


def test_the_first_run_is_in_the_middle_of_the_range_or_where_the_simulator_has_the_edge() -> None:
    assert estimate_threshold(OUTAGE, []).next == pytest.approx(95, rel=0.05)
    assert estimate_threshold(OUTAGE, [], hint=200).next == pytest.approx(200, rel=0.1)


def test_runs_on_both_sides_enclose_the_edge() -> None:
    estimated = estimate_threshold(
        OUTAGE, [(95, False), (170, True), (125, False), (150, True), (135, False)]
    )
    assert estimated.found == "edge"
    assert 125 < estimated.median < 160
    assert estimated.likely[0] < estimated.median < estimated.likely[1]


def test_one_outlier_hardly_moves_the_estimate() -> None:
    outcomes = [(95, False), (170, True), (125, False), (150, True), (135, False)]
    with_outlier = estimate_threshold(OUTAGE, [*outcomes, (60, True)])
    assert with_outlier.median == pytest.approx(
        estimate_threshold(OUTAGE, outcomes).median, rel=0.1
    )


def test_a_threshold_outside_the_range_is_reported_as_none_or_all() -> None:
    survived = estimate_threshold(
        OUTAGE, [(95, False), (170, False), (240, False), (300, False), (300, False)]
    )
    assert (survived.found, survived.converged, survived.next) == ("none", True, 300)
    lost = estimate_threshold(OUTAGE, [(95, True), (52, True), (37, True), (30, True), (30, True)])
    assert (lost.found, lost.converged, lost.next) == ("all", True, 30)


def test_a_search_takes_at_least_three_runs() -> None:
    assert not estimate_threshold(OUTAGE, [(300, False)] * 2, hint=600).converged
    assert estimate_threshold(OUTAGE, [(300, False)] * 3, hint=600).converged


@pytest.mark.slow
@pytest.mark.parametrize("axis", [OUTAGE, SearchAxis(300, 30)], ids=["rising", "falling"])
def test_a_simulated_search_is_near_the_edge_after_some_seven_runs(axis: SearchAxis) -> None:
    edges = np.random.default_rng(1).uniform(50, 250, 60)
    estimated = [search(axis, edge, seed) for seed, edge in enumerate(edges)]
    errors = [
        abs(result.median / edge - 1) for (result, _), edge in zip(estimated, edges, strict=True)
    ]
    assert np.median(errors) < 0.09
    assert np.quantile(errors, 0.9) < 0.25
    assert np.mean([runs for _, runs in estimated]) < 8


def test_a_good_hint_saves_runs() -> None:
    alone, helped = (
        np.mean([search(OUTAGE, 140, seed, hint)[1] for seed in range(40)]) for hint in (None, 150)
    )
    assert helped < alone - 0.5
