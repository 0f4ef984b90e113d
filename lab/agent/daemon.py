"""Runs the agent on a node of an existing cluster.

The agent connects to the coordinator, so it opens no port, and no command passes through the node's
kubelet. That one connection carries a *session* for each lab process; `coordinator` lists its
messages. The pod sets NODE_NAME, COORDINATOR (host:port) and TOKEN (manifests/existing).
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
"""The agent looks for silent sessions this often, and waits this long before it reconnects."""
CONNECT_TIMEOUT_S = 3.0
_RECEIVE_BYTES_MAX = 1024 * 1024
_UNDO_THREAD_NAME = "end-session"


class Sessions:
    """Serves all sessions that share one connection to the coordinator.

    Args:
        connection: leads to the coordinator.
        new_handlers: creates the handlers of a session, given its name.
        silence_s: limits how long the coordinator or a session may send nothing, and how long a
            write may make no progress.
    """

    def __init__(
        self,
        connection: socket.socket,
        new_handlers: Callable[[str], Handlers],
        silence_s: float = SILENCE_TIMEOUT_S,
    ) -> None:
        self._connection = connection
        self._new_handlers = new_handlers
        self._silence_s = silence_s
        self._sessions: dict[str, Session] = {}
        self._last_seen_s: dict[str, float] = {}
        self._write_lock = threading.Lock()

    def serve(self) -> None:
        """Execute commands until the coordinator disconnects or falls silent, then undo faults."""
        # Only writes can reach this time-out, because reads wait in `select`.
        self._connection.settimeout(self._silence_s)
        try:
            self._receive_messages()
        finally:
            self._disconnect()  # This also wakes threads that are blocked in a write.
            for name in list(self._sessions):
                self._end_session(name)

    def _receive_messages(self) -> None:
        partial_line = b""
        last_received_s = time.monotonic()

        while not self._is_silent_since(last_received_s):
            readable, _, _ = select.select([self._connection], [], [], POLL_INTERVAL_S)
            if readable:
                received = self._connection.recv(_RECEIVE_BYTES_MAX)
                if not received:
                    return
                *lines, partial_line = (partial_line + received).split(b"\n")
                last_received_s = time.monotonic()
                for line in lines:
                    self._handle_message(json.loads(line))

            self._end_silent_sessions()

    def _is_silent_since(self, last_seen_s: float) -> bool:
        return time.monotonic() - last_seen_s >= self._silence_s

    def _handle_message(self, message: dict[str, Any]) -> None:
        name = message.pop("session", "")  # The coordinator's own heartbeat names no session.

        if message.get("over"):
            self._end_session(name)
        elif COMMAND_KEY in message:
            if name not in self._sessions:
                handlers = self._new_handlers(name)
                self._sessions[name] = Session(handlers, partial(self._send_reply, name))
            self._sessions[name].submit(message)

        if name in self._sessions:
            self._last_seen_s[name] = time.monotonic()

    def _end_silent_sessions(self) -> None:
        for name, last_seen_s in list(self._last_seen_s.items()):
            if self._is_silent_since(last_seen_s):
                self._end_session(name)

    def _end_session(self, name: str) -> None:
        """Forget a session, and undo its faults in the background."""
        self._last_seen_s.pop(name, None)
        session = self._sessions.pop(name, None)
        if session:
            threading.Thread(target=session.end, name=_UNDO_THREAD_NAME).start()

    def _send_reply(self, name: str, reply: dict[str, Any]) -> None:
        """Write one complete line, however slow the network is."""
        line = json.dumps({"session": name, **reply}).encode() + b"\n"
        unsent = memoryview(line)

        with self._write_lock:
            try:
                while unsent:  # `sendall` would apply the time-out to the whole line.
                    sent_bytes = self._connection.send(unsent)
                    unsent = unsent[sent_bytes:]
            except OSError:
                self._disconnect()  # Nothing may follow a partial line.

    def _disconnect(self) -> None:
        with contextlib.suppress(OSError):
            self._connection.shutdown(socket.SHUT_RDWR)


def main() -> None:
    """Undo the faults that a killed agent has left, then serve the coordinator for good."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    OwnNodeHandlers().undo_all()

    try:
        _serve_forever()
    finally:
        # Once Python has begun to exit, its thread pools accept no more undo commands.
        for thread in threading.enumerate():
            if thread.name == _UNDO_THREAD_NAME:
                thread.join()


def _serve_forever() -> None:
    host, _, port = os.environ["COORDINATOR"].rpartition(":")
    handshake = {"node": os.environ["NODE_NAME"], "token": os.environ["TOKEN"]}

    while True:
        try:
            with socket.create_connection((host, int(port)), CONNECT_TIMEOUT_S) as connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                connection.sendall(json.dumps(handshake).encode() + b"\n")
                Sessions(connection, OwnNodeHandlers).serve()
        except OSError as error:
            sys.stderr.write(f"no connection to the coordinator: {error}\n")
        time.sleep(POLL_INTERVAL_S)


if __name__ == "__main__":
    main()
