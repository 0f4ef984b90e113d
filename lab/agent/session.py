"""Executes the commands of one lab process, and undoes its faults when that process is gone.

A *session* lasts as long as the connection of that process. On kind, `__main__` runs a single
session. On an existing cluster, `daemon` runs one for each process that the coordinator serves.
"""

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
    """Executes commands concurrently, and undoes each fault at its deadline at the latest.

    Args:
        handlers: execute the commands.
        send_reply: gets each reply, with the `id` of its request, from one thread at a time.
    """

    def __init__(self, handlers: Handlers, send_reply: Callable[[dict[str, Any]], object]) -> None:
        self._handlers = handlers
        self._send_reply = send_reply
        self._reply_lock = threading.Lock()
        self._ended = threading.Event()
        self._pool = ThreadPoolExecutor(COMMAND_THREADS)
        self._in_flight: list[threading.Event] = []
        """Each command that `end` must wait for sets its event when it has been executed."""

        # An earlier session of the same lab process may have died with open faults.
        handlers.undo.adopt(any_owner=False)
        threading.Thread(target=self._undo_overdue_faults, daemon=True).start()

    def submit(self, request: dict[str, Any]) -> None:
        """Start a command in the background. Only one thread may submit, and not after `end`."""
        declaration = COMMANDS.get(request[COMMAND_KEY])
        request_id = request.pop("id")
        executed = threading.Event()
        self._pool.submit(self._execute_and_reply, request_id, request, executed)

        if declaration is None or not declaration.skip_on_exit:
            unfinished = [event for event in self._in_flight if not event.is_set()]
            self._in_flight = [*unfinished, executed]

    def end(self) -> None:
        """Undo all open faults of this session, and release its lock on the lab."""
        # A fault can only be undone after its injection has finished.
        for executed in self._in_flight:
            executed.wait()
        self._ended.set()

        # The next client may start now, because it also heals before it runs.
        self._handlers.client_lock.release()
        self._handlers.undo.run_all()
        self._pool.shutdown()

    def _execute_and_reply(
        self, request_id: int, request: dict[str, Any], executed: threading.Event
    ) -> None:
        reply: dict[str, Any] = {"id": request_id}
        try:
            reply["answer"] = self._handlers.dispatch(request)
        except CommandFailed as error:
            reply["failed"] = [error.tried, error.cause]
        except Exception as error:  # noqa: BLE001  # The client must get a reply in any case.
            cause = f"{type(error).__name__}: {error}"
            reply["failed"] = [f"execute {request[COMMAND_KEY]}", cause]
        finally:
            executed.set()  # Undoing must not wait for a reply on a slow network.

        with self._reply_lock:
            self._send_reply(reply)

    def _undo_overdue_faults(self) -> None:
        while not self._ended.wait(DEADLINE_CHECK_INTERVAL_S):
            self._handlers.undo.start_overdue()
