"""Tests the coordinator and an agent in one process. The agent's commands only write to a queue."""

import asyncio
import contextlib
import json
import socket
import threading
from queue import Queue

import pytest

from lab.agent.client_lock import ClientLock
from lab.agent.commands import Handlers
from lab.agent.coordinator import Coordinator
from lab.agent.daemon import Sessions
from lab.agent.undo import Undo

REGISTER_UNDO = {
    "id": 1,
    "to": "one",
    "order": "register_undo",
    "name": "fault",
    "commands": [{"order": "save_text", "text": "undone"}],
    "after_s": 600,
}


@pytest.fixture
def coordinator():
    """Yield a function that connects to a coordinator as an `agent` or a `session`."""
    loop, serving, ends = asyncio.new_event_loop(), Coordinator("secret"), contextlib.ExitStack()
    thread, served = threading.Thread(target=loop.run_forever), []
    thread.start()

    async def serve(kind, there):
        await getattr(serving, f"serve_{kind}")(*await asyncio.open_connection(sock=there))

    def connect(kind):
        here, there = socket.socketpair()
        here.settimeout(20)
        served.append(asyncio.run_coroutine_threadsafe(serve(kind, there), loop))
        return ends.enter_context(here)

    with ends:
        yield connect
    for one in served:
        one.result(20)
    asyncio.run_coroutine_threadsafe(asyncio.sleep(0), loop).result(20)
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


def call(session, request):
    session.sendall(json.dumps(request).encode() + b"\n")
    return json.loads(session.recv(65536))


@pytest.fixture
def agent(coordinator, tmp_path):
    """Yield a function that starts an agent and returns its queue. The agent stops before its socket is closed."""
    with contextlib.ExitStack() as agents:
        yield lambda **options: agents.enter_context(
            running_agent(coordinator, tmp_path, **options)
        )


@contextlib.contextmanager
def running_agent(coordinator, folder, token="secret", silence_s=60.0):
    calls = Queue()

    class Recording(Handlers):
        def __init__(self, owner):
            super().__init__(owner)
            self.undo, self.client_lock = (
                Undo(self.dispatch, owner, folder),
                ClientLock(owner, folder),
            )

        def save_text(self, text):
            calls.put(text)

    def serve():
        with contextlib.suppress(OSError):
            Sessions(connection, Recording, silence_s).serve()
        calls.put("disconnected")

    connection = coordinator("agent")
    connection.sendall(json.dumps({"node": "one", "token": token}).encode() + b"\n")
    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    yield calls
    with contextlib.suppress(OSError):  # The agent may have disconnected already.
        connection.shutdown(socket.SHUT_RDWR)
    thread.join(20)
    assert not thread.is_alive()


def registered(coordinator):
    session = coordinator("session")
    assert any(
        "answer" in call(session, REGISTER_UNDO) for _ in range(1000)
    )  # Retry until the agent is connected.
    return session


def test_a_fault_is_undone_when_its_session_ends_and_not_when_another_does(coordinator, agent):
    calls = agent()
    session, other = registered(coordinator), coordinator("session")
    call(other, {"id": 1, "to": "one", "order": "save_text", "text": "first"})
    other.close()
    call(session, {"id": 2, "to": "one", "order": "save_text", "text": "second"})
    session.close()
    assert [calls.get(timeout=20) for _ in range(3)] == ["first", "second", "undone"]


def test_a_fault_is_undone_when_heartbeats_stop_on_an_open_connection(coordinator, agent):
    calls = agent(silence_s=1.0)
    registered(coordinator)
    assert {calls.get(timeout=20) for _ in range(2)} == {"undone", "disconnected"}


def test_an_agent_without_the_token_gets_no_commands(coordinator, agent):
    assert agent(token="guessed").get(timeout=20) == "disconnected"
    assert call(coordinator("session"), REGISTER_UNDO)["failed"] == [
        "reach the agent on one",
        "it is not connected",
    ]
