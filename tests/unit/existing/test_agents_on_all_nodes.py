"""Tests that commands go to the agents that they concern, and that the replies are merged."""

from signal import SIGCONT

import pytest

from lab.clusters.existing.cluster import Agents
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes

NODES = ["core", "one", "two"]


def nodes_answering(answers, sent):
    def send_each(requests, within_s):
        sent.update(requests)
        if isinstance(answers, Exception):
            raise answers
        return [answers.get(node) for node in requests]

    return Nodes(Agents(send_each, "core", NODES), lambda: {node: node for node in NODES})


@pytest.mark.parametrize(
    ("call", "answers", "merged"),
    [
        (lambda nodes: nodes.signal(["one", "two"], "consul", SIGCONT), {"one": 2, "two": 3}, 5),
        (lambda nodes: nodes.stopped(["core"], "java"), {"core": ["T"]}, True),
        (
            lambda nodes: nodes.read_counter_files(),
            {"core": {}, "one": {"a": "eA=="}, "two": {"b": ""}},
            {"a": b"x", "b": b""},
        ),
        (
            lambda nodes: nodes.used_s("lab-x"),
            {node: {"running": 1, "used_s": 0.5} for node in NODES},
            1.5,
        ),
        (lambda nodes: nodes.acquire_client_lock(), {"core": ""}, None),
        (lambda nodes: nodes.dropped_messages("two"), {"two": 7}, 7),
    ],
)
def test_replies_are_merged(call, answers, merged):
    sent = {}
    assert call(nodes_answering(answers, sent)) == merged
    assert sent.keys() == answers.keys()


def test_each_agent_stores_only_its_own_part_of_an_undo():
    sent, undo = {}, []
    nodes = nodes_answering({}, sent)
    nodes.recording_copy(undo).end("lab-flap")
    nodes.recording_copy(undo).signal(["core"], "java", SIGCONT)
    nodes.register_undo("run/0", undo, 60)
    assert {
        node: [step["order"] for step in request["commands"]] for node, request in sent.items()
    } == {
        "core": ["end_loop", "send_signal"],
        "one": ["end_loop"],
        "two": ["end_loop"],
    }


def test_a_silent_agent_stops_a_fault_from_being_injected_but_not_from_being_closed():
    nodes = nodes_answering(Unavailable("reach the agent on two", "it is not connected"), {})
    nodes.clear_undo("run/0")
    with pytest.raises(Unavailable):
        nodes.register_undo("run/0", [{"order": "end_loop", "name": "lab-flap"}], 60)
