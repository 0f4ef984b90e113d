"""Tests the CPU cap of a neighbour's node, with and without CPU to spare."""

from types import SimpleNamespace

import pytest

from lab.experiments.load import load_experiment
from lab.experiments.traits import calibration_key
from lab.sizing.budget import cores_for_caps
from lab.sizing.neighbour_caps import cap_neighbour
from tests.support.fakes import FakeClock

TIGHT = ["neighbour.tight=true"]


class FakeNeighbour:
    """Has one node that uses 0.03 cores, and starts with a cap of 0.5."""

    app_nodes = ("node",)

    def __init__(self, clock):
        self.clock = clock
        self.limits = SimpleNamespace(cap_cores=0.5, period_s=0.5)
        self.nodes = SimpleNamespace(
            cpu=lambda _: SimpleNamespace(used_s=7 + 0.03 * clock.now_s()),
            cpu_settings=lambda _: self.limits,
        )

    def cap(self, cores, period_s):
        self.limits = SimpleNamespace(cap_cores=cores["node"], period_s=period_s)


@pytest.mark.parametrize(
    ("changes", "cap_cores"),
    [([], 0.5), (TIGHT, 0.072), ([*TIGHT, "shape.cap_multiple=2"], 0.06)],
)
def test_only_a_tight_neighbour_is_as_full_as_the_first_cluster(changes, cap_cores):
    clock = FakeClock(100.0)
    neighbour = FakeNeighbour(clock)
    figures = cap_neighbour(neighbour, load_experiment("production", changes), clock.sleep)
    assert figures == {"use_cores": 0.03, "cap_cores": cap_cores}
    assert neighbour.limits.period_s == 0.5


def test_the_first_cluster_is_sized_alike_with_both_neighbours():
    roomy, tight = load_experiment("production"), load_experiment("production", TIGHT)
    assert cores_for_caps(roomy, host_cores=2) == cores_for_caps(tight, host_cores=2)
    assert calibration_key(roomy) == calibration_key(tight)
