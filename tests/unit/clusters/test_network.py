import json

import pytest

from lab.clusters.kind import network
from lab.core.nodes import Nodes
from tests.support.fake_engine import FakeAgent


def test_each_node_has_its_own_range():
    assert network.assign_pod_cidrs(["control", "core"], "198.19.0.0/17") == {
        "control": "198.19.0.0/24",
        "core": "198.19.1.0/24",
    }
    with pytest.raises(ValueError, match="2 ranges"):
        network.assign_pod_cidrs(["a", "b", "c"], "198.19.0.0/23")


def test_a_node_has_routes_to_the_pods_of_the_others():
    agent = FakeAgent()
    nodes = Nodes(agent, lambda: {"a": "a", "b": "b"})
    network.configure_nodes(
        nodes,
        {"a": "198.18.1.2", "b": "198.18.1.3"},
        network.assign_pod_cidrs(["a", "b"], "198.19.0.0/17"),
        "198.19.192.0/20",
    )
    assert agent.ran["a"] == [
        "ip route replace unreachable 198.19.192.0/20",
        "ip route replace 198.19.1.0/24 via 198.18.1.3",
    ]
    (written,) = [
        words for order, words in agent.asked if order == "write" and words["node"] == "b"
    ]
    assert written["path"] == network.CNI_CONFIG_FILE
    assert json.loads(written["text"])["plugins"][0]["ipam"]["ranges"] == [
        [{"subnet": "198.19.1.0/24"}]
    ]
