"""Tests the node agent on a real Docker daemon: its replacement, the faults that outlive it, and the containers that it reaches."""

import signal
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace

import psutil
import pytest

from lab.adapters.docker import AGENT_CONTAINER, AGENT_IMAGE, Docker
from lab.agent.commands import Handlers
from lab.clusters.kind.cluster import KindCluster, open_main
from lab.core.errors import Refused, Unavailable
from tests.cluster.command import docker, lab, status

pytestmark = pytest.mark.cluster

OTHER_IMAGE = "cascade-lab/python:3.11"
HOUR_S = 3600.0


@pytest.fixture(scope="module")
def running_lab(up: Callable[[], None]) -> None:
    up()


@pytest.fixture
def cluster(running_lab: None) -> Iterator[KindCluster]:
    """Yield the cluster, claimed by this process. Each test claims it again, because one of them replaces the agent."""
    cluster = open_main()
    cluster.nodes.acquire_client_lock()
    yield cluster
    cluster.nodes.transport.close()


@pytest.fixture
def newer_image() -> Iterator[None]:
    """Tag another image as the agent's, as `lab images build` does after an update."""
    before = docker("image", "inspect", "--format", "{{.Id}}", AGENT_IMAGE)
    docker("tag", OTHER_IMAGE, AGENT_IMAGE)
    yield
    docker("tag", before, AGENT_IMAGE)


def test_an_agent_that_somebody_uses_is_not_replaced(
    cluster: KindCluster, newer_image: None
) -> None:
    before = cluster.docker.inspect(AGENT_CONTAINER)["Id"]
    assert status()["clusters"] == ["cascade-lab"]
    assert (
        lab("heal").code == Refused.exit_code
    )  # This process holds the agent's lock, but not the lock file.
    assert cluster.docker.inspect(AGENT_CONTAINER)["Id"] == before


def test_a_fault_outlives_its_agent_and_lab_status_and_is_healed(cluster: KindCluster) -> None:
    broker = ([cluster.core], "java")
    undo: list[dict[str, object]] = []
    cluster.nodes.recording_copy(undo).signal(*broker, signal.SIGCONT)
    cluster.nodes.register_undo("test/0", undo, HOUR_S)
    try:
        cluster.nodes.signal(*broker, signal.SIGSTOP)
        docker("rm", "--force", AGENT_CONTAINER)
        assert status()["open_faults"] == []  # The fault is not in the ledger.
        with suppress(
            Unavailable
        ):  # Docker keeps the connection open, so the first command times out.
            cluster.nodes.stopped(*broker)
        assert cluster.nodes.stopped(*broker)
        cluster.nodes.undo_all()
        assert not cluster.nodes.stopped(*broker)
    finally:
        cluster.nodes.signal(*broker, signal.SIGCONT)


def test_a_cap_is_written_exactly_and_read_back(cluster: KindCluster) -> None:
    node = cluster.app_nodes[0]
    before = cluster.nodes.cpu_settings(node)
    assert set(before.cpus) <= set(before.machine_cpus)
    try:
        cluster.nodes.write_cap(node, 0.5312, 0.25)
        assert cluster.nodes.cpu_settings(node) == replace(before, cap_cores=0.5312, period_s=0.25)
    finally:
        cluster.nodes.write_cap(node, before.cap_cores, before.period_s)


def test_app_nodes_get_one_core_and_all_of_them_back(cluster: KindCluster) -> None:
    inits = [
        psutil.Process(cluster.docker.inspect(node)["State"]["Pid"]) for node in cluster.app_nodes
    ]
    cluster.pin_nodes()
    assert {len(init.cpu_affinity()) for init in inits} == {1}
    cluster.remove_cpu_limits()
    assert {len(init.cpu_affinity()) for init in inits} == {cluster.cores}


def test_a_container_that_is_not_a_lab_node_is_out_of_reach(cluster: KindCluster) -> None:
    name = "not-the-lab-s"
    docker("run", "--detach", "--name", name, OTHER_IMAGE, "sleep", "600")
    try:
        with pytest.raises(Unavailable, match="it is not a node of the lab"):
            cluster.nodes.send(
                Handlers.run, node=Docker().inspect(name)["Id"], argv=["true"], timeout_s=5.0
            )
    finally:
        docker("rm", "--force", name)
