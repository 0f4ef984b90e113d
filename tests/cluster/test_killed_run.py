"""Kills or disturbs a run, and asks the machine what is left of it."""

import json
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import psutil
import pytest

from lab.adapters.clock import SystemClock
from lab.adapters.consul import ConsulClient
from lab.adapters.docker import Docker
from lab.clusters.kind.cluster import open_clusters, open_main
from lab.core.errors import Aborted
from lab.experiments.neighbour import is_neighbour
from lab.platform import priority
from lab.runner.heal import HEAL_TIMEOUT_S
from tests.cluster.background import running, running_small
from tests.cluster.command import (
    CLEAN,
    LAB,
    SMALL_EXPERIMENT,
    kafka_answers,
    lab,
    set_options,
    status,
    wait_for,
)
from tests.cluster.cpu_limits import NO_LIMITS, UNCAPPED_RUN_ENTRIES, cpu_limits
from tests.cluster.machine import cpu_weights, prioritized_programs

pytestmark = pytest.mark.cluster

HEALED_WITHIN_S = 10.0
"""The lab promises that Kafka answers and no fault is open this long after the runner's death."""


def test_a_run_that_is_killed_in_the_outage_is_healed_without_a_command(tmp_path, up):
    up()
    weights_before = cpu_weights()
    with running([sys.executable, "-m", "tests.cluster.capped_run"], tmp_path) as run:
        run.await_event("fault", change="witnessed")
        assert sorted(status()["open_faults"]) == ["cpu-limits", "cpu-priority", "pause-broker"]
        _assert_only_the_lab_has_priority(weights_before)
        caps = {"app_caps": {1.0}, "core_cap": 2.0, "consul_caps": [1.5] * 3}
        assert cpu_limits(open_main()) == {
            **NO_LIMITS,
            **caps,
            "weights": {50, 10_000},
            "pinned": {True},
        }
        assert not kafka_answers()
        _assert_second_run_is_refused(run, tmp_path)
    wait_for(lambda: status() == CLEAN)
    assert cpu_limits(open_main()) == NO_LIMITS
    assert cpu_weights() == weights_before
    assert prioritized_programs() == set()
    wait_for(kafka_answers)


@pytest.mark.long
@pytest.mark.parametrize("phase", ["steady", "outage", "flood", "recovery"])
def test_a_killed_run_is_healed_in_the_promised_time(phase, tmp_path, up):
    up()
    lengths = {"outage_s": 8, "flood_s": 5, f"{phase}_s": 120}
    with running_small(
        tmp_path,
        "workload.flood_lines_per_s=300",
        *(f"{name}={value}" for name, value in lengths.items()),
    ) as run:
        run.await_event("phase", phase=phase)
        if phase == "outage":
            run.await_event("fault", change="witnessed")
        _assert_second_run_is_refused(run, tmp_path)
    wait_for(lambda: status() == CLEAN, HEALED_WITHIN_S)
    assert kafka_answers()


@pytest.mark.long
def test_a_stopped_broker_is_started_again_when_its_runner_is_killed(tmp_path, up):
    """This fault needs its own Kafka manifest, so it is tested in a run."""
    up()
    with running_small(tmp_path, "outage_s=120", "faults=[{fault: stop-broker}]") as run:
        run.await_event("fault", change="witnessed")
        assert status()["open_faults"] == [*UNCAPPED_RUN_ENTRIES, "stop-broker"]
        assert not kafka_answers()
    wait_for(lambda: not status()["open_faults"], HEALED_WITHIN_S)
    wait_for(kafka_answers, 120)


@pytest.mark.long
def test_a_lost_pinning_stops_the_run_before_the_fault(tmp_path, up):
    up()
    with running_small(
        tmp_path,
        "shape.capped=true",
        "shape.pinned=true",
        "shape.cap_multiple=2",
        "shape.adapt=false",
    ) as run:
        run.await_event("phase", phase="steady")
        cluster = open_main()
        cluster.docker.set_cpus(cluster.app_nodes[0], range(cluster.cores))
        assert run.process.wait(120) == Aborted.exit_code
    assert f"{cluster.app_nodes[0]} is not pinned" in " ".join(run.output.split())
    assert run.events("fault") == []


@pytest.mark.long
def test_a_neighbour_is_in_the_pool_and_what_a_killed_run_leaves_of_it_is_healed(
    tmp_path: Path, up: Callable[[], None]
) -> None:
    """The neighbour's behaviour under a fault is left to `lab run shared-gossip`, which takes 6 minutes."""
    up()
    with running_small(tmp_path, "neighbour.pods=2", "steady_s=120") as run:
        run.await_event("phase", phase="steady")
        assert status() == {
            "clusters": ["cascade-lab", "cascade-lab-neighbour"],
            "open_faults": UNCAPPED_RUN_ENTRIES,
            "leftovers": [],
        }
        alive = {
            name
            for name, state in ConsulClient(open_clusters()[1].agents_port, keep=False)
            .members()
            .items()
            if state == "alive"
        }
        assert sum(is_neighbour(name) for name in alive) == 2
        assert len(alive) == 2 + 2 + 3  # the pods of the first cluster, and the servers
    left = status()
    assert left["clusters"] == ["cascade-lab"]
    assert {
        "container cascade-lab-neighbour-control-plane",
        "container cascade-lab-neighbour-worker",
    } <= set(left["leftovers"])
    killed_s = SystemClock().now_s()
    assert lab("heal").code == 0
    while (seen := status())["leftovers"]:
        assert SystemClock().now_s() - killed_s < HEAL_TIMEOUT_S, seen
    assert seen == CLEAN


@pytest.mark.long
def test_small_clusters_share_the_load_and_what_a_killed_run_leaves_of_them_is_removed(
    tmp_path: Path, up: Callable[[], None]
) -> None:
    up()
    small = [
        "clusters.count=2",
        "clusters.app_nodes=2",
        "workload.pods=4",
        "shape.capped=false",
        "steady_s=15",
    ]
    short = [
        "faults=[]",
        "outage_s=0",
        "recovery_s=35",
        "metastable_after_s=30",
        "expected={verdict: held, links: []}",
    ]
    command = ["run", "small-clusters", *set_options(*small, *short)]
    assert lab(*command, "--out", str(tmp_path / "whole")).code == 0
    verdict = json.loads((tmp_path / "whole" / "verdict.json").read_text())
    assert [
        (each["pods"], each["outcome"]) for each in verdict["evidence"]["blast_radius"]["clusters"]
    ] == [(2, "unaffected")] * 2
    assert verdict["logs"]["delivered"] > 0.9 * verdict["logs"]["written"], (
        "the second cluster's loggers reach Kafka"
    )
    assert not Docker().nodes()

    run = subprocess.Popen(
        [*LAB, *command, "--out", str(tmp_path / "killed")], stdout=subprocess.DEVNULL
    )
    try:
        wait_for(
            lambda: run.poll() is not None or bool(Docker().nodes("cascade-lab-neighbour")), 300
        )
    finally:
        run.send_signal(signal.SIGKILL)
    assert run.wait() == -signal.SIGKILL
    assert lab("heal").code == 0
    assert not Docker().nodes() + Docker().nodes("cascade-lab-neighbour")


def _assert_only_the_lab_has_priority(weights_before):
    raised = {
        path: weight for path, weight in cpu_weights().items() if weights_before.get(path) != weight
    }
    assert all(path.startswith("cascadelab") for path in raised), raised
    assert raised[min(raised)] == priority.WEIGHT
    programs = "\n".join(prioritized_programs())
    for part in ("capped_run", "loadtests/steady.py", "docker-proxy", "containerd-shim"):
        assert part in programs
    assert " ".join(psutil.Process().cmdline()) not in prioritized_programs()


def _assert_second_run_is_refused(run, folder):
    second = lab("run", SMALL_EXPERIMENT, "--out", str(folder / "second"))
    assert second.code == 2, second.text
    assert str(run.process.pid) in second.text
