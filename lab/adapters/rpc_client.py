"""Commands to a node agent and its answers, as lines of JSON on any stream. Thread-safe."""

import itertools
import json
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any

from lab.core.errors import Unavailable


class RpcClient:
    """Matches answers with orders.

    Args:
        send: writes one line.

    Attributes:
        over: nobody listens any more.
    """

    def __init__(self, send: Callable[[bytes], object]) -> None:
        self._send = send
        self._numbers = itertools.count()
        self._waiting: dict[int, Future[Any]] = {}
        self._rest = b""
        self.over = False

    def begin(self, order: Mapping[str, Any]) -> Future[Any]:
        """Send an order. Its answer fails with `Unavailable` if it is not carried out; cancel it to stop waiting."""
        number = next(self._numbers)
        answer = self._waiting[number] = Future()
        answer.add_done_callback(lambda _: self._waiting.pop(number, None))
        try:
            if self.over:
                raise ConnectionResetError("it was stopped")
            self._send(json.dumps({"id": number, **order}).encode() + b"\n")
        except OSError as error:
            self.end(str(error))
        return answer

    def hear(self, received: bytes) -> None:
        """Take what the agent has written.

        Raises:
            ValueError: it is not JSON.
        """
        *lines, self._rest = (self._rest + received).split(b"\n")
        for said in map(json.loads, lines):
            if not (answer := self._take(said["id"])):
                continue  # too late
            if "failed" in said:
                answer.set_exception(Unavailable(*said["failed"]))
            else:
                answer.set_result(said["answer"])

    def end(self, why: str) -> None:
        """The stream has ended: fail all that wait."""
        self.over = True
        for answer in filter(None, map(self._take, list(self._waiting))):
            answer.set_exception(Unavailable("reach the node agent", f"it has ended: {why}", "lab heal"))

    def _take(self, number: int) -> Future[Any] | None:
        answer = self._waiting.pop(number, None)
        return answer if answer and answer.set_running_or_notify_cancel() else None


def late(order: str, within_s: float, node: str = "a node") -> Unavailable:
    """The error for an order without an answer."""
    return Unavailable(f"{order.replace('_', ' ')} on {node}", f"the node agent did not answer within {within_s:g} s", "lab status")
