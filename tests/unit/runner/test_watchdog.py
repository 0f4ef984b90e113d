"""Tests the watchdog with real processes: it resumes a frozen broker (a `sleep` process) after the runner is killed."""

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
from lab.core.ledger import Ledger, LedgerEntry
from lab.history.history import History
from lab.runner.watchdog_client import Watchdog, WatchdogSpec
from tests.support.fakes import eventually, has_ended

pytestmark = pytest.mark.slow

HERE = Path(__file__).parent


@pytest.fixture(autouse=True)
def broker(monkeypatch):
    monkeypatch.setattr("lab.runner.watchdog_client.EXIT_TIMEOUT_S", 60)
    with subprocess.Popen(["sleep", "1000"]) as process:
        monkeypatch.setenv("CHILD", str(process.pid))
        monkeypatch.setenv("PYTHONPATH", f"{HERE}:{HERE.parents[2]}")
        yield psutil.Process(process.pid)
        process.kill()


@contextmanager
def runner_in(phase, state):
    with subprocess.Popen(
        [sys.executable, HERE / "victim.py", state, state / "run", phase],
        stdout=subprocess.PIPE,
        text=True,
    ) as runner:
        try:
            assert runner.stdout.readline() == f"{phase}\n"
            yield runner
        finally:
            runner.kill()


def watchdog_of(pid):
    (process,) = eventually(
        lambda: [
            child
            for child in psutil.Process(pid).children()
            if "lab.runner.watchdog" in command_line(child)
        ]
    )
    return process


def command_line(process):
    return [] if has_ended(process) else process.cmdline()


def new_client(state, cluster="process_cluster:open_cluster"):
    return Watchdog(WatchdogSpec(cluster, state / "ledger.jsonl", state), SystemClock())


def is_healed(broker, state):
    return (
        broker.status() != psutil.STATUS_STOPPED
        and not Ledger(state / "ledger.jsonl").open_entries()
    )


def logged_events(state):
    file = state / "watchdog.jsonl"
    return (
        [json.loads(line)["what"] for line in file.read_text().splitlines()]
        if file.exists()
        else []
    )


@pytest.mark.parametrize("phase", ["prepare", "steady", "outage", "flood", "recovery"])
def test_after_kill_9_in_any_phase_the_watchdog_heals_and_ends(broker, tmp_path, phase):
    with runner_in(phase, tmp_path) as runner:
        watchdog = watchdog_of(runner.pid)
        assert os.getsid(watchdog.pid) == watchdog.pid, (
            "a signal to the runner's group must not reach it"
        )
        assert (broker.status() == psutil.STATUS_STOPPED) == (phase == "outage")
    eventually(lambda: has_ended(watchdog))
    assert is_healed(broker, tmp_path)
    assert logged_events(tmp_path) == ["the runner died", *["healed"] * (phase == "outage"), "done"]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_after_a_signal_the_runner_heals_and_exits_4(broker, tmp_path, number):
    with runner_in("outage", tmp_path) as runner:
        runner.send_signal(number)
        assert runner.wait(60) == 4
    assert (is_healed(broker, tmp_path), logged_events(tmp_path)) == (True, [])
    assert History.read(tmp_path / "run" / "history.jsonl").events[-1]["status"] == "interrupted"


@pytest.mark.parametrize("overdue", [True, False])
def test_an_overdue_or_leftover_fault_is_healed_despite_connection_errors(
    broker, tmp_path, overdue
):
    client = new_client(tmp_path, "process_cluster:open_flaky_cluster")
    client.ensure_ready()
    broker.suspend()
    Ledger(tmp_path / "ledger.jsonl").open(
        LedgerEntry("x/0", "pause-broker", {}, SystemClock().now_s() + (0.3 if overdue else 1000))
    )
    client.ledger_changed()
    eventually(lambda: is_healed(broker, tmp_path) == overdue)
    client.end()
    assert is_healed(broker, tmp_path)
    assert logged_events(tmp_path) == [
        *["overdue"] * overdue,
        "not healed yet",
        "not healed yet",
        "healed",
    ]


def test_a_killed_watchdog_is_restarted_and_exits_silently_with_the_run(tmp_path):
    client = new_client(tmp_path)
    first = client.start()
    watchdog_of(os.getpid()).kill()
    eventually(lambda: first.code)
    client.ensure_ready()
    second = watchdog_of(os.getpid())
    client.end()
    assert (has_ended(second), logged_events(tmp_path)) == (True, [])


@pytest.mark.parametrize(("state", "files"), [(".", ["watchdog.jsonl"]), ("removed", [])])
def test_a_watchdog_that_cannot_start_aborts_the_run_and_logs_if_its_folder_exists(
    tmp_path, state, files
):
    client = new_client(tmp_path / state, "nowhere:open")
    with pytest.raises(Aborted, match="not ready"):
        client.ensure_ready()
    client.end()
    assert [file.name for file in tmp_path.iterdir()] == files
