"""Defines the lab's errors, grouped by what the caller should do about them.

LabError        any failure that the lab expects                   exit 4
|- Refused      correct the request: it is wrong or unsafe         exit 2
|- Unavailable  retry later: a service does not answer             exit 4
|- Aborted      run again: the run ended before it had a verdict   exit 4
`- NotHealed    do not reuse the cluster: a fault is still active  exit 5

Advice marks each shell command in it with `Command`, so that a terminal can print the command in a
form that the user can paste.
"""

from collections.abc import Callable, Iterable
from typing import ClassVar


class Message(str):
    """Holds a text and the shell commands in it. `+` keeps the commands; an f-string does not."""

    __slots__ = ("commands",)
    commands: tuple[str, ...]

    def __add__(self, other: str) -> "Message":
        return join_messages("", (self, other))

    def __radd__(self, other: str) -> "Message":
        return join_messages("", (other, self))


class Command(Message):
    """Marks a shell command, as in `"start over: " + Command("lab down && lab up")`."""

    __slots__ = ()

    def __init__(self, text: str) -> None:
        self.commands = (str(text),)


def commands_in(text: str) -> tuple[str, ...]:
    """Return the commands that are marked in a text."""
    return text.commands if isinstance(text, Message) else ()


def join_messages(separator: str, texts: Iterable[str]) -> Message:
    """Join texts like `str.join`, and keep their commands."""
    parts = list(texts)
    message = Message(separator.join(parts))
    message.commands = tuple(command for part in parts for command in commands_in(part))
    return message


def edit_message(edit: Callable[[str], str], text: str) -> Message:
    """Apply an edit, such as the hiding of secrets, to a text and to the commands in it."""
    message = Message(edit(text))
    message.commands = tuple(map(edit, commands_in(text)))
    return message


START_OVER = Command("lab down && lab up")
HEAL_ADVICE = Command("lab heal") + "; if that fails too: " + START_OVER
CHECK_STATUS_ADVICE = Command("lab status") + "; then run again"
CHECK_MACHINE_ADVICE = Command("lab doctor") + "; then run again"


class LabError(Exception):
    """Reports what failed, why, and what to try.

    For example, `LabError("reach worker9", "there is no such node", Command("lab status"))`
    prints:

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

    @property
    def message(self) -> Message:
        lines = [self.failure]
        if self.cause:
            lines.append(f"  cause: {self.cause}")
        if self.next_step:
            lines.append("  try: " + self.next_step)
        return join_messages("\n", lines)

    def __str__(self) -> str:
        return str(self.message)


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
