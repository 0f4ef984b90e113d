"""Tests which fixes a side-by-side test proves, and when no patch is offered."""

import pytest

from lab.shippers.fixes.edits import Fix
from lab.shippers.proof.judge import judge_patch
from lab.shippers.proof.pairs import FixEvidence, best_version, first_versions, second_versions
from lab.shippers.scorecard.stored import judge_folder
from tests.support.shipper_tests import FLUENT_BIT, outcome, store

SCENARIOS = ("outage", "backlog")
A, B, C = (Fix(name, SCENARIOS, "A cause.") for name in "abc")


@pytest.fixture
def judge(tmp_path_factory):
    """Return a function that judges versions, whose outcomes a function gives for their fixes."""

    def judge(versions, outcomes_of, saturation=""):
        shippers = [FLUENT_BIT.model_copy(update={"name": name}) for name in versions]
        rows = zip(*(outcomes_of(fixes) for fixes in versions.values()), strict=True)
        outcomes = {
            name: [outcome(lost=one) if isinstance(one, int) else one for one in row]
            for name, row in zip(SCENARIOS, rows, strict=True)
        }
        return judge_folder(
            store(
                tmp_path_factory.mktemp("test"), outcomes, shippers=shippers, saturation=saturation
            )
        ).scorecard

    return judge


def evidence_of(judge, fixes, outcomes_of):
    evidence, versions = FixEvidence(), first_versions(fixes)
    evidence.add("test-1", card := judge(versions, outcomes_of), versions, fixes)
    return evidence, best_version(card, versions, evidence)


def test_each_fix_gets_the_pair_of_its_own_loss(judge):
    evidence, best = evidence_of(
        judge, [A, B], lambda fixes: (0 if "a" in fixes else 300, 0 if "b" in fixes else 700)
    )
    found = {
        name: [(pair.scenario, pair.missing_with, pair.missing_without) for pair in pairs]
        for name, pairs in evidence.helped.items()
    }
    assert (found, best) == ({"a": [("outage", 0, 300)], "b": [("backlog", 0, 700)]}, "patched")


def test_a_fix_without_an_effect_is_left_out(judge):
    evidence, best = evidence_of(judge, [A, B], lambda fixes: (0 if "a" in fixes else 300, 0))
    assert (evidence.proven(), best) == ({"a"}, "without-b")


@pytest.mark.parametrize(
    ("with_it", "without", "is_proven"),
    [(400, 480, False), (400, 520, True), (10, 30, False), (0, 1, True), (400, 400, False)],
)
def test_a_difference_within_the_scatter_proves_nothing(judge, with_it, without, is_proven):
    evidence, _ = evidence_of(judge, [A], lambda fixes: (with_it if fixes else without, 0))
    assert bool(evidence.proven()) == is_proven


@pytest.mark.parametrize(
    "without", [outcome(never_arrived=300, still_arriving=True), outcome(lost=300, happened=False)]
)
def test_a_doubtful_loss_proves_nothing(judge, without):
    assert not evidence_of(judge, [A], lambda fixes: (0 if fixes else without, 0))[0].proven()


@pytest.mark.parametrize(
    ("without", "is_proven"), [(outcome(lost=700), True), (outcome(never_arrived=700), False)]
)
def test_on_a_saturated_machine_only_skipped_lines_prove_a_fix(judge, without, is_proven):
    evidence, versions = FixEvidence(), first_versions([A])
    card = judge(
        versions, lambda fixes: (0, 0 if fixes else without), "The machine had no CPU to spare."
    )
    evidence.add("test-1", card, versions, [A])
    assert card.shippers[0].scenarios[1].outcome == "unknown"
    assert [pair.saturated for pair in evidence.helped["a"]] == [True] * is_proven


def test_a_loss_in_another_scenario_proves_nothing(judge):
    fix = Fix("a", ("backlog",), "A cause.")
    assert not evidence_of(judge, [fix], lambda fixes: (0 if fixes else 300, 0))[0].proven()


def test_a_fix_that_makes_another_scenario_worse_is_left_out(judge):
    def outcomes_of(fixes):
        return 900 - 400 * len(fixes), 50 if "b" in fixes else 0

    evidence, best = evidence_of(judge, [A, B], outcomes_of)
    assert (evidence.worsened["b"][0], evidence.proven(), best) == ("backlog", {"a"}, "without-b")


def test_one_of_two_fixes_with_the_same_effect_is_proven_by_the_second_test(judge):
    def outcomes_of(fixes):
        return 0 if fixes & {"a", "b"} else 300, 0 if "c" in fixes else 700

    evidence, _ = evidence_of(judge, [A, B, C], outcomes_of)
    assert evidence.proven() == {"c"}
    versions = second_versions([A, B, C], evidence)
    evidence.add("test-2", card := judge(versions, outcomes_of), versions, [A, B, C])
    assert versions[best_version(card, versions, evidence)] == {"a", "c"}


@pytest.mark.parametrize(
    ("original", "patched", "expected"),
    [
        ((300, 700), (0, 0), "fixed"),
        ((300, 700), (0, 720), "partly fixed"),
        ((300, 700), (0, 900), "no fix"),
        ((300, 0), (0, 1), "no fix"),
        ((300, 700), (0, outcome(never_arrived=700, stuck=True)), "no fix"),
        ((300, 0), (0, outcome(never_arrived=5, still_arriving=True)), "unknown"),
        ((300, 700), (0, outcome(never_arrived=5, still_arriving=True)), "partly fixed"),
        ((0, 0), (0, 0), "no loss"),
    ],
)
def test_outcome(judge, original, patched, expected):
    old, new = judge(first_versions([A]), lambda fixes: patched if fixes else original).shippers
    assert judge_patch(new, old)[0] == expected
