"""Takes calibrations and runs to the end of their steady phase, on the model of a machine."""

import functools
from types import SimpleNamespace

import pytest

from lab.backends.kind import calibration, prepare
from lab.backends.kind import world as kind_world
from lab.core.errors import LabError
from lab.experiments.load import load_experiment
from tests.support.fake_engine import clusters
from tests.support.fakes import FakeProgress

load_once = functools.cache(load_experiment)


def reach_the_fault(machine, world):
    world.experiment, world.events = world.prepare_machine(), []
    machine.pods, machine.housekeeping_s = (
        world.experiment.workload.pods,
        world.experiment.shape.kubelet_housekeeping_s,
    )
    machine.grace_s, machine.started_s = (
        world.experiment.shape.node_grace_period_s,
        machine.clock.now_s(),
    )
    machine.written = machine.shipped = machine.sidecar_cpu_s = 0
    machine.limits.clear()
    load = world.load_generator(world.cluster.state)
    world.reset(machine.pods)
    world.experiment = world.sizing.settle(
        load, machine.wait, lambda **fields: world.events.append((machine.elapsed_s, fields))
    )
    world.settings = world.facts()["settings"]
    return world


@pytest.fixture
def use_machine(monkeypatch, tmp_path):
    """Return a function that makes the lab use a model, with an empty cache at first, and that returns the console."""
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.setattr(prepare, "build_images", lambda *_: None)
    monkeypatch.setattr(
        prepare,
        "STEPS",
        [step for step in prepare.STEPS if "CPU weights" in step.title or "one core" in step.title],
    )
    monkeypatch.setattr(
        calibration,
        "local_lab",
        SimpleNamespace(ensure_engine_for=lambda *_: None, ensure_cluster_for=lambda *_: None),
    )
    monkeypatch.setattr(kind_world.KindCluster, "state", tmp_path)
    monkeypatch.setattr(kind_world.KindCluster, "kind_create_pids", lambda _: [])
    monkeypatch.setattr(kind_world, "linked_modules_of_image", lambda _: "not recorded")

    def use_machine(machine):
        def execute(request, world, *_):
            machine.extra_runs += 1
            try:
                reach_the_fault(machine, world)
            except LabError as error:
                return SimpleNamespace(error=error)
            return SimpleNamespace(error=None)

        for module in (calibration, kind_world):
            monkeypatch.setattr(
                module,
                "open_clusters",
                lambda: clusters(machine, machine.node_agent, machine.clock),
            )
        monkeypatch.setattr(kind_world, "LocalLoadGenerator", lambda _: machine)
        monkeypatch.setattr(calibration.execution, "execute", execute)
        console = FakeProgress()
        console.text = lambda *lines: machine.lines.extend(lines)
        console.details = lambda *lines: machine.details.extend(lines)
        return console

    return use_machine


@pytest.fixture
def start(use_machine):
    """Return a function that takes a run on a machine to the end of its sizing, after a calibration if it needs one."""

    def start(machine, *settings, name="cascade", given=None):
        console, experiment = use_machine(machine), load_once(name, settings)
        first = given or calibration.starting_record(console, experiment)
        machine.lines.clear()
        machine.node_agent.asked.clear()
        return reach_the_fault(machine, kind_world.KindWorld(console, experiment, start=first))

    return start
