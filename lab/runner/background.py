"""Calls a function in a thread of its own, so that the timeline does not wait for it."""

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

T = TypeVar("T")


def in_background(name: str, call: Callable[[], T]) -> Future[T]:
    """Return the future result of `call`. Unlike an executor's thread, this one cannot keep the process from exiting."""
    result: Future[T] = Future()

    def run() -> None:
        try:
            result.set_result(call())
        except BaseException as error:  # noqa: BLE001  # `result()` raises it in the runner's thread.
            result.set_exception(error)

    threading.Thread(target=run, name=name, daemon=True).start()
    return result
