"""Tests the share of the time in which a node waited for a core, on made-up cgroups."""

from types import SimpleNamespace

import pytest

from lab.agent.nodes import PODS, Node
from lab.probes.nodes import core_wait_probe

ID = "4f" * 32


class Cgroups:
    """Writes a node's pressure and throttled times, and samples them every 2 s."""

    def __init__(self, root, version):
        self._is_v1 = version == "v1"
        self._cpu = root / ("cg/cpu" if self._is_v1 else "cg") / "docker" / ID
        self.pressure = (
            root / ("cg/unified" if self._is_v1 else "cg") / "docker" / ID / "cpu.pressure"
        )
        write(root / "proc/7/cgroup", f"{'4:cpu' if self._is_v1 else '0:'}:/docker/{ID}/init\n")
        write(root / "proc/7/status", "NSpid:\t7\t1\n")
        node = Node(ID, root / "proc", root / "cg")
        self._now_s = 0.0
        self.probe = core_wait_probe(
            ["app"], lambda _: node.cpu_stalls(), SimpleNamespace(now_s=lambda: self._now_s)
        )

    def sample(self, stalled_s, throttled_s):
        write(
            self.pressure,
            f"some avg10=0.00 total=999000000\nfull avg10=0.00 total={round(stalled_s * 1e6)}\n",
        )
        for group, seconds in throttled_s.items():
            line = (
                f"throttled_time {round(seconds * 1e9)}"
                if self._is_v1
                else f"throttled_usec {round(seconds * 1e6)}"
            )
            write(self._cpu / group / "cpu.stat", f"nr_periods 9\n{line}\n")
        self._now_s += 2
        (reading,) = self.probe.sample()
        return reading.value


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.fixture(params=["v1", "v2"])
def cgroups(request, tmp_path):
    return Cgroups(tmp_path, request.param)


@pytest.mark.parametrize(
    ("throttled_s", "share"),
    [
        ({".": 11.8}, 0.0),
        ({".": 10.0}, 0.9),
        ({".": 11.0}, 0.4),
        ({".": 10.0, PODS: 1.8}, 0.0),
        ({".": 11.8, PODS: 1.8}, 0.0),
    ],
    ids=["its cap", "other work", "both", "a container's limit", "overlapping limits"],
)
def test_only_a_stall_that_no_limit_explains_is_a_wait_for_a_core(cgroups, throttled_s, share):
    assert cgroups.sample(50.0, {".": 10.0}) is None
    assert cgroups.sample(51.8, throttled_s) == share


def test_counters_that_were_reset_give_no_value(cgroups):
    cgroups.sample(50.0, {".": 10.0})
    assert cgroups.sample(1.0, {".": 0.0}) is None
    assert cgroups.sample(2.0, {".": 0.0}) == 0.5


def test_a_kernel_without_full_pressure_gives_no_samples(cgroups):
    assert cgroups.probe.sample() == []
    write(cgroups.pressure, "some avg10=0.00 total=1\n")
    assert cgroups.probe.sample() == []
