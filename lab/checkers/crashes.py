"""Keeps a check that raises an error from costing a run its whole verdict.

The judge runs its checks through `Crashes.attempt`, and goes on without the result of one that
crashed. The verdict then names each crash, and never says that the platform stayed healthy.
"""

from collections.abc import Callable, Iterable
from functools import wraps
from typing import Any, TypeVar

CRASHED = "crashed"
"""`LinkResult.evidence` has this key if the check behind that result raised an error."""
DESCRIPTION_LENGTH_MAX = 300

T = TypeVar("T")


def describe_crash(error: Exception) -> str:
    """Return the error in one line, such as "ZeroDivisionError: division by zero"."""
    words = f"{type(error).__name__}: {error}".split()
    return " ".join(words)[:DESCRIPTION_LENGTH_MAX]


class Crashes:
    """Runs checks, and collects a sentence in `reasons` for each one that crashed."""

    def __init__(self) -> None:
        self.reasons: list[str] = []

    def attempt(self, check: Callable[..., T], *arguments: Any) -> T | None:
        """Return `check(*arguments)`, or None if it crashed."""
        try:
            return check(*arguments)
        except Exception as error:  # noqa: BLE001  # The verdict is unknown, and names the cause.
            self.reasons.append(f"the check {check.__name__} crashed: {describe_crash(error)}")
            return None

    def collect(self, check: Callable[..., Iterable[T]], *arguments: Any) -> list[T]:
        """Return everything that `check(*arguments)` yields, or nothing if it crashed."""

        @wraps(check)
        def run_to_end() -> list[T]:
            return list(check(*arguments))

        return self.attempt(run_to_end) or []
