"""Tests `lab up` and `lab down`, also after a killed bring-up and after a power cut."""

import contextlib
import subprocess
from collections.abc import Callable

import psutil
import pytest

from lab.adapters.docker import Docker
from lab.agent.nodes import thaw_frozen_cgroups
from lab.clusters.kind import engine
from lab.clusters.kind.cluster import open_main
from lab.experiments.load import load_experiment
from lab.images import nodes
from lab.platform import overlays
from tests.cluster.command import (
    CLEAN,
    LAB,
    lab,
    status,
    wait_for,
)
from tests.cluster.machine import dying_cgroups, machine

pytestmark = pytest.mark.cluster

NODES = 7
DEAD_GROUPS = 100
"""Fewer than 20 dead cgroups remain just after `lab down`, and hundreds if the lab does not remove them."""


@pytest.mark.long
def test_after_a_killed_bring_up_down_leaves_nothing(before: dict[str, object]) -> None:
    """The bring-up is killed together with its engine and the nodes that it had started."""
    assert lab("down").code == 0
    starting = subprocess.Popen([*LAB, "up"], stdout=subprocess.DEVNULL)
    try:
        wait_for(
            lambda: _running_nodes() == NODES or starting.poll() is not None, 3600
        )  # on a new machine images are built first
        assert starting.poll() is None
    finally:
        starting.kill()
        starting.wait()
    if engine.own_dockerd_pid() is None:
        pytest.skip("the engine is not the lab's own")
    _kill_engine()
    assert lab("down").code == 0
    assert machine() == before
    assert status() == {"clusters": [], "open_faults": [], "leftovers": []}


@pytest.mark.long
def test_up_starts_the_platform_of_cascade(up):
    """A run of `cascade` then restarts nothing."""
    assert lab("down").code == 0
    up()
    cluster, cascade = open_main(), load_experiment("cascade")
    with contextlib.closing(cluster.kube()) as kube:
        assert overlays.is_applied(kube, overlays.Overlay.from_experiment(cascade))
    assert cluster.pristine_pods() == cascade.workload.pods


def test_a_second_up_changes_nothing(up):
    up()
    assert status() == CLEAN
    started = Docker().nodes()
    assert len(started) == NODES
    up()
    nodes.remove_build_leftovers()  # Every image build starts with this cleanup, which must not remove the nodes.
    assert Docker().nodes() == started
    assert status() == CLEAN


@pytest.mark.long
def test_after_a_killed_engine_up_makes_a_new_cluster(up: Callable[[], None]) -> None:
    """A power cut leaves stopped containers and a stopped engine."""
    up()
    if engine.own_dockerd_pid() is None:
        pytest.skip("the engine is not the lab's own")
    old = {node.id for node in Docker().nodes()}
    _kill_engine()
    left = status()
    assert left["clusters"] == []
    assert left["leftovers"]
    answer = lab("up", timeout_s=600)
    assert answer.code == 0, answer.text
    assert not old & {
        node.id for node in Docker().nodes()
    }  # The engine starts some nodes again, without their routes.
    assert status() == CLEAN


def test_down_leaves_nothing(before: dict[str, object], up: Callable[[], None]) -> None:
    assert before["state"] is False
    if not status()["clusters"]:
        up()
    assert lab("down").code == 0
    assert machine() == before
    wait_for(lambda: dying_cgroups() < DEAD_GROUPS)
    assert status() == {"clusters": [], "open_faults": [], "leftovers": []}


def _kill_engine() -> None:
    """Send SIGKILL to dockerd, its containerd and everything in the node containers, as nearly at once as possible.

    A runc that is killed while it has frozen a cgroup leaves processes behind (see `thaw_frozen_cgroups`), which a power cut would not.
    """
    mark = str(engine.ENGINE_RUN_FOLDER)
    with contextlib.closing(Docker()) as docker:
        nodes = docker.nodes()
        inits = [docker.inspect(node.name)["State"]["Pid"] for node in nodes]
    engines = [
        process.pid
        for process in psutil.process_iter(["cmdline"])
        if mark in " ".join(process.info["cmdline"] or [])
    ]
    killed = [psutil.Process(pid) for pid in (*engines, *inits) if psutil.pid_exists(pid)]
    for process in killed:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.kill()
    _, alive = psutil.wait_procs(killed, timeout=5)
    for node in nodes if alive else ():
        thaw_frozen_cgroups(node.id)
    _, alive = psutil.wait_procs(alive, timeout=25)
    assert not alive


def _running_nodes() -> int:
    """Count the running node containers."""
    if engine.find_running_engine() is None:
        return 0
    with contextlib.closing(Docker()) as docker:
        return sum(docker.inspect(node.name)["State"]["Pid"] > 0 for node in docker.nodes())
