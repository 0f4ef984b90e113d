"""Tests Locust and the Consul watchers as real processes against a local server."""

import csv
import itertools
import json
import signal
import socket
import sys
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, HTTPServer, ThreadingHTTPServer
from urllib.parse import parse_qs, parse_qsl, urlsplit

import psutil
import pytest

from lab.adapters.child_process import ChildProcess
from lab.adapters.clock import SystemClock
from lab.core.errors import Unavailable
from lab.core.paths import project
from lab.workload import locust
from lab.workload.locust import LocalLoadGenerator
from lab.workload.settings import LoadSettings
from tests.support.fakes import assert_even, eventually, has_ended

pytestmark = pytest.mark.slow


class Handler(BaseHTTPRequestHandler):
    """Answers page requests and blocking queries. `server.later` maps each index to the next one; other queries get no answer."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        index = parse_qs(urlsplit(self.path).query).get("index", [None])[0]
        if index is None:
            self.server.pages.add((self.path, self.headers["Connection"]))
        else:
            self.server.queries.append(index)
            self.server.services[index, urlsplit(self.path).path.rpartition("/")[2]] += 1
        if index is None or index in self.server.later:
            self.send_response(
                {"error": 500, "rejected": 429}.get(self.server.later.get(index), 200)
            )
            self.server.clients.add(index and self.client_address)
            self.send_header("X-Consul-Index", self.server.later.get(index))
            is_chunked = index == "7"  # Consul sends long answers in chunks.
            self.send_header(
                *(("Transfer-Encoding", "chunked") if is_chunked else ("Content-Length", "2"))
            )
            self.end_headers()
            self.wfile.write(b"1\r\n[\r\n1\r\n]\r\n0\r\n\r\n" if is_chunked else b"[]")
        else:
            self.rfile.read()
            self.server.may_close.wait(30)

    def log_message(self, *_): ...


@pytest.fixture(autouse=True)
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.pages, server.queries, server.later = set(), [], {}
        server.services, server.clients, server.may_close = Counter(), set(), threading.Event()
        server.may_close.set()
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def start(tmp_path, server, request):
    def start(profile="steady", port=server.server_port, watches=0, workloads=0):
        consul = f"127.0.0.1:{server.server_port}"
        load = LocalLoadGenerator(
            LoadSettings(
                tmp_path / "locust.csv",
                10,
                1000,
                12.5,
                f"http://127.0.0.1:{port}",
                blocking_queries=watches,
                consul_address=consul,
                service_count=workloads,
            )
        )
        request.addfinalizer(load.stop)
        load.start(profile, 120)
        return load

    return start


def rows(folder):
    path = folder / "locust.csv"
    return list(csv.DictReader(path.read_text().splitlines())) if path.exists() else []


def test_flood_uses_new_connections_and_ignores_user_locust_settings(
    tmp_path, server, start, monkeypatch
):
    own = {
        ".locust.conf": "tags = smoke",
        "locust.conf": "csv = mine",
        "pyproject.toml": "[tool.locust]\nmaster = true",
    }
    for name, text in own.items():
        (tmp_path / name).write_text(text)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("LOCUST_EXCLUDE_TAGS", "page")
    load = start("flood")
    eventually(lambda: {row["name"] for row in rows(tmp_path)} == {"page", "log"})
    assert server.pages == {("/", "close"), ("/log?lines=200", "close")}
    assert (load.problem(), list(tmp_path.glob("mine*"))) == (None, [])
    row = rows(tmp_path)[0]
    assert (row["profile"], row["status"], row["error"]) == ("flood", "200", "")
    assert 0 < float(row["at_s"]) < time.monotonic()


def test_the_backlog_is_written_exactly_although_requests_fail(tmp_path, request):
    asked = []

    class FlakyApp(Handler):
        def do_GET(self):
            fails = len(asked) % 5 == 0
            asked.append(0 if fails else int(self.path.removeprefix("/log?lines=")))
            self.send_response(503 if fails else 200)
            self.send_header("Content-Length", "0")
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), FlakyApp) as app:
        threading.Thread(target=app.serve_forever, args=(0.05,), daemon=True).start()
        load = LocalLoadGenerator(
            LoadSettings(tmp_path / "locust.csv", 10, 0, 0, f"http://127.0.0.1:{app.server_port}")
        )
        request.addfinalizer(load.stop)
        load.start_backlog(100_003, 7)
        eventually(lambda: sum(asked) >= 100_003)
        load.stop_backlog()
        app.shutdown()
    assert (sum(asked), rows(tmp_path)) == (100_003, [])
    assert max(asked) < 1000  # No pod gets much more than the others.


def test_only_the_flooded_nodes_write_and_each_writes_equally_much(tmp_path, request):
    node_of_pod = "aaabbccddee"
    lines_by_pod = [0] * len(node_of_pod)
    turns = itertools.count()

    class BalancedApp(Handler):
        def do_GET(self):
            turn = next(turns)
            pod, fails = turn % len(node_of_pod), turn % 7 == 0
            asked = dict(parse_qsl(urlsplit(self.path).query))
            if not fails:
                lines_by_pod[pod] += int(asked.get(node_of_pod[pod], asked["lines"]))
            body = json.dumps({"node": node_of_pod[pod]}).encode()
            self.send_response(503 if fails else 200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with HTTPServer(("127.0.0.1", 0), BalancedApp) as app:
        threading.Thread(target=app.serve_forever, args=(0.05,), daemon=True).start()
        load = LocalLoadGenerator(
            LoadSettings(tmp_path / "locust.csv", 10, 0, 0, f"http://127.0.0.1:{app.server_port}")
        )
        request.addfinalizer(load.stop)
        load.start_backlog(90_000, 7, {"a": 3 / 11, "b": 2 / 11, "c": 2 / 11})
        eventually(lambda: sum(lines_by_pod) >= 90_000)
        load.stop_backlog()
        app.shutdown()

    by_node = [sum(lines_by_pod[first:end]) for first, end in [(0, 3), (3, 5), (5, 7), (7, 11)]]
    assert by_node == [30_000, 30_000, 30_000, 0]
    assert min(lines_by_pod[:7]) > 4000  # The pod that follows another of its node gets lines too.


def test_requests_are_evenly_spaced_beyond_the_first_period(tmp_path, start):
    start()
    eventually(lambda: len(rows(tmp_path)) >= 15)
    eventually(lambda: len(rows(tmp_path)) >= 41)
    assert_even([float(row["at_s"]) for row in rows(tmp_path)], 0.1)


def test_a_host_that_hangs_does_not_take_the_requests_of_a_further_host(tmp_path, server, request):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        hanging, answering = (
            f"http://127.0.0.1:{port}" for port in (silent.getsockname()[1], server.server_port)
        )
        load = LocalLoadGenerator(
            LoadSettings(tmp_path / "locust.csv", 20, 0, 0, hanging, further_app_urls=(answering,))
        )
        request.addfinalizer(load.stop)
        load.start("steady", 120)
        eventually(lambda: len(rows(tmp_path)) >= 10)
        first = rows(tmp_path)[:10]
    assert {row["status"] for row in first} == {"200"}


def test_unanswered_request_is_recorded_with_an_error(tmp_path, start):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        load = start(port=unused.getsockname()[1])
        row = eventually(lambda: rows(tmp_path))[0]
        load.stop()
    assert (row["status"], "refused" in row["error"]) == ("", True)


def test_failed_load_program_reports_its_error(tmp_path, start):
    with pytest.raises(Unavailable, match="no-such-program"):
        ChildProcess(["no-such-program"])
    (tmp_path / "locust.csv").mkdir()
    assert "IsADirectoryError" in eventually(start().problem)
    (tmp_path / "locust.csv").rmdir()
    assert "the program that watches Consul stopped with exit code 1" in eventually(
        start(watches="many").problem
    )


@pytest.mark.parametrize(
    ("watches", "later", "indices"),
    [(1, {"0": "7", "7": "9", "9": "3"}, "07907"), (3, {"0": "7"}, "0777")],
)
def test_blocking_queries_resume_at_the_last_index_or_reset_to_zero(
    server, start, watches, later, indices
):
    server.later = later
    start(watches=watches)
    eventually(lambda: len(server.queries) >= len(indices))
    assert "".join(server.queries).startswith(indices)


@pytest.mark.parametrize(
    ("workloads", "watched"),
    [(0, {"app": 6}), (3, {"workload-a": 2, "workload-b": 2, "workload-c": 2})],
)
def test_blocking_queries_are_spread_evenly_over_the_services(server, start, workloads, watched):
    server.later = {"0": "5"}
    start(watches=6, workloads=workloads)
    eventually(lambda: server.queries.count("5") == 6)
    assert {
        service: count for (index, service), count in server.services.items() if index == "5"
    } == watched


def test_a_query_that_consul_fails_starts_again_on_the_same_connection(server, start):
    server.later = {"0": "5", "5": "error"}
    start(watches=1)
    eventually(lambda: server.queries[:4] == ["0", "5", "0", "5"])
    assert len(server.clients - {None}) == 2, "one reads the first index, and one is the watcher's"


def test_a_rejected_query_gives_up_its_connection_and_is_logged_once(server, start, tmp_path):
    server.later = {"0": "rejected"}
    start(watches=1)
    eventually(lambda: len(server.clients - {None}) >= 3)
    assert (tmp_path / "locust.log").read_text().count("429") == 1


def with_open_files(monkeypatch, option):
    command = locust.watchers_argv
    limited = ["sh", "-c", f'ulimit {option} 16 && exec "$@"', "sh"]
    monkeypatch.setattr(
        locust, "watchers_argv", lambda *arguments: [*limited, *command(*arguments)]
    )


def test_watchers_that_start_before_locust_keep_their_number_of_queries(server, tmp_path, request):
    server.later, address = {"0": "7"}, f"127.0.0.1:{server.server_port}"
    load = LocalLoadGenerator(
        LoadSettings(
            tmp_path / "locust.csv",
            10,
            0,
            0,
            f"http://{address}",
            blocking_queries=20,
            consul_address=address,
        )
    )
    request.addfinalizer(load.stop)
    load.start_watchers(5)
    load.start("steady", 120)
    eventually(lambda: rows(tmp_path) and server.queries.count("7") >= 5)
    assert server.queries.count("7") == 5
    load.limit_queries(20)
    eventually(lambda: server.queries.count("7") == 20)


def test_watchers_in_a_pod_open_all_queries_without_a_limit_from_the_lab(server, tmp_path, request):
    server.later = {"0": "7"}
    settings = LoadSettings(
        tmp_path / "locust.csv",
        10,
        0,
        0,
        blocking_queries=20,
        consul_address=f"127.0.0.1:{server.server_port}",
    )
    python, *watchers = locust.watchers_argv(settings)
    program = ChildProcess(
        [python, project() / "loadtests/kill_on_disconnect.py", *watchers], tmp_path / "locust.log"
    )
    request.addfinalizer(lambda: program.close_stdin_and_wait(60))

    def send_heartbeat_and_count():
        program.send(b"{}\n")
        return server.queries.count("7")

    eventually(lambda: send_heartbeat_and_count() == 20)


def test_watchers_raise_a_low_open_file_limit(server, start, monkeypatch):
    with_open_files(monkeypatch, "-Sn")
    server.later = {"0": "7"}
    start(watches=30)
    eventually(lambda: server.queries.count("7") == 30)


def test_watchers_report_a_hard_open_file_limit(start, monkeypatch):
    with_open_files(monkeypatch, "-n")
    assert "30 queries need 94 open files, but only 16 are allowed" in eventually(
        start(watches=30).problem
    )


def test_watchers_survive_a_profile_change_and_stop_with_the_load(start):
    others = set(psutil.Process().children())
    load = start(watches=1)
    first = set(psutil.Process().children()) - others
    load.start("flood", 120)
    eventually(lambda: sorted(map(has_ended, first)) == [False, True])
    load.stop()
    assert set(psutil.Process().children()) <= others


def test_load_processes_exit_when_the_lab_is_killed(tmp_path, server):
    script = f"""
import pathlib
from lab.workload import locust
address = "127.0.0.1:{server.server_port}"
settings = locust.LoadSettings(pathlib.Path("{tmp_path}/locust.csv"), 10, 0, 0, "http://" + address, blocking_queries=2000, consul_address=address)
load = locust.LocalLoadGenerator(settings)
load.start("steady", 120)
input()
"""
    others = set(psutil.Process().children(recursive=True))
    lab = ChildProcess([sys.executable, "-c", script], tmp_path / "log")
    eventually(lambda: server.pages and server.queries)
    family = set(psutil.Process().children(recursive=True)) - others
    lab.end(60)
    assert (len(family), lab.code) == (3, -signal.SIGTERM)
    eventually(lambda: all(map(has_ended, family)))


def test_a_program_that_ignores_sigterm_is_killed_with_its_children():
    child = ChildProcess(["sh", "-c", "trap '' TERM; sleep 120 & echo $!; wait"])
    with child.output as output:
        grandchild = psutil.Process(int(output.readline()))
    child.end(0.2)
    assert eventually(lambda: child.code) == -signal.SIGKILL
    eventually(lambda: has_ended(grandchild))


def test_shed_queries_are_closed_and_return_when_the_limit_is_raised(server, start):
    server.later = {"0": "7"}
    load = start(watches=8)
    for limit in (8, 2, 0, 5):
        load.limit_queries(limit)
        eventually(lambda: load.count_open_queries() == limit)  # noqa: B023  # It is called within this iteration.
    assert load.problem() is None


def test_a_shed_query_that_the_server_still_holds_gets_no_second_connection(server, start):
    server.later = {"0": "7"}
    server.may_close.clear()
    load = start(watches=4)
    eventually(lambda: server.queries.count("7") == 4)
    load.limit_queries(0)
    eventually(lambda: load.count_open_queries() == 0)
    load.limit_queries(4)
    SystemClock().sleep(1)
    assert server.queries.count("7") == 4
    server.may_close.set()
    eventually(lambda: server.queries.count("7") == 8)
    assert load.count_open_queries() == 4
