"""Tests the agent's replies on a link that is slower than the agent writes."""

import contextlib
import json
import socket
import threading

import pytest

from lab.agent import daemon
from lab.agent.commands import Handlers

TEXT = "x" * 300_000
REQUEST = (
    json.dumps({"session": "s", "id": 1, "order": "load_text", "name": "large"}).encode() + b"\n"
)


class LargeReply(Handlers):
    def __init__(self, owner):
        super().__init__(owner)
        self.undo.adopt = lambda **_: None

    def load_text(self, name):
        return TEXT


@pytest.fixture
def connect(monkeypatch):
    """Return a function that starts an agent, and returns the coordinator's end of its connection and its thread."""
    monkeypatch.setattr(daemon, "POLL_INTERVAL_S", 0.01)
    coordinator, agent = socket.socketpair()
    agent.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    coordinator.settimeout(20)

    def start(silence_s):
        serving = threading.Thread(
            target=daemon.Sessions(agent, LargeReply, silence_s).serve, daemon=True
        )
        coordinator.sendall(REQUEST)
        serving.start()
        return coordinator, serving

    with agent, coordinator:
        yield start


def test_a_reply_arrives_complete_although_the_link_stalls_for_longer_than_a_read_waits(connect):
    coordinator, serving = connect(silence_s=60)
    received = coordinator.recv(1000)
    serving.join(0.2)
    with coordinator.makefile("rb") as stream:
        assert json.loads(received + stream.readline())["answer"] == TEXT
    coordinator.shutdown(socket.SHUT_RDWR)
    serving.join(20)


def test_the_agent_disconnects_when_a_write_makes_no_progress_although_heartbeats_arrive(connect):
    coordinator, serving = connect(silence_s=0.3)
    with contextlib.suppress(BrokenPipeError):
        for _ in range(1000):
            coordinator.sendall(b'{"session": "s"}\n')
            serving.join(0.02)
    serving.join(0.1)
    assert not serving.is_alive()
