"""One session: carries out the orders of one process of the lab, and undoes its faults when that process is gone."""

import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any

from .commands import Handlers
from .failure import Failed
from .protocol import COMMAND_KEY, COMMANDS

AT_ONCE = 64
"""Chosen: each probe waits for one answer at a time; those of hanging runtimes take 10 s."""
LOOK_EVERY_S = 1.0


class Session:
    """Carries out orders side by side, and undoes faults at their deadline.

    Args:
        orders: what it can do.
        answer: gets each answer, with the `id` of its order; called by one thread at a time.
    """

    def __init__(self, orders: Handlers, answer: Callable[[dict[str, Any]], object]) -> None:
        self._orders = orders
        self._answer = answer
        self._writing = threading.Lock()
        self._over = threading.Event()
        self._pool = ThreadPoolExecutor(AT_ONCE)
        self._acting: list[Future[None]] = []
        orders.undo.adopt(any_owner=False)
        threading.Thread(target=self._undo_overdue, daemon=True).start()

    def take(self, order: dict[str, Any]) -> None:
        """Begin to carry out an order."""
        declared = COMMANDS.get(order[COMMAND_KEY])
        carried_out = self._pool.submit(self._dispatch, order)
        if not (declared and declared.skip_on_exit):
            self._acting = [*(action for action in self._acting if not action.done()), carried_out]

    def end(self) -> None:
        """Undo what is still open."""
        wait(self._acting)  # a fault that is still being injected can only be undone after that
        self._over.set()
        self._orders.claimed.release()  # whoever comes next heals, too
        self._orders.undo.run_all()
        self._pool.shutdown()

    def _dispatch(self, order: dict[str, Any]) -> None:
        answer: dict[str, Any] = {"id": order.pop("id")}
        try:
            answer["answer"] = self._orders.dispatch(order)
        except Failed as error:
            answer["failed"] = [error.tried, error.cause]
        except Exception as error:  # noqa: BLE001  # the lab must hear of it
            answer["failed"] = [f"carry out {order['order']}", f"{type(error).__name__}: {error}"]
        with self._writing:
            self._answer(answer)

    def _undo_overdue(self) -> None:
        while not self._over.wait(LOOK_EVERY_S):
            self._orders.undo.start_overdue()
