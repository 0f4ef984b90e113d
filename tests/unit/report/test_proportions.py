"""Counts have exact intervals, and a sweep reports a difference no more often than its error rate allows."""

import itertools

import pytest

from lab.report.sweep.attempts import Attempt
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.proportions import ERROR_RATE, compare_outcomes, exact_interval, format_count
from tests.support.attempts import one_per_round
from tests.unit.cli.fake_backends import HELD, LOST, unknown


@pytest.mark.parametrize(
    ("count", "total", "interval"),
    [
        (0, 3, (0, 0.7076)),
        (5, 5, (0.4782, 1)),
        (1, 2, (0.0126, 0.9874)),
        (5, 10, (0.1871, 0.8129)),
        (500, 1000, (0.4685, 0.5315)),
    ],
)
def test_the_interval_is_that_of_clopper_and_pearson(count, total, interval):
    assert exact_interval(count, total) == pytest.approx(interval, abs=1e-4)


def test_a_count_is_shown_with_its_interval_rounded_outwards():
    assert [format_count(*count) for count in ((0, 3), (5, 5), (0, 0))] == [
        "0 of 3 (0 to 71 %)",
        "5 of 5 (47 to 100 %)",
        "-",
    ]


@pytest.mark.slow
@pytest.mark.parametrize("share", [0.1, 0.3, 0.5])
def test_looking_after_every_round_finds_a_false_difference_less_often_than_the_error_rate(share):
    """Add up the exact probability of every sequence of up to seven rounds that ends with a decision."""
    undecided, wrong = {((), ()): 1.0}, 0.0
    for _ in range(7):
        longer = {
            ((*first, one), (*second, other)): chance
            * (share if one else 1 - share)
            * (share if other else 1 - share)
            for (first, second), chance in undecided.items()
            for one, other in itertools.product((True, False), repeat=2)
        }
        undecided = {
            runs: chance
            for runs, chance in longer.items()
            if not compare_outcomes(*runs, ERROR_RATE)
        }
        wrong += sum(longer.values()) - sum(undecided.values())
    assert 0 < wrong < ERROR_RATE


def conclusion(**arms):
    return Conclusion.from_attempts(one_per_round({(name,): runs for name, runs in arms.items()}))


def test_three_runs_name_no_winner_and_four_do():
    assert (
        conclusion(plain=[LOST] * 3, fixed=[HELD] * 3)
        .describe()
        .startswith("There is no winner. The runs do not show")
    )
    assert conclusion(plain=[LOST] * 4, fixed=[HELD] * 4).winner == "fixed"
    assert conclusion(plain=[HELD] * 4, worse=[LOST] * 4).winner == "plain"


def test_unknown_runs_are_no_evidence():
    assert not conclusion(plain=[unknown(LOST)] * 9, fixed=[HELD] * 9).is_decided


@pytest.mark.parametrize("arm", ["plain", "fixed"])
def test_an_unknown_attempt_in_either_variant_delays_the_winner(arm):
    def winner(rounds):
        attempts = one_per_round({("plain",): [LOST] * rounds, ("fixed",): [HELD] * rounds})
        attempts[(arm,)].insert(1, Attempt("round 2", unknown(LOST), round=2))
        return Conclusion.from_attempts(attempts).winner

    assert (winner(4), winner(8)) == (None, "fixed")


def test_more_variants_need_more_runs_and_two_good_ones_have_no_winner():
    assert not conclusion(plain=[LOST] * 4, a=[HELD] * 4, b=[HELD] * 4).is_decided
    both = conclusion(plain=[LOST] * 5, a=[HELD] * 5, b=[HELD] * 5)
    assert both.is_decided
    assert both.describe().replace("\xa0", " ") == (
        'There is no winner. The hypothesis held more often with "a" and "b" than with "plain". '
        '"plain" lost up to 8 % of the log lines, against 0 % with "a".'
    )


def test_a_single_variant_has_no_conclusion():
    assert (conclusion(only=[HELD] * 9).describe(), conclusion(only=[HELD] * 9).is_decided) == (
        "",
        False,
    )
