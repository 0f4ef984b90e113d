"""Compares the formulas with memberlist's own test tables."""

import pytest

from lab.sim import formulas


@pytest.mark.parametrize(
    ("members", "scale_ms"),
    [(5, 1000), (10, 1000), (50, 1698), (100, 2000), (500, 2698), (1000, 3000)],
)
def test_suspicion_equals_memberlists_own_test_table(members: int, scale_ms: int) -> None:
    assert formulas.suspicion_min_ms(members, 1000, 3) == 3 * scale_ms


@pytest.mark.parametrize(("members", "limit"), [(0, 0), (1, 3), (99, 6)])
def test_retransmit_limit_equals_memberlists_own_test_table(members: int, limit: int) -> None:
    assert formulas.retransmit_limit(members, 3) == limit


def test_push_pull_scales_as_memberlists_own_test_says() -> None:
    assert {formulas.push_pull_interval_ms(n, 1000) for n in range(33)} == {1000}
    assert {formulas.push_pull_interval_ms(n, 1000) for n in range(33, 65)} == {2000}
    assert {formulas.push_pull_interval_ms(n, 1000) for n in range(65, 129)} == {3000}


@pytest.mark.parametrize(
    ("confirmations", "elapsed_ms", "remaining_ms"),
    [
        (0, 0, 30_000),
        (1, 2000, 14_000),
        (2, 3000, 4810),
        (3, 4000, -2000),
        (4, 5000, -3000),
        (5, 10_000, -8000),
    ],
)
def test_confirmations_shorten_a_suspicion_as_memberlists_own_test_says(
    confirmations: int, elapsed_ms: int, remaining_ms: int
) -> None:
    assert (
        formulas.suspicion_duration_ms(confirmations, 3, 2000, 30_000) - elapsed_ms == remaining_ms
    )


@pytest.mark.parametrize(
    ("message_bytes", "fit"), [(217, 6), (251, 5), (75, 18), (143, 9), (44, 30), (78, 17)]
)
def test_messages_per_packet_follow_from_their_size(message_bytes: int, fit: int) -> None:
    assert formulas.messages_per_packet(message_bytes) == fit


@pytest.mark.parametrize(
    ("members", "message_bytes", "low", "high"),
    [(1_000, 217, 4, 6), (50_000, 217, 4, 6), (1_000, 75, 7, 17), (50_000, 143, 6.5, 17)],
)
def test_capacity_matches_the_derived_formula(
    members: int, message_bytes: int, low: float, high: float
) -> None:
    assert low <= formulas.updates_per_s_max(members, message_bytes, 15) <= high


@pytest.mark.parametrize(
    ("transmissions", "share"),
    [(0.8, 0.0), (1.2, 0.31), (2, 0.80), (3, 0.94), (4, 0.98), (6, 0.9975), (8, 0.9997)],
)
def test_a_rumour_sent_too_seldom_does_not_reach_everybody(
    transmissions: float, share: float
) -> None:
    assert formulas.rumour_coverage(transmissions) == pytest.approx(share, abs=0.005)
