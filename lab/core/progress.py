"""Defines how slow work reports its progress, without knowing about the terminal.

    with progress.step("start the cluster", allowed_s=300) as step:
        step.set_detail("3 of 7 nodes are ready")

The command line implements these protocols with Rich, and tests implement them with a list.
"""

from contextlib import AbstractContextManager
from typing import Protocol


class ProgressStep(Protocol):
    """Represents a step that is being shown as running."""

    def set_detail(self, text: str) -> None:
        """Replace the text beside the step's title, such as its latest state or its log file.

        The last detail stays as the step's result.
        """


class Progress(Protocol):
    """Shows the steps of a command while they run."""

    def step(
        self, title: str, allowed_s: float | None = None
    ) -> AbstractContextManager[ProgressStep]:
        """Show `title` while the block runs, with the elapsed time and any time limit.

        If the block raises an exception, the step is shown as failed. A step that succeeds within
        another step leaves no line, so an outer step can sum up many small ones.
        """

    def allows(self, question: str) -> bool:
        """Ask the user for permission. Without a terminal, nobody is asked, and it is granted."""
