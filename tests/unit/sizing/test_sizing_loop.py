"""Tests how a run on kind sizes, limits and checks its nodes, against a model of their cgroups."""

import math
from pathlib import Path

import numpy as np
import pytest
from machine_model import APP, CORE, ROOMY, Machine

from lab.core.errors import Aborted, Refused
from lab.experiments.load import load_experiment
from lab.history.sizing import Inheritance, SizingRecord
from lab.sizing import measure
from lab.sizing.caps import SizingMissed
from lab.sizing.loop import ADJUST_TIMEOUT_S
from lab.sizing.node_sizing import SIZING_S_MAX
from lab.studies.shared_caps import inherit_sizing
from tests.support.fake_engine import FakeDocker, clusters
from tests.support.fakes import FakeClock, FakeProgress

TIGHT = "log-burst"
"""This experiment has the load of `cascade` with a multiple of 1.6, so the machine has cores left for a rising use."""
RELEASED_RUN = Path(__file__).parents[2] / "data" / "recorded" / "shared-service"


@pytest.fixture
def start(start, monkeypatch):
    """Leave the experiment as it is written, so that only the loop is tested."""
    monkeypatch.setattr("lab.sizing.node_sizing.needs_calibration", lambda _: False)
    return lambda machine, *settings, given=None, **more: start(
        machine, *settings, given=given or SizingRecord(), **more
    )


def released_record():
    return inherit_sizing([RELEASED_RUN], load_experiment("cascade"), Inheritance.CAPS)


def test_a_steady_machine_gets_exact_caps_at_once(start):
    world = start(machine := Machine(cores=ROOMY))
    assert (world.experiment, machine.lines, len(world.events)) == (
        load_experiment("cascade"),
        [],
        1,
    )
    check = world.settings["machine_check"]
    assert check["nodes"][APP] == {"cap_cores": 0.288, "period_s": 0.5, "cpus": [0]}
    assert (
        world.settings["sizing"]["achieved_multiple"],
        world.settings["caps"]["core_cap_cores"],
    ) == (2.4, 0.8)
    assert machine.elapsed_s == 50


@pytest.mark.slow
@pytest.mark.parametrize("excess", [0.5, -0.3])
@pytest.mark.parametrize("decay_s", [20, 40, 60])
@pytest.mark.parametrize("seed", range(3))
def test_the_fault_meets_the_multiple_despite_a_slow_warm_up_and_noise(
    start, excess, decay_s, seed
):
    noise = 1 + 0.05 * np.random.default_rng(seed).standard_normal(100)
    machine = Machine(
        load=lambda at_s: (1 + excess * math.exp(-at_s / decay_s)) * noise[int(at_s // 10)]
    )
    world = start(machine, "shape.cap_multiple=1.5")
    assert world.settings["sizing"]["achieved_multiple"] == pytest.approx(1.5, rel=0.05)
    assert machine.elapsed_s - world.events[-1][0] >= 10, (
        "the use was measured again under the final caps"
    )
    first = max(
        place for place, (at_s, _) in enumerate(world.events) if at_s <= machine.elapsed_s - 30
    )
    in_steady_s = [fields["app_cap_cores"] for _, fields in world.events[first:]]
    assert in_steady_s == pytest.approx([machine.limits[APP][0]] * len(in_steady_s), rel=0.15)
    machine.load = lambda at_s: 1 + excess * math.exp(-at_s / decay_s)
    assert machine.limits[APP][0] / sum(machine.demand()) == pytest.approx(1.5, rel=0.1)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(10))
def test_noise_on_a_steady_use_does_not_prolong_the_sizing(start, seed):
    noise = 1 + 0.085 * np.random.default_rng(seed).standard_normal(
        100
    )  # The node's use scatters by 6 %, as on the cluster.
    machine = Machine(speed=1.2, load=lambda at_s: noise[int(at_s // 10)], cores=ROOMY)
    world = start(machine)
    assert machine.elapsed_s - world.events[0][0] <= 60
    assert machine.limits[APP][0] == pytest.approx(2.4 * 0.1, rel=0.1)


def test_a_large_adjustment_starts_the_steady_seconds_again(start):
    world = start(machine := Machine(load=lambda at_s: 1.4 if at_s >= 20 else 1), name=TIGHT)
    assert [fields["app_cap_cores"] for _, fields in world.events] == pytest.approx(
        [0.192, 0.246], abs=0.001
    )
    assert machine.elapsed_s - world.events[-1][0] == world.experiment.steady_s


def test_a_use_that_never_settles_stops_the_run_and_shows_the_windows(start):
    machine = Machine(load=lambda at_s: 0.3 if at_s // 30 % 2 else 1.3)
    with pytest.raises(SizingMissed, match=r"an app node used 0\.\d+, 0\.\d+"):
        start(machine, name=TIGHT)
    assert machine.elapsed_s < SIZING_S_MAX


def test_a_use_that_keeps_swinging_a_little_gets_the_caps_of_its_mean(start):
    machine = Machine(
        load=lambda at_s: 0.75 if at_s // 20 % 3 == 1 else 1 + 0.25 * (at_s // 20 % 3 == 2),
        cores=ROOMY,
    )
    start(machine)
    assert ADJUST_TIMEOUT_S < machine.elapsed_s < SIZING_S_MAX
    assert machine.limits[APP][0] == pytest.approx(2.4 * 0.12, rel=0.03)


def swinging_then(level):
    """Return a load that swings until the loop gives up, and that then stays at this level."""
    return lambda at_s: (
        level if at_s >= 220 else 0.75 if at_s // 20 % 3 == 1 else 1 + 0.25 * (at_s // 20 % 3 == 2)
    )


def test_a_use_that_falls_after_the_caps_followed_its_mean_stops_the_run(start):
    machine = Machine(load=swinging_then(0.5), cores=ROOMY)
    with pytest.raises(SizingMissed, match=r"cap is 3\.\d+ times their use instead of 2.4 times"):
        start(machine)
    assert machine.elapsed_s < SIZING_S_MAX


@pytest.mark.parametrize(("level", "is_warned"), [(1, False), (0.86, True)])
def test_a_multiple_that_is_a_little_off_after_the_caps_followed_the_mean_is_said(
    start, level, is_warned
):
    start(machine := Machine(load=swinging_then(level), cores=ROOMY))
    assert (
        any("times their use instead of 2.4 times" in line for line in machine.lines) == is_warned
    )


@pytest.mark.parametrize(
    ("work_ms", "said"), [(3.2, ""), (2, "1.5 times as fast"), (4.5, "1.5 times as slow")]
)
def test_a_run_with_the_caps_of_another_says_before_its_fault_that_the_speed_differs(
    start, monkeypatch, work_ms, said
):
    monkeypatch.setattr("lab.probes.speed.deque", lambda maxlen: [work_ms] * maxlen)
    start(
        machine := Machine(), given=released_record().model_copy(update={"caps_host_work_ms": 3.0})
    )
    warnings = [line for line in machine.lines if "in the run that set the caps" in line]
    assert [said in line for line in warnings] == ([True] if said else [])


def test_a_backlog_that_does_not_fit_the_nodes_disk_is_refused_before_the_pods_start(start):
    machine = Machine()
    machine.free_kib = 150_000
    with pytest.raises(Refused, match="the logs of 10 minutes"):
        start(machine)
    assert machine.elapsed_s == 0


def test_the_caps_are_lifted_for_the_backlog_and_come_back_exactly(start):
    world = start(machine := Machine())
    before = dict(machine.limits)
    world.sizing.guard.lift()
    assert (machine.limits[APP][0], machine.limits[CORE]) == (0, before[CORE])
    world.sizing.guard.restore()
    assert machine.limits == before


def test_the_planned_caps_are_those_of_the_nodes_except_while_they_are_lifted(start):
    machine = Machine()
    sizing = start(machine).sizing
    sizing.guard.lift()
    assert sizing.guard.planned_caps() == {}
    sizing.guard.restore()
    planned = sizing.guard.planned_caps()
    assert {APP, CORE} <= planned.keys()
    assert planned == pytest.approx({node: machine.limits[node][0] for node in planned}, rel=0.01)


def test_a_core_node_with_large_bursts_is_not_throttled(start):
    sizing = start(Machine(core_bursts=3, cores=ROOMY)).settings["sizing"]
    assert (sizing["core_cap_cores"], sizing["core_throttled_share"]) == (0.8, 0)


@pytest.mark.parametrize("speed", [1, 4])
def test_the_cap_of_consuls_servers_follows_the_machines_speed_and_is_stored(start, speed):
    world = start(machine := Machine(speed=speed, cores=ROOMY))
    cap_cores = pytest.approx(load_experiment("cascade").shape.consul_cap_multiple * 0.02 / speed)
    assert [machine.limits[f"pod{number}"][0] for number in range(3)] == [cap_cores] * 3
    assert (
        world.settings["caps"]["consul_cap_cores"]
        == world.settings["machine_check"]["nodes"]["consul-2"]["cap_cores"]
        == cap_cores
    )


def test_consuls_cap_stays_above_the_use_of_its_idle_leader(start):
    (machine := Machine()).leader_multiple = 2
    sizing = start(machine, "shape.consul_cap_multiple=1.67").settings["sizing"]
    assert (sizing["consul_leader_use_cores"], sizing["consul_cap_cores"]) == (0.04, 0.048)


def test_an_experiment_without_a_cap_for_consuls_servers_gets_none(start):
    start(machine := Machine(), "shape.consul_cap_multiple=0")
    assert "pod0" not in machine.limits


def test_given_caps_stay_and_their_multiple_is_measured(start):
    given = released_record()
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
        (
            lambda machine: machine.limits.update({APP: (0.192, 0.1)}),
            "a cap period of 0.1 s instead of 0.5 s",
        ),
        (lambda machine: machine.cap(CORE, 0), "has no CPU cap"),
        (lambda machine: machine.limits.pop("pod1"), "consul-1 has no CPU cap"),
    ],
)
def test_a_limit_that_is_lost_in_the_steady_phase_stops_the_run(start, change, said):
    world = start(machine := Machine(), name=TIGHT)
    world.sizing.guard.verify()
    change(machine)
    with pytest.raises(Aborted, match=said):
        world.sizing.guard.verify()


def test_the_eviction_flags_are_stored_with_the_run(start):
    assert (
        start(Machine(cores=ROOMY), name="domino").settings["controller_manager"][
            "node-eviction-rate"
        ]
        == 5
    )


def test_await_idle_waits_until_the_use_no_longer_falls(monkeypatch):
    uses = iter([1.0, 0.5, 0.3, 0.29, 0.29])
    monkeypatch.setattr(measure, "measure_window", lambda *_: measure.CpuUse(next(uses)))
    measure.await_use_stops_falling(clusters(FakeDocker(), clock=FakeClock())[0], FakeProgress())
    assert list(uses) == [0.29]
