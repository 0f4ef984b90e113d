"""Defines the lab's errors, grouped by what the caller should do about them.

LabError        any failure that the lab expects                   exit 4
|- Refused      correct the request: it is wrong or unsafe         exit 2
|- Unavailable  retry later: a service does not answer             exit 4
|- Aborted      run again: the run ended before it had a verdict   exit 4
`- NotHealed    do not reuse the cluster: a fault is still active  exit 5
"""

from typing import ClassVar


class LabError(Exception):
    """Reports what failed, why, and what to try.

    For example, `LabError("reach worker9", "there is no such node", "lab status")` prints:

        could not reach worker9
          cause: there is no such node
          try: lab status

    Args:
        tried: the action that failed, as a phrase that follows "could not".
        cause: why the action failed, such as the system's message. The caller shortens a long one.
        next_step: what to try, as a command that can be pasted or as one sentence.
    """

    exit_code: ClassVar[int] = 4

    def __init__(self, tried: str, cause: str = "", next_step: str = "") -> None:
        super().__init__(tried, cause, next_step)
        self.tried = tried
        self.cause = cause
        self.next_step = next_step

    @property
    def failure(self) -> str:
        """Return the first line of the message, which says what failed."""
        return f"could not {self.tried}"

    def __str__(self) -> str:
        lines = [self.failure]
        if self.cause:
            lines.append(f"  cause: {self.cause}")
        if self.next_step:
            lines.append(f"  try: {self.next_step}")
        return "\n".join(lines)


class Refused(LabError):
    """The request is wrong or unsafe, and nothing was changed."""

    exit_code = 2


class Unavailable(LabError):
    """A service does not answer. The same call may work later."""


class Aborted(LabError):
    """The run ended before it had a verdict."""


class TimedOut(Aborted):
    """Something did not happen in time.

    Here `tried` follows "timed out", as in "after 480 s waiting for 25 workload pods".
    """

    @property
    def failure(self) -> str:
        return f"timed out {self.tried}"


class NotHealed(LabError):
    """A fault is still active, or the lab cannot confirm that it is healed."""

    exit_code = 5
