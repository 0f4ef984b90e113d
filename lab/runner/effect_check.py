"""Looks for the effect of a fault in the background, because one look can take seconds, as when it waits for a silent broker."""

from collections.abc import Callable
from concurrent.futures import Future, wait

from lab.runner.background import in_background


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
            self._result = in_background("fault-effect", self._look)
        if not wait([self._result], wait_s).done:
            return None
        result, self._result = self._result, None
        self.looks += 1
        return result.result()
