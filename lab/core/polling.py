"""Repeats a check until it passes or its time is up.

A check returns what is still wrong instead of False. So a caller whose wait has timed out can tell
the user what it saw last.
"""

from collections.abc import Callable

from lab.core.clock import Clock


def poll(
    clock: Clock, check: Callable[[], str | None], timeout_s: float, interval_s: float
) -> str | None:
    """Call `check` at least once, and then every `interval_s` until it returns None.

    Returns:
        None if a check passed within `timeout_s`. Otherwise the last problem, such as "no leader".
    """
    deadline_s = clock.now_s() + timeout_s

    problem = check()
    while problem is not None and clock.now_s() < deadline_s:
        clock.sleep(interval_s)
        problem = check()
    return problem
