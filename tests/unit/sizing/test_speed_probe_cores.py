"""A run measures the machine's speed and steal time on the cores where its nodes run."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from machine_model import CORE, Machine

from lab.backends.kind import world as kind_world
from lab.core.nodes import CpuSettings, Nodes
from lab.sizing.calibration import Calibration
from lab.sizing.corrections import CONSUL_MULTIPLE_FIELD
from lab.sizing.machine_values import backlog_and_consul_values
from lab.sizing.measure import CpuUse
from lab.sizing.node_sizing import NodeSizing


@pytest.mark.parametrize(
    ("app_cpus", "core_cpus", "groups", "probed"),
    [
        ((0,), range(4), [[0]], [[0]]),
        (range(4), range(4), [], [[]]),
        ((0,), (2, 3), [[0], [2, 3]], [[0], [2, 3]]),
    ],
    ids=["app nodes pinned", "nothing pinned", "all pinned"],
)
def test_each_group_of_pinned_cores_is_probed(
    start, monkeypatch, app_cpus, core_cpus, groups, probed
):
    world = start(Machine(), "rest_of_pool.members=0")  # Its probes would start the stand-in.
    context = SimpleNamespace(kube=None)
    monkeypatch.setattr(kind_world, "standard_probes", lambda _: [])
    monkeypatch.setattr(kind_world.observation, "probe_context", lambda *_: context)
    monkeypatch.setattr(kind_world.KindCluster, "kube", lambda _: None)
    settings = CpuSettings(0, 0.1, app_cpus, range(4))
    monkeypatch.setattr(
        Nodes,
        "cpu_settings",
        lambda _, node: replace(settings, cpus=core_cpus) if node == CORE else settings,
    )

    assert [probe.cores for probe in world.probes() if probe.name == "speed"] == probed
    assert context.pinned_core_groups == groups


def test_consul_gets_the_cap_that_suits_its_own_cores():
    def multiple(core_cores, line_cpu_s, slowdown):
        use = CpuUse(app_cores=0.05, core_cores=core_cores)
        calibration = Calibration(
            machine="", use=use, line_cpu_s=line_cpu_s, core_node_slowdown=slowdown
        )
        return backlog_and_consul_values(calibration, drain_s=110)[CONSUL_MULTIPLE_FIELD]

    # Slower cores raise the core node's use, but not the work that a multiple of it buys.
    assert multiple(0.15, 40e-6, slowdown=1.5) == multiple(0.1, 40e-6, slowdown=1)


def test_a_calibration_is_repeated_if_the_cores_differ_more_than_it_says(start, monkeypatch):
    machine = Machine()
    assert start(machine).sizing.calibration.core_node_slowdown == 1

    initialize = NodeSizing.__init__

    def with_slow_core_node(sizing, *args):
        initialize(sizing, *args)
        for probe, work_ms in zip(sizing.speed_probes([0], [2]), (2, 3), strict=True):
            probe.recent_ms.append(work_ms)

    monkeypatch.setattr(NodeSizing, "__init__", with_slow_core_node)
    assert start(machine).sizing.calibration.core_node_slowdown == 1.5
