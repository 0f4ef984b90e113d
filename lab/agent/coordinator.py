"""Routes commands from the lab to the agents of an existing cluster, and their replies back.

Agents connect to its port and present the token. Commands arrive only through a Unix socket in its own pod, which the lab reaches with
`kubectl exec` (`coordinator relay`). Sending a command therefore requires RBAC permissions in the namespace.
"""

import asyncio
import contextlib
import hmac
import json
import os
import socket
import sys
import threading
from typing import Any
from uuid import uuid4

from .protocol import COMMAND_KEY

AGENT_PORT = int(os.environ.get("PORT", "7000"))
COMMAND_SOCKET_PATH = os.environ.get("SOCKET", "/tmp/commands")
LINE_BYTES_MAX = 32 * 1024 * 1024
"""The largest reply holds the counters of a node's pods, at 22 kB each."""
HEARTBEAT_INTERVAL_S = 2.0
HANDSHAKE_TIMEOUT_S = 10.0
"""An agent sends its handshake as soon as it is connected."""


class Coordinator:
    """Tracks the connected agents by node, and the lab's sessions by name."""

    def __init__(self, token: str) -> None:
        self._token = token
        self._agents: dict[str, asyncio.StreamWriter] = {}
        self._sessions: dict[str, asyncio.StreamWriter] = {}

    async def serve_agent(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, ValueError, LookupError, TypeError):
            handshake = json.loads(await asyncio.wait_for(reader.readline(), HANDSHAKE_TIMEOUT_S))
            if not hmac.compare_digest(handshake["token"], self._token):
                return
            self._agents[handshake["node"]] = writer
            try:
                async for line in reader:
                    if session := self._sessions.get(json.loads(line)["session"]):
                        session.write(line)
            finally:
                if self._agents.get(handshake["node"]) is writer:
                    del self._agents[handshake["node"]]

    async def serve_session(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one lab process. A request names its node in `to`; a line without a command is a heartbeat for all agents."""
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

    def _route_request(self, name: str, request: dict[str, Any]) -> None:
        node = request.pop("to", "")
        if COMMAND_KEY not in request:
            self.broadcast({"session": name})
            _send_message(self._sessions[name], {"id": -1})
        elif node in self._agents:
            _send_message(self._agents[node], {"session": name, **request})
        else:
            _send_message(self._sessions[name], {"id": request["id"], "failed": [f"reach the agent on {node}", "it is not connected"]})


def _send_message(writer: asyncio.StreamWriter, message: dict[str, Any]) -> None:
    writer.write(json.dumps(message).encode() + b"\n")  # This never blocks, so a starved node cannot delay the others.


async def _run_coordinator() -> None:
    coordinator = Coordinator(os.environ["TOKEN"])
    await asyncio.start_unix_server(coordinator.serve_session, COMMAND_SOCKET_PATH, limit=LINE_BYTES_MAX)
    await asyncio.start_server(coordinator.serve_agent, os.environ["POD_IP"], AGENT_PORT, limit=LINE_BYTES_MAX, backlog=4096)
    while True:
        await asyncio.sleep(HEARTBEAT_INTERVAL_S)
        coordinator.broadcast({})


def _relay_stdio() -> None:
    """Connect standard input and output to the coordinator's socket until either side closes."""
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(COMMAND_SOCKET_PATH)

    def copy_input() -> None:
        while chunk := os.read(0, 65_536):
            connection.sendall(chunk)
        connection.shutdown(socket.SHUT_RDWR)

    threading.Thread(target=copy_input, daemon=True).start()
    while chunk := connection.recv(65_536):
        sys.stdout.buffer.write(chunk)
        sys.stdout.buffer.flush()


if __name__ == "__main__":
    _relay_stdio() if sys.argv[1:] == ["relay"] else asyncio.run(_run_coordinator())
