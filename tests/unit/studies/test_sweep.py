"""The runs of a sweep: all combinations in every round, in an order that the seed alone decides."""

import contextlib

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from lab.core.errors import Refused
from lab.studies.sweep.plan import Variant, cells, order

VARIED = ["consul.version=1.2.2,1.2.3", "workload.agents_per_pod=5,10"]


@pytest.mark.parametrize("varied", [["consul.version"], ["=1"], ["a=1,,2"], ["a[0]=1", "a.0=2"], ["a=1,1"], ["a=x/y,x y"]])
def test_what_is_no_list_of_values_is_refused(varied: list[str]) -> None:
    with pytest.raises(Refused):
        cells(varied)


def test_an_arm_sets_several_fields_under_one_name_and_meets_every_value() -> None:
    arms = ["nothing: remedies=[]", "no key, 'slow': remedies.0.key=unchanged title='two words'", "new key"]
    found = cells(["consul.version=1.2.2,1.2.3"], arms)
    assert [cell.values for cell in found[:3]] == [("nothing", "1.2.2"), ("nothing", "1.2.3"), ("no key, 'slow'", "1.2.2")]
    assert found[2].settings == ("remedies.0.key=unchanged", "title=two words", "consul.version=1.2.2")
    assert (found[2].slug, found[2].title) == ("no-key-slow-+1.2.2", "no key, 'slow', consul.version=1.2.2")
    assert found[5] == Variant(("consul.version=1.2.3",), "new key")
    assert [cell.settings for cell in cells([], ["new key"])] == [()]
    assert len(cells([], ["x" * 500])[0].slug) < 250


@pytest.mark.parametrize("arms", [["a=1"], [""], [": a=1"], ["n: a"], ["n: =1"], ["n: a='1"], ["n", "n: a=1"], ["n: b=1", "m"]])
def test_what_is_no_arm_is_refused(arms: list[str]) -> None:
    with pytest.raises(Refused):
        cells(["b=1,2"], arms)


def test_each_round_holds_every_cell_once_in_an_order_of_its_own() -> None:
    runs = list(order(cells(VARIED), 20, 1))
    rounds = [[run.cell.slug for run in runs if run.round == number] for number in range(1, 21)]
    assert all(sorted(slugs) == sorted(rounds[0]) for slugs in rounds)
    assert len({tuple(slugs) for slugs in rounds}) > 5
    assert len({run.folder for run in runs}) == 80


def test_more_rounds_keep_the_order_of_those_that_are_there() -> None:
    assert list(order(cells(VARIED), 5, 1))[:8] == list(order(cells(VARIED), 2, 1))
    assert list(order(cells(VARIED), 2, 1)) != list(order(cells(VARIED), 2, 2))


WORDS = st.text(alphabet="ab=:,. '\"[]0|+-\n", max_size=15)


@seed(1)
@given(st.lists(WORDS, max_size=3), st.lists(WORDS, max_size=3))
@settings(max_examples=200)
def test_nothing_that_is_typed_is_worse_than_refused(varied: list[str], arms: list[str]) -> None:
    with contextlib.suppress(Refused):
        found = cells(varied, arms)
        assert len({cell.slug for cell in found}) == len(found)
        assert not any("/" in cell.slug for cell in found)
