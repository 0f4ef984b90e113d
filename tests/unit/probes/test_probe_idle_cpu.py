"""Tests the probes of the machine's idle CPU and speed."""

import os
from types import SimpleNamespace

import pytest
from probe_fakes import answers, sampled

from lab.agent import machine
from lab.agent.commands import Handlers
from lab.core.nodes import Nodes
from lab.probes.nodes import idle_cpu_probe
from lab.probes.polling import FIRST_READING
from lab.probes.speed import SpeedProbe
from tests.support.fakes import silent


def test_the_idle_share_is_measured_for_the_machine_and_the_pinned_cores_only():
    first, later = (
        {"cpu": [10, 40], "cpu0": [5, 20], "cpu1": [5, 20]},
        {"cpu": [11, 44], "cpu0": [6, 22], "cpu1": [5, 22]},
    )
    probe = idle_cpu_probe(answers(first, silent, later), {1})
    assert [list(sampled(probe).values()) for _ in range(2)] == [
        [FIRST_READING] * 2,
        ["timed out"] * 2,
    ]
    assert sampled(probe) == {"host_idle_ratio host": 0.25, "host_idle_ratio cpu1": 0}


def test_the_speed_is_the_cpu_time_of_fixed_work_and_recent_values_are_kept():
    probe = SpeedProbe(answers(0.0025, silent))
    assert sampled(probe) == {"host_work_ms host": 2.5}
    assert sampled(probe) == {"host_work_ms host": "timed out"}
    assert list(probe.recent_ms) == [2.5]
    assert 0 < machine.fixed_work_cpu_s(pause_s=0) < 0.5


def test_the_trials_take_turns_on_the_given_cores_and_the_thread_is_released(monkeypatch):
    allowed_cores = os.sched_getaffinity(0)
    cores = sorted(allowed_cores)[-2:]
    masks = []

    def thread_time():
        masks.append(os.sched_getaffinity(0))
        return 0.0

    monkeypatch.setattr(machine, "time", SimpleNamespace(thread_time=thread_time, sleep=bool))
    handlers = Handlers()
    nodes = Nodes(lambda name, within_s=0, **params: getattr(handlers, name)(**params), dict)
    probe = SpeedProbe(nodes.fixed_work_cpu_s)
    probe.cores = cores

    probe.sample()
    assert masks[::2] == [{cores[0]}, {cores[-1]}] * 5

    machine.fixed_work_cpu_s(cores)
    assert os.sched_getaffinity(0) == allowed_cores


def test_the_cores_of_this_machine_add_up_to_its_counters():
    counters = machine.idle_and_total_cpu_seconds()
    idle_s, total_s = counters.pop("cpu")
    assert {f"cpu{core}" for core in os.sched_getaffinity(0)} <= counters.keys()
    assert (
        0
        < idle_s
        < total_s
        == pytest.approx(sum(total for _, total in counters.values()), rel=0.01)
    )
