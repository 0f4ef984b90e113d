"""Checks in the background whether an injected fault has an effect.

A verdict counts only if the effect of each fault was seen, so `lab.runner.injector` repeats this
check until it passes. One attempt can take seconds, as when it waits for a silent broker, and the
timeline must go on meanwhile.
"""

from collections.abc import Callable
from concurrent.futures import Future, wait

from lab.runner.background import in_background


class EffectCheck:
    """Runs the attempts of one fault's check, one at a time.

    Args:
        has_effect: makes one attempt.
        deadline_s: the monotonic time after which the caller starts no further attempt.
    """

    def __init__(self, has_effect: Callable[[], bool], deadline_s: float) -> None:
        self.deadline_s = deadline_s
        self.finished_attempts = 0
        self._has_effect = has_effect
        self._attempt: Future[bool] | None = None

    def poll(self, wait_s: float) -> bool | None:
        """Start an attempt unless one is running, and wait up to `wait_s` for its result.

        Return whether the effect is visible, or None if the attempt is still running.
        """
        if self._attempt is None:
            self._attempt = in_background("fault-effect", self._has_effect)
        attempt = self._attempt

        finished, _ = wait([attempt], timeout=wait_s)
        if not finished:
            return None

        self._attempt = None
        self.finished_attempts += 1
        return attempt.result()
