"""The agent on a node of a team's cluster. It calls the coordinator, so it opens no port, and no order passes the node's kubelet.

NODE_NAME, COORDINATOR (host:port) and TOKEN come from its pod (manifests/existing).
"""

import contextlib
import json
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from .commands import Handlers
from .own_node import OwnNodeHandlers
from .session import Session

SILENCE_S = 10.0
"""A session that says nothing for this long is over. Chosen: five missed greetings of the lab."""
LOOK_S = 1.0


class Sessions:
    """The sessions on one connection to the coordinator.

    Args:
        connection: to the coordinator.
        orders_of: makes the orders of a session, given its name.
        silence_s: see `SILENCE_S`.
    """

    def __init__(self, connection: socket.socket, orders_of: Callable[[str], Handlers], silence_s: float = SILENCE_S) -> None:
        self._connection = connection
        self._orders_of = orders_of
        self._silence_s = silence_s
        self._open: dict[str, Session] = {}
        self._heard_s: dict[str, float] = {}
        self._writing = threading.Lock()

    def serve(self) -> None:
        """Carry out orders until the coordinator is gone or silent, then undo what is open."""
        self._connection.settimeout(LOOK_S)
        rest, heard_s = b"", time.monotonic()
        try:
            while time.monotonic() - heard_s < self._silence_s:
                with contextlib.suppress(TimeoutError):
                    if not (received := self._connection.recv(1 << 20)):
                        return
                    *lines, rest = (rest + received).split(b"\n")
                    heard_s = time.monotonic()
                    for line in lines:
                        self._take(json.loads(line))
                for name in [name for name, at_s in self._heard_s.items() if time.monotonic() - at_s >= self._silence_s]:
                    self._end(name)
        finally:
            for name in list(self._open):
                self._end(name)

    def _take(self, message: dict[str, Any]) -> None:
        name = message.pop("session", "")
        if message.get("over"):
            self._end(name)
        elif "order" in message:
            if name not in self._open:
                self._open[name] = Session(self._orders_of(name), partial(self._say, name))
            self._open[name].take(message)
        if name in self._open:
            self._heard_s[name] = time.monotonic()

    def _end(self, name: str) -> None:
        self._heard_s.pop(name, None)
        if session := self._open.pop(name, None):
            threading.Thread(target=session.end).start()  # Python waits for it before it exits

    def _say(self, name: str, answer: dict[str, Any]) -> None:
        with self._writing, contextlib.suppress(OSError):  # `serve` notices it, too
            self._connection.sendall(json.dumps({"session": name, **answer}).encode() + b"\n")


def main() -> None:
    """Undo what a killed agent has left, then serve the coordinator, and call it again whenever it is gone."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    OwnNodeHandlers().undo_all()
    host, _, port = os.environ["COORDINATOR"].rpartition(":")
    greeting = json.dumps({"node": os.environ["NODE_NAME"], "token": os.environ["TOKEN"]}).encode() + b"\n"
    while True:
        try:
            with socket.create_connection((host, int(port)), LOOK_S * 3) as connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                connection.sendall(greeting)
                Sessions(connection, OwnNodeHandlers).serve()
        except OSError as error:
            sys.stderr.write(f"no connection to the coordinator: {error}\n")
        time.sleep(LOOK_S)


if __name__ == "__main__":
    main()
