"""Passes the commands of the live page's buttons to the held run.

Any local user can load the page, so the page does not contain the secret. It is in a file that only the run's user can read, and
`lab act --open` hands it to that user's browser.
"""

import json
import secrets
from pathlib import Path

from lab.core.clock import Clock
from lab.core.errors import LabError, Refused
from lab.core.files import write_atomically
from lab.report.serve.live_page import HttpReply
from lab.runner.control import CONTROL_FOLDER_NAME, PAGE_ADDRESS_FILE, Command, find_held_run, send_command

TEXT_CONTENT_TYPE = "text/plain; charset=utf-8"


class Buttons:
    """Answers the POST requests of the live page. `state` is the lab's state folder."""

    def __init__(self, state: Path, clock: Clock) -> None:
        self._state = state
        self._clock = clock
        self._secret = secrets.token_urlsafe(32)
        self._run: Path | None = None

    def publish_address(self, run: Path, address: str) -> None:
        """Store the page's address with the secret for `lab act --open`, if `run` is the held run."""
        self._run = run
        if self._is_held():
            write_atomically(self._state / CONTROL_FOLDER_NAME / PAGE_ADDRESS_FILE, f"{address}#secret={self._secret}", mode=0o600)

    def answer(self, path: str, authorization: str, body: bytes) -> HttpReply:
        """Execute the command in `body`, if the request has the secret."""
        if not secrets.compare_digest(authorization.encode(errors="replace"), f"Bearer {self._secret}".encode()):
            return _text(403, "Only the user who started the run can act. To unlock the buttons: lab act --open")
        if (command := _parse_command(body)) is None or path != "/act":
            return _text(400, 'Send {"verb": "start", "action": NAME} to /act. The other verbs are release and end.')
        if not self._is_held():
            return _text(409, "The run has ended.")
        try:
            return _text(200, send_command(command, self._state, self._clock))
        except LabError as error:
            return _text(409, str(error))

    def _is_held(self) -> bool:
        try:
            return find_held_run(self._state) == self._run
        except Refused:
            return False


def _parse_command(body: bytes) -> Command | None:
    try:
        fields = json.loads(body)
    except (ValueError, RecursionError):
        return None
    match fields:
        case {"verb": "start" | "release" | "end" as verb, "action": str(action)}:
            return Command(verb, action)
    return None


def _text(status: int, text: str) -> HttpReply:
    return HttpReply(status, TEXT_CONTENT_TYPE, text.encode(errors="replace"))
