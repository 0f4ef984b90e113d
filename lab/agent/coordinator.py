"""Passes orders from the lab to the agents on a team's cluster, and their answers back.

Agents call its port and show the token. Handlers come only through a socket in its own pod, which the lab reaches with `kubectl exec`
(`coordinator relay`): so only those who may use the namespace can give any.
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

PORT = int(os.environ.get("PORT", "7000"))
SOCKET = os.environ.get("SOCKET", "/tmp/orders")
LINE_BYTES_MAX = 32 * 1024 * 1024
"""Chosen: the largest answer has the counters of a node's pods, 22 kB each."""
GREET_EVERY_S = 2.0
GREETS_WITHIN_S = 10.0
"""Chosen: an agent sends its greeting as soon as it is connected."""


class Coordinator:
    """The connected agents by node, and the sessions of the lab by name."""

    def __init__(self, token: str) -> None:
        self._token = token
        self._agents: dict[str, asyncio.StreamWriter] = {}
        self._sessions: dict[str, asyncio.StreamWriter] = {}

    async def agent(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one agent."""
        with contextlib.closing(writer), contextlib.suppress(OSError, ValueError, LookupError, TypeError):
            greeting = json.loads(await asyncio.wait_for(reader.readline(), GREETS_WITHIN_S))
            if not hmac.compare_digest(greeting["token"], self._token):
                return
            self._agents[greeting["node"]] = writer
            try:
                async for line in reader:
                    if session := self._sessions.get(json.loads(line)["session"]):
                        session.write(line)
            finally:
                if self._agents.get(greeting["node"]) is writer:
                    del self._agents[greeting["node"]]

    async def session(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one process of the lab. An order names its node as `to`; a line without an order tells all agents that it is alive."""
        name = uuid4().hex
        self._sessions[name] = writer
        with contextlib.closing(writer), contextlib.suppress(OSError, ValueError):
            async for line in reader:
                self._pass_on(name, json.loads(line))
        del self._sessions[name]
        self.tell_all({"session": name, "over": True})

    def tell_all(self, message: dict[str, Any]) -> None:
        """Send it to every agent."""
        for agent in self._agents.values():
            _send(agent, message)

    def _pass_on(self, name: str, order: dict[str, Any]) -> None:
        node = order.pop("to", "")
        if "order" not in order:
            self.tell_all({"session": name})
            _send(self._sessions[name], {"id": -1})
        elif node in self._agents:
            _send(self._agents[node], {"session": name, **order})
        else:
            _send(self._sessions[name], {"id": order["id"], "failed": [f"reach the agent on {node}", "it is not connected"]})


def _send(writer: asyncio.StreamWriter, message: dict[str, Any]) -> None:
    writer.write(json.dumps(message).encode() + b"\n")  # never waits: a starved node must not hold up the others


async def _serve() -> None:
    coordinator = Coordinator(os.environ["TOKEN"])
    await asyncio.start_unix_server(coordinator.session, SOCKET, limit=LINE_BYTES_MAX)
    await asyncio.start_server(coordinator.agent, os.environ["POD_IP"], PORT, limit=LINE_BYTES_MAX, backlog=4096)
    while True:
        await asyncio.sleep(GREET_EVERY_S)
        coordinator.tell_all({})


def _relay() -> None:
    """Join standard input and output to the coordinator's socket, until either ends."""
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(SOCKET)

    def orders() -> None:
        while chunk := os.read(0, 65_536):
            connection.sendall(chunk)
        connection.shutdown(socket.SHUT_RDWR)

    threading.Thread(target=orders, daemon=True).start()
    while chunk := connection.recv(65_536):
        sys.stdout.buffer.write(chunk)
        sys.stdout.buffer.flush()


if __name__ == "__main__":
    _relay() if sys.argv[1:] == ["relay"] else asyncio.run(_serve())
