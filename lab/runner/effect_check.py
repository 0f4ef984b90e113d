"""Looks for the effect of a fault in the background, because one look can take seconds, as when it waits for a silent broker."""

import threading
from collections.abc import Callable
from concurrent.futures import Future, wait


class EffectCheck:
    """Takes one look at a time.

    Args:
        look: returns whether the effect is visible.
        until_s: the time after which the caller starts no further look.

    Attributes:
        looks: how many have finished.
    """

    def __init__(self, look: Callable[[], bool], until_s: float) -> None:
        self.until_s = until_s
        self.looks = 0
        self._look = look
        self._result: Future[bool] | None = None

    def poll(self, wait_s: float) -> bool | None:
        """Start a look unless one is under way. Return what it saw, or None if it has not finished within `wait_s`."""
        if self._result is None:
            self._result = Future()
            threading.Thread(target=self._run, args=(self._result,), name="fault-effect", daemon=True).start()
        if not wait([self._result], wait_s).done:
            return None
        result, self._result = self._result, None
        self.looks += 1
        return result.result()

    def _run(self, result: Future[bool]) -> None:
        try:
            result.set_result(self._look())
        except Exception as error:  # noqa: BLE001  # `poll` raises it in the runner's thread.
            result.set_exception(error)
