"""Passes the commands of the live page's buttons to a held run.

A *held* run has no planned end, and waits for the user to start actions. Any local user can load
its page, so a command must carry a secret that the page does not contain. The secret is in a file
that only the run's user can read, and `lab act --open` hands it to that user's browser.
"""

import json
import secrets
from http import HTTPStatus
from pathlib import Path

from lab.core.clock import Clock
from lab.core.errors import LabError, Refused
from lab.core.files import write_atomically
from lab.report.serve.live_page import HttpReply
from lab.runner.control import (
    CONTROL_FOLDER_NAME,
    PAGE_ADDRESS_FILE,
    OperatorCommand,
    find_held_run,
    send_command,
)

_FORBIDDEN = "Only the user who started the run can act. To unlock the buttons: lab act --open"
_USAGE = 'Send {"verb": "start", "action": NAME} to /act. The other verbs are release and end.'


class Buttons:
    """Answers the POST requests of the live page."""

    def __init__(self, state_folder: Path, clock: Clock) -> None:
        self._state_folder = state_folder
        self._clock = clock
        self._secret = secrets.token_urlsafe(32)
        self._run_folder: Path | None = None

    def attach_run(self, run_folder: Path, address: str) -> None:
        """Accept commands for this run. If it is held, store the address for `lab act --open`."""
        self._run_folder = run_folder
        if self._is_attached_run_held():
            address_file = self._state_folder / CONTROL_FOLDER_NAME / PAGE_ADDRESS_FILE
            write_atomically(address_file, f"{address}#secret={self._secret}", mode=0o600)

    def answer(self, path: str, authorization: str, body: bytes) -> HttpReply:
        """Send the command in `body` to the run, if the Authorization header has the secret."""
        expected = f"Bearer {self._secret}".encode()
        if not secrets.compare_digest(authorization.encode(errors="replace"), expected):
            return text_reply(HTTPStatus.FORBIDDEN, _FORBIDDEN)

        command = _parse_command(body) if path == "/act" else None
        if command is None:
            return text_reply(HTTPStatus.BAD_REQUEST, _USAGE)
        # Only a held run gives its secret out, so if it is not held now, it has ended.
        if not self._is_attached_run_held():
            return text_reply(HTTPStatus.CONFLICT, "The run has ended.")

        try:
            message = send_command(command, self._state_folder, self._clock)
        except LabError as error:
            return text_reply(HTTPStatus.CONFLICT, str(error))
        return text_reply(HTTPStatus.OK, message)

    def _is_attached_run_held(self) -> bool:
        try:
            return find_held_run(self._state_folder) == self._run_folder
        except Refused:  # No run is held.
            return False


def _parse_command(body: bytes) -> OperatorCommand | None:
    """Return the command in a request, or None. All requests have the same two keys:

    {"verb": "start", "action": "scale-app"}      starts the action
    {"verb": "release", "action": "scale-app"}    undoes it
    {"verb": "end", "action": ""}                 ends the run, and ignores the action
    """
    try:
        fields = json.loads(body)
    except (ValueError, RecursionError):  # Deeply nested JSON exceeds the recursion limit.
        return None

    match fields:
        case {"verb": "start" | "release" | "end" as verb, "action": str(action)}:
            return OperatorCommand(verb, action)
    return None


def text_reply(status: int, text: str) -> HttpReply:
    """Return an HTTP reply in plain text."""
    return HttpReply(int(status), "text/plain; charset=utf-8", text.encode(errors="replace"))
