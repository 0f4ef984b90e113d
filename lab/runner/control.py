"""Passes the user's commands to a *held* run, which is one that was started with `--hold`.

The commands travel as files in a folder that only this user can open. `lab act` or the server of
the live page writes `NAME.request`. The runner claims that file by renaming it to `NAME.claimed`,
and writes `NAME.reply`:

    request   {"verb": "start", "action": "scale-app", "settings": {"for_s": "60"}}
    reply     {"message": "scale-app has started."}
    or        {"refused": [WHAT, WHY, ADVICE]}, or the same with "failed"

The folder also has the file `ready`, and the address of the live page for `lab act --open`.
"""

import contextlib
import json
import shutil
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Literal, TypedDict
from uuid import uuid4

from lab.core.clock import Clock
from lab.core.errors import Aborted, Command, LabError, Refused, Unavailable
from lab.core.files import write_atomically
from lab.core.paths import LOCK
from lab.core.polling import poll
from lab.runner.lock import active_run_folder

CONTROL_FOLDER_NAME = "control"
"""This subfolder of the lab's state folder exists only during a held run."""

PAGE_ADDRESS_FILE = "page-address"
"""The live page's server stores its address here, with the secret that unlocks the buttons."""

REPLY_TIMEOUT_S = 60.0
"""The runner answers within a second, unless it is busy, as with an undo of up to 30 s."""

POLL_INTERVAL_S = 0.1

_READY_FILE = "ready"
"""The runner creates this file when its steady phase is over, and it begins to take commands."""


@dataclass(frozen=True, slots=True)
class OperatorCommand:
    """Asks the runner to start or release an action, or to end the run."""

    verb: Literal["start", "release", "end"]
    action: str = ""
    settings: dict[str, str] = field(default_factory=dict)


class _Reply(TypedDict, total=False):
    """Has exactly one of these keys. An error is a list of what failed, why, and what to try."""

    message: str
    refused: list[str]
    failed: list[str]


class ControlServer:
    """Receives the commands, on the runner's side of the folder."""

    def __init__(self, state_folder: Path) -> None:
        self._folder = state_folder / CONTROL_FOLDER_NAME

    def reset(self, *, is_held: bool) -> None:
        """Remove the folder that a killed run has left, and create an empty one for a held run."""
        self.remove()
        if not is_held:
            return

        try:
            self._folder.mkdir(mode=0o700)
        except OSError as error:
            cause = error.strerror or str(error)
            raise Aborted(f"create {self._folder}", cause, "free disk space") from error

    def accept_commands(self) -> None:
        (self._folder / _READY_FILE).touch()

    def answer(self, execute: Callable[[OperatorCommand], str]) -> None:
        """Call `execute` for each waiting command, and reply with the message that it returns."""
        for request_file in sorted(self._folder.glob("*.request")):
            try:
                claimed_file = request_file.rename(request_file.with_suffix(".claimed"))
                command = OperatorCommand(**json.loads(claimed_file.read_text(encoding="utf-8")))
            except (OSError, ValueError, TypeError):
                continue  # The client has withdrawn the request, or the file is not a command.

            reply = _execute_for_reply(command, execute)
            with contextlib.suppress(OSError):
                write_atomically(request_file.with_suffix(".reply"), json.dumps(reply))

    def remove(self) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)


def _execute_for_reply(
    command: OperatorCommand, execute: Callable[[OperatorCommand], str]
) -> _Reply:
    """Execute a command. An error becomes the reply too, unless it aborts the run."""
    try:
        return {"message": execute(command)}
    except Aborted:
        raise
    except Refused as error:
        return {"refused": [error.tried, error.cause, error.next_step]}
    except LabError as error:
        return {"failed": [error.tried, error.cause, error.next_step]}


def send_command(command: OperatorCommand, state_folder: Path, clock: Clock) -> str:
    """Send a command to the held run, wait for its reply, and return the reply's message.

    Raises:
        Refused: no run takes commands, or the run refuses this one.
        Unavailable: the command failed, or there was no reply in time.
    """
    find_held_run(state_folder)  # This raises unless a run takes commands.
    folder = state_folder / CONTROL_FOLDER_NAME
    subject = command.action or "the run"
    what = f"{command.verb} {subject}"

    if not (folder / _READY_FILE).exists():
        advice = "wait until the outage begins, or stop the run with Ctrl-C"
        raise Refused(what, "the run has not finished its steady phase", advice)

    # The runner answers in the order of the names, so they begin with the time.
    request_file = folder / f"{clock.utc():%H%M%S%f}-{uuid4().hex}.request"
    try:
        write_atomically(request_file, json.dumps(asdict(command)))
        reply = _await_reply(request_file.with_suffix(".reply"), clock)
    except OSError as error:
        cause = "the run did not answer" if folder.is_dir() else "the run has ended"
        raise Unavailable(what, cause, Command("lab watch")) from error
    finally:
        request_file.unlink(missing_ok=True)  # Withdraw a request that was not claimed.

    if "message" in reply:
        return reply["message"]
    if "refused" in reply:
        raise Refused(*reply["refused"])
    raise Unavailable(*reply["failed"])


def _await_reply(reply_file: Path, clock: Clock) -> _Reply:
    """Return the reply. Raise `OSError` if none came in time, or the run removed the folder."""

    def why_still_waiting() -> str | None:
        if reply_file.parent.is_dir() and not reply_file.exists():
            return "no reply"
        return None

    poll(clock, why_still_waiting, REPLY_TIMEOUT_S, POLL_INTERVAL_S)
    reply: _Reply = json.loads(reply_file.read_text(encoding="utf-8"))
    return reply


def find_held_run(state_folder: Path) -> Path:
    """Return the folder of this user's held run, or raise `Refused` if there is none."""
    run_folder = active_run_folder(state_folder / LOCK.name)
    if run_folder is None:
        raise Refused("act in a run", "no run is active", Command("lab run rehearsal --hold"))

    control_folder = state_folder / CONTROL_FOLDER_NAME
    if not control_folder.is_dir():
        advice = Command("lab run rehearsal --hold")
        raise Refused("act in a run", "the active run is not held", advice)

    try:
        next(control_folder.iterdir(), None)  # Only the folder's owner may list it.
    except PermissionError as error:
        raise Refused("act in the run", "another user started it", "act as that user") from error
    return run_folder
