"""The node agent on a real engine: who may replace it, what outlives it, and whom it reaches."""

import signal
from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest

from lab.adapters.docker import AGENT, AGENT_IMAGE, Docker
from lab.clusters.kind.cluster import KindCluster, open_main
from lab.core.errors import Refused, Unavailable
from tests.cluster.command import docker, lab, status

pytestmark = pytest.mark.cluster

OTHER_IMAGE = "cascade-lab/python:3.11"
HOUR_S = 3600.0


@pytest.fixture(scope="module")
def cluster(up: Callable[[], None]) -> KindCluster:
    """With a session of this process."""
    up()
    cluster = open_main()
    cluster.nodes.claim()
    return cluster


@pytest.fixture
def newer_image() -> Iterator[None]:
    """What `lab images build` leaves after an update."""
    before = docker("image", "inspect", "--format", "{{.Id}}", AGENT_IMAGE)
    docker("tag", OTHER_IMAGE, AGENT_IMAGE)
    yield
    docker("tag", before, AGENT_IMAGE)


def test_an_agent_that_somebody_uses_is_not_replaced(cluster: KindCluster, newer_image: None) -> None:
    before = cluster.docker.inspect(AGENT)["Id"]
    assert status()["clusters"] == ["cascade-lab"]
    assert lab("heal").code == Refused.exit_code  # this process has claimed the lab, without the lock's file
    assert cluster.docker.inspect(AGENT)["Id"] == before


def test_a_fault_outlives_its_agent_and_who_only_looks_and_is_healed(cluster: KindCluster) -> None:
    broker = ([cluster.core], "java")
    undo: list[dict[str, object]] = []
    cluster.nodes.recording(undo).signal(*broker, signal.SIGCONT)
    cluster.nodes.register_undo("test/0", undo, HOUR_S)
    try:
        cluster.nodes.signal(*broker, signal.SIGSTOP)
        docker("rm", "--force", AGENT)
        assert status()["open_faults"] == []  # the ledger does not know it
        with suppress(Unavailable):  # the engine keeps the connection open, so the first order finds out
            cluster.nodes.stopped(*broker)
        assert cluster.nodes.stopped(*broker)
        cluster.nodes.undo_all()
        assert not cluster.nodes.stopped(*broker)
    finally:
        cluster.nodes.signal(*broker, signal.SIGCONT)


def test_a_container_of_somebody_else_is_out_of_reach(cluster: KindCluster) -> None:
    name = "not-the-lab-s"
    docker("run", "--detach", "--name", name, OTHER_IMAGE, "sleep", "600")
    try:
        with pytest.raises(Unavailable, match="it is not a node of the lab"):
            cluster.nodes.transport("run", node=Docker().inspect(name)["Id"], argv=["true"], timeout_s=5.0)
    finally:
        docker("rm", "--force", name)
