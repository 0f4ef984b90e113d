"""Tests the connection to the node agent, with a fake agent at the other end of a socket."""

import json
import os
import socket
import subprocess
import sys
import threading
import time

import pytest

from lab.adapters.clock import SystemClock
from lab.adapters.node_agent import SESSION_COMMAND, NodeAgent, packed_agent_code
from lab.core.errors import Unavailable


class Engine:
    """Starts a new fake agent for each session. The agent echoes, fails, hangs or exits, depending on the command."""

    def __init__(self):
        self.sessions = 0
        self.killed = False
        self.over = threading.Event()

    def ensure_agent(self):
        return "agent"

    def exec_attached(self, container, argv):
        self.sessions += 1
        ours, its = socket.socketpair()
        threading.Thread(target=self._serve, args=(its,), daemon=True).start()
        return ours, "a program"

    def exec_is_running(self, program):
        return not self.killed

    def _serve(self, line):
        with line, line.makefile("r") as requests:
            requests.readline()  # The first line is the agent's program.
            for request in map(json.loads, requests):
                if request["order"] == "end":
                    line.sendall(self._frame(2, b"MemoryError"))
                    return
                if request["order"] != "hang":
                    reply = (
                        {"failed": ["read x", "no"]}
                        if request["order"] == "fail"
                        else {"answer": request}
                    )
                    framed = self._frame(
                        1, json.dumps({"id": request["id"], **reply}).encode() + b"\n"
                    )
                    line.sendall(framed[:20])
                    line.sendall(framed[20:])
        self.over.set()

    @staticmethod
    def _frame(stream, text):
        return bytes([stream, 0, 0, 0]) + len(text).to_bytes(4, "big") + text


@pytest.fixture
def agent():
    agent = NodeAgent(Engine())
    yield agent
    agent.close()


def test_each_command_gets_its_own_reply(agent):
    found = {}
    threads = [
        threading.Thread(target=lambda n=n: found.update({n: agent("echo", n=n)["n"]}))
        for n in range(20)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert found == {n: n for n in range(20)}
    assert agent._docker.sessions == 1


def test_failed_and_late_commands_are_unavailable_and_the_session_goes_on(agent):
    with pytest.raises(Unavailable) as failed:
        agent("fail")
    assert (failed.value.tried, failed.value.cause) == ("read x", "no")
    with pytest.raises(Unavailable, match=r"did not answer within 0\.1 s"):
        agent("hang", within_s=0.1)
    assert agent("echo", n=1)["n"] == 1
    assert agent._docker.sessions == 1


def test_closing_ends_the_agent_s_input(agent):
    agent("echo")
    agent.close()
    assert agent._docker.over.wait(5)


def test_after_the_agent_has_ended_the_next_command_starts_another(agent):
    began_s = time.monotonic()
    with pytest.raises(Unavailable, match="it has ended: MemoryError"):
        agent("end")
    assert time.monotonic() - began_s < 5
    assert agent("echo", n=1)["n"] == 1
    assert agent._docker.sessions == 2


def test_a_killed_agent_whose_connection_stays_open_is_replaced_after_the_first_late_answer(agent):
    agent("echo")
    agent._docker.killed = True
    with pytest.raises(Unavailable, match="did not answer"):
        agent("hang", within_s=0.1)
    until_s = time.monotonic() + 5
    while not agent._session.client.closed and time.monotonic() < until_s:
        SystemClock().sleep(0.01)
    assert agent("echo", n=1)["n"] == 1
    assert agent._docker.sessions == 2


def test_a_session_brings_its_own_program(tmp_path):
    """The second session finds the program already unpacked."""
    for _ in range(2):
        request = b'{"id": 1, "order": "claim", "who": "a test"}\n'
        env = {
            "LAB_AGENT_FOLDER": "/dev/null/none",
            "TMPDIR": str(tmp_path),
            "PATH": os.environ["PATH"],
        }
        ran = subprocess.run(
            [sys.executable, *SESSION_COMMAND[1:]],
            input=packed_agent_code() + request,
            env=env,
            capture_output=True,
            check=True,
        )
        assert "NotADirectoryError" in json.loads(ran.stdout)["failed"][1]
