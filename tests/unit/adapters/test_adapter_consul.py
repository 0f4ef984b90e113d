"""Tests the Consul client against a mock server that answers, fails, hangs and disconnects."""

import base64
import json

import pytest
from adapter_fakes import silent

from lab.adapters.consul import ConsulClient, PoolView
from lab.core.errors import Unavailable

MEMBERS = [
    {"Name": name, "Status": status}
    for name, status in (("a", 1), ("b", 2), ("c", 3), ("d", 4), ("e", 9))
]


@pytest.fixture
def client(server):
    client = ConsulClient(server.port, timeout_s=30)
    yield client
    client.close()


def test_a_consistent_read_sets_the_parameter_and_decodes_the_value(server, client):
    server.routes["GET /v1/kv/lab/probe"] = (
        200,
        [{"Key": "lab/probe", "Value": base64.b64encode(b"1").decode()}],
    )
    assert client.read("lab/probe", consistent=True) == b"1"
    assert "consistent" in server.asked[0][2]


def test_a_missing_key_reads_as_none(client):
    assert client.read("lab/none") is None


def test_a_write_puts_the_value(server, client):
    server.routes["PUT /v1/kv/lab/probe"] = (200, b"true")
    client.write("lab/probe", "17")
    assert server.bodies == [b"17"]


def test_leader_and_counters_are_read(server, client):
    server.routes |= {
        "GET /v1/status/leader": (200, "10.0.0.1:8300"),
        "GET /v1/agent/self": (200, {"Stats": {"serf_lan": {"health_score": "0"}}}),
    }
    assert client.leader() == "10.0.0.1:8300"
    assert client.gossip_stats() == {"health_score": "0"}


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        (b"false", "refused"),
        ((500, b"No cluster leader"), "500 No cluster leader"),
        (b"<html>", "decode JSON"),
        (silent, "timed out after 0.1 s"),
    ],
)
def test_a_failure_says_its_cause(server, answer, cause):
    server.routes["PUT /v1/kv/lab/probe"] = answer
    with pytest.raises(Unavailable, match=cause):
        ConsulClient(server.port, timeout_s=0.1 if answer is silent else 30, keep=False).write(
            "lab/probe", "17"
        )


def test_a_refused_connection_raises_unavailable(closed_port):
    with pytest.raises(Unavailable, match="ConnectionRefusedError"):
        ConsulClient(closed_port, timeout_s=30).leader()


@pytest.mark.parametrize(("keep", "connections"), [(True, 1), (False, 3)])
def test_the_connection_is_reused_only_on_request(server, keep, connections):
    server.routes["GET /v1/status/leader"] = (200, "a")
    client = ConsulClient(server.port, timeout_s=30, keep=keep)
    for _ in range(3):
        client.leader()
    client.close()
    assert server.connections == connections


def test_the_client_reconnects_after_the_server_closes_an_idle_connection(server, client):
    def hang_up(handler):
        handler.give(200, b'"a"')
        handler.close_connection = True

    server.routes["GET /v1/status/leader"] = hang_up
    assert [client.leader(), client.leader()] == ["a", "a"]
    assert server.connections == 2


def test_a_pool_view_uses_a_single_connection(server, client):
    server.routes |= {
        "GET /v1/agent/self": (
            200,
            {"Config": {"NodeName": "a"}, "Stats": {"serf_lan": {"health_score": "3"}}},
        ),
        "GET /v1/agent/members": (200, MEMBERS),
    }
    assert client.gossip_pool_view() == PoolView(
        "a", 3, {"a": "alive", "b": "leaving", "c": "left", "d": "failed", "e": "none"}
    )
    assert server.connections == 1


def test_healthy_instances_are_named_by_node_and_id(server, client):
    entries = [{"Node": {"Node": name}, "Service": {"ID": "app"}} for name in ("app-1", "app-2")]
    server.routes["GET /v1/health/service/app"] = (200, entries)
    assert client.healthy_instances("app") == {"app-1:app", "app-2:app"}
    assert "passing" in server.asked[0][2]


def test_an_instance_is_registered_and_deregistered(server, client):
    server.routes |= {
        "PUT /v1/catalog/register": (200, b"true"),
        "PUT /v1/catalog/deregister": (200, b"true"),
    }
    client.register("canary-7", "canary", ("198.19.192.90", 8090))
    client.deregister("canary-7")
    put, taken = (json.loads(body) for body in server.bodies)
    assert (put["node"], put["address"]) == ("canary", "198.19.192.90")
    assert put["service"] == {
        "ID": "canary-7",
        "Service": "canary",
        "Address": "198.19.192.90",
        "Port": 8090,
    }
    assert (taken["node"], taken["serviceid"]) == ("canary", "canary-7")
