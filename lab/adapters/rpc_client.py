"""Sends commands to a node agent and reads its replies, as lines of JSON on any stream."""

import itertools
import json
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any

from lab.core.errors import Unavailable


class RpcClient:
    """Matches replies with requests. It is thread-safe.

    Args:
        send: writes one line.

    Attributes:
        closed: is true once the stream has ended.
    """

    def __init__(self, send: Callable[[bytes], object]) -> None:
        self._send = send
        self._numbers = itertools.count()
        self._waiting: dict[int, Future[Any]] = {}
        self._rest = b""
        self.closed = False

    def submit(self, request: Mapping[str, Any]) -> Future[Any]:
        """Send a request, and return its future reply, which fails with `Unavailable` if the command fails. Cancel it to stop waiting."""
        number = next(self._numbers)
        reply = self._waiting[number] = Future()
        reply.add_done_callback(lambda _: self._waiting.pop(number, None))
        try:
            if self.closed:
                raise ConnectionResetError("it was stopped")
            self._send(json.dumps({"id": number, **request}).encode() + b"\n")
        except OSError as error:
            self.end(str(error))
        return reply

    def feed(self, received: bytes) -> None:
        """Process bytes that the agent has written.

        Raises:
            ValueError: a line is not JSON.
        """
        *lines, self._rest = (self._rest + received).split(b"\n")
        for message in map(json.loads, lines):
            if not (reply := self._pop_pending_reply(message["id"])):
                continue  # The caller has stopped waiting.
            if "failed" in message:
                reply.set_exception(Unavailable(*message["failed"]))
            else:
                reply.set_result(message["answer"])

    def end(self, why: str) -> None:
        """Mark the stream as ended, and fail all pending requests."""
        self.closed = True
        for reply in filter(None, map(self._pop_pending_reply, list(self._waiting))):
            reply.set_exception(Unavailable("reach the node agent", f"it has ended: {why}", "lab heal"))

    def _pop_pending_reply(self, number: int) -> Future[Any] | None:
        reply = self._waiting.pop(number, None)
        return reply if reply and reply.set_running_or_notify_cancel() else None


def timeout_error(command: str, within_s: float, node: str = "a node") -> Unavailable:
    """Return the error for a command that got no reply in time."""
    return Unavailable(f"{command.replace('_', ' ')} on {node}", f"the node agent did not answer within {within_s:g} s", "lab status")
