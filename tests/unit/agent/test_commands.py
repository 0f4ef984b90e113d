"""Tests what follows from the declaration of a command."""

import pytest

from lab.agent.commands import Handlers
from lab.agent.failure import CommandFailed
from lab.agent.own_node import OwnNodeHandlers
from lab.agent.protocol import COMMANDS, command, send
from lab.clusters.existing.cluster import Agents


@pytest.fixture
def declare(monkeypatch):
    """Return a function that adds the command `count` to the agent for one test."""

    def count(self, nodes: list[str]) -> int:
        return len(nodes)

    def with_options(**options):
        monkeypatch.setitem(COMMANDS, "count", None)
        monkeypatch.setattr(Handlers, "count", command(**options)(count), raising=False)

    return with_options


def test_a_new_command_works_on_kind_and_is_denied_on_an_existing_cluster(declare):
    declare()
    assert Handlers().dispatch({"order": "count", "nodes": []}) == 0
    with pytest.raises(CommandFailed, match="not allowed on the nodes of an existing cluster"):
        OwnNodeHandlers().dispatch({"order": "count", "nodes": []})


def test_an_allowed_command_goes_to_each_node_and_its_replies_are_merged(declare):
    declare(on_existing=True, merge=sum)
    agents = Agents(
        lambda requests, _: [OwnNodeHandlers().dispatch(request) for request in requests.values()],
        "a",
        ["a", "b", "c"],
    )
    assert send(agents, Handlers.count, ["b", "c"]) == 2


def test_a_command_for_several_nodes_cannot_be_declared_without_a_merge(declare):
    with pytest.raises(TypeError, match="needs merge="):
        declare(on_existing=True)


@pytest.mark.parametrize(
    "name",
    [
        "pin",
        "write_cap",
        "cpu_settings",
        "thaw",
        "raise_inotify",
        "restore_inotify",
        "blackhole",
        "raise_priority",
    ],
)
def test_commands_for_host_settings_are_denied_on_an_existing_cluster(name):
    with pytest.raises(CommandFailed, match="not allowed"):
        OwnNodeHandlers().dispatch({"order": name})


def test_the_client_waits_longer_than_the_program_may_run():
    waits_s = []
    send(lambda _, within_s, **__: waits_s.append(within_s), Handlers.run, "node", ["true"], 60.0)
    assert 60 < waits_s[0] < 70
