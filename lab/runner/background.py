"""Calls a function in a thread of its own, so that a run's timeline does not wait for it."""

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

T = TypeVar("T")


def in_background(thread_name: str, function: Callable[[], T]) -> Future[T]:
    """Start `function` in a daemon thread, and return its future result.

    Unlike the thread of a `ThreadPoolExecutor`, this thread cannot keep the process from exiting
    if the function never returns.
    """
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:  # noqa: BLE001  # `future.result()` raises it again.
            future.set_exception(error)

    threading.Thread(target=run, name=thread_name, daemon=True).start()
    return future
