"""Tests that CPU caps follow the measured use, and are refused if the machine has too few cores."""

import pytest

from lab.core.errors import Refused
from lab.experiments.experiment import Shape
from lab.experiments.neighbour import Neighbour
from lab.platform.caps import CORE_CAP_MULTIPLE, CpuCaps, SteadyCpuUse, plan_cpu_caps


def test_caps_are_a_multiple_of_the_steady_use() -> None:
    planned = plan_cpu_caps(SteadyCpuUse(0.1), Shape(cap_multiple=2.2, core_cap_cores=0.4), app_nodes=5, host_cores=2)
    assert planned.app_cap_cores == 0.22


def test_a_neighbour_is_planned_with_the_rest_and_one_without_pods_takes_nothing() -> None:
    shape = Shape(cap_multiple=1.5, core_cap_cores=0.4)
    beside = plan_cpu_caps(SteadyCpuUse(0.1), shape, 5, 2, Neighbour(pods=5, cap_cores=0.3))
    assert beside.neighbour_cap_cores == 0.3
    assert beside.total_cores == pytest.approx(5 * 0.15 + 0.4 + 0.2 + 0.2 + 0.3 + 0.1)
    assert plan_cpu_caps(SteadyCpuUse(0.1), shape, 5, 2, Neighbour()) == plan_cpu_caps(SteadyCpuUse(0.1), shape, 5, 2)
    with pytest.raises(Refused, match=r"the neighbour's at 0\.5"):
        plan_cpu_caps(SteadyCpuUse(0.1), shape, 5, 2, Neighbour(pods=5, cap_cores=0.5))


def test_the_core_node_has_room_above_what_it_takes_at_rest_as_far_as_the_host_has_it() -> None:
    shape = Shape(cap_multiple=1.5, core_cap_cores=0.3)
    caps = [plan_cpu_caps(SteadyCpuUse(0.1, at_rest), shape, app_nodes=5, host_cores=2).core_cap_cores for at_rest in (0.0, 0.12, 0.27)]
    assert caps == [0.3, 0.3, pytest.approx(CORE_CAP_MULTIPLE * 0.27)]
    crowded = plan_cpu_caps(SteadyCpuUse(0.16, 0.5), shape, app_nodes=5, host_cores=2)
    assert (crowded.core_cap_cores, crowded.total_cores) == (pytest.approx(0.4), pytest.approx(2.0))


@pytest.mark.parametrize("at_rest", [0.12, 0.192, 0.2])
def test_caps_beyond_the_host_are_refused_with_the_largest_multiple_that_it_has_room_for(at_rest: float) -> None:
    def capped(multiple: float) -> CpuCaps:
        return plan_cpu_caps(SteadyCpuUse(at_rest), Shape(cap_multiple=multiple, core_cap_cores=0.4), app_nodes=5, host_cores=2)

    with pytest.raises(Refused, match=r"workload\.pods=N, or a smaller multiple") as refused:
        capped(2.5)
    told = float(refused.value.next_step.split("cap_multiple=")[1])
    assert capped(told).total_cores <= 2
    with pytest.raises(Refused):
        capped(told + 0.1)


def test_where_nodes_at_rest_fill_the_host_only_fewer_pods_help() -> None:
    with pytest.raises(Refused, match=r"workload\.pods=N$"):
        plan_cpu_caps(SteadyCpuUse(0.3), Shape(cap_multiple=2.5, core_cap_cores=0.4), app_nodes=5, host_cores=2)
