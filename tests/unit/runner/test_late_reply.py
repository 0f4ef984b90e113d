"""Tests how a command to a held run ends if its reply is late or missing."""

import pytest

from lab.core.errors import Unavailable
from lab.core.paths import LOCK
from lab.runner.control import REPLY_TIMEOUT_S, ControlServer, OperatorCommand, send_command
from lab.runner.lock import run_lock
from tests.support.fakes import FakeClock


@pytest.fixture
def server(tmp_path):
    with run_lock(tmp_path / LOCK.name, FakeClock()) as lock:
        lock.record_run_folder(tmp_path / "run")
        server = ControlServer(tmp_path)
        server.reset(is_held=True)
        server.accept_commands()
        yield server


def test_a_command_without_a_reply_times_out(server, tmp_path):
    with pytest.raises(Unavailable, match="the run did not answer"):
        send_command(OperatorCommand("end"), tmp_path, FakeClock())


def test_a_reply_that_arrives_as_the_time_runs_out_counts(server, tmp_path):
    class AnswersAtTheDeadline(FakeClock):
        def now_s(self):
            if self.now >= REPLY_TIMEOUT_S:
                server.answer(lambda command: "done")
            return self.now

    assert send_command(OperatorCommand("end"), tmp_path, AnswersAtTheDeadline(0.0)) == "done"
