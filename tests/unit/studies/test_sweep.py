"""A sweep runs all variants in every round, in an order that only the seed decides."""

import contextlib

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from lab.core.errors import Refused
from lab.studies.sweep.plan import Variant, alternating_runs, parse_variants

VARIED = ["consul.version=1.2.2,1.2.3", "workload.agents_per_pod=5,10"]


@pytest.mark.parametrize(
    "varied",
    [["consul.version"], ["=1"], ["a=1,,2"], ["a[0]=1", "a.0=2"], ["a=1,1"], ["a=x/y,x y"]],
)
def test_a_malformed_list_of_values_is_refused(varied: list[str]) -> None:
    with pytest.raises(Refused):
        parse_variants(varied)


def test_an_arm_sets_several_fields_and_is_combined_with_every_value() -> None:
    arms = [
        "nothing: runbook=[]",
        "no key, 'slow': runbook.0.key=unchanged title='two words'",
        "new key",
    ]
    variants = parse_variants(["consul.version=1.2.2,1.2.3"], arms)
    assert [variant.values for variant in variants[:3]] == [
        ("nothing", "1.2.2"),
        ("nothing", "1.2.3"),
        ("no key, 'slow'", "1.2.2"),
    ]
    assert variants[2].settings == (
        "runbook.0.key=unchanged",
        "title=two words",
        "consul.version=1.2.2",
    )
    assert (variants[2].slug, variants[2].title) == (
        "no-key-slow-+1.2.2",
        "no key, 'slow', consul.version=1.2.2",
    )
    assert variants[5] == Variant(("consul.version=1.2.3",), "new key")
    assert [variant.settings for variant in parse_variants([], ["new key"])] == [()]
    assert len(parse_variants([], ["x" * 500])[0].slug) < 250


@pytest.mark.parametrize(
    "arms",
    [["a=1"], [""], [": a=1"], ["n: a"], ["n: =1"], ["n: a='1"], ["n", "n: a=1"], ["n: b=1", "m"]],
)
def test_a_malformed_arm_is_refused(arms: list[str]) -> None:
    with pytest.raises(Refused):
        parse_variants(["b=1,2"], arms)


def test_a_list_may_contain_spaces_and_commas() -> None:
    assert parse_variants([], ["x: components=[a, b] seed=1"])[0].settings == (
        "components=[a, b]",
        "seed=1",
    )
    assert [variant.values for variant in parse_variants(["components=[],[a,b], [c]"])] == [
        ("[]",),
        ("[a,b]",),
        ("[c]",),
    ]


def test_each_round_has_every_variant_once_in_its_own_order() -> None:
    runs = list(alternating_runs(parse_variants(VARIED), 20, 1))
    rounds = [[run.variant.slug for run in runs if run.round == number] for number in range(1, 21)]
    assert all(sorted(slugs) == sorted(rounds[0]) for slugs in rounds)
    assert len({tuple(slugs) for slugs in rounds}) > 5
    assert rounds[1::2] == [slugs[::-1] for slugs in rounds[::2]]
    assert len({run.folder_name for run in runs}) == 80


def test_two_variants_take_turns_to_go_first() -> None:
    assert (
        "".join(run.variant.arm for run in alternating_runs(parse_variants([], ["a", "b"]), 4, 1))
        == "abbaabba"
    )


def test_more_rounds_keep_the_order_of_the_earlier_rounds() -> None:
    assert list(alternating_runs(parse_variants(VARIED), 5, 1))[:8] == list(
        alternating_runs(parse_variants(VARIED), 2, 1)
    )
    assert list(alternating_runs(parse_variants(VARIED), 6, 1)) != list(
        alternating_runs(parse_variants(VARIED), 6, 2)
    )


TEXT = st.text(alphabet="ab=:,. '\"[]0|+-\n", max_size=15)


@seed(1)
@given(st.lists(TEXT, max_size=3), st.lists(TEXT, max_size=3))
@settings(max_examples=200)
def test_parser_never_crashes_on_random_input(varied: list[str], arms: list[str]) -> None:
    with contextlib.suppress(Refused):
        variants = parse_variants(varied, arms)
        assert len({variant.slug for variant in variants}) == len(variants)
        assert not any("/" in variant.slug for variant in variants)
