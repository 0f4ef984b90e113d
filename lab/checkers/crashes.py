"""Keeps a check that raises an error from costing a run its whole verdict."""

from collections.abc import Callable
from typing import Any, TypeVar

T = TypeVar("T")


def describe_crash(error: Exception) -> str:
    """Return the cause of a crash in one line."""
    return " ".join(f"{type(error).__name__}: {error}".split())[:300]


class Crashes:
    """Runs checks, and collects a sentence in `reasons` for each one that crashed."""

    def __init__(self) -> None:
        self.reasons: list[str] = []

    def attempt(self, check: Callable[..., T], *arguments: Any, name: str = "") -> T | None:
        """Return the result of the check, or None if it crashed."""
        try:
            return check(*arguments)
        except Exception as error:  # noqa: BLE001  # The verdict is unknown, and names the cause.
            self.reasons.append(f"the check {name or check.__name__} crashed: {describe_crash(error)}")
            return None
