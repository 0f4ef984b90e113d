"""Tests which ports the lab forwards itself, and which port the blocking queries use."""

import pytest

from lab.adapters import forwarder
from lab.clusters.kind import network
from lab.clusters.kind.config import NEIGHBOURS_MAX, main_config, neighbour_config
from lab.core.endpoints import TUNNELED_CONSUL_PORT
from tests.support.fake_engine import FakeDocker, clusters

MAIN, NEIGHBOUR = main_config(), neighbour_config()
TO_CORE_NODE = f"{TUNNELED_CONSUL_PORT}:198.18.1.2:30500"


@pytest.fixture
def started(monkeypatch):
    """Return the routes of each forwarder that was started."""
    routes = []
    monkeypatch.setattr(forwarder.shell, "spawn", lambda argv, **_: routes.append(argv[4:]))
    monkeypatch.setattr(forwarder, "await_port", lambda *_: None)
    return routes


def open_clusters(monkeypatch, *, engine_is_local=False, listening=()):
    docker = FakeDocker(MAIN.name, NEIGHBOUR.name)
    docker.published_ports = {MAIN.name: MAIN.host_ports, NEIGHBOUR.name: NEIGHBOUR.host_ports}.get

    def is_port_free(port, host=None):
        return engine_is_local if host == network.GATEWAY else port not in listening

    monkeypatch.setattr(forwarder, "is_port_free", is_port_free)
    return clusters(docker)


def test_a_local_engine_needs_no_tunnel(monkeypatch, started):
    main = open_clusters(monkeypatch, engine_is_local=True)[0]
    main.forward_ports()
    assert started == []
    assert main.load_endpoints() == main.endpoints


def test_blocking_queries_bypass_the_port_forwarding_of_an_engine_in_a_virtual_machine(
    monkeypatch, started
):
    main = open_clusters(monkeypatch, listening=MAIN.host_ports)[0]
    main.forward_ports()
    assert started == [[TO_CORE_NODE]]
    assert main.load_endpoints().consul_servers == TUNNELED_CONSUL_PORT
    assert main.endpoints.consul_servers in MAIN.host_ports, "the probes keep the published port"


def test_a_remote_daemon_gets_all_ports_forwarded_and_only_the_main_cluster_has_the_extra_port(
    monkeypatch, started
):
    for cluster in open_clusters(monkeypatch)[:2]:
        cluster.forward_ports()
    assert started == [
        [*map(str, MAIN.host_ports), TO_CORE_NODE],
        [*map(str, NEIGHBOUR.host_ports)],
    ]


def test_a_running_tunnel_is_not_started_again(monkeypatch, started):
    open_clusters(monkeypatch, listening=[*MAIN.host_ports, TUNNELED_CONSUL_PORT])[
        0
    ].forward_ports()
    assert started == []


def test_no_cluster_publishes_the_port_of_the_tunnel():
    configs = [MAIN, *map(neighbour_config, range(NEIGHBOURS_MAX))]
    assert not any(TUNNELED_CONSUL_PORT in config.host_ports for config in configs)
