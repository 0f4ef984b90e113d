"""Runs sessions of the node agent as real processes, and tests that each fault's undo commands are stored and executed."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from base64 import b64decode

import pytest

from lab.adapters.clock import SystemClock
from lab.agent.commands import COUNTER_FILE_BYTES_MAX
from lab.agent.failure import CommandFailed, NodeGone
from lab.agent.undo import Undo
from lab.core.paths import project

LATER_S = 3600.0


class Session:
    """Runs the agent as its container does, without installed packages and with only the folder `agent` to import."""

    def __init__(self, folder, owner):
        env = {
            "PYTHONPATH": str(project() / "lab"),
            "LAB_AGENT_FOLDER": str(folder),
            "PATH": os.environ["PATH"],
        }
        argv = [sys.executable, "-S", "-m", "agent", owner]
        self.process = subprocess.Popen(
            argv, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def call(self, command, **params):
        self.process.stdin.write(json.dumps({"id": 7, "order": command, **params}) + "\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def register_undo(self, loop, after_s=LATER_S, name="a fault"):
        """Register a fault that is undone by ending a loop."""
        return self.call(
            "register_undo",
            name=name,
            commands=[{"order": "end_loop", "name": loop.name}],
            after_s=after_s,
        )


@pytest.fixture
def start(tmp_path):
    sessions = []

    def one(owner="the lab"):
        sessions.append(Session(tmp_path / "undo", owner))
        return sessions[-1]

    yield one
    for session in sessions:
        session.process.communicate(timeout=20)


@pytest.fixture
def loop():
    """Yield a background script as a fault would have started it."""
    name = f"lab-test-{os.getpid()}"
    with subprocess.Popen(["sh", "-c", "sleep 60", name], start_new_session=True) as process:
        process.name = name
        yield process
        process.kill()


def test_the_undo_is_on_disk_when_registering_returns_and_deleted_when_cleared(
    start, loop, tmp_path
):
    session = start()
    assert session.register_undo(loop) == {"id": 7, "answer": None}
    (file,) = (tmp_path / "undo").iterdir()
    assert json.loads(file.read_text())["orders"] == [{"order": "end_loop", "name": loop.name}]
    session.call("clear_undo", name="a fault")
    assert list((tmp_path / "undo").iterdir()) == []


def test_an_undo_file_of_the_released_agent_is_executed(start, loop, tmp_path):
    steps = [
        {"order": "send_signal", "nodes": ["4f" * 32], "program": "java", "number": 18},
        {"order": "end_loop", "name": loop.name},
    ]
    (tmp_path / "undo").mkdir()
    (tmp_path / "undo/run%2F0.json").write_text(
        json.dumps({"name": "run/0", "orders": steps, "by_s": 1e12, "owner": "dead"})
    )
    assert start().call("undo_all")["answer"] == []
    assert loop.wait(1) == -signal.SIGKILL
    assert list((tmp_path / "undo").iterdir()) == []


def test_registering_fails_if_nothing_can_be_written(start, loop, tmp_path):
    (tmp_path / "undo").touch()
    assert "FileExistsError" in start().register_undo(loop)["failed"][1]


def test_a_session_undoes_its_faults_when_its_input_ends(start, loop, tmp_path):
    session = start()
    session.register_undo(loop)
    session.process.communicate(timeout=20)
    assert loop.wait(1) == -signal.SIGKILL
    assert list((tmp_path / "undo").iterdir()) == []


def test_the_next_session_undoes_the_faults_of_a_killed_session_but_not_of_a_running_one(
    start, loop, tmp_path
):
    session, other = start(), start()
    session.register_undo(loop)
    assert other.call("undo_all")["answer"] == []
    assert (loop.poll(), len(list((tmp_path / "undo").iterdir()))) == (None, 1)
    session.process.kill()
    session.process.wait()
    assert len(list((tmp_path / "undo").iterdir())) == 1
    assert other.call("undo_all")["answer"] == []
    assert loop.wait(1) == -signal.SIGKILL
    assert list((tmp_path / "undo").iterdir()) == []


def test_a_fault_is_undone_when_its_time_is_up(start, loop):
    session = start()
    session.register_undo(loop, after_s=0.1)
    assert loop.wait(10) == -signal.SIGKILL
    assert session.process.poll() is None


def test_an_unknown_command_and_wrong_parameters_get_an_error_reply(start):
    session = start()
    assert "does not know '_node'" in session.call("_node", container="x")["failed"][1]
    assert "TypeError" in session.call("cpu")["failed"][1]


def test_a_fault_outlives_its_session_until_its_owner_or_undo_all_comes(start, loop):
    """`lab status` opens a session too, and its end must not end the fault of a run whose session has died."""
    session = start()
    session.register_undo(loop)
    session.process.kill()
    session.process.wait()
    start("somebody who looks").process.communicate(timeout=20)
    assert loop.poll() is None
    start().process.communicate(timeout=20)
    assert loop.wait(1) == -signal.SIGKILL


def test_a_fault_that_cannot_be_undone_delays_no_other(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.agent.undo.RETRY_INTERVAL_S", 0.01)
    silent, undone = threading.Event(), []

    def dispatch(command):
        if command["order"] == "slow" and not silent.wait(20):
            raise CommandFailed("undo", "the node does not answer")
        undone.append(command["order"])

    undo = Undo(dispatch, folder=tmp_path)
    undo.register("slow", [{"order": "slow"}], 0)
    undo.start_overdue()
    undo.register("quick", [{"order": "quick"}], 0)
    undo.register("healed", [{"order": "never"}], LATER_S)
    undo.clear("healed")
    undo.start_overdue()
    until_s = time.monotonic() + 10
    while not undone and time.monotonic() < until_s:
        SystemClock().sleep(0.01)
    assert undone == ["quick"]
    silent.set()
    assert undo.run_all() == []
    assert undone == ["quick", "slow"]


@pytest.mark.slow
def test_saved_texts_and_counters_outlive_a_session(start, tmp_path):
    start().call("save_text", name="machine", text="as it was")
    counters = tmp_path / "undo" / "tally"
    assert start().call("counters")["answer"] == {}
    start().call("delete_counters")
    assert counters.stat().st_mode & 0o7777 == 0o1777, "pods of any user write there"
    (counters / "app-1").write_bytes(b"x" * 20_000 + b"end")
    session = start()
    assert session.call("load_text", name="machine")["answer"] == "as it was"
    assert session.call("load_text", name="another")["answer"] == ""
    assert (
        b64decode(session.call("counters")["answer"]["app-1"])
        == b"x" * (COUNTER_FILE_BYTES_MAX - 3) + b"end"
    )
    session.call("delete_counters")
    assert list(counters.iterdir()) == []


@pytest.mark.slow
def test_one_owner_has_the_lab_until_its_last_session_ends(start):
    first, again, other = start("one"), start("one"), start("two")
    assert first.call("claim", who="process 1")["answer"] is None
    assert again.call("claim", who="process 1")["answer"] is None
    assert other.call("claim", who="process 2")["answer"] == "process 1"
    first.process.communicate(timeout=20)
    assert other.call("claim", who="process 2")["answer"] == "process 1"
    again.process.kill()
    again.process.wait()
    assert other.call("claim", who="process 2")["answer"] is None
    assert start("one").call("claim", who="process 1")["answer"] == "process 2"


def test_end_loop_refuses_a_name_without_the_lab_prefix(start):
    with subprocess.Popen(
        ["sh", "-c", "sleep 60; true", "sh"], start_new_session=True
    ) as somebody_s:
        assert "names of loops begin with lab-" in start().call("end_loop", name="sh")["failed"][1]
        assert somebody_s.poll() is None
        os.killpg(somebody_s.pid, signal.SIGKILL)


def test_a_removed_node_has_nothing_to_undo(tmp_path):
    def gone(_):
        raise NodeGone("find the node", "it is not running")

    undo = Undo(gone, folder=tmp_path)
    undo.register("a fault", [{"order": "run", "node": "removed"}], LATER_S)
    assert undo.run_all() == []
    assert list(tmp_path.iterdir()) == []


def test_a_program_that_fails_has_not_undone_anything_yet(tmp_path, monkeypatch):
    """A starved API server refuses kubectl for a while."""
    monkeypatch.setattr("lab.agent.undo.RETRY_INTERVAL_S", 0.0)
    codes = [1, 1, 0]
    undo = Undo(lambda _: (codes.pop(0), "the server is busy"), folder=tmp_path)
    undo.register("a fault", [{"order": "run", "argv": ["kubectl", "scale"]}], LATER_S)
    assert undo.run_all() == []
    assert codes == []
