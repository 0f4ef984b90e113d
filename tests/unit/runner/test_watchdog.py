"""Real processes: a runner that is killed, a broker that is frozen (a `sleep`), and the watchdog that thaws it."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

from lab.adapters.clock import SystemClock
from lab.core.errors import Aborted
from lab.core.ledger import Entry, Ledger
from lab.history.history import History
from lab.runner.watchdog_client import Watchdog, WatchdogSpec
from tests.fakes import eventually, has_ended

HERE = Path(__file__).parent


@pytest.fixture(autouse=True)
def broker(monkeypatch):
    monkeypatch.setattr("lab.runner.watchdog_client.END_WITHIN_S", 60)
    with subprocess.Popen(["sleep", "1000"]) as process:
        monkeypatch.setenv("CHILD", str(process.pid))
        monkeypatch.setenv("PYTHONPATH", f"{HERE}:{HERE.parents[2]}")
        yield psutil.Process(process.pid)
        process.kill()


@contextmanager
def runner_in(phase, state):
    with subprocess.Popen([sys.executable, HERE / "victim.py", state, state / "run", phase], stdout=subprocess.PIPE, text=True) as runner:
        try:
            assert runner.stdout.readline() == f"{phase}\n"
            yield runner
        finally:
            runner.kill()


def watchdog_of(pid):
    (process,) = eventually(lambda: [child for child in psutil.Process(pid).children() if "lab.runner.watchdog" in words_of(child)])
    return process


def words_of(process):
    return [] if has_ended(process) else process.cmdline()


def guard_of(state, cluster="process_cluster:open_cluster"):
    return Watchdog(WatchdogSpec(cluster, state / "ledger.jsonl", state), SystemClock())


def is_healed(broker, state):
    return broker.status() != psutil.STATUS_STOPPED and not Ledger(state / "ledger.jsonl").open_entries()


def notes(state):
    file = state / "watchdog.jsonl"
    return [json.loads(line)["what"] for line in file.read_text().splitlines()] if file.exists() else []


@pytest.mark.parametrize("phase", ["prepare", "steady", "outage", "flood", "recovery"])
def test_after_kill_9_in_any_phase_the_watchdog_heals_and_ends(broker, tmp_path, phase):
    with runner_in(phase, tmp_path) as runner:
        watchdog = watchdog_of(runner.pid)
        assert os.getsid(watchdog.pid) == watchdog.pid, "a signal to the runner's group must not reach it"
        assert (broker.status() == psutil.STATUS_STOPPED) == (phase == "outage")
    eventually(lambda: has_ended(watchdog))
    assert is_healed(broker, tmp_path)
    assert notes(tmp_path) == ["the runner died", *["healed"] * (phase == "outage"), "done"]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_after_a_signal_the_runner_heals_and_exits_4(broker, tmp_path, number):
    with runner_in("outage", tmp_path) as runner:
        runner.send_signal(number)
        assert runner.wait(60) == 4
    assert (is_healed(broker, tmp_path), notes(tmp_path)) == (True, [])
    assert History.read(tmp_path / "run" / "history.jsonl").events[-1]["status"] == "interrupted"


@pytest.mark.parametrize("overdue", [True, False])
def test_a_fault_is_healed_when_it_is_overdue_or_the_run_ends_even_if_the_engine_is_away_at_first(broker, tmp_path, overdue):
    guard = guard_of(tmp_path, "process_cluster:open_flaky_cluster")
    guard.ensure()
    broker.suspend()
    Ledger(tmp_path / "ledger.jsonl").open(Entry("x/0", "pause-broker", {}, SystemClock().now_s() + (0.3 if overdue else 1000)))
    guard.ledger_changed()
    eventually(lambda: is_healed(broker, tmp_path) == overdue)
    guard.end()
    assert is_healed(broker, tmp_path)
    assert notes(tmp_path) == [*["overdue"] * overdue, "not healed yet", "not healed yet", "healed"]


def test_a_killed_watchdog_is_started_again_and_ends_with_the_run_without_a_word(tmp_path):
    guard = guard_of(tmp_path)
    first = guard.start()
    watchdog_of(os.getpid()).kill()
    eventually(lambda: first.code)
    guard.ensure()
    second = watchdog_of(os.getpid())
    guard.end()
    assert (has_ended(second), notes(tmp_path)) == (True, [])


@pytest.mark.parametrize(("state", "files"), [(".", ["watchdog.jsonl"]), ("removed", [])])
def test_one_that_cannot_start_aborts_the_run_and_says_why_unless_the_lab_is_gone(tmp_path, state, files):
    guard = guard_of(tmp_path / state, "nowhere:open")
    with pytest.raises(Aborted, match="not ready"):
        guard.ensure()
    guard.end()
    assert [file.name for file in tmp_path.iterdir()] == files
