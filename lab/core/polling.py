"""Repeats a check until it passes or its time is up."""

from collections.abc import Callable

from lab.core.clock import Clock


def poll(clock: Clock, check: Callable[[], str | None], timeout_s: float, interval_s: float) -> str | None:
    """Call `check` until it reports no problem, and at least once. Return None then, or the last problem after `timeout_s`."""
    deadline_s = clock.now_s() + timeout_s
    while (problem := check()) is not None and clock.now_s() < deadline_s:
        clock.sleep(interval_s)
    return problem
