"""Runs the agent on a node of an existing cluster.

The agent connects to the coordinator, so it opens no port and no command passes through the node's kubelet. Its pod sets NODE_NAME,
COORDINATOR (host:port) and TOKEN (manifests/existing).
"""

import contextlib
import json
import os
import select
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
from .protocol import COMMAND_KEY
from .session import Session

SILENCE_TIMEOUT_S = 10.0
"""A session or connection ends after this long without traffic, which is five missed heartbeats."""
POLL_INTERVAL_S = 1.0
CONNECT_TIMEOUT_S = 3.0
_UNDO_THREAD_NAME = "end-session"


class Sessions:
    """Serves all sessions that share one connection to the coordinator.

    Args:
        connection: leads to the coordinator.
        new_handlers: creates the handlers of a session, given its name.
        silence_s: limits how long the coordinator or a session may send nothing, and how long a write may make no progress.
    """

    def __init__(self, connection: socket.socket, new_handlers: Callable[[str], Handlers], silence_s: float = SILENCE_TIMEOUT_S) -> None:
        self._connection = connection
        self._new_handlers = new_handlers
        self._silence_s = silence_s
        self._sessions: dict[str, Session] = {}
        self._last_seen_s: dict[str, float] = {}
        self._write_lock = threading.Lock()

    def serve(self) -> None:
        """Execute commands until the coordinator disconnects or falls silent, then undo all open faults."""
        self._connection.settimeout(self._silence_s)  # Only writes can reach this time-out, because reads wait in `select`.
        rest, last_seen_s = b"", time.monotonic()
        try:
            while time.monotonic() - last_seen_s < self._silence_s:
                if select.select([self._connection], [], [], POLL_INTERVAL_S)[0]:
                    if not (received := self._connection.recv(1 << 20)):
                        return
                    *lines, rest = (rest + received).split(b"\n")
                    last_seen_s = time.monotonic()
                    for line in lines:
                        self._handle_message(json.loads(line))
                for name in [name for name, at_s in self._last_seen_s.items() if time.monotonic() - at_s >= self._silence_s]:
                    self._end_session(name)
        finally:
            self._disconnect()  # This also wakes threads that are blocked in a write.
            for name in list(self._sessions):
                self._end_session(name)

    def _handle_message(self, message: dict[str, Any]) -> None:
        name = message.pop("session", "")
        if message.get("over"):
            self._end_session(name)
        elif COMMAND_KEY in message:
            if name not in self._sessions:
                self._sessions[name] = Session(self._new_handlers(name), partial(self._send_reply, name))
            self._sessions[name].submit(message)
        if name in self._sessions:
            self._last_seen_s[name] = time.monotonic()

    def _end_session(self, name: str) -> None:
        self._last_seen_s.pop(name, None)
        if session := self._sessions.pop(name, None):
            threading.Thread(target=session.end, name=_UNDO_THREAD_NAME).start()

    def _send_reply(self, name: str, reply: dict[str, Any]) -> None:
        """Write one complete line, however slow the link is. If the write fails, disconnect, so that nothing follows a partial line."""
        unsent = memoryview(json.dumps({"session": name, **reply}).encode() + b"\n")
        with self._write_lock:
            try:
                while unsent:  # `sendall` would apply the time-out to the whole line.
                    unsent = unsent[self._connection.send(unsent) :]
            except OSError:
                self._disconnect()

    def _disconnect(self) -> None:
        with contextlib.suppress(OSError):
            self._connection.shutdown(socket.SHUT_RDWR)


def main() -> None:
    """Undo the faults that a killed agent has left, then serve the coordinator and reconnect whenever the connection ends."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    OwnNodeHandlers().undo_all()
    try:
        _serve_forever()
    finally:
        for thread in threading.enumerate():  # Once Python has begun to exit, its thread pools accept no more undo commands.
            if thread.name == _UNDO_THREAD_NAME:
                thread.join()


def _serve_forever() -> None:
    host, _, port = os.environ["COORDINATOR"].rpartition(":")
    handshake = json.dumps({"node": os.environ["NODE_NAME"], "token": os.environ["TOKEN"]}).encode() + b"\n"
    while True:
        try:
            with socket.create_connection((host, int(port)), CONNECT_TIMEOUT_S) as connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                connection.sendall(handshake)
                Sessions(connection, OwnNodeHandlers).serve()
        except OSError as error:
            sys.stderr.write(f"no connection to the coordinator: {error}\n")
        time.sleep(POLL_INTERVAL_S)


if __name__ == "__main__":
    main()
