"""Sends commands to a node agent and reads its replies, as lines of JSON on any stream.

The agent executes commands concurrently, so replies arrive in any order, and are matched by their
`id` (`lab.agent.protocol`). The stream is a `docker exec` in `node_agent`, and a `kubectl exec` in
`coordinator`. Its owner passes all output to `RpcClient.feed`, and finally calls `RpcClient.end`.
"""

import itertools
import json
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any

from lab.core.errors import Command, Unavailable


class RpcClient:
    """Matches replies with requests. The class is thread-safe.

    Args:
        send: writes one line to the stream.

    Attributes:
        closed: is true once the stream has ended.
    """

    def __init__(self, send: Callable[[bytes], object]) -> None:
        self._send = send
        self._request_ids = itertools.count()
        self._pending: dict[int, Future[Any]] = {}
        self._partial_line = b""
        self.closed = False

    def submit(self, request: Mapping[str, Any]) -> Future[Any]:
        """Send a request, and return its future answer. Cancel the future to stop waiting.

        The future fails with `Unavailable` if the command fails, or if the stream ends.
        """
        request_id = next(self._request_ids)
        reply: Future[Any] = Future()
        self._pending[request_id] = reply
        reply.add_done_callback(lambda _: self._pending.pop(request_id, None))

        if self.closed:
            self.end("it was stopped")
            return reply

        line = json.dumps({"id": request_id, **request}).encode() + b"\n"
        try:
            self._send(line)
        except OSError as error:
            self.end(str(error))
        return reply

    def feed(self, received: bytes) -> None:
        """Process bytes that the agent has written, which may end within a line.

        Raises:
            ValueError: a line is not JSON.
        """
        *lines, self._partial_line = (self._partial_line + received).split(b"\n")
        for line in lines:
            message = json.loads(line)
            reply = self._claim_reply(message["id"])
            if reply is None:
                continue

            if "failed" in message:
                reply.set_exception(Unavailable(*message["failed"]))
            else:
                reply.set_result(message["answer"])

    def end(self, cause: str) -> None:
        """Mark the stream as ended, and fail all pending requests."""
        self.closed = True
        for request_id in list(self._pending):
            reply = self._claim_reply(request_id)
            if reply is not None:
                error = Unavailable(
                    "reach the node agent", f"it has ended: {cause}", Command("lab heal")
                )
                reply.set_exception(error)

    def _claim_reply(self, request_id: int) -> Future[Any] | None:
        """Return a request's future for this thread to complete, or None if nobody waits for it."""
        reply = self._pending.pop(request_id, None)
        # Once the future counts as running, its caller can no longer cancel it.
        if reply is not None and reply.set_running_or_notify_cancel():
            return reply
        return None


def timeout_error(command: str, within_s: float, node: str = "a node") -> Unavailable:
    """Return the error for a command that got no reply in time."""
    action = command.replace("_", " ")
    cause = f"the node agent did not answer within {within_s:g} s"
    return Unavailable(f"{action} on {node}", cause, Command("lab status"))
