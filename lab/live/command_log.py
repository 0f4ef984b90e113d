"""Writes a log file for each command, so that the failure of an unattended run can be explained.

A log has the command line, everything that the command printed, and the exit code. The file is
named after the command, its start and its process: `run-20260101T120000Z-4711.log`.
"""

import logging
import os
import re
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from io import TextIOWrapper
from logging.handlers import RotatingFileHandler
from pathlib import Path

from lab import __version__
from lab.core.paths import cache
from lab.core.redaction import redact_argument
from lab.live.masking import mask_secrets

FILES_KEPT_PER_COMMAND = 50
"""This many files cover several weeks of nightly runs."""
FILE_BYTES_MAX = 500_000
"""A file is rotated to FILE.1 at this size, which is a hundred times the log of a run."""
_EXIT_CODE_LABEL = "exit code"

log = logging.getLogger("lab.command")
"""This logger receives everything that is printed on the terminal."""


class _LazyFileHandler(RotatingFileHandler):
    """Creates the log file with the first message, so that help and completion leave no files."""

    def __init__(self, path: Path, preamble: str) -> None:
        self._preamble = preamble
        super().__init__(
            path,
            maxBytes=FILE_BYTES_MAX,
            backupCount=1,
            encoding="utf-8",
            errors="backslashreplace",
            delay=True,
        )

    def _open(self) -> TextIOWrapper:
        """Begin each file with the preamble. The base class also calls this after a rotation."""
        file = super()._open()
        file.write(self._preamble)
        return file

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802  # The base class names it.
        """Ignore errors, because a log that cannot be written must not stop the command."""


def log_folder() -> Path:
    """Return the folder of the log files."""
    return cache() / "logs" / "commands"


def open_log(arguments: Sequence[str]) -> Path | None:
    """Start writing `log` to a new file. Return its path, or None if the folder is not writable.

    `arguments` is the command line without `lab`.
    """
    command = _command_name(arguments)
    now = datetime.now(UTC)
    path = log_folder() / f"{command}-{now:%Y%m%dT%H%M%SZ}-{os.getpid()}.log"

    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.parent.chmod(0o700)  # The logs quote the user's files, so no one else may read them.
        _delete_old_logs(command)
    except OSError:
        return None

    handler = _LazyFileHandler(path, _format_preamble(command, arguments, now))
    handler.setFormatter(logging.Formatter("%(asctime)s %(message)s", "%H:%M:%S"))
    log.handlers = [handler]
    log.setLevel(logging.INFO)
    log.propagate = False
    return path


def _command_name(arguments: Sequence[str]) -> str:
    """Return the first plain word, such as "run" for `--verbose run cascade`."""
    for argument in arguments:
        if re.fullmatch("[a-z][a-z-]*", argument):
            return argument
    return "lab"


def _format_preamble(command: str, arguments: Sequence[str], now: datetime) -> str:
    # Each `--set` of `lab shipper` configures a user's deployment, and can hold a secret.
    if command == "shipper":
        safe_arguments = mask_secrets(arguments)
    else:
        safe_arguments = [redact_argument(argument) for argument in arguments]
    command_line = shlex.join(["lab", *safe_arguments])
    context = f"{now:%Y-%m-%d %H:%M:%S} UTC, in {Path.cwd()}, lab {__version__}, {sys.executable}"
    return f"{command_line}\n{context}\n"


def _delete_old_logs(command: str) -> None:
    """Make room for one more log of the command. The time in their names sorts the logs by age."""
    oldest_first = sorted(log_folder().glob(f"{command}-[0-9]*.log"))
    old_logs_kept = FILES_KEPT_PER_COMMAND - 1
    for path in oldest_first[:-old_logs_kept]:
        path.unlink(missing_ok=True)
        path.with_name(f"{path.name}.1").unlink(missing_ok=True)


def close_log(exit_code: int) -> None:
    """Log the exit code and close the file. A silent command that succeeded leaves no file."""
    if not log.handlers:
        return
    handler = log.handlers[0]  # `open_log` installs only one.

    has_file = isinstance(handler, _LazyFileHandler) and handler.stream is not None
    if has_file or exit_code != 0:  # For a silent failure, this message creates the file.
        log.info("%s %s", _EXIT_CODE_LABEL, exit_code)

    log.removeHandler(handler)
    with suppress(OSError):  # The disk may be full.
        handler.close()


def last_failed_command_log() -> Path | None:
    """Return the newest log that ends with an exit code other than 0, if there is one."""
    with suppress(OSError):  # The logs may be another user's.
        paths = log_folder().glob("*.log")
        for path in sorted(paths, key=lambda path: path.stat().st_mtime, reverse=True):
            # A full disk or a kill can cut a log within a character.
            text = path.read_text(encoding="utf-8", errors="replace").rstrip()
            exit_code = re.search(rf"{_EXIT_CODE_LABEL} (\d+)$", text)
            if exit_code and exit_code[1] != "0":
                return path
    return None
