"""Waits for a condition with a time limit."""

from collections.abc import Callable

from lab.core.clock import Clock
from lab.core.errors import LabError, Refused, TimedOut
from lab.core.progress import Progress

POLL_S = 0.5
"""Each check costs the API server one cheap read, so two a second are harmless."""


def wait_until(progress: Progress, clock: Clock, title: str, check: Callable[[], str | None], allowed_s: float) -> None:
    """Call `check` until it reports that nothing is missing.

    Args:
        progress: shows what is missing.
        clock: for the time between two checks.
        title: what to wait for, such as "25 workload pods".
        check: returns what is still missing, or None. An `Unavailable` service counts as missing; `Refused` is raised at once.
        allowed_s: time limit in seconds.

    Raises:
        TimedOut: the time is up; the message has the last state.
    """
    with progress.step(f"Waiting for {title}", allowed_s) as step:
        deadline_s = clock.now_s() + allowed_s
        while missing := _run_check(check):
            step.set_detail(missing)
            if clock.now_s() >= deadline_s:
                raise TimedOut(f"after {allowed_s:.0f} s waiting for {title}", missing, "lab status; to start over: lab down && lab up")
            clock.sleep(POLL_S)
        step.set_detail("")


def _run_check(check: Callable[[], str | None]) -> str | None:
    try:
        return check()
    except Refused:
        raise
    except LabError as error:
        return error.cause.splitlines()[0] if error.cause else str(error)
