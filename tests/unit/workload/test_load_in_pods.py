"""Tests Locust's master and two workers as real processes on loopback instead of in pods."""

import csv
import socket
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from lab.adapters.child_process import ChildProcess
from lab.core.paths import project
from lab.workload.in_pods import LoadInPods
from lab.workload.settings import LoadSettings
from tests.support.fakes import assert_even

pytestmark = pytest.mark.slow


@pytest.fixture
def app():
    """Start a fake app, and yield its address and an event that is set at its 60th request."""
    enough, asked = threading.Event(), []

    class Page(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()
            asked.append(self.path)
            if len(asked) >= 60:
                enough.set()

        def log_message(self, *_): ...

    with ThreadingHTTPServer(("127.0.0.1", 0), Page) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_address[1]}", enough
        server.shutdown()


def test_the_workers_share_the_rate_and_their_requests_come_back(app, tmp_path, monkeypatch):
    host, enough = app
    monkeypatch.chdir(project())
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = str(free.getsockname()[1])

    def start(_, argv, errors):
        program = ChildProcess(
            [sys.executable if word == "python3" else word for word in argv],
            env={"LOAD_PORT": port},
            errors=errors,
        )
        threading.Thread(target=greet, args=(program,), daemon=True).start()
        return program

    def greet(program):
        while not enough.wait(1):
            program.send(b"{}\n")

    settings = LoadSettings(tmp_path / "requests.csv", 10, 0, time.time() - 100, host)  # noqa: TID251
    load = LoadInPods(settings, lambda: {"one": "127.0.0.1", "two": "127.0.0.1"}, start)
    try:
        load.start("steady", 120)
        assert enough.wait(60), load.problem()
    finally:
        load.stop()
    with settings.requests_file.open() as file:
        times = sorted(float(row["at_s"]) for row in csv.DictReader(file) if row["status"] == "200")
    assert 100 < times[0] < 160
    assert times[44] - times[0] > 3  # with each worker at the whole rate it would be 2 s
    assert_even(times, 0.1)


def test_load_program_exits_without_heartbeats():
    script = "import sys, kill_on_disconnect as wrapper; wrapper.SILENCE_S = 0.2; "
    script += "sys.argv[1:] = ['-c', 'import time; time.sleep(600)']; sys.exit(wrapper.main())"
    with subprocess.Popen(
        [sys.executable, "-c", script], cwd=project() / "loadtests", stdin=subprocess.PIPE
    ) as wrapper:
        assert wrapper.wait(60) == 0
