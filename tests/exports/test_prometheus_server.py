"""Loads the export of the recorded cascade into a real Prometheus with the manual's commands, and asks the dashboard's queries."""

import json
import shlex
import socket
import subprocess
from contextlib import closing, suppress
from datetime import datetime
from http.client import HTTPConnection
from urllib.parse import urlencode

import pytest

from lab.adapters.clock import SystemClock
from lab.backends.judging import JudgedRun
from lab.cli.example_command import RECORDED_RUN_FOLDER
from lab.core.paths import project
from tests.exports.test_accepted import ran
from tests.support import programs

pytestmark = [pytest.mark.slow, pytest.mark.needs("promtool")]
MANUAL = (project() / "docs/cascade/metrics.md").read_text(encoding="utf-8")
START_TIMEOUT_S = 60


def manual_command(program):
    return next(line for line in MANUAL.splitlines() if line.startswith(f"{program} "))


class Prometheus:
    """Asks a server for the data of one exported run, as Grafana would with that run's dashboard."""

    def __init__(self, port, run, board):
        self.port, self.run, self.board = port, run, board
        self.start_s, self.end_s = (
            datetime.fromisoformat(board["time"][edge]).timestamp() for edge in ("from", "to")
        )
        self.variable = next(
            variable for variable in board["templating"]["list"] if variable["name"] == "run"
        )

    def get(self, path, **query):
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=30)) as connection:
            connection.request("GET", f"{path}?{urlencode(query)}")
            reply = connection.getresponse()
            return reply.status, reply.read()

    def api(self, path, **query):
        status, body = self.get(f"/api/v1/{path}", **query)
        assert status == 200, body
        return json.loads(body)["data"]

    def answer(self, target):
        query = target["expr"].replace("$run", self.variable["current"]["value"])
        if target.get("instant"):
            return self.api("query", query=query, time=self.end_s)["result"]
        return self.api("query_range", query=query, start=self.start_s, end=self.end_s, step=2)[
            "result"
        ]

    def at(self, at_s, query):
        return self.api("query", query=query, time=self.start_s + at_s)["result"]


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory):
    programs.require("prometheus")
    folder, run = tmp_path_factory.mktemp("prometheus"), JudgedRun.read(RECORDED_RUN_FOLDER)
    (folder / "export").mkdir()
    for name, content in run.export("openmetrics").items():
        (folder / "export" / name).write_bytes(content)
    imported = ran(*shlex.split(manual_command("promtool")), cwd=folder)
    assert imported.returncode == 0, imported.stderr
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    server = Prometheus(port, run, json.loads((folder / "export/dashboard.json").read_bytes()))
    command = shlex.split(manual_command("prometheus").replace(":9090", f":{port}"))
    with (
        (folder / "log").open("wb") as log,
        subprocess.Popen(command, cwd=folder, stdout=log, stderr=log) as process,
    ):
        try:
            clock = SystemClock()
            deadline_s = clock.now_s() + START_TIMEOUT_S
            while True:
                with suppress(OSError):
                    if server.get("/-/ready")[0] == 200:
                        break
                assert process.poll() is None, (folder / "log").read_text()
                assert clock.now_s() < deadline_s, (folder / "log").read_text()
                clock.sleep(0.05)
            yield server
        finally:
            process.kill()


def test_every_query_of_the_dashboard_returns_data(prometheus):
    board = prometheus.board
    targets = [
        *(target for panel in board["panels"] for target in panel["targets"]),
        *board["annotations"]["list"],
    ]
    assert len(targets) > 25
    assert [target["expr"] for target in targets if not prometheus.answer(target)] == []


def test_the_dashboard_finds_the_run_that_it_selects(prometheus):
    selector, _, label = (
        prometheus.variable["query"]
        .removeprefix("label_values(")
        .removesuffix(")")
        .rpartition(", ")
    )
    found = prometheus.api(
        f"label/{label}/values",
        **{"match[]": selector},
        start=prometheus.start_s,
        end=prometheus.end_s,
    )
    assert found == [prometheus.variable["current"]["value"]]


def test_prometheus_agrees_with_the_history_on_phase_fault_and_nodes(prometheus):
    history = prometheus.run.history
    outage_s = history.phase_span_s("outage")[1] - 10
    assert [
        row["metric"]["phase"] for row in prometheus.at(outage_s, "cascade_lab_run_phase == 1")
    ] == ["outage"]
    assert [
        row["metric"]["fault"] for row in prometheus.at(outage_s, "cascade_lab_fault_open == 1")
    ] == ["pause-broker"]
    assert prometheus.at(outage_s, "cascade_lab_kafka_answer_seconds") == []
    lost_s = prometheus.run.verdict.link(3).fired_at_s + 1
    ready = {
        event["node"]: event["ready"] == "True"
        for event in history.events_of("node")
        if event.at_s <= lost_s
    }
    assert set(ready.values()) == {True, False}
    assert {
        row["metric"]["node"]: row["value"][1] == "1"
        for row in prometheus.at(lost_s, "cascade_lab_node_ready")
    } == ready


def test_promtool_accepts_the_scrape_config_of_the_manual(tmp_path):
    (tmp_path / "prometheus.yml").write_text(
        MANUAL.partition('title="prometheus.yml"\n')[2].partition("```")[0]
    )
    assert "scrape_configs" in (tmp_path / "prometheus.yml").read_text()
    checked = ran("promtool", "check", "config", "prometheus.yml", cwd=tmp_path)
    assert checked.returncode == 0, checked.stdout + checked.stderr
