"""Executes the commands of one lab process, and undoes its faults when that process is gone."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .commands import Handlers
from .failure import CommandFailed
from .protocol import COMMAND_KEY, COMMANDS

COMMAND_THREADS = 64
"""Each probe waits for one reply at a time, but a hanging runtime takes 10 s to time out."""
DEADLINE_CHECK_INTERVAL_S = 1.0


class Session:
    """Executes commands concurrently, and undoes faults at their deadline.

    Args:
        handlers: execute the commands.
        reply: receives each reply, with the `id` of its request. Only one thread calls it at a time.
    """

    def __init__(self, handlers: Handlers, reply: Callable[[dict[str, Any]], object]) -> None:
        self._handlers = handlers
        self._reply = reply
        self._write_lock = threading.Lock()
        self._ended = threading.Event()
        self._pool = ThreadPoolExecutor(COMMAND_THREADS)
        self._in_flight: list[threading.Event] = []
        handlers.undo.adopt(any_owner=False)
        threading.Thread(target=self._undo_overdue, daemon=True).start()

    def submit(self, request: dict[str, Any]) -> None:
        """Start to execute a command in the background."""
        declared, executed = COMMANDS.get(request[COMMAND_KEY]), threading.Event()
        self._pool.submit(self._execute_and_reply, request.pop("id"), request, executed)
        if not (declared and declared.skip_on_exit):
            self._in_flight = [*(event for event in self._in_flight if not event.is_set()), executed]

    def end(self) -> None:
        """Undo all open faults of this session."""
        for executed in self._in_flight:  # A fault can only be undone after its injection has finished.
            executed.wait()
        self._ended.set()
        self._handlers.client_lock.release()  # The next client may start now, because it also heals before it runs.
        self._handlers.undo.run_all()
        self._pool.shutdown()

    def _execute_and_reply(self, request_id: int, request: dict[str, Any], executed: threading.Event) -> None:
        reply: dict[str, Any] = {"id": request_id}
        try:
            reply["answer"] = self._handlers.dispatch(request)
        except CommandFailed as error:
            reply["failed"] = [error.tried, error.cause]
        except Exception as error:  # noqa: BLE001  # The client must get a reply in any case.
            reply["failed"] = [f"execute {request[COMMAND_KEY]}", f"{type(error).__name__}: {error}"]
        finally:
            executed.set()  # Undoing must not wait for a reply on a slow link.
        with self._write_lock:
            self._reply(reply)

    def _undo_overdue(self) -> None:
        while not self._ended.wait(DEADLINE_CHECK_INTERVAL_S):
            self._handlers.undo.start_overdue()
