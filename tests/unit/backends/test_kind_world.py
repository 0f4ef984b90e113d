"""Tests how a run on kind sizes, limits and checks its nodes, against a model of their cgroups."""

import math
from collections import defaultdict
from contextlib import nullcontext
from pathlib import Path

import pytest

from lab.backends.kind import adapt, prepare
from lab.backends.kind.world import KindWorld
from lab.core.errors import Aborted, Refused
from lab.experiments.load import load_experiment
from lab.platform import sizing
from lab.platform.caps import CPU_WEIGHTS
from lab.platform.sizing import Sizing
from tests.fake_engine import FakeAgent, FakeDocker, clusters
from tests.fakes import FakeClock, FakeProgress

APP, CORE = "cascade-lab-worker2", "cascade-lab-worker"
RELEASED_RUN = Path(__file__).parents[3] / "lab" / "example"


class Machine(FakeDocker):
    """Models an engine with systemd's driver: an update rounds the cap up to 0.01 core, and undoes a pinning that it does not know of.

    On a full node the system services get their weight's share and `BONUS_S` in each period, however fast the CPU is.
    """

    BONUS_S = 0.001

    def __init__(self, speed):
        super().__init__("cascade-lab")
        self.speed, self.pods, self.housekeeping_s = speed, 25, 10
        self.limits, self.pinned, self.full = {}, {}, set()
        self.used_s, self.clock = defaultdict(lambda: [0.0, 0.0, 0.0]), FakeClock()
        self.lines = []
        self.node_agent = FakeAgent(
            cpu=self._cpu,
            cpu_settings=self._settings,
            cpu_weights=dict.fromkeys(CPU_WEIGHTS, 100),
            write_cap=lambda node, cap_cores, period_s: self.limits.update({node[3:]: (cap_cores, period_s)}),
            pin=lambda node, number: self.pinned.update({node[3:]: number is not None}),
            start_loop=lambda nodes, **_: self.full.update(node[3:] for node in nodes),
            end_loop=lambda **_: self.full.clear(),
            run=self._run,
        )

    def cap(self, name, cores, period_s=0.1):
        self.limits[name] = (math.ceil(cores * 100) / 100, period_s)
        self.pinned[name] = self.cpus.get(name) == "0"

    def _run(self, argv, **_):
        if "--housekeeping-interval=" in (script := argv[-1].split("KUBELET_EXTRA_ARGS")[-1]):
            self.housekeeping_s = float(script.split("interval=")[1].split("s")[0])
        flags = ["--node-eviction-rate=5", "--unhealthy-zone-threshold=1", "--large-cluster-size-threshold=0"]
        return [0, "\0".join(["kube-controller-manager", *flags]) if "cmdline" in script else ""]

    def _settings(self, node):
        cap_cores, period_s = self.limits.get(node[3:], (0, 0.1))
        return {"cap_cores": cap_cores, "period_s": period_s, "cpus": [0] if self.pinned.get(node[3:]) else [0, 1], "machine_cpus": [0, 1]}

    def _cpu(self, node):
        name = node[3:]
        system, pods = (0.03 + 0.06 / self.housekeeping_s) / self.speed, 0.084 * self.pods / 25 / self.speed
        if name == CORE:
            system, pods = 0, 0.2 / self.speed
        elif name in self.full:
            cap_cores, period_s = self.limits[name]
            system = min(system, cap_cores / 48 + self.BONUS_S / period_s)
            pods = cap_cores - system
        last_s, all_s, pods_s = self.used_s[name]
        elapsed_s = self.clock.now_s() - last_s
        self.used_s[name] = [self.clock.now_s(), all_s + (system + pods) * elapsed_s, pods_s + pods * elapsed_s]
        return {"used_s": self.used_s[name][1], "periods": 0, "throttled_periods": 0, "pods_used_s": self.used_s[name][2]}


@pytest.fixture
def start(monkeypatch, tmp_path):
    """Return a function that prepares a run on a machine, up to its steady phase."""
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.setattr(adapt, "_with_steady_load", lambda *_: nullcontext())
    monkeypatch.setattr(prepare, "build_images", lambda *_: None)

    def start(machine, *settings, name="cascade", given=None):
        monkeypatch.setattr(prepare, "reset_cluster", lambda _, __, experiment, *___: setattr(machine, "pods", experiment.workload.pods))
        console = FakeProgress()
        console.line = machine.lines.append
        world = KindWorld(console, load_experiment(name, settings), clusters(machine, machine.node_agent, machine.clock), given)
        world.experiment = world.prepare_machine()
        world.reset(world.experiment.workload.pods)
        world.settings = world.facts()["settings"]
        return world

    return start


def test_a_machine_that_shows_the_cascade_is_not_corrected_and_gets_exact_caps(start):
    machine = Machine(speed=1)
    world = start(machine)
    assert (world.experiment, machine.lines) == (load_experiment("cascade"), [])
    check = world.settings["machine_check"]
    assert check["nodes"][APP] == {"cap_cores": 0.15, "period_s": 0.5, "cpus": (0,)}
    assert check["system_cpu_share"] == pytest.approx(0.142, abs=0.001)
    assert not machine.full


def test_a_fast_machine_is_corrected_until_its_kubelets_starve(start):
    machine = Machine(speed=5)
    world = start(machine)
    shape = world.experiment.shape
    assert (shape.cap_period_s, shape.kubelet_housekeeping_s, shape.core_cap_cores) == (0.75, 2, 0.1)
    assert world.settings["machine_check"]["system_cpu_share"] <= 0.2
    assert machine.limits[APP] == (0.036, 0.75), "the engine rounds this cap up to 0.04"
    assert "kept 36% of their normal CPU; with shape.cap_period_s=0.75 and shape.kubelet_housekeeping_s=2" in machine.lines[0]


def test_the_control_gets_the_same_correction_until_the_sizing_expires(start):
    machine = Machine(speed=5)
    first = start(machine)
    machine.speed = 5.2
    assert start(machine, name="baseline").settings["caps"] == first.settings["caps"]
    assert start(machine, name="baseline").experiment.shape == first.experiment.shape
    machine.clock.sleep(sizing.CACHE_LIFETIME.total_seconds())
    assert start(machine, name="baseline").settings["caps"] != first.settings["caps"]


def test_a_value_of_the_user_is_kept_and_causes_no_correction_of_others(start):
    machine = Machine(speed=1)
    world = start(machine, "shape.cap_period_s=0.1")
    assert world.settings["corrections"] == {}
    assert machine.lines[0].startswith("warning: this run will probably lose no node, because kubelet and runtime keep 36%")


def test_a_value_of_the_user_is_kept_on_a_fast_machine(start):
    machine = Machine(speed=5)
    assert start(machine, "shape.cap_period_s=0.4").experiment.shape.cap_period_s == 0.4
    assert "Not adapted, because you set it: shape.cap_period_s." in machine.lines


def test_a_slow_machine_gets_fewer_pods_with_the_same_load_each(start):
    workload = start(Machine(speed=0.55)).experiment.workload
    assert (workload.pods, workload.requests_per_s) == (20, 8)


def test_a_slow_machine_refuses_the_pods_that_the_user_asked_for(start):
    with pytest.raises(Refused, match="this host has 2"):
        start(Machine(speed=0.55), "workload.pods=25")


def test_a_study_keeps_the_caps_of_its_base_when_the_load_changes(start):
    machine = Machine(speed=1)
    given = Sizing.of_run(RELEASED_RUN)
    world = start(machine, "workload.lines_per_request=500", given=given)
    assert world.settings["caps"]["app_cap_cores"] == round(1.25 * given.calibration.use_cores, 3)


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (lambda machine: machine.pinned.pop(APP), "is not pinned: it may use 2 cores"),
        (lambda machine: machine.cap(APP, 0.151, 0.5), "a CPU cap of 0.160 cores instead of 0.15"),
        (lambda machine: machine.cap(APP, 0.15, 0.1), "a cap period of 0.1 s instead of 0.5 s"),
        (lambda machine: machine.cap(CORE, 0), "has no CPU cap"),
    ],
)
def test_a_limit_that_is_lost_in_the_steady_phase_stops_the_run(start, change, said):
    machine = Machine(speed=1)
    world = start(machine)
    machine.clock.sleep(30)
    world.verify_setup()
    change(machine)
    with pytest.raises(Aborted, match=said):
        world.verify_setup()


def test_a_calibration_that_the_steady_phase_contradicts_is_not_reused(start):
    machine = Machine(speed=1)
    world = start(machine)
    machine.speed = 2
    machine.clock.sleep(30)
    world.verify_setup()
    assert start(machine).settings["calibration"]["use_cores"] == pytest.approx(0.06)


def test_the_undo_of_the_fill_is_registered_before_it_starts(start):
    machine = Machine(speed=1)
    start(machine)
    sent = [command for command, _ in machine.node_agent.asked if command.endswith(("_undo", "_loop"))]
    assert sent[:4] == ["register_undo", "start_loop", "end_loop", "clear_undo"]


def test_the_eviction_flags_are_stored_with_the_run(start):
    assert start(Machine(speed=1), name="domino").settings["controller_manager"]["node-eviction-rate"] == 5


def test_a_damaged_cache_is_measured_again(start, tmp_path):
    (tmp_path / sizing.CACHE_FILE).write_text('{"pods=25": {"calib')
    assert start(Machine(speed=1)).settings["calibration"]["use_cores"] == pytest.approx(0.12)
