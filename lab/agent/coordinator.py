"""Routes commands from the lab to the agents of an existing cluster, and their replies back.

Agents connect to the coordinator's port, and present the token. Commands arrive only through a Unix
socket in the coordinator's pod, which the lab reaches with `kubectl exec` (`coordinator relay`).
Sending a command therefore requires RBAC permissions in the namespace.

Each connection of the lab is a *session*. An agent gets these messages, as lines of JSON:

    {}                                    the coordinator is alive
    {"session": NAME}                     the session is alive
    {"session": NAME, "id": 7, ...}       a request, as in `protocol`
    {"session": NAME, "over": true}       the session has ended
"""

import asyncio
import contextlib
import hmac
import json
import os
import socket
import sys
import threading
from asyncio import StreamReader, StreamWriter
from typing import Any
from uuid import uuid4

from .protocol import COMMAND_KEY

AGENT_PORT = int(os.environ.get("PORT", "7000"))
COMMAND_SOCKET_PATH = os.environ.get("SOCKET", "/tmp/commands")
LINE_BYTES_MAX = 32 * 1024 * 1024
"""A reply is one line, and one with a container's log exceeds asyncio's default of 64 KiB."""
HEARTBEAT_INTERVAL_S = 2.0
HANDSHAKE_TIMEOUT_S = 10.0
"""An agent sends its handshake as soon as it is connected."""
_HEARTBEAT_REPLY_ID = -1
"""No request has this id, so such a reply shows only that the coordinator is alive."""
_CHUNK_BYTES = 65_536


class Coordinator:
    """Tracks the connected agents by node, and the lab's sessions by name."""

    def __init__(self, token: str) -> None:
        self._token = token
        self._agents: dict[str, StreamWriter] = {}
        self._sessions: dict[str, StreamWriter] = {}

    async def serve_agent(self, reader: StreamReader, writer: StreamWriter) -> None:
        """Check an agent's handshake, and then pass on its replies until it disconnects."""
        # A malformed line only ends the connection.
        with (
            contextlib.closing(writer),
            contextlib.suppress(OSError, ValueError, LookupError, TypeError),
        ):
            first_line = await asyncio.wait_for(reader.readline(), HANDSHAKE_TIMEOUT_S)
            handshake = json.loads(first_line)
            if not hmac.compare_digest(handshake["token"], self._token):
                return

            node = handshake["node"]
            self._agents[node] = writer
            try:
                await self._route_replies(reader)
            finally:
                # The agent may have a newer connection by now, which must stay registered.
                if self._agents.get(node) is writer:
                    del self._agents[node]

    async def serve_session(self, reader: StreamReader, writer: StreamWriter) -> None:
        """Pass on the requests of one lab process, and tell the agents when it has disconnected."""
        name = uuid4().hex
        self._sessions[name] = writer

        with contextlib.closing(writer), contextlib.suppress(OSError, ValueError):
            async for line in reader:
                self._route_request(name, json.loads(line))

        del self._sessions[name]
        self.broadcast({"session": name, "over": True})

    def broadcast(self, message: dict[str, Any]) -> None:
        for writer in self._agents.values():
            _send_message(writer, message)

    def _route_request(self, session_name: str, request: dict[str, Any]) -> None:
        """Send a request to the node in its field `to`. Without a command, it is a heartbeat."""
        session = self._sessions[session_name]
        node = request.pop("to", "")

        if COMMAND_KEY not in request:
            self.broadcast({"session": session_name})
            _send_message(session, {"id": _HEARTBEAT_REPLY_ID})
        elif node in self._agents:
            _send_message(self._agents[node], {"session": session_name, **request})
        else:
            failure = [f"reach the agent on {node}", "it is not connected"]
            _send_message(session, {"id": request["id"], "failed": failure})

    async def _route_replies(self, agent: StreamReader) -> None:
        async for line in agent:
            reply = json.loads(line)
            session = self._sessions.get(reply["session"])
            if session:
                session.write(line)


def _send_message(writer: StreamWriter, message: dict[str, Any]) -> None:
    # This never blocks, so a starved node cannot delay the others.
    writer.write(json.dumps(message).encode() + b"\n")


async def _run_coordinator() -> None:
    coordinator = Coordinator(os.environ["TOKEN"])
    await asyncio.start_unix_server(
        coordinator.serve_session, COMMAND_SOCKET_PATH, limit=LINE_BYTES_MAX
    )
    pod_ip = os.environ["POD_IP"]
    await asyncio.start_server(
        coordinator.serve_agent, pod_ip, AGENT_PORT, limit=LINE_BYTES_MAX, backlog=4096
    )

    while True:
        await asyncio.sleep(HEARTBEAT_INTERVAL_S)
        coordinator.broadcast({})


def _relay_stdio() -> None:
    """Connect standard input and output to the coordinator's socket, until either side closes."""
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(COMMAND_SOCKET_PATH)
    threading.Thread(target=_copy_stdin, args=(connection,), daemon=True).start()

    while chunk := connection.recv(_CHUNK_BYTES):
        sys.stdout.buffer.write(chunk)
        sys.stdout.buffer.flush()


def _copy_stdin(connection: socket.socket) -> None:
    while chunk := os.read(0, _CHUNK_BYTES):
        connection.sendall(chunk)
    connection.shutdown(socket.SHUT_RDWR)


if __name__ == "__main__":
    if sys.argv[1:] == ["relay"]:
        _relay_stdio()
    else:
        asyncio.run(_run_coordinator())
