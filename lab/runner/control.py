"""Passes the user's commands to a run that is held, through files in a folder that only this user can open.

`lab act` and the server of the live page write a request. The runner claims it by renaming it, and writes the reply next to it.
"""

import contextlib
import json
import shutil
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Literal
from uuid import uuid4

from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError, Refused, Unavailable
from lab.core.files import write_atomically
from lab.core.paths import LOCK
from lab.core.polling import poll
from lab.runner.lock import active_run_folder

CONTROL_FOLDER_NAME = "control"
"""The folder has this name in the lab's state folder, and exists only during a run that is held."""
PAGE_ADDRESS_FILE = "page-address"
"""The live page's server stores its address here, with the secret that unlocks the buttons."""
REPLY_TIMEOUT_S = 60.0
"""The runner answers within a second, unless it is waiting up to 35 s for a fault to take effect."""
POLL_INTERVAL_S = 0.1
_READY_FILE = "ready"


@dataclass(frozen=True, slots=True)
class Command:
    """Asks the runner to start or release an action, or to end the run. `settings` has the action's values as text."""

    verb: Literal["start", "release", "end"]
    action: str = ""
    settings: dict[str, str] = field(default_factory=dict)


class ControlServer:
    """Receives commands in the runner."""

    def __init__(self, state: Path) -> None:
        self._folder = state / CONTROL_FOLDER_NAME

    def reset(self, *, is_held: bool) -> None:
        """Remove the folder that a killed run has left, and create an empty one for a held run.

        Raises:
            Aborted: it cannot be created.
        """
        self.remove()
        try:
            if is_held:
                self._folder.mkdir(mode=0o700)
        except OSError as error:
            raise Aborted(f"create {self._folder}", error.strerror or str(error), "free disk space") from error

    def accept_commands(self) -> None:
        """Tell clients that commands are answered from now on."""
        (self._folder / _READY_FILE).touch()

    def answer(self, execute: Callable[[Command], str]) -> None:
        """Execute the waiting commands. `execute` returns the reply; its errors are replies too, unless they abort the run."""
        for request in sorted(self._folder.glob("*.request")):
            try:
                claimed = request.rename(request.with_suffix(".claimed"))
                command = Command(**json.loads(claimed.read_text(encoding="utf-8")))
            except (OSError, ValueError, TypeError):  # The client has withdrawn it, or the file is not a command.
                continue
            try:
                reply: dict[str, object] = {"message": execute(command)}
            except Aborted:
                raise
            except LabError as error:
                reply = {"refused" if isinstance(error, Refused) else "failed": [error.tried, error.cause, error.next_step]}
            with contextlib.suppress(OSError):
                write_atomically(request.with_suffix(".reply"), json.dumps(reply))

    def remove(self) -> None:
        """Remove the folder, if it exists."""
        shutil.rmtree(self._folder, ignore_errors=True)


def find_held_run(state: Path) -> Path:
    """Return the folder of the run that takes commands.

    Raises:
        Refused: there is none, or it belongs to another user.
    """
    run = active_run_folder(state / LOCK.name)
    if run is None or not (state / CONTROL_FOLDER_NAME).is_dir():
        raise Refused("act in a run", "the active run is not held" if run else "no run is active", "lab run rehearsal --hold")
    try:
        next((state / CONTROL_FOLDER_NAME).iterdir(), None)
    except PermissionError as error:
        raise Refused("act in the run", "another user started it", "act as that user") from error
    return run


def send_command(command: Command, state: Path, clock: Clock) -> str:
    """Send a command to the held run, and return its reply.

    Raises:
        Refused: no run takes commands, or the run refuses this one.
        Unavailable: the command failed, or there was no reply in time.
    """
    find_held_run(state)
    folder, what = state / CONTROL_FOLDER_NAME, f"{command.verb} {command.action or 'the run'}"
    if not (folder / _READY_FILE).exists():
        raise Refused(what, "the run has not finished its steady phase", "wait until the outage begins, or stop the run with Ctrl-C")
    request = folder / f"{clock.utc():%H%M%S%f}-{uuid4().hex}.request"
    reply_file = request.with_suffix(".reply")
    try:
        write_atomically(request, json.dumps(asdict(command)))
        poll(clock, lambda: "no reply" if folder.is_dir() and not reply_file.exists() else None, REPLY_TIMEOUT_S, POLL_INTERVAL_S)
        reply = json.loads(reply_file.read_text(encoding="utf-8"))
    except OSError as error:
        raise Unavailable(what, "the run did not answer" if folder.is_dir() else "the run has ended", "lab watch") from error
    finally:
        request.unlink(missing_ok=True)
    if "message" in reply:
        return str(reply["message"])
    raise Refused(*reply["refused"]) if "refused" in reply else Unavailable(*reply["failed"])
