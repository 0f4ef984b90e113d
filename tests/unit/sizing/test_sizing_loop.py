"""Tests how a run on kind sizes, limits and checks its nodes, against a model of their cgroups."""

import itertools
import math
from collections import defaultdict
from pathlib import Path

import numpy as np
import pytest

from lab.backends.kind import prepare
from lab.backends.kind.world import KindWorld
from lab.core.errors import Aborted, Refused
from lab.experiments.load import EXPERIMENTS, load_experiment
from lab.platform.weights import CPU_WEIGHTS
from lab.sizing import corrections, measure
from lab.sizing.caps import DoesNotFit, NeedsFewerPods
from lab.sizing.fit import fit_pods
from lab.sizing.loop import SIZING_S_MAX, SizingMissed
from lab.sizing.record import Sizing
from tests.support.fake_engine import FakeAgent, FakeDocker, clusters
from tests.support.fakes import FakeClock, FakeProgress

APP, CORE = "cascade-lab-worker2", "cascade-lab-worker"
TIGHT = "log-burst"
"""This experiment has the load of `cascade` with a multiple of 1.6, so the machine has cores left for a rising use."""
ROOMY = 4
"""With this many cores, a first `cascade` keeps its 15 pods."""
RELEASED_RUN = Path(__file__).parents[2] / "recorded" / "shared-service"


class Machine(FakeDocker):
    """Models an engine with systemd's driver: an update rounds the cap up to 0.01 core, and undoes a pinning that it does not know of.

    The pods' use is multiplied by `load(seconds since the start)`. On a full node the system services get their weight's share and
    `BONUS_S` in each period, however fast the CPU is. The core node is throttled unless its cap is `core_bursts` times its use.
    A restarted kubelet resets the pods' weight as soon as its node is not pinned.
    """

    BONUS_S = 0.001
    WEIGHT_SHARE = 1 / 97

    def __init__(self, speed=1, load=lambda _: 1.0, core_bursts=2, cores=2):
        super().__init__("cascade-lab")
        self.cores = cores
        self.speed, self.load, self.core_bursts, self.pods, self.housekeeping_s = speed, load, core_bursts, 15, 10
        self.limits, self.pinned, self.full, self.lines = {}, {}, set(), []
        self.has_pods_weight = self.kubelet_resets_weight = False
        self.clock = FakeClock()
        self.started_s = self.clock.now_s()
        self.grace_s, self.free_kib = 20, 90_000_000
        self.counters = defaultdict(lambda: np.zeros(4))
        self.node_agent = FakeAgent(
            cpu=self._cpu,
            cpu_settings=self._settings,
            cpu_weights=dict.fromkeys(CPU_WEIGHTS, 100),
            write_cap=lambda node, cap_cores, period_s, group: self.limits.update({group or node[3:]: (cap_cores, period_s)}),
            consul_cgroups={f"consul-{number}": f"pod{number}" for number in range(3)},
            cgroup_cpu=lambda **_: {"used_s": self.counters["core"][0] / 10, "periods": 0, "throttled_periods": 0},
            pin=lambda node, number: self.pinned.update({node[3:]: number is not None}),
            start_loop=lambda nodes, **_: self.full.update(node[3:] for node in nodes),
            end_loop=lambda **_: self.full.clear(),
            run=self._run,
        )

    def info(self):
        return super().info() | {"NCPU": self.cores}

    @property
    def elapsed_s(self):
        return self.clock.now_s() - self.started_s

    def cap(self, name, cores, period_s=0.1):
        self.limits[name] = (math.ceil(cores * 100) / 100, period_s)
        self.pinned[name] = self.cpus.get(name) == "0"

    def demand(self):
        """Return the cores that the system services and the pods of an app node want now."""
        return (0.03 + 0.06 / self.housekeeping_s) / self.speed, 0.084 * self.pods / 15 / self.speed * self.load(self.elapsed_s)

    def wait(self, seconds):
        for _ in range(round(seconds)):
            if self.kubelet_resets_weight and not self.pinned.get(APP):
                self.has_pods_weight = self.kubelet_resets_weight = False
            system, pods = self.demand()
            cap_cores, period_s = self.limits.get(APP, (0, 0.1))
            if self.full:
                system, pods = min(system, cap_cores * self.WEIGHT_SHARE + self.BONUS_S / period_s), cap_cores
            self.counters["app"] += [min(system + pods, cap_cores or 2), min(pods, (cap_cores or 2) - system), 2, 0]
            core = 0.2 / self.speed * self.pods / 15
            self.counters["core"] += [core, core, 10, 5 * (0 < self.limits.get(CORE, (0,))[0] < self.core_bursts * core)]
            self.clock.sleep(1)

    def _run(self, argv, **_):
        if argv[-1].startswith("df "):
            return [0, f"Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/vda 99000000 9000000 {self.free_kib} 9% /var"]
        if "--housekeeping-interval=" in (script := argv[-1].split("KUBELET_EXTRA_ARGS")[-1]):
            self.housekeeping_s = float(script.split("interval=")[1].split("s")[0])
            self.kubelet_resets_weight = True
        self.has_pods_weight |= "CPUWeight=9600" in script
        flags = ["--node-eviction-rate=5", "--unhealthy-zone-threshold=1", "--large-cluster-size-threshold=0"]
        flags.append(f"--node-monitor-grace-period={self.grace_s}s")
        return [0, "\0".join(["kube-controller-manager", *flags]) if "cmdline" in script else ""]

    def _settings(self, node, group):
        cap_cores, period_s = self.limits.get(group or node[3:], (0, 0.1))
        return {"cap_cores": cap_cores, "period_s": period_s, "cpus": [0] if self.pinned.get(node[3:]) else [0, 1], "machine_cpus": [0, 1]}

    def _cpu(self, node):
        used_s, pods_s, periods, throttled = map(float, self.counters["core" if node[3:] == CORE else "app"])
        return {"used_s": used_s, "periods": int(periods), "throttled_periods": int(throttled), "pods_used_s": pods_s}


@pytest.fixture
def start(monkeypatch, tmp_path):
    """Return a function that takes a run on a machine to the end of its sizing."""
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.setattr(prepare, "build_images", lambda *_: None)
    monkeypatch.setattr(prepare, "STEPS", [step for step in prepare.STEPS if "CPU weights" in step.title or "one core" in step.title])

    def start(machine, *settings, name="cascade", given=None):
        console = FakeProgress()
        console.text = lambda *lines: machine.lines.extend(lines)
        world = KindWorld(console, load_experiment(name, settings), clusters(machine, machine.node_agent, machine.clock), given)
        world.experiment, world.events = world.prepare_machine(), []
        machine.pods, machine.housekeeping_s = world.experiment.workload.pods, world.experiment.shape.kubelet_housekeeping_s
        machine.grace_s = world.experiment.shape.node_grace_period_s
        machine.limits.clear()
        world.reset(machine.pods)
        world.size_nodes(machine.wait, lambda **fields: world.events.append((machine.elapsed_s, fields)))
        world.settings = world.facts()["settings"]
        return world

    return start


def test_a_steady_machine_is_not_corrected_and_gets_exact_caps_at_once(start):
    world = start(machine := Machine(cores=ROOMY))
    assert (world.experiment, machine.lines, len(world.events)) == (load_experiment("cascade"), [], 1)
    check = world.settings["machine_check"]
    assert check["nodes"][APP] == {"cap_cores": 0.288, "period_s": 0.5, "cpus": (0,)}
    assert check["system_cpu_share"] == pytest.approx(0.138, abs=0.001)
    assert (world.settings["sizing"]["achieved_multiple"], world.settings["caps"]["core_cap_cores"]) == (2.4, 0.5)
    assert (machine.full, machine.elapsed_s) == (set(), 61)


@pytest.mark.parametrize("excess", [0.5, -0.3])
@pytest.mark.parametrize("decay_s", [20, 40, 60])
@pytest.mark.parametrize("seed", range(3))
def test_the_fault_meets_the_multiple_despite_a_slow_warm_up_and_noise(start, excess, decay_s, seed):
    noise = 1 + 0.05 * np.random.default_rng(seed).standard_normal(100)
    machine = Machine(load=lambda at_s: (1 + excess * math.exp(-at_s / decay_s)) * noise[int(at_s // 10)])
    world = start(machine, "shape.cap_multiple=1.5")
    assert world.settings["sizing"]["achieved_multiple"] == pytest.approx(1.5, rel=0.05)
    assert machine.elapsed_s - world.events[-1][0] >= 10, "the use was measured again under the final caps"
    first = max(place for place, (at_s, _) in enumerate(world.events) if at_s <= machine.elapsed_s - 30)
    in_steady_s = [fields["app_cap_cores"] for _, fields in world.events[first:]]
    assert in_steady_s == pytest.approx([machine.limits[APP][0]] * len(in_steady_s), rel=0.15)
    machine.load = lambda at_s: 1 + excess * math.exp(-at_s / decay_s)
    assert machine.limits[APP][0] / sum(machine.demand()) == pytest.approx(1.5, rel=0.1)


@pytest.mark.parametrize("seed", range(10))
def test_noise_on_a_steady_use_does_not_prolong_the_sizing(start, seed):
    noise = 1 + 0.085 * np.random.default_rng(seed).standard_normal(100)  # The node's use scatters by 6 %, as on the cluster.
    machine = Machine(speed=0.8, load=lambda at_s: noise[int((at_s - 1) // 10)], cores=ROOMY)
    world = start(machine)
    assert machine.elapsed_s - world.events[0][0] <= 60
    assert machine.limits[APP][0] == pytest.approx(2.4 * 0.15, rel=0.1)


def test_a_large_adjustment_starts_the_steady_seconds_again(start):
    world = start(machine := Machine(load=lambda at_s: 1.4 if at_s >= 31 else 1), name=TIGHT)
    assert [fields["app_cap_cores"] for _, fields in world.events] == pytest.approx([0.192, 0.246], abs=0.001)
    assert machine.elapsed_s - world.events[-1][0] == world.experiment.steady_s


def test_a_use_that_never_settles_stops_the_run_and_shows_the_windows(start):
    machine = Machine(load=lambda at_s: 0.6 if at_s // 30 % 2 else 1.3)
    with pytest.raises(SizingMissed, match=r"an app node used 0\.\d+, 0\.\d+"):
        start(machine, name=TIGHT)
    assert machine.elapsed_s < SIZING_S_MAX


@pytest.mark.parametrize(
    ("settings", "is_stored"), [((), True), (("shape.cap_multiple=1.25",), False), (("shape.cap_period_s=0.5",), False)]
)
def test_the_kubelets_share_is_measured_once_for_the_shape_of_cascade_and_each_time_for_another(start, settings, is_stored):
    first = start(machine := Machine()).settings["machine_check"]
    machine.node_agent.asked.clear()
    later = start(machine, *settings).settings["machine_check"]
    assert ("start_loop" not in dict(machine.node_agent.asked)) == later.get("share_from_earlier_run", False) == is_stored
    assert start(machine).settings["machine_check"]["system_cpu_share"] == first["system_cpu_share"]


def test_a_backlog_that_does_not_fit_the_nodes_disk_is_refused_before_the_pods_start(start):
    machine = Machine()
    machine.free_kib = 250_000
    with pytest.raises(Refused, match="the logs of 10 minutes"):
        start(machine)
    assert machine.elapsed_s == 0


def test_the_caps_are_lifted_for_the_backlog_and_come_back_exactly(start):
    world = start(machine := Machine())
    before = dict(machine.limits)
    world.lift_caps()
    assert (machine.limits[APP][0], machine.limits[CORE]) == (0, before[CORE])
    world.restore_caps()
    assert machine.limits == before


def test_a_throttled_core_node_gets_more_cpu(start):
    sizing = start(Machine(core_bursts=3, cores=ROOMY)).settings["sizing"]
    assert (sizing["core_cap_cores"], sizing["core_throttled_share"]) == (0.625, 0)


def test_a_fast_machine_is_corrected_until_its_kubelets_starve(start):
    world = start(machine := Machine(speed=5, cores=ROOMY))
    assert world.settings["corrections"] == {"shape.kubelet_housekeeping_s": 1, "shape.cap_period_s": 1}
    assert world.settings["machine_check"]["system_cpu_share"] <= 0.14
    assert (machine.limits[APP], machine.limits[CORE]) == ((0.0835, 1.0), (0.1, 0.1)), "the engine rounds 0.0835 up to 0.09"
    assert "kept 36% of their normal CPU; with shape.kubelet_housekeeping_s=1 and shape.cap_period_s=1" in machine.lines[0]


def test_a_correction_that_does_not_fit_leaves_the_next_run_fewer_pods_and_a_reason(start):
    machine = Machine(speed=1.2, load=lambda _: 1 if machine.housekeeping_s == 10 else 3.4)
    machine.BONUS_S = 0.002
    with pytest.raises(DoesNotFit):
        start(machine)
    assert start(machine).experiment.workload.pods == 5
    assert any("of their normal CPU, so shape.kubelet_housekeeping_s is 2." in line for line in machine.lines)


def test_restarted_kubelets_do_not_reset_the_weight_of_the_pods_now_or_later(start):
    start(machine := Machine(speed=5))
    assert (machine.housekeeping_s, machine.has_pods_weight, machine.pinned[APP]) == (1, True, True)
    machine.pinned.clear()
    machine.wait(60)
    assert machine.has_pods_weight


@pytest.mark.parametrize(("first", "later"), [(1, 5), (5, 1.6)])
def test_later_runs_keep_the_corrections_whatever_they_measure(start, first, later):
    machine = Machine(speed=first, cores=ROOMY)
    found = start(machine).settings["corrections"]
    machine.speed = later
    assert start(machine, name="baseline").settings["corrections"] == found
    corrections.forget_corrections()
    assert start(machine).settings["corrections"] != found


@pytest.mark.parametrize("setting", ["shape.cap_period_s=0.1", "shape.adapt=false", "shape.pods_weight=50"])
def test_a_users_shape_causes_no_correction(start, setting):
    world = start(machine := Machine(speed=5, cores=ROOMY), setting)
    assert world.settings["corrections"] == {}
    assert machine.lines[0].startswith("warning: this run will probably lose no node, because kubelet and runtime keep")


def test_a_value_of_the_user_is_kept_on_a_fast_machine(start):
    start(machine := Machine(speed=5))
    assert start(machine, "shape.cap_period_s=0.5").experiment.shape.cap_period_s == 0.5
    assert "Not adapted, because you set it: shape.cap_period_s." in machine.lines


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_a_copy_of_a_builtin_is_corrected_like_the_builtin(name, tmp_path):
    (copy := tmp_path / "mine.yaml").write_text(EXPERIMENTS[name].read_text())
    known = corrections.Corrections(values={corrections.PODS: 15, corrections.CAP_PERIOD: 0.75, corrections.HOUSEKEEPING: 2})
    assert known.apply(load_experiment(str(copy))) == known.apply(load_experiment(name))


@pytest.mark.parametrize("speed", [1, 4])
def test_the_cap_of_consuls_servers_follows_the_machines_speed_and_is_stored(start, speed):
    world = start(machine := Machine(speed=speed, cores=ROOMY))
    cap_cores = pytest.approx(load_experiment("cascade").shape.consul_cap_multiple * 0.02 / speed)
    assert [machine.limits[f"pod{number}"][0] for number in range(3)] == [cap_cores] * 3
    assert world.settings["caps"]["consul_cap_cores"] == world.settings["machine_check"]["nodes"]["consul-2"]["cap_cores"] == cap_cores


def test_an_experiment_without_a_cap_for_consuls_servers_gets_none(start):
    start(machine := Machine(), "shape.consul_cap_multiple=0")
    assert "pod0" not in machine.limits


def test_too_many_pods_for_two_slow_cores_are_lowered_before_the_first_start(start, tmp_path):
    text = EXPERIMENTS[TIGHT].read_text().replace("pods: 15", "pods: 30").replace("requests_per_s: 6", "requests_per_s: 12")
    (tmp_path / "large.yaml").write_text(text.replace("services: per-pod", "services: shared"))
    world = start(Machine(speed=1.25), name=str(tmp_path / "large.yaml"))
    workload = world.experiment.workload
    assert (workload.pods, workload.requests_per_s, workload.watches) == (20, 8, 4500)
    assert world.settings["corrections"][corrections.PODS] == 20


def test_a_machine_that_is_far_slower_than_expected_gets_fewer_pods_in_its_next_run(start):
    with pytest.raises(NeedsFewerPods) as refused:
        start(machine := Machine(speed=0.62), "shape.cap_multiple=1.4")
    assert refused.value.next_step.startswith("run it again")
    workload = start(machine, "shape.cap_multiple=1.4").experiment.workload
    assert workload.pods < 15
    assert (workload.requests_per_s / workload.pods, workload.watches / workload.pods) == (0.4, 200)


@pytest.mark.parametrize(("use_ratio", "pods"), [(0.8, 15), (1.1, 10), (1.6, 10), (1.7, 5)])
def test_two_pods_on_each_node_are_kept_as_long_as_a_run_would_accept_their_caps(use_ratio, pods):
    cascade = load_experiment("cascade")
    assert fit_pods(cascade, 5, 2, (use_ratio, use_ratio)).apply(cascade).workload.pods == pods


@pytest.mark.parametrize(("speed", "multiple"), [(0.9, 2.4), (0.75, 1.88), (0.62, 1.68)])
def test_a_slow_machine_gets_a_lower_multiple_and_keeps_two_pods_on_each_node(start, speed, multiple):
    machine = Machine(speed=speed)
    machine.BONUS_S = 0
    for _ in ("without", "with the stored use"):
        world = start(machine)
        assert (world.experiment.workload.pods, world.settings["sizing"]["achieved_multiple"]) == (10, multiple)
    assert any(f"the multiple is {multiple} instead of 2.4" in line for line in machine.lines) == (multiple < 2.4)


def test_a_slow_machine_gets_only_the_first_correction_of_its_kubelets(start):
    machine = Machine(speed=0.9)
    machine.BONUS_S = 0.005
    world = start(machine)
    assert world.settings["machine_check"]["system_cpu_share"] > 0.14
    assert [world.settings["corrections"].get(path) for path in (corrections.HOUSEKEEPING, corrections.CAP_PERIOD)] == [2, None]


def test_a_multiple_of_the_user_is_not_lowered(start):
    assert start(Machine(speed=0.75), "shape.cap_multiple=2.4").settings["sizing"]["achieved_multiple"] == 2.4


def test_pods_are_kept_on_a_machine_that_is_a_little_slower_than_expected(start):
    world = start(Machine(speed=0.8), name=TIGHT)
    assert (world.experiment.workload.pods, world.settings["sizing"]["achieved_multiple"]) == (15, 1.6)


@pytest.mark.parametrize("setting", ["workload.pods=50", "shape.cap_multiple=3"])
def test_what_the_user_asked_for_is_refused_before_the_pods_start_unless_the_machine_is_known_to_be_fast(start, setting):
    with pytest.raises(DoesNotFit, match=r"leave only 1\.60, by an estimate"):
        start(machine := Machine(speed=4), setting)
    assert machine.elapsed_s == 0
    start(machine)
    assert start(machine, setting).settings["sizing"]


@pytest.mark.parametrize("setting", ["workload.pods=15", "shape.adapt=false"])
def test_a_first_cascade_on_two_cores_may_keep_all_its_pods(start, setting):
    assert start(Machine(speed=1.2), setting).experiment.workload.pods == 15


def test_an_experiment_that_ran_with_caps_above_the_cores_for_them_runs_again(start):
    first = start(machine := Machine(speed=0.8), "workload.pods=15", name=TIGHT).settings["sizing"]
    assert 5 * first["app_cap_cores"] + first["core_cap_cores"] > 1.6
    assert start(machine, "workload.pods=15", name=TIGHT).settings["sizing"]["app_cap_cores"] == first["app_cap_cores"]


def test_an_experiment_that_was_too_large_is_refused_before_the_pods_start_the_next_time(start):
    with pytest.raises(DoesNotFit) as refused:
        start(Machine(speed=0.62), "workload.pods=15")
    assert refused.type is not NeedsFewerPods
    with pytest.raises(DoesNotFit, match="by an estimate"):
        start(machine := Machine(speed=0.62), "workload.pods=15")
    assert machine.elapsed_s == 0


def test_given_caps_stay_and_their_multiple_is_measured(start):
    given = Sizing.of_run(RELEASED_RUN)
    sizing = start(Machine(speed=2), given=given).settings["sizing"]
    assert (sizing["app_cap_cores"], sizing["core_cap_cores"], sizing["fixed"]) == (
        given.caps.app_cap_cores,
        given.caps.core_cap_cores,
        True,
    )
    assert sizing["achieved_multiple"] == pytest.approx(given.caps.app_cap_cores / 0.06, abs=0.001)


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (lambda machine: machine.pinned.pop(APP), "is not pinned: it may use 2 cores"),
        (lambda machine: machine.cap(APP, 0.193, 0.5), "a CPU cap of 0.200 cores instead of 0.192"),
        (lambda machine: machine.limits.update({APP: (0.192, 0.1)}), "a cap period of 0.1 s instead of 0.5 s"),
        (lambda machine: machine.cap(CORE, 0), "has no CPU cap"),
        (lambda machine: machine.limits.pop("pod1"), "consul-1 has no CPU cap"),
    ],
)
def test_a_limit_that_is_lost_in_the_steady_phase_stops_the_run(start, change, said):
    world = start(machine := Machine(), name=TIGHT)
    world.verify_setup()
    change(machine)
    with pytest.raises(Aborted, match=said):
        world.verify_setup()


def test_the_undo_of_the_fill_is_registered_before_it_starts(start):
    start(machine := Machine())
    sent = [command for command, _ in machine.node_agent.asked if command.endswith(("_undo", "_loop"))]
    assert sent[:4] == ["register_undo", "start_loop", "end_loop", "clear_undo"]


def test_the_kubelets_catch_up_without_a_cap_after_the_fill(start):
    machine, seconds = Machine(), []

    def note(_):
        seconds.append((bool(machine.full), bool(machine.limits.get(APP, (0,))[0])))
        return 1.0

    machine.load = note
    start(machine)
    is_full_and_capped = [state for state, _ in itertools.groupby(seconds)]
    assert is_full_and_capped == [(False, False), (True, True), (False, False), (False, True)]


def test_the_eviction_flags_are_stored_with_the_run(start):
    assert start(Machine(), name="domino").settings["controller_manager"]["node-eviction-rate"] == 5


def test_a_damaged_cache_is_measured_again(start, tmp_path):
    (tmp_path / corrections.CACHE_FILE).write_text('{"pods=25": {"val')
    assert start(Machine(speed=5)).settings["corrections"]


def test_await_idle_waits_until_the_use_no_longer_falls(monkeypatch):
    uses = iter([1.0, 0.5, 0.3, 0.29, 0.29])
    monkeypatch.setattr(measure, "measure_window", lambda *_: measure.CpuUse(next(uses)))
    measure.await_idle(clusters(FakeDocker(), clock=FakeClock())[0], FakeProgress())
    assert list(uses) == [0.29]
