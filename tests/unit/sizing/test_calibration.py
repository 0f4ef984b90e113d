"""Tests that a calibration adapts the experiments to a machine once, and that no run changes the next one."""

from types import SimpleNamespace

import pytest
from machine_model import APP, LINES_PER_POD_S, ROOMY, Machine

from lab.backends.kind import calibration
from lab.core.errors import Aborted
from lab.experiments.load import EXPERIMENTS, load_experiment
from lab.history.sizing import Inheritance
from lab.runner.folder import write_experiment
from lab.sizing import corrections
from lab.sizing.budget import DoesNotFit
from lab.sizing.calibration import CACHE_FILE
from lab.sizing.corrections import Corrections
from lab.sizing.loop import FIT_WAIT_S
from lab.studies.shared_caps import inherit_sizing
from tests.support import histories
from tests.support.lessons import QUERIES_CASCADE

CONTROLS = ("cascade", "ordinary-day", "baseline", "rehearsal")
DRAIN_S = load_experiment("cascade").workload.drain_s


def platform(experiment):
    return (
        experiment.workload.pods,
        experiment.workload.requests_per_s,
        experiment.workload.watches,
        experiment.shape,
    )


def flood_s(machine, experiment):
    """Return how long the model's sidecars need for the backlog, under the caps that it has."""
    gained_cores = machine.limits[APP][0] - machine.demand()[1]
    return (
        experiment.workload.backlog_s
        * LINES_PER_POD_S
        * machine.pods
        * machine.line_cpu_s
        / (5 * gained_cores)
    )


def follow(first, folder, inheritance, work_ms=1.5):
    """Store a run with the sizing of `first`, and return the record from which a compared run starts."""
    story = (
        histories.baseline()
        .drop_kind("phase", phase="steady", state="end")
        .during("host_work_ms", "host", (0, 50), work_ms, 3)
    )
    story.add(50, "phase", phase="steady", state="end", settings=first.settings)
    write_experiment(histories.store(story.stop(120).history(), folder), first.experiment)
    return inherit_sizing([folder], load_experiment("cascade"), inheritance)


def test_the_experiments_on_cascades_platform_have_it_in_their_files():
    names = (*CONTROLS, "log-burst", "flapping", "partition", "flood-only")
    found = [
        platform(load_experiment(name, [] if name in CONTROLS else ["shape.cap_multiple=2.4"]))
        for name in names
    ]
    pods, requests_per_s, _, shape = found[0]
    queries = [0, 0, 0, 2000, 2000, 2000, 2000, 2000]  # The first three have only the stand-in.
    assert found == [(pods, requests_per_s, watches, shape) for watches in queries]


@pytest.mark.parametrize(("speed", "cores"), [(1.25, 2), (2.5, 2), (1.5, ROOMY), (6, 32)])
def test_each_machine_runs_the_platform_of_the_file_and_calibrates_in_its_first_run(
    start, speed, cores
):
    machine = Machine(speed=speed, cores=cores)
    assert [platform(start(machine, name=name).experiment) for name in CONTROLS] == [
        platform(load_experiment(name)) for name in CONTROLS
    ]
    assert (machine.calibrations, machine.extra_runs) == (1, 0)


@pytest.mark.parametrize(
    ("later", "is_measured_again"), [(1.15, False), (0.9, False), (1.6, True), (0.7, True)]
)
def test_a_calibration_that_no_longer_fits_is_measured_again(
    start, later, is_measured_again, tmp_path
):
    start(machine := Machine(cores=ROOMY))
    first = (tmp_path / CACHE_FILE).read_bytes()
    machine.speed = later
    start(machine)
    assert ((tmp_path / CACHE_FILE).read_bytes() != first) == is_measured_again
    start(machine)
    assert machine.calibrations == 1 + is_measured_again


def test_a_smaller_cluster_calibrates_itself_only_with_the_load_of_cascade_on_each_node():
    assert corrections.can_calibrate(load_experiment("small-cascade"))
    assert not corrections.can_calibrate(load_experiment("small-cascade", ["workload.pods=10"]))


def test_the_calibration_of_another_machine_is_not_used(start):
    start(Machine())
    start(other := Machine(cores=ROOMY))
    assert other.calibrations == 1


def test_a_failed_calibration_keeps_the_last_one(start, use_machine, tmp_path):
    start(machine := Machine())
    stored, machine.start_backlog = (tmp_path / CACHE_FILE).read_bytes(), lambda *_: None
    with pytest.raises(Aborted, match="what a log line costs"):
        calibration.calibrate(use_machine(machine))
    assert (tmp_path / CACHE_FILE).read_bytes() == stored


def test_the_pods_get_their_weight_only_after_the_burst_of_the_calibration(start):
    start(machine := Machine())
    assert machine.had_weight_in_burst is False
    assert machine.has_pods_weight


def test_the_lines_of_the_calibration_are_not_counted(start, monkeypatch):
    world = start(machine := Machine())
    world._context = SimpleNamespace(kube=None, topics=None)
    monkeypatch.setattr(
        "lab.backends.observation.count_log_lines",
        lambda *_: {"written": machine.written, "delivered": machine.shipped},
    )
    assert world.count_log_lines() == dict.fromkeys(
        ("written", "delivered"), LINES_PER_POD_S * machine.pods * machine.elapsed_s
    )


def test_a_machine_that_is_too_slow_for_the_platform_is_refused_after_a_wait_and_before_any_burst(
    start,
):
    machine = Machine(speed=0.7)
    with pytest.raises(DoesNotFit, match=r"2 times their use.*\n.*leave only 1\.60") as refused:
        start(machine)
    assert "cap_multiple" not in refused.value.next_step
    assert machine.elapsed_s >= FIT_WAIT_S
    assert machine.calibrations == 0


def test_a_use_that_falls_in_time_keeps_the_multiple(start):
    world = start(Machine(speed=1.2, load=lambda at_s: 1.6 if at_s < 70 else 1))
    assert world.experiment.shape.cap_multiple == 2.4


@pytest.mark.parametrize(
    ("members", "speed", "multiple"),
    [
        (0, 1.1, 2.4),
        (0, 1.03, 2.2),
        (0, 0.85, 2),
        (41_000, 1.25, 2.4),  # A poisoned pool keeps the rest of the machine busier.
        (41_000, 1.15, 2.2),
        (41_000, 0.85, 2),
    ],
)
def test_a_slow_machine_runs_with_the_highest_multiple_that_fits_and_says_so(
    start, members, speed, multiple
):
    world = start(machine := Machine(speed=speed), f"rest_of_pool.members={members}")
    assert (
        world.experiment.shape.cap_multiple
        == world.settings["sizing"]["achieved_multiple"]
        == multiple
    )
    assert any(
        f"shape.cap_multiple is {multiple} instead of 2.4" in line for line in machine.lines
    ) == (multiple != 2.4)


def test_larger_consul_servers_take_their_cpu_from_the_app_nodes_of_a_full_machine(start):
    world = start(Machine(speed=1.21), "shape.consul_cap_multiple=4.5")
    assert world.experiment.shape.cap_multiple == 2.2  # It is 2.4 with the usual servers.


def test_the_use_of_the_control_that_was_refused_three_times_fits_now(start):
    (machine := Machine(speed=0.12 / 0.115)).core_cores = 0.46
    assert start(machine, name="ordinary-day").experiment.shape.cap_multiple == 2


def test_the_users_own_multiple_is_never_lowered(start):
    with pytest.raises(DoesNotFit, match=r"--set shape.cap_multiple=2.1;"):
        start(Machine(), "shape.cap_multiple=3")


@pytest.mark.parametrize("inheritance", [Inheritance.CAPS, Inheritance.MULTIPLE])
def test_a_run_that_follows_one_with_a_lowered_multiple_has_that_multiple(
    start, tmp_path, inheritance
):
    first = start(machine := Machine(speed=0.85))
    assert (
        start(machine, given=follow(first, tmp_path / "first", inheritance)).experiment
        == first.experiment
    )


@pytest.mark.parametrize(("speed", "work_speed"), [(1, 1), (2.2, 2.2), (1.7, 1.5), (1.5, 1.2)])
def test_a_fix_that_sizes_its_own_nodes_has_the_same_multiple_and_flood_at_another_speed(
    start, tmp_path, monkeypatch, speed, work_speed
):
    first = start(machine := Machine(speed=1.5, cores=ROOMY))
    first_flood_s = flood_s(machine, first.experiment)
    machine.speed, machine.line_cpu_s = speed, 150e-6 / work_speed
    monkeypatch.setattr("lab.probes.speed.deque", lambda maxlen: [3 / work_speed] * maxlen)
    fix = start(
        machine,
        "kafka.quota=true",
        given=follow(first, tmp_path / "first", Inheritance.MULTIPLE, work_ms=2),
    )
    assert fix.settings["sizing"]["achieved_multiple"] == pytest.approx(2.4, abs=0.01)
    assert flood_s(machine, fix.experiment) == pytest.approx(first_flood_s, rel=0.02)
    assert fix.settings["is_compared"]
    assert "caps_host_work_ms" not in fix.settings, (
        "its speed is compared with its own steady phase"
    )
    assert fix.settings["control_flood_slowdown"] == 1.5
    assert (machine.calibrations, machine.extra_runs) == (1, 0)


def test_a_fix_that_sizes_its_own_nodes_does_not_lower_the_multiple(start, tmp_path):
    first = start(machine := Machine(speed=1.25))
    machine.speed = 1
    assert (
        start(
            machine, given=follow(first, tmp_path / "first", Inheritance.MULTIPLE)
        ).experiment.shape.cap_multiple
        == 2.4
    )


@pytest.mark.parametrize("later_speed", [1.2, 1.5, 1.9])
def test_the_flood_is_planned_from_the_final_caps_and_not_from_the_use_at_the_calibration(
    start, later_speed
):
    start(machine := Machine(speed=1.5, cores=ROOMY))
    machine.speed = later_speed
    world = start(machine)
    assert machine.calibrations == 1
    assert flood_s(machine, world.experiment) == pytest.approx(DRAIN_S, rel=0.05)
    assert world.settings["sizing"]["planned_flood_s"] == pytest.approx(DRAIN_S, rel=0.02)


@pytest.mark.parametrize(("pods", "requests_per_s"), [(11, 4), (15, 4), (15, 6), (7, 2)])
def test_the_flood_has_its_planned_length_for_any_number_of_pods(start, pods, requests_per_s):
    start(machine := Machine(speed=1.5, cores=ROOMY))
    world = start(machine, f"workload.pods={pods}", f"workload.requests_per_s={requests_per_s}")
    lines = world.experiment.workload.backlog_s * requests_per_s * 150
    gained_cores = machine.limits[APP][0] - machine.demand()[1]
    assert lines * machine.line_cpu_s / (5 * gained_cores) == pytest.approx(DRAIN_S, rel=0.05)
    assert world.settings["sizing"]["planned_flood_s"] == pytest.approx(DRAIN_S, rel=0.02)


def test_the_flood_keeps_its_length_on_a_machine_that_has_become_faster(start, monkeypatch):
    monkeypatch.setattr("lab.probes.speed.deque", lambda maxlen: [1.6] * maxlen)
    start(machine := Machine(speed=1.5, cores=ROOMY))
    machine.speed, machine.line_cpu_s = 1.9, machine.line_cpu_s * 1.1 / 1.6
    monkeypatch.setattr("lab.probes.speed.deque", lambda maxlen: [1.1] * maxlen)
    world = start(machine)
    assert machine.calibrations == 1
    assert flood_s(machine, world.experiment) == pytest.approx(DRAIN_S, rel=0.05)


def test_the_lessons_cascade_keeps_its_longer_flood(start):
    world = start(machine := Machine(speed=1.5, cores=ROOMY), name=QUERIES_CASCADE)
    assert flood_s(machine, world.experiment) == pytest.approx(110, rel=0.05)


def test_a_lowered_multiple_gets_a_smaller_backlog_for_the_same_flood(start):
    world = start(machine := Machine(speed=0.85))
    assert world.experiment.shape.cap_multiple == 2
    assert flood_s(machine, world.experiment) == pytest.approx(DRAIN_S, rel=0.05)


def test_the_users_own_multiple_keeps_the_backlog_and_lengthens_the_planned_flood(start):
    usual = start(machine := Machine(speed=1.5))
    tight = start(machine, "shape.cap_multiple=1.6")
    assert tight.experiment.workload.backlog_s == usual.experiment.workload.backlog_s
    assert tight.settings["sizing"]["planned_flood_s"] == pytest.approx(
        flood_s(machine, tight.experiment), rel=0.1
    )
    assert tight.settings["sizing"]["planned_flood_s"] > 1.5 * DRAIN_S


def test_pods_that_overfill_a_pinned_core_are_refused_however_many_cores_are_idle(start):
    with pytest.raises(DoesNotFit, match="3 of them are pinned to one core"):
        start(Machine(cores=16), "workload.pods=25")
    assert (
        start(Machine(cores=16), "workload.pods=25", "shape.pinned=false").settings["sizing"][
            "achieved_multiple"
        ]
        == 2.4
    )


def test_the_use_under_a_load_that_does_not_fit_can_be_measured(use_machine):
    assert calibration.measure_use(
        use_machine(Machine()), ["workload.pods=30"]
    ).app_cores == pytest.approx(0.288)


@pytest.mark.parametrize(
    ("settings", "cores", "load"),
    [
        ((), 2, (20, 8, 4000)),
        (("workload.services=shared",), 2, (20, 8, 9000)),
        (("workload.watches=9",), 2, (20, 8, 9)),
        ((), 8, (30, 12, 6000)),
    ],
)
def test_a_file_with_more_pods_than_fit_runs_with_fewer_and_the_same_load_on_each(
    start, tmp_path, settings, cores, load
):
    (tmp_path / "large.yaml").write_text(
        "extends: log-burst\n"
        "workload: {pods: 30, requests_per_s: 12, watches: 6000}\n"
        "adaptable: [workload.pods, workload.requests_per_s, workload.watches]\n"
    )
    world = start(
        machine := Machine(speed=1.5, cores=cores), *settings, name=str(tmp_path / "large.yaml")
    )
    assert platform(world.experiment)[:3] == load
    assert any("workload.watches stays as you set it" in line for line in machine.lines) == (
        "workload.watches=9" in settings
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("speed", "work_speed", "cores"),
    [(0.7, 0.5, ROOMY), (1.1, 1, 2), (1.1, 3, 2), (1.5, 6, ROOMY), (5, 5, ROOMY)],
)
def test_the_flood_lasts_equally_long_on_any_machine(start, speed, work_speed, cores):
    experiment = start(
        machine := Machine(speed=speed, work_speed=work_speed, cores=cores)
    ).experiment
    assert flood_s(machine, experiment) == pytest.approx(DRAIN_S, rel=0.1)
    assert experiment.outage_s == experiment.faults[0].heal_at_s >= 60
    assert experiment.outage_s == 60 or experiment.workload.backlog_s > 900, (
        "only a long backlog needs a longer pause"
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("speed", "work_speed", "is_lowered"),
    [(0.7, 0.7, False), (3, 3, False), (1, 1.2, False), (1, 4.5, True)],
)
def test_consul_gets_less_spare_cpu_only_where_busy_work_is_cheap_compared_with_idle_use(
    start, speed, work_speed, is_lowered
):
    machine = Machine(speed=speed, work_speed=work_speed, cores=ROOMY)
    cascade, control = (
        start(machine, name=name).experiment.shape.consul_cap_multiple
        for name in ("cascade", "ordinary-day")
    )
    assert cascade == control
    assert 1.5 < cascade < 2.2 if is_lowered else cascade == 3
    assert start(machine, "shape.consul_cap_multiple=3").experiment.shape.consul_cap_multiple == 3


def test_the_run_records_the_values_that_it_had(start):
    world = start(Machine(speed=5, work_speed=15, cores=ROOMY))
    stored = world.settings["corrections"]
    assert stored == {path: corrections.read_field(world.experiment, path) for path in stored}
    assert set(stored) == {
        corrections.CONSUL_MULTIPLE_FIELD,
        corrections.BACKLOG_FIELD,
        corrections.OUTAGE_FIELD,
    }


@pytest.mark.parametrize(
    ("settings", "backlog_s", "outage_s"),
    [
        (["workload.backlog_s=600"], 600, 60),
        (["outage_s=120"], 0, 120),
        (["outage_s=60", "workload.backlog_s=300"], 300, 60),
    ],
)
def test_a_time_lapse_of_the_user_stays(start, settings, backlog_s, outage_s):
    experiment = start(Machine(work_speed=3), *settings).experiment
    assert (experiment.workload.backlog_s, experiment.outage_s) == (backlog_s, outage_s)


def test_a_backlog_in_the_users_file_stays(start, tmp_path):
    (mine := tmp_path / "mine.yaml").write_text("extends: cascade\nworkload: {backlog_s: 600}")
    assert start(Machine(work_speed=3), name=str(mine)).experiment.workload.backlog_s == 600


def test_another_workload_gets_the_backlog_of_cascade_from_one_extra_run(start):
    machine = Machine(work_speed=3, cores=ROOMY)
    runs = [
        start(machine, "workload.shipper=rsyslog", "workload.lines_per_request=300")
        for _ in range(2)
    ] + [start(machine)]
    assert len({(run.experiment.workload.backlog_s, run.experiment.outage_s) for run in runs}) == 1
    assert (machine.calibrations, machine.extra_runs) == (1, 1)


def test_an_arm_that_keeps_the_caps_of_a_run_without_faults_gets_the_calibrated_backlog(
    start, tmp_path
):
    first = start(machine := Machine(work_speed=3), name="baseline")
    arm = start(machine, given=follow(first, tmp_path / "first", Inheritance.CAPS))
    assert (arm.experiment, arm.settings["caps_host_work_ms"]) == (start(machine).experiment, 1.5)


def test_arms_with_different_multiples_get_the_same_pods(use_machine):
    console, arms = (
        use_machine(Machine()),
        [load_experiment("domino", [f"shape.cap_multiple={multiple}"]) for multiple in (1.15, 2)],
    )

    def pods(together):
        return {
            Corrections(calibration.starting_record(console, arm, together).calibrated_values)
            .apply(arm)
            .workload.pods
            for arm in arms
        }

    assert (len(pods(())), len(pods(arms))) == (2, 1)


def test_a_burst_that_is_not_written_fails_the_calibration(start):
    machine = Machine()
    machine.start_backlog = lambda *_: None
    with pytest.raises(Aborted, match="shipped 0 of 40,000 lines"):
        start(machine)


def test_a_machine_that_writes_only_a_third_of_the_burst_gets_the_same_backlog(start, tmp_path):
    usual = start(Machine()).experiment.workload.backlog_s
    (tmp_path / CACHE_FILE).unlink()
    machine = Machine()
    machine.start_backlog = lambda lines, duration_s: Machine.start_backlog(
        machine, lines // 3, duration_s
    )
    assert start(machine).experiment.workload.backlog_s == usual


def test_an_experiment_that_may_not_be_adapted_needs_no_calibration(start):
    world = start(machine := Machine(speed=5, cores=ROOMY), "shape.adapt=false")
    assert (world.settings["corrections"], machine.calibrations) == ({}, 0)


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_a_copy_of_a_builtin_is_corrected_like_the_builtin(name, tmp_path):
    (copy := tmp_path / "mine.yaml").write_text(EXPERIMENTS[name].read_text())
    known = Corrections(
        {
            corrections.PODS_FIELD: 15,
            corrections.BACKLOG_FIELD: 300,
            corrections.CONSUL_MULTIPLE_FIELD: 2,
        }
    )
    assert known.apply(load_experiment(str(copy))) == known.apply(load_experiment(name))


@pytest.mark.parametrize(
    "text", ['{"pods=25": {"val', '{"machine pods=15": {"values": {}, "use_ratios": [1, 1]}}']
)
def test_a_damaged_cache_or_that_of_an_older_version_is_measured_again(start, tmp_path, text):
    (tmp_path / CACHE_FILE).write_text(text)
    assert start(Machine(speed=5)).settings["corrections"]


def test_the_details_of_the_sizing_need_verbose(start):
    start(machine := Machine())
    for words in ("microseconds of CPU", "for a flood of about"):
        assert (words in str(machine.lines), words in str(machine.details)) == (False, True)
