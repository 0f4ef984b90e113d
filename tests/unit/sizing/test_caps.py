"""Tests that CPU caps follow the measured use, and are refused if the machine has too few cores."""

import contextlib

import pytest

from lab.experiments.load import load_experiment
from lab.sizing.caps import CpuCaps, DoesNotFit, cores_for_caps, plan_caps
from lab.sizing.measure import CpuUse


@pytest.mark.parametrize(("core_use", "core_cap"), [(0.0, 0.3), (0.12, 0.3), (0.27, 0.675), (0.4, 0.85)])
def test_the_core_node_gets_its_multiple_as_far_as_the_machine_has_it(core_use, core_cap):
    assert plan_caps(CpuUse(0.1, core_cores=core_use), 1.5, 5, 1.6, 0.3) == CpuCaps(0.15, core_cap)


def test_the_core_node_never_gets_less_than_twice_its_use():
    with pytest.raises(DoesNotFit, match=r"core node at 0\.800"):
        plan_caps(CpuUse(0.2, core_cores=0.4), 1.25, 5, 1.6, 0.3)


@pytest.mark.parametrize(("name", "cores"), [("cascade", 1.6), ("small-clusters", 1.4)])
def test_further_control_planes_take_cores(name, cores):
    assert cores_for_caps(load_experiment(name), 2) == pytest.approx(cores)


def test_a_neighbour_takes_its_cap_and_a_control_plane():
    assert cores_for_caps(load_experiment("cascade", ["neighbour.pods=5", "neighbour.cap_cores=0.3"]), 2) == pytest.approx(1.2)


@pytest.mark.parametrize("use", [0.13, 0.192, 0.2])
def test_a_refusal_names_the_largest_multiple_that_fits(use):
    with pytest.raises(DoesNotFit, match=r"workload\.pods=N, or a smaller multiple") as refused:
        plan_caps(CpuUse(use), 2.5, 5, 1.6, 0.4)
    told = float(refused.value.next_step.split("cap_multiple=")[1])
    assert 5 * plan_caps(CpuUse(use), told, 5, 1.6, 0.4).app_cap_cores <= 1.2 + 1e-9
    assert 5 * (told + 0.1) * use > 1.2


@pytest.mark.parametrize(("multiple", "fits"), [(3.0, True), (3.1, False)])
def test_the_caps_may_exceed_the_cores_for_them_by_a_fifth(multiple, fits):
    with contextlib.nullcontext() if fits else pytest.raises(DoesNotFit):
        assert plan_caps(CpuUse(0.1), multiple, 5, 1.6, 0.4) == CpuCaps(0.3, 0.4)


def test_only_fewer_pods_help_if_the_steady_use_fills_the_machine():
    with pytest.raises(DoesNotFit, match=r"workload\.pods=N$"):
        plan_caps(CpuUse(0.3), 2.5, 5, 1.6, 0.4)
