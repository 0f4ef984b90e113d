"""Tests that real Locust keeps sending while a server on loopback hangs, and that it records every request that it sent.

The tests count connections and rows instead of seconds, so a slow host only makes them take longer.
"""

import contextlib
import csv
import socket
import struct
import sys
import threading
import time

import pytest

from lab.adapters.child_process import ChildProcess
from lab.core.paths import project
from lab.workload import locust
from lab.workload.in_pods import LoadInPods
from lab.workload.locust import LocalLoadGenerator
from lab.workload.settings import LoadSettings
from tests.support.fakes import eventually

pytestmark = pytest.mark.slow

RATE_PER_S = 20
USERS = 2 * RATE_PER_S


class App:
    """Accepts every request. While it hangs, it keeps the connections open without an answer."""

    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=512)
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.hangs = False
        self.held = []
        self.answered = 0
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self.listener.accept()
                if self.hangs:
                    self.held.append(connection)
                else:
                    self.answer(connection)

    def answer(self, connection):
        with connection, contextlib.suppress(OSError):
            connection.recv(4096)
            self.answered += 1
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        for connection in (self.listener, *self.held):
            connection.close()


class ClosingApp(App):
    """Closes every second connection without an answer, as Docker's proxy does for a dead pod."""

    dropped = 0

    def answer(self, connection):
        if self.dropped > self.answered:
            super().answer(connection)
            return
        self.dropped += 1
        with connection:
            self.drop(connection)

    def drop(self, connection):
        connection.recv(4096)


class ResettingApp(ClosingApp):
    """Resets every second connection."""

    def drop(self, connection):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


@pytest.fixture
def new_app(request):
    def new_app(kind=App):
        app = kind()
        request.addfinalizer(app.close)
        return app

    return new_app


def rows(folder):
    path = folder / "requests.csv"
    return list(csv.DictReader(path.read_text().splitlines())) if path.exists() else []


def on_the_host(folder, apps):
    further_hosts = tuple(app.url for app in apps[1:])
    return LocalLoadGenerator(
        LoadSettings(
            folder / "requests.csv", RATE_PER_S, 0, 0, apps[0].url, further_app_urls=further_hosts
        )
    )


def in_pods(folder, apps):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = str(free.getsockname()[1])

    def start(_, argv, errors):
        program = ChildProcess(
            [sys.executable if word == "python3" else word for word in argv],
            env={"LOAD_PORT": port},
            errors=errors,
        )
        threading.Thread(target=send_heartbeats, args=(program,), daemon=True).start()
        return program

    def send_heartbeats(program):
        while program.code is None:
            program.send(b"{}\n")
            threading.Event().wait(1)

    settings = LoadSettings(folder / "requests.csv", RATE_PER_S, 0, time.time(), apps[0].url)  # noqa: TID251
    return LoadInPods(settings, lambda: {"one": "127.0.0.1", "two": "127.0.0.1"}, start)


def most_open_at_once(requests):
    periods = [
        (float(row["at_s"]), float(row["at_s"]) + float(row["latency_ms"]) / 1000)
        for row in requests
    ]
    return max(sum(begin_s <= at_s < end_s for begin_s, end_s in periods) for at_s, _ in periods)


@pytest.mark.parametrize(
    ("generator", "clusters"), [(on_the_host, 1), (on_the_host, 2), (in_pods, 1)]
)
def test_a_hang_counts_in_full_although_the_profile_changes(
    generator, clusters, new_app, tmp_path, monkeypatch, request
):
    monkeypatch.chdir(project())
    apps = [new_app() for _ in range(clusters)]
    hanging = apps[-1]
    load = generator(tmp_path, apps)
    request.addfinalizer(load.stop)
    load.start("steady", 300)
    eventually(lambda: hanging.answered)
    hanging.hangs = True
    eventually(lambda: len(hanging.held) >= 3 * USERS / clusters)
    hanging.hangs = False
    load.start("flood", 300)
    eventually(lambda: any(row["profile"] == "flood" for row in rows(tmp_path)))
    load.stop()

    failed = [row for row in rows(tmp_path) if row["error"]]
    assert len(failed) == len(hanging.held)
    assert len(rows(tmp_path)) - len(failed) == sum(app.answered for app in apps)
    assert min(float(row["latency_ms"]) for row in failed) > 9000
    assert most_open_at_once(failed) > USERS / clusters, "no user waits for its answer"
    assert "Traceback" not in (tmp_path / "locust.log").read_text()


def test_the_requests_that_are_open_at_the_stop_get_their_true_result(new_app, tmp_path, request):
    app = new_app()
    app.hangs = True
    load = on_the_host(tmp_path, [app])
    request.addfinalizer(load.stop)
    load.start("steady", 300)
    eventually(lambda: len(app.held) >= 3)
    threading.Timer(0.5, app.answer, [app.held[0]]).start()
    load.stop()
    assert sorted(row["status"] for row in rows(tmp_path)) == [""] * (len(app.held) - 1) + ["200"]


@pytest.mark.parametrize("kind", [ClosingApp, ResettingApp])
@pytest.mark.parametrize("generator", [on_the_host, in_pods])
def test_a_dropped_connection_is_a_failed_request(
    generator, kind, new_app, tmp_path, monkeypatch, request
):
    monkeypatch.chdir(project())
    app = new_app(kind)
    load = generator(tmp_path, [app])
    request.addfinalizer(load.stop)
    load.start("steady", 300)
    eventually(lambda: app.dropped >= 10)
    load.stop()

    failed = [row for row in rows(tmp_path) if row["error"]]
    assert len(failed) == app.dropped
    assert len(rows(tmp_path)) == app.dropped + app.answered


@pytest.mark.parametrize(("option", "is_short"), [("-Sn", False), ("-n", True)])
def test_a_low_limit_on_open_files_fails_no_request(
    option, is_short, new_app, tmp_path, monkeypatch, request
):
    command = locust.locust_argv
    monkeypatch.setattr(
        locust,
        "locust_argv",
        lambda *words: ["sh", "-c", f'ulimit {option} 80 && exec "$@"', "sh", *command(*words)],
    )
    app = new_app()
    app.hangs = True
    load = on_the_host(tmp_path, [app])
    request.addfinalizer(load.stop)
    load.start("steady", 300)
    eventually(lambda: rows(tmp_path))
    load.stop()
    assert len(rows(tmp_path)) == len(app.held)
    assert ("raise `ulimit -Hn`" in (tmp_path / "locust.log").read_text()) == is_short
