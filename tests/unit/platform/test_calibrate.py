"""Tests the measurement of the nodes' steady CPU use."""

import pytest

from lab.core.errors import Aborted
from lab.core.nodes import CpuCounters
from lab.platform.calibrate import SETTLE_TIMEOUT_S, await_idle, measure_steady_cpu
from lab.platform.caps import CpuCaps
from tests.fakes import FakeClock, FakeProgress


class Cluster:
    """Has two app nodes that use 0.1 and 0.3 cores and a core node that uses 0.25. Each uses one more core until `starting_s`."""

    app_nodes, core = ("one", "two"), "core"

    def __init__(self, starting_s=0.0, reply_s=0.0):
        self.clock, self.nodes = FakeClock(), self
        self._begun_s, self._starting_s, self._reply_s = self.clock.now_s(), starting_s, reply_s

    @property
    def elapsed_s(self):
        return self.clock.now_s() - self._begun_s

    def cpu(self, name):
        self.clock.sleep(self._reply_s)
        used_s = self.elapsed_s * {"one": 0.1, "two": 0.3, "core": 0.25}[name] + min(self.elapsed_s, self._starting_s)
        return CpuCounters(used_s, 0, 0, 0.75 * used_s)


@pytest.mark.parametrize("cluster", [Cluster(), Cluster(reply_s=1), Cluster(starting_s=20)], ids=["steady", "slow replies", "starting"])
def test_only_the_steady_use_is_measured(cluster):
    found = measure_steady_cpu(cluster)
    assert (found.use_cores, found.use_cores_max, found.core_use_cores, found.system_cores) == pytest.approx((0.2, 0.3, 0.25, 0.05))


def test_steady_nodes_are_measured_in_40_seconds():
    measure_steady_cpu(cluster := Cluster())
    assert cluster.elapsed_s == 40


def test_await_idle_waits_until_the_use_no_longer_falls():
    await_idle(cluster := Cluster(starting_s=14), FakeProgress())
    assert 14 + 20 <= cluster.elapsed_s < 14 + 35


def test_a_node_that_needs_nearly_all_of_its_cap_is_not_idle():
    with pytest.raises(Aborted, match=r"two uses 0.300 of 0.330 cores"):
        await_idle(cluster := Cluster(), FakeProgress(), CpuCaps(0.33, 0.3, 2))
    assert SETTLE_TIMEOUT_S <= cluster.elapsed_s < 2 * SETTLE_TIMEOUT_S
    await_idle(Cluster(), FakeProgress(), CpuCaps(0.34, 0.3, 2))
