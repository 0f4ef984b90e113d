"""Tests that CPU caps follow the measured use, and are refused if the machine has too few cores."""

import contextlib
import re

import pytest

from lab.experiments.load import load_experiment
from lab.sizing.budget import CpuBudget, DoesNotFit, cores_for_caps
from lab.sizing.caps import CpuCaps, plan_caps
from lab.sizing.measure import CpuUse
from tests.support.lessons import QUERIES_CASCADE

BUDGET = CpuBudget(cores=1.6, app_nodes=5)


@pytest.mark.parametrize(
    ("core_use", "core_cap"), [(0.0, 0.3), (0.12, 0.3), (0.27, 0.675), (0.4, 0.85)]
)
def test_the_core_node_gets_its_multiple_as_far_as_the_machine_has_it(core_use, core_cap):
    assert plan_caps(CpuUse(0.1, core_cores=core_use), 1.5, BUDGET, 0.3) == CpuCaps(0.15, core_cap)


def test_the_core_node_gets_twice_its_use_but_counts_with_what_it_uses_in_a_flood():
    use = CpuUse(0.1, core_cores=0.4)
    assert BUDGET.highest_multiple(use, asked=2.4, lowest=1) == 2
    assert plan_caps(use, 2, BUDGET, 0.3) == CpuCaps(0.2, 0.8)


@pytest.mark.parametrize(("name", "cores"), [("cascade", 1.6), ("small-clusters", 1.4)])
def test_further_control_planes_take_cores(name, cores):
    assert cores_for_caps(load_experiment(name), 2) == pytest.approx(cores)


def test_a_neighbour_takes_its_cap_and_a_control_plane():
    assert cores_for_caps(
        load_experiment(QUERIES_CASCADE, ["neighbour.pods=5", "neighbour.cap_cores=0.3"]), 2
    ) == pytest.approx(1.2)


@pytest.mark.parametrize(
    ("use", "advised"), [(0.13, "2.4"), (0.15, "2.1"), (0.19, "2"), (0.2, None)]
)
def test_a_refusal_names_the_highest_multiple_that_fits_but_none_below_2(use, advised):
    with pytest.raises(DoesNotFit, match=r"workload\.pods=N$") as refused:
        BUDGET.highest_multiple(CpuUse(use), asked=3, lowest=3)
    assert re.findall(r"cap_multiple=([0-9.]+);", refused.value.next_step) == (
        [advised] if advised else []
    )


@pytest.mark.parametrize(("use", "fits"), [(0.192, True), (0.193, False)])
def test_the_lowest_multiple_may_exceed_the_cores_by_a_fifth(use, fits):
    with contextlib.nullcontext() if fits else pytest.raises(DoesNotFit):
        assert BUDGET.highest_multiple(CpuUse(use), asked=2.4, lowest=2) == 2
