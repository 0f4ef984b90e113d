"""Waits for a condition with a time limit, and shows meanwhile what is still missing.

A condition is given as a *check*: a function that returns a short text such as "3 of 5 ready" while
something is missing, and None once nothing is.
"""

from collections.abc import Callable

from lab.core.clock import Clock
from lab.core.errors import START_OVER, Command, LabError, Refused, TimedOut
from lab.core.progress import Progress

POLL_S = 0.5
"""Each check costs the API server one cheap read, so two a second are harmless."""

Check = Callable[[], str | None]


def wait_until(
    progress: Progress, clock: Clock, title: str, check: Check, allowed_s: float
) -> None:
    """Call `check` until nothing is missing. `title` names the goal, such as "25 workload pods".

    If the check raises a `LabError`, for example because a service does not answer yet, the error's
    cause counts as what is missing.

    Raises:
        Refused: the check raised this error, which ends the wait at once.
        TimedOut: `allowed_s` has passed; the message has the check's last text.
    """
    with progress.step(f"Waiting for {title}", allowed_s) as step:
        deadline_s = clock.now_s() + allowed_s
        while missing := _run_check(check):
            step.set_detail(missing)
            if clock.now_s() >= deadline_s:
                advice = Command("lab status") + "; to start over: " + START_OVER
                raise TimedOut(f"after {allowed_s:.0f} s waiting for {title}", missing, advice)
            clock.sleep(POLL_S)
        step.set_detail("")


def _run_check(check: Check) -> str | None:
    try:
        return check()
    except Refused:
        raise
    except LabError as error:
        return error.cause.splitlines()[0] if error.cause else str(error)
