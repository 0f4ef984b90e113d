"""Tests that a calibration adapts the experiments to a machine once, and that no run changes the next one."""

import contextlib
import json

import numpy as np
import pytest
from machine_model import APP, CORE, LINES_PER_POD_S, ROOMY, Machine

from lab.backends.kind import calibration
from lab.checkers.headroom import headroom_warnings
from lab.core.errors import Aborted
from lab.experiments.load import EXPERIMENTS, load_experiment
from lab.experiments.time_lapse import FLOOD_S
from lab.sizing import corrections
from lab.sizing.adaptation import Adaptation
from lab.sizing.calibration import CACHE_FILE
from lab.sizing.caps import DoesNotFit, SizingMissed, cores_for_caps
from lab.sizing.corrections import Corrections, is_adaptable

CONTROLS = ("cascade", "ordinary-day", "baseline", "rehearsal")


def platform(experiment):
    return experiment.workload.pods, experiment.workload.requests_per_s, experiment.workload.watches, experiment.shape


@pytest.mark.parametrize(("speed", "cores"), [(0.5, 2), (0.8, 2), (1.12, 2), (1.5, ROOMY), (3, ROOMY)])
def test_each_order_of_the_builtin_experiments_gives_the_same_platform(start, use_machine, tmp_path, speed, cores):
    builtins = {name: experiment for name in EXPERIMENTS if is_adaptable(experiment := load_experiment(name))}
    noise, results = 1 + 0.03 * np.random.default_rng(1).standard_normal(100), []
    for seed in range(3):
        (tmp_path / CACHE_FILE).unlink(missing_ok=True)
        machine, ran = Machine(speed=speed, cores=cores, load=lambda at_s: noise[int(at_s // 10)]), {}
        for name in np.random.default_rng(seed).permutation(list(builtins)):
            if builtins[name].clusters.count > 1:  # The model has one cluster, and three do not fit the slowest machine.
                with contextlib.suppress(DoesNotFit):
                    ran[name] = calibration.adapt(use_machine(machine), builtins[name], None).corrections.apply(builtins[name])
            else:
                ran[name] = start(machine, name=name).experiment
            machine.speed = speed * (1.1 if len(ran) % 2 else 1)
        assert machine.calibrations == 1
        assert [platform(ran[name]) for name in CONTROLS] == [platform(ran["cascade"])] * len(CONTROLS)
        assert {ran[name].workload.pods for name in ("log-burst", "flapping", "partition", "flood-only")} == {ran["cascade"].workload.pods}
        results.append(ran)
    assert results[0] == results[1] == results[2]


@pytest.mark.parametrize(("speed", "work_speed", "cores"), [(0.7, 0.5, 2), (1, 1, 2), (1, 3, 2), (1.5, 6, ROOMY), (5, 5, ROOMY)])
def test_the_flood_lasts_equally_long_on_any_machine(start, speed, work_speed, cores):
    experiment = start(machine := Machine(speed=speed, work_speed=work_speed, cores=cores)).experiment
    cap_cores, period_s = machine.limits[APP]
    gained_cores = cap_cores * (1 - machine.WEIGHT_SHARE) - machine.BONUS_S / period_s - machine.demand()[1]
    flood_s = experiment.workload.backlog_s * LINES_PER_POD_S * machine.pods * machine.line_cpu_s / (5 * gained_cores)
    assert flood_s == pytest.approx(FLOOD_S, rel=0.1)
    assert experiment.outage_s == experiment.faults[0].heal_at_s >= 60
    assert experiment.outage_s == 60 or work_speed >= 3, "only a fast machine needs a longer pause"


@pytest.mark.parametrize(("speed", "work_speed", "is_lowered"), [(0.7, 0.7, False), (3, 3, False), (1, 1.2, False), (1, 4.5, True)])
def test_consul_gets_less_spare_cpu_only_where_busy_work_is_cheap_compared_with_idle_use(start, speed, work_speed, is_lowered):
    machine = Machine(speed=speed, work_speed=work_speed)
    cascade, control = (start(machine, name=name).experiment.shape.consul_cap_multiple for name in ("cascade", "ordinary-day"))
    assert cascade == control
    assert 1.5 < cascade < 2.2 if is_lowered else cascade == 3
    assert start(machine, "shape.consul_cap_multiple=3").experiment.shape.consul_cap_multiple == 3


def test_the_run_records_the_values_that_it_had(start):
    world = start(Machine(speed=5, work_speed=15, cores=ROOMY))
    stored = world.settings["corrections"]
    assert stored == {path: corrections.read_field(world.experiment, path) for path in stored}
    assert set(stored) >= {corrections.CAP_PERIOD, corrections.HOUSEKEEPING, corrections.BACKLOG, corrections.OUTAGE}
    assert world.settings["machine_check"]["nodes"][APP]["period_s"] == world.experiment.shape.cap_period_s == 1


@pytest.mark.parametrize(
    ("settings", "backlog_s", "outage_s"),
    [(["workload.backlog_s=600"], 600, 60), (["outage_s=120"], 0, 120), (["outage_s=60", "workload.backlog_s=300"], 300, 60)],
)
def test_a_time_lapse_of_the_user_stays(start, settings, backlog_s, outage_s):
    experiment = start(Machine(work_speed=3), *settings).experiment
    assert (experiment.workload.backlog_s, experiment.outage_s) == (backlog_s, outage_s)


def test_a_backlog_in_the_users_file_stays(start, tmp_path):
    (mine := tmp_path / "mine.yaml").write_text(EXPERIMENTS["cascade"].read_text().replace("backlog_s: 600", "backlog_s: 300"))
    assert start(Machine(work_speed=3), name=str(mine)).experiment.workload.backlog_s == 300


def test_a_limit_at_kafkas_return_moves_with_a_longer_pause():
    experiment = load_experiment("cascade", ["limits=[{name: ready, series: nodes_not_ready, max: 0, from_s: 60}]"])
    assert Corrections({corrections.BACKLOG: 1800, corrections.OUTAGE: 103}).apply(experiment).limits[0].from_s == 103


def test_another_workload_is_measured_once_and_keeps_the_backlog_of_cascade(start):
    usual = start(machine := Machine(work_speed=3)).experiment
    for _ in range(2):
        other = start(machine, "workload.shipper=rsyslog", "workload.lines_per_request=300").experiment
        assert (other.workload.backlog_s, other.outage_s, machine.calibrations) == (usual.workload.backlog_s, usual.outage_s, 2)
    assert start(machine).experiment == usual


def test_an_arm_that_keeps_the_caps_of_a_run_without_faults_gets_the_calibrated_backlog(start, tmp_path):
    settings = start(machine := Machine(work_speed=3), name="baseline").settings
    (tmp_path / "history.jsonl").write_text(json.dumps({"kind": "phase", "phase": "steady", "state": "end", "settings": settings}) + "\n")
    assert start(machine, given=Adaptation.of_run(tmp_path)).experiment == start(machine).experiment


def test_arms_with_different_multiples_get_the_same_pods(use_machine):
    console, arms = use_machine(Machine()), [load_experiment("domino", [f"shape.cap_multiple={multiple}"]) for multiple in (1.15, 2)]

    def pods(together):
        return {calibration.adapt(console, arm, None, together).corrections.apply(arm).workload.pods for arm in arms}

    assert (len(pods(())), len(pods(arms))) == (2, 1)


def test_a_total_of_the_user_is_kept_with_a_warning_and_is_not_recorded_as_corrected(start):
    world = start(machine := Machine(speed=0.8), "workload.watches=2500")
    assert (world.experiment.workload.pods, world.experiment.workload.watches) == (10, 2500)
    assert corrections.WATCHES not in world.settings["corrections"]
    assert "warning: workload.watches stays as you set it; the lab would change it to 1667 here" in machine.lines


def test_a_core_node_that_needs_a_large_cap_gets_it_in_the_first_run(start):
    sizing = start(Machine(speed=1.3, core_bursts=5)).settings["sizing"]
    assert (sizing["core_throttled_share"], sizing["core_cap_cores"] >= 5 * sizing["core_use_cores"]) == (0, True)


def test_a_failed_calibration_stores_nothing_and_leaves_the_last_one(start, use_machine, tmp_path):
    throttled = Machine(core_bursts=9)
    with pytest.raises(SizingMissed, match="lab calibrate"):
        start(throttled)
    assert not (tmp_path / CACHE_FILE).exists()
    start(Machine())
    stored = (tmp_path / CACHE_FILE).read_bytes()
    with pytest.raises(SizingMissed):
        calibration.calibrate_again(use_machine(throttled), load_experiment("cascade"))
    assert (tmp_path / CACHE_FILE).read_bytes() == stored


@pytest.mark.parametrize("slow_from_s", [15, 45, 55])
def test_a_slow_spell_of_a_shared_machine_does_not_decide_the_calibration(use_machine, tmp_path, slow_from_s):
    def calibrated(machine):
        machine.BONUS_S = 0
        (tmp_path / CACHE_FILE).unlink(missing_ok=True)
        return calibration.adapt(use_machine(machine), load_experiment("cascade"), None).corrections.values

    machine, usual = Machine(speed=0.8), calibrated(Machine(speed=0.8))
    machine.load = lambda at_s: 1.8 if slow_from_s <= at_s < slow_from_s + 10 else 1
    assert calibrated(machine)[corrections.MULTIPLE] == usual[corrections.MULTIPLE]


def test_a_burst_that_is_not_written_fails_the_calibration(start):
    machine = Machine()
    machine.start_backlog = lambda *_: None
    with pytest.raises(Aborted, match="shipped 0 of 40,000 lines"):
        start(machine)


@pytest.mark.parametrize(("later", "warns"), [(1.15, False), (0.9, False), (1.6, True), (0.7, True)])
def test_a_run_whose_use_no_longer_fits_says_so_and_keeps_the_calibration(start, use_machine, later, warns):
    first = start(machine := Machine(cores=ROOMY)).experiment
    machine.speed = later
    world = start(machine)
    assert world.experiment == first
    assert any("run lab calibrate" in line for line in machine.lines) == warns
    assert any("run lab calibrate" in line for line in headroom_warnings(world.settings["sizing"])) == warns
    calibration.calibrate_again(use_machine(machine), load_experiment("cascade"))
    assert not list(headroom_warnings(start(machine).settings["sizing"]))


@pytest.mark.parametrize("slow_s", [(0, 250), (25, 120)], ids=["in the warm-up", "under the first caps"])
@pytest.mark.parametrize("load", [2.5, 3.0], ids=["the caps exceed the cores", "they do not fit"])
def test_a_run_waits_for_a_slowdown_to_pass(start, slow_s, load):
    usual = start(machine := Machine(speed=1.3)).settings["sizing"]
    machine.load = lambda at_s: load if slow_s[0] <= at_s < slow_s[1] else 1.0
    assert start(machine).settings["sizing"]["app_cap_cores"] == pytest.approx(usual["app_cap_cores"], rel=0.05)
    assert machine.elapsed_s > slow_s[1]


@pytest.mark.parametrize(("busy_s", "capped_at_s"), [(0, 20), (100, 110), (1000, 300)])
def test_a_busy_machine_gets_no_caps_although_the_nodes_use_is_as_usual(start, busy_s, capped_at_s):
    start(machine := Machine(speed=1.3))
    machine.idle_share = lambda at_s: 0.05 if at_s < busy_s else 0.5
    assert start(machine).events[0][0] == capped_at_s


def test_a_run_goes_ahead_if_a_small_excess_does_not_pass(start):
    start(machine := Machine(speed=1.3))
    machine.load = lambda _: 2.5
    assert start(machine).settings["sizing"]["achieved_multiple"] == pytest.approx(2.4, rel=0.05)
    assert machine.elapsed_s == pytest.approx(300, abs=10)


def test_a_machine_that_writes_only_a_third_of_the_burst_gets_the_same_backlog(start, tmp_path):
    usual = start(Machine()).experiment.workload.backlog_s
    (tmp_path / CACHE_FILE).unlink()
    machine = Machine()
    machine.start_backlog = lambda lines, duration_s: Machine.start_backlog(machine, lines // 3, duration_s)
    assert start(machine).experiment.workload.backlog_s == usual


def test_a_run_on_a_machine_that_became_too_slow_stops_until_it_is_calibrated_again(start, use_machine):
    start(machine := Machine(speed=1.3))
    machine.speed = 0.7
    with pytest.raises(DoesNotFit, match="lab calibrate"):
        start(machine)
    assert machine.elapsed_s <= 300
    calibration.calibrate_again(use_machine(machine), load_experiment("cascade"))
    assert start(machine).experiment.workload.pods == 10


@pytest.mark.parametrize(("settings", "is_known"), [((), True), (("shape.cap_multiple=1.25",), False), (("shape.pods_weight=50",), False)])
def test_a_run_measures_the_kubelets_share_only_with_another_shape_than_the_calibration(start, settings, is_known):
    check = start(machine := Machine(), *settings).settings["machine_check"]
    assert ("start_loop" not in dict(machine.node_agent.asked)) == check.get("share_from_earlier_run", False) == is_known


def test_a_fast_machine_is_corrected_until_its_kubelets_starve(start):
    world = start(machine := Machine(speed=5, cores=ROOMY))
    assert world.settings["machine_check"]["system_cpu_share"] <= 0.14
    assert (machine.limits[APP], machine.limits[CORE]) == ((0.0835, 1.0), (0.1, 0.1)), "the engine rounds 0.0835 up to 0.09"
    assert "shape.kubelet_housekeeping_s is 1 and shape.cap_period_s is 1" in machine.lines[0]


def test_restarted_kubelets_do_not_reset_the_weight_of_the_pods_now_or_later(use_machine):
    calibration.adapt(use_machine(machine := Machine(speed=5)), load_experiment("cascade"), None)
    assert (machine.housekeeping_s, machine.has_pods_weight, machine.pinned[APP]) == (1, True, True)
    machine.pinned.clear()
    machine.wait(60)
    assert machine.has_pods_weight


def test_an_experiment_that_may_not_be_adapted_needs_no_calibration(start):
    world = start(machine := Machine(speed=5, cores=ROOMY), "shape.adapt=false")
    assert (world.settings["corrections"], machine.calibrations) == ({}, 0)
    assert machine.lines[0].startswith("warning: this run will probably lose no node, because kubelet and runtime keep")


def test_a_shape_of_the_user_is_kept_on_a_fast_machine(start):
    assert start(machine := Machine(speed=5), "shape.cap_period_s=0.5").experiment.shape.cap_period_s == 0.5
    assert "warning: shape.cap_period_s stays as you set it; the lab would change it to 1 here" in machine.lines


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_a_copy_of_a_builtin_is_corrected_like_the_builtin(name, tmp_path):
    (copy := tmp_path / "mine.yaml").write_text(EXPERIMENTS[name].read_text())
    known = Corrections({corrections.PODS: 15, corrections.CAP_PERIOD: 0.75, corrections.HOUSEKEEPING: 2})
    assert known.apply(load_experiment(str(copy))) == known.apply(load_experiment(name))


def test_too_many_pods_for_two_slow_cores_are_lowered_with_the_same_load_on_each(start, tmp_path):
    text = EXPERIMENTS["log-burst"].read_text().replace("pods: 15", "pods: 30").replace("requests_per_s: 6", "requests_per_s: 12")
    (tmp_path / "large.yaml").write_text(text.replace("services: per-pod", "services: shared"))
    world = start(Machine(speed=1), name=str(tmp_path / "large.yaml"))
    workload = world.experiment.workload
    assert (workload.pods, workload.requests_per_s, workload.watches) == (20, 8, 4500)


@pytest.mark.parametrize(
    ("speed", "pods", "multiple"),
    [(1.6, 15, 2.4), (1.2, 10, 2.4), (0.9, 10, 2.4), (0.75, 10, 1.88), (0.62, 10, 1.68), (0.5, 5, 1.68)],
)
def test_a_slow_machine_gets_fewer_pods_and_then_a_lower_multiple_before_one_pod_on_each_node(start, speed, pods, multiple):
    machine = Machine(speed=speed)
    machine.BONUS_S = 0
    world = start(machine)
    assert (world.experiment.workload.pods, world.experiment.shape.cap_multiple) == (pods, multiple)
    assert world.settings["sizing"]["achieved_multiple"] == pytest.approx(multiple, abs=0.01)
    assert any(f"the multiple is {multiple} instead of 2.4" in line for line in machine.lines) == (multiple < 2.4)


@pytest.mark.parametrize("speed", [0.9, 1.25])
def test_a_machine_with_few_spare_cores_gets_only_the_first_correction_of_its_kubelets(start, speed):
    machine = Machine(speed=speed)
    machine.BONUS_S = 0.005
    world = start(machine)
    assert world.settings["machine_check"]["system_cpu_share"] > 0.14
    assert [world.settings["corrections"].get(path) for path in (corrections.HOUSEKEEPING, corrections.CAP_PERIOD)] == [2, None]


def test_a_multiple_of_the_user_is_not_lowered(start):
    assert start(Machine(speed=0.75), "shape.cap_multiple=2.4").settings["sizing"]["achieved_multiple"] == 2.4


@pytest.mark.parametrize("settings", [("workload.pods=50", "workload.requests_per_s=20"), ("shape.cap_multiple=6",)])
@pytest.mark.parametrize("speed", [0.8, 4])
def test_what_the_user_asked_for_is_refused_before_the_pods_start_unless_the_machine_is_fast(start, settings, speed):
    start(machine := Machine(speed=speed))
    if speed > 1:
        assert start(machine, *settings).settings["sizing"]
        return
    before_s = machine.clock.now_s()
    with pytest.raises(DoesNotFit, match=r"leave only 1\.60, by the calibration"):
        start(machine, *settings)
    assert machine.clock.now_s() == before_s


@pytest.mark.parametrize("text", ['{"pods=25": {"val', '{"machine pods=15": {"values": {}, "use_ratios": [1, 1]}}'])
def test_a_damaged_cache_or_that_of_an_older_version_is_measured_again(start, tmp_path, text):
    (tmp_path / CACHE_FILE).write_text(text)
    assert start(Machine(speed=5)).settings["corrections"]


@pytest.mark.parametrize("speed", [1.0, 1.2, 1.4, 1.6, 1.8, 2.2])
def test_the_calibrated_pods_still_fit_when_the_machine_slows_down(start, speed):
    start(machine := Machine(speed=speed))
    machine.speed = speed / 1.25
    world = start(machine)
    caps = world.settings["caps"]
    assert world.experiment.workload.pods == 10 or 5 * caps["app_cap_cores"] + caps["core_cap_cores"] <= cores_for_caps(world.experiment, 2)
