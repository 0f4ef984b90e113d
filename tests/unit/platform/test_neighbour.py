"""Tests the neighbour's objects, and waiting for its agents to join the wanted gossip pool."""

import pytest
from ruamel.yaml import YAML

from lab.core import paths
from lab.core.errors import Aborted
from lab.experiments.neighbour import Neighbour
from lab.platform import neighbour
from tests.support.fakes import FakeClock, FakeProgress


class Pool:
    """Fakes a Consul client that knows members and a leader."""

    def __init__(self, alive, leader="198.19.1.2:8300"):
        self._alive = alive.split()
        self._leader = leader

    def members(self):
        return {**dict.fromkeys(self._alive, "alive"), "neighbour-app-0": "left"}

    def leader(self):
        return self._leader


SERVERS, AGENTS = "consul-0 consul-1 consul-2", "neighbour-app-1 neighbour-app-2"


@pytest.mark.parametrize(
    ("pool", "own", "first"),
    [
        ("shared", Pool(f"{SERVERS} app-1 {AGENTS}"), Pool(f"{SERVERS} app-1 {AGENTS}")),
        ("own", Pool(f"neighbour-consul-1 {AGENTS}"), Pool(f"{SERVERS} app-1")),
    ],
)
def test_agents_are_awaited_in_the_wanted_pool(pool, own, first):
    neighbour.await_members(FakeProgress(), FakeClock(), Neighbour(pods=2, pool=pool), own, first)


@pytest.mark.parametrize(
    ("pool", "own", "first", "said"),
    [
        (
            "shared",
            Pool(f"{SERVERS} neighbour-app-1"),
            Pool(f"{SERVERS} neighbour-app-1"),
            "see 1 of 2 neighbours and 3 others",
        ),
        (
            "shared",
            Pool(f"{SERVERS} {AGENTS}"),
            Pool(SERVERS),
            "the first cluster sees 0 neighbours",
        ),
        ("shared", Pool(AGENTS), Pool(f"{SERVERS} {AGENTS}"), "and 0 others"),
        ("shared", Pool(f"{SERVERS} {AGENTS}", ""), Pool(f"{SERVERS} {AGENTS}"), "know no leader"),
        (
            "own",
            Pool(f"{SERVERS} neighbour-consul-1 {AGENTS}"),
            Pool(f"{SERVERS} {AGENTS}"),
            "and 3 others; the first cluster sees 2",
        ),
    ],
)
def test_agents_in_another_pool_are_not_enough(pool, own, first, said):
    with pytest.raises(Aborted, match=said):
        neighbour.await_members(
            FakeProgress(), FakeClock(), Neighbour(pods=2, pool=pool), own, first
        )


def test_its_agent_has_the_same_settings_as_those_of_the_first_cluster():
    def agent(file: str) -> list[str]:
        pod = YAML(typ="safe").load((paths.project() / "manifests" / file).read_text())["spec"][
            "template"
        ]["spec"]
        command = next(
            container["command"] for container in pod["containers"] if container["name"] == "consul"
        )
        return [word for word in command if not word.startswith(("-retry-join=", "-hcl=service"))]

    assert agent("neighbour/pods.yaml") == agent("workload/app.yaml")
