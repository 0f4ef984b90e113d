"""Tests that foreign Docker objects with the lab's names are neither used nor removed."""

import pytest

from lab.adapters.docker import AGENT_CONTAINER, AGENT_VOLUME, NETWORK, Docker
from lab.core.errors import Refused
from tests.support.mock_engine import OURS, MockEngine, served

KIND = {"io.x-k8s.kind.cluster": "cascade-lab"}


def node(engine, name, network):
    return engine.add(
        "containers",
        name,
        KIND,
        NetworkSettings={"Networks": {network: {"IPAddress": "198.18.1.2"}}},
    )


@pytest.fixture
def engine():
    return MockEngine()


@pytest.fixture
def docker(engine, tmp_path):
    with served(engine, tmp_path / "s") as host:
        docker = Docker(host)
        yield docker
        docker.close()


def test_foreign_network_container_and_cluster_are_kept_and_listed(engine, docker):
    engine.add("networks", NETWORK)
    engine.add("containers", AGENT_CONTAINER)
    engine.add("volumes", AGENT_VOLUME)
    node(engine, "cascade-lab-worker", NETWORK)
    assert (docker.nodes(), docker.has_agent(), docker.leftovers()) == ([], False, [])
    with pytest.raises(Refused, match="docker network rm"):
        docker.ensure_network("198.18.1.0/24")
    docker.remove_network()
    docker.remove_agent()
    assert engine.names("networks") == [NETWORK]
    assert engine.names("containers") == [AGENT_CONTAINER, "cascade-lab-worker"]
    assert engine.names("volumes") == [AGENT_VOLUME]
    assert docker.name_conflicts() == [
        f"container {AGENT_CONTAINER}",
        "container cascade-lab-worker",
        f"network {NETWORK}",
        f"volume {AGENT_VOLUME}",
    ]


@pytest.mark.parametrize("name", [NETWORK, "lab"])  # an earlier version's
def test_the_labs_objects_are_recognised_by_their_label(engine, docker, name):
    engine.add("networks", name, OURS)
    engine.add("networks", "kind")
    engine.add("containers", AGENT_CONTAINER, OURS)
    engine.add("volumes", AGENT_VOLUME, OURS)
    node(engine, "cascade-lab-worker", name)
    assert docker.ensure_network("198.18.1.0/24") == name
    assert docker.node_addresses() == {"cascade-lab-worker": "198.18.1.2"}
    assert docker.name_conflicts() == []
    docker.remove_network()
    docker.remove_agent()
    assert engine.names("volumes") == []
    assert (engine.names("networks"), engine.names("containers")) == (
        ["kind"],
        ["cascade-lab-worker"],
    )
