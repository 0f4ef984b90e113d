"""These tests run the lab on an engine that shares no files, processes or network with it. They depend on their order."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from lab.clusters.kind import engine
from lab.core import paths
from tests.cluster import apart
from tests.cluster.command import (
    CLEAN,
    LAB,
    SMALL,
    assert_cascade_happened,
    docker,
    lab,
    status,
    wait_for,
)
from tests.cluster.cpu_limits import UNCAPPED_RUN_ENTRIES
from tests.cluster.machine import machine

pytestmark = [pytest.mark.cluster, pytest.mark.long]

KAFKA_ANSWERS = (
    "from lab.clusters.kind.cluster import open_main; assert open_main().broker_answers(5)"
)
HOLD_CONNECTIONS = """
from http.client import HTTPConnection
from lab.agent.tunnel import raise_open_files_limit
from lab.clusters.kind.cluster import open_main
raise_open_files_limit()
cluster = open_main()
connections = [HTTPConnection("127.0.0.1", cluster.load_endpoints().consul_servers, timeout=30) for _ in range(2000)]
for connection in connections:
    connection.request("GET", "/v1/status/leader")
    assert connection.getresponse().read()
assert cluster.consul().leader()
"""


@pytest.fixture(scope="module")
def engine_pid(before):
    lab("down")
    if os.geteuid() != 0 or engine.find_running_engine():
        pytest.skip("the stand-in takes root, and the storage of the lab's own engine")
    assert lab("images", "ensure", timeout_s=3600).code == lab("down").code == 0
    with apart.engine_apart() as pid:
        yield pid
    assert machine() == before


@pytest.fixture(scope="module", params=[apart.forwarded_ports, apart.container_with_socket])
def caller(request, engine_pid):
    with request.param(engine_pid) as words:
        try:
            up = lab("up", caller=words)
            assert up.code == 0, up.text
            yield words
        finally:
            lab("down", caller=words)


def read(caller, file):
    return subprocess.run(
        [*caller, "cat", file], capture_output=True, text=True, check=False
    ).stdout


def test_2000_connections_to_consul_are_open_at_once_and_the_published_port_still_answers(caller):
    subprocess.run([*caller, LAB[0], "-c", HOLD_CONNECTIONS], check=True, timeout=300)


def test_a_runner_that_is_killed_in_the_outage_is_healed(caller, tmp_path):
    long_outage = ["--set", "outage_s=120", "--set", "faults.0.heal_at_s=120"]
    with subprocess.Popen(
        [*caller, *LAB, "run", "cascade", "--out", tmp_path, *SMALL, *long_outage]
    ) as run:
        wait_for(
            lambda: (
                run.poll() is not None or '"witnessed"' in read(caller, tmp_path / "history.jsonl")
            ),
            400,
        )
        assert status(caller)["open_faults"] == [*UNCAPPED_RUN_ENTRIES, "pause-broker"]
        subprocess.run(
            [*caller, "sh", "-c", f"kill -KILL {json.loads(read(caller, paths.LOCK))['pid']}"],
            check=True,
        )
    wait_for(lambda: status(caller) == CLEAN, 15)
    subprocess.run([*caller, LAB[0], "-c", KAFKA_ANSWERS], check=True)


def test_the_cascade_runs_to_its_verdict(caller, tmp_path):
    if caller:
        pytest.skip("in full only for the first caller, which saves eight minutes")
    answer = lab("run", "cascade", "--stop-early", "--out", str(tmp_path / "run"), timeout_s=1500)
    assert answer.code == 0, answer.text
    assert_cascade_happened(tmp_path / "run")


def test_down_leaves_nothing_and_no_folder_of_the_caller_was_mounted(caller, engine_pid):
    assert lab("down", caller=caller).code == 0
    assert status(caller) == {**CLEAN, "clusters": []}
    assert "cascade-lab" not in docker("ps", "--all", "--format={{.Names}}") + docker(
        "network", "ls"
    ) + docker("volume", "ls")
    for folder in (
        paths.STATE,
        paths.cache(),
        paths.project() / "manifests",
    ):  # the engine would have created it for a mount
        assert not Path(f"/proc/{engine_pid}/root{folder}").exists()
