"""Tests the short rows of the validation table, and one cell of the long experiment. The whole grid takes minutes and is run by hand."""

import pytest

from lab.sim import lifeguard, validate
from lab.sim.lifeguard import ANOMALY_GRID, LIFEGUARD_VARIANTS, Anomaly, Tally
from lab.sim.validation_table import unexplained_failures

pytestmark = pytest.mark.slow

SEEDS = range(5)


def test_ratios_are_taken_to_swim_seed_by_seed() -> None:
    cells = {
        name: [Tally(false_positives=10, packets=100), Tally(false_positives=20, packets=100)]
        for name in LIFEGUARD_VARIANTS
    }
    cells["Lifeguard"] = [Tally(false_positives=1, packets=100)] * 2
    found = {each.title: each.simulated for each in lifeguard.lifeguard_rows(cells)}
    assert found["false positives, Lifeguard / SWIM"] == (0.1, 0.05)
    assert found["messages, Lifeguard / SWIM"] == (1.0, 1.0)


def test_tallies_are_deterministic_additive_and_lower_with_lifeguard() -> None:
    begin = ANOMALY_GRID.index(Anomaly(16_384, 64, 8))
    first, again, guarded = (
        lifeguard.simulate_anomalies(name, 1, range(begin, begin + 2))
        for name in ("SWIM", "SWIM", "Lifeguard")
    )
    assert first == again
    assert first["false_positives"] > guarded["false_positives"]
    assert first == sum(
        (lifeguard.simulate_anomalies("SWIM", 1, range(at, at + 1)) for at in (begin, begin + 1)),
        Tally(),
    )


def test_the_messages_and_the_timers_of_whole_pools_lie_within_their_tolerance() -> None:
    rows = [*validate.swim_rows(SEEDS), *validate.timer_rows(SEEDS)]
    assert unexplained_failures(rows) == []
