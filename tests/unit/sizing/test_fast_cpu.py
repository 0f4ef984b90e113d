"""Tests that the stand-in for a fast CPU still fits the lab's code, and shrinks the busy work that the calibration measures."""

import runpy
import sys

import pytest
from machine_model import Machine

from lab.workload import locust
from tests.cluster import fast_cpu


@pytest.fixture
def settings(monkeypatch, tmp_path):
    monkeypatch.setattr(fast_cpu.paths, "FAULT_LEDGER_FILE", tmp_path / "ledger")
    return locust.LoadSettings(
        tmp_path / "requests.csv", 4, 0, 0, blocking_queries=6, service_count=2
    )


def test_the_calibration_finds_a_third_of_the_cost_of_a_line(
    start, settings, monkeypatch, tmp_path
):
    usual = start(Machine()).experiment.workload.backlog_s
    (tmp_path / "sizing.json").unlink()
    machine = Machine()
    write = machine.start_backlog
    monkeypatch.setattr(
        locust.LocalLoadGenerator, "start_backlog", lambda _, *arguments: write(*arguments)
    )
    fast_cpu.pretend(monkeypatch.setattr)
    machine.start_backlog = locust.LocalLoadGenerator(settings).start_backlog
    assert start(machine).experiment.workload.backlog_s == pytest.approx(
        fast_cpu.SPEED * usual, rel=0.02
    )


def test_a_third_of_the_queries_watch_the_pods(settings, monkeypatch):
    watched, load = [], runpy.run_path

    async def keep_queries_open(_number, _server, services):
        watched.extend(services)

    def load_without_connections(path):
        (names := load(path))["main"].__globals__["keep_queries_open"] = keep_queries_open
        return names

    fast_cpu.pretend(monkeypatch.setattr)
    _, option, script, *arguments = locust.watchers_argv(settings)
    monkeypatch.setattr(runpy, "run_path", load_without_connections)
    monkeypatch.setattr(sys, "argv", [option, *arguments])
    exec(script, {})
    assert watched == ["workload-a", "consul", "consul", "workload-b", "consul", "consul"]
