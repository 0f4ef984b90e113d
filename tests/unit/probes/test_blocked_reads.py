"""A rate is right even if a read of its counters blocks, before or after the kernel has counted."""

from types import SimpleNamespace

import pytest

from lab.core.nodes import CpuCounters, CpuStalls
from lab.probes.consul import consul_cpu_probe
from lab.probes.lab_cpu import LabCpuProbe
from lab.probes.nodes import CpuProbe, core_wait_probe
from lab.probes.runtime import runtime_cpu
from lab.probes.shippers import ShipperUsageProbe
from lab.sizing.measure import measure_window

CORES = 0.2


class Counter:
    """Counts as a capped node does, which uses its quota at the start of each period."""

    def __init__(self, clock, blocked_read, blocks_first):
        self.clock, self.reads = clock, 0
        self.blocked_read, self.blocks_first = blocked_read, blocks_first

    def used_s(self):
        periods, into_period_s = divmod(self.clock.now_s(), 0.1)
        return CORES * 0.1 * periods + min(into_period_s, CORES * 0.1)

    def __call__(self, *_):
        self.reads += 1
        before_s = self.used_s()
        self.clock.sleep(10 if self.reads == self.blocked_read else 0.001)
        return self.used_s() if self.blocks_first else before_s

    def cpu(self, *_):
        return CpuCounters(self(), 0, 0)


def shipper_probe(counter, clock):
    watch = SimpleNamespace(problem=None, containers=list, restarts=len, oom_kills=len)
    nodes = SimpleNamespace(cgroup_usage=lambda *_: {"unit": (counter(), 0, 0)})
    shipper = SimpleNamespace(name="rsyslog", service="unit")
    return ShipperUsageProbe([shipper], ["n1"], watch, nodes, clock)


PROBES = {
    "node_cpu_cores": lambda counter, clock: CpuProbe(["n1"], counter.cpu, clock),
    "consul_cpu_cores": lambda counter, clock: consul_cpu_probe(
        SimpleNamespace(consul_cgroups=lambda _: {"consul-0": "pod"}, cgroup_cpu=counter.cpu),
        "core",
        clock,
    ),
    "node_core_wait_ratio": lambda counter, clock: core_wait_probe(
        ["n1"], lambda _: CpuStalls(counter(), {}), clock
    ),
    "runtime_cpu_cores": lambda counter, clock: runtime_cpu(["n1"], counter, clock),
    "lab_cpu_cores": lambda counter, clock: LabCpuProbe(lambda: {1: ("lab", counter())}, clock),
    "shipper_cpu_cores": shipper_probe,
}


@pytest.mark.parametrize("blocks_first", [True, False])
@pytest.mark.parametrize("series", PROBES)
def test_a_blocked_read_does_not_change_a_probes_rate(clock, series, blocks_first):
    probe = PROBES[series](Counter(clock, 3, blocks_first), clock)

    values = []
    for _ in range(6):
        started_s = clock.now_s()
        values += [reading.value for reading in probe.sample() if reading.series == series]
        # As in a run, a sample that is overdue follows at once.
        clock.sleep(max(0, started_s + probe.interval_s - clock.now_s()))

    rates = [value for value in values if value is not None]
    assert len(rates) >= 4
    assert rates == pytest.approx([CORES] * len(rates), rel=0.1)


@pytest.mark.parametrize("blocks_first", [True, False])
@pytest.mark.parametrize("blocked_read", range(1, 7))
def test_a_blocked_read_does_not_change_the_use_that_sets_the_caps(
    clock, blocked_read, blocks_first
):
    counter = Counter(clock, blocked_read, blocks_first)
    nodes = SimpleNamespace(cpu=counter.cpu, cgroup_cpu=counter.cpu)
    cluster = SimpleNamespace(clock=clock, nodes=nodes, core="core", app_nodes=["n1"])

    use = measure_window(cluster, clock.sleep, ["consul"])

    assert [use.app_cores, use.core_cores, use.consul_cores] == pytest.approx([CORES] * 3, rel=0.02)
