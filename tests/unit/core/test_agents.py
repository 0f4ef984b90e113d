"""Tests the mapping from gossip members to pods."""

import pytest

from lab.core.agents import GossipMember, parse_member_name, pod_of_member


@pytest.mark.parametrize(
    ("name", "parsed"),
    [
        ("consul-0", GossipMember("consul-0")),
        ("app-5d9c7bf5c4-x2vqz", GossipMember("app-5d9c7bf5c4-x2vqz")),
        ("app-5d9c7bf5c4-x2vqz-a3-0", GossipMember("app-5d9c7bf5c4-x2vqz", 3, 0)),
        ("app-5d9c7bf5c4-x2vqz-a10-12", GossipMember("app-5d9c7bf5c4-x2vqz", 10, 12)),
    ],
)
def test_a_name_tells_pod_slot_and_generation(name, parsed):
    assert parse_member_name(name) == parsed
    assert pod_of_member(name) == parsed.pod
