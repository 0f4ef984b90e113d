"""Defines the interface for reporting progress.

The command line implements it with Rich, and tests with a list.
"""

from contextlib import AbstractContextManager
from typing import Protocol


class Step(Protocol):
    """Represents a running step."""

    def set_detail(self, text: str) -> None:
        """Replace the step's detail, such as its last state or its log file. The last detail is shown as the step's result."""


class Progress(Protocol):
    """Opens steps. If the block raises an exception, the step is shown as failed.

    A step that succeeds within another one leaves no line, so an outer step sums up many small ones.
    """

    def step(self, title: str, allowed_s: float | None = None) -> AbstractContextManager[Step]:
        """Show `title` with the elapsed time, and the time limit if there is one."""
