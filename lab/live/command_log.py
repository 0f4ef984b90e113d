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
from itertools import pairwise
from logging.handlers import RotatingFileHandler
from pathlib import Path

from lab import __version__
from lab.core.paths import cache

FILES_KEPT_PER_COMMAND = 50
"""This many files cover several weeks of nightly runs."""
FILE_BYTES_MAX = 500_000
"""A file is rotated to FILE.1 at this size, which is a hundred times the log of a run."""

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

    if command == "shipper":  # Its arguments configure a user's deployment, and can hold secrets.
        arguments = without_set_values(arguments)
    command_line = shlex.join(["lab", *arguments])
    context = f"{now:%Y-%m-%d %H:%M:%S} UTC, in {Path.cwd()}, lab {__version__}, {sys.executable}"

    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        _delete_old_logs(command)
    except OSError:
        return None

    handler = _LazyFileHandler(path, preamble=f"{command_line}\n{context}\n")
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


def _delete_old_logs(command: str) -> None:
    # The time in a name begins with the "2" of its year, and sorts the names by age.
    oldest_first = sorted(log_folder().glob(f"{command}-2*.log"))
    kept = FILES_KEPT_PER_COMMAND - 1  # One more is about to begin.
    for path in oldest_first[:-kept]:
        path.unlink(missing_ok=True)
        path.with_name(f"{path.name}.1").unlink(missing_ok=True)


def close_log(code: int) -> None:
    """Log the exit code and close the file. A silent command that succeeded leaves no file."""
    for handler in list(log.handlers):
        has_file = isinstance(handler, _LazyFileHandler) and handler.stream is not None
        if code or has_file:
            log.info("exit code %s", code)

        log.removeHandler(handler)
        with suppress(OSError):  # The disk may be full.
            handler.close()


def last_failed_command_log() -> Path | None:
    """Return the newest log that ends with an exit code other than 0, if there is one."""
    paths = log_folder().glob("*.log")
    for path in sorted(paths, key=lambda path: path.stat().st_mtime, reverse=True):
        text = path.read_text(encoding="utf-8").rstrip()
        exit_code = re.search(r"exit code (\d+)$", text)
        if exit_code and exit_code[1] != "0":
            return path
    return None


def without_set_values(arguments: Sequence[str]) -> list[str]:
    """Return the arguments of `lab shipper` with `***` in place of whatever can be a password.

    This hides the value of each `--set`, the login and the query of each `--destination`, and the
    password in any URL, such as a chart's. For example, `--set token=abc` becomes
    `--set token=***`.
    """
    masked_arguments = []
    for previous, argument in pairwise(["", *arguments]):
        masked = argument
        if previous == "--destination" or masked.startswith("--destination="):
            masked = _hide_login_and_query(masked)
        masked = _hide_url_password(masked)
        if previous == "--set" or masked.startswith("--set="):
            masked = _hide_assigned_value(masked)
        masked_arguments.append(masked)
    return masked_arguments


def _hide_login_and_query(destination: str) -> str:
    """Turn `loki=https://me:pw@host/push?key=1` into `loki=https://***@host/push?***`."""
    before_login = r"(?:--destination=)?(?:[\w-]+=)?(?:\w+://)?"  # The option, a name, the scheme
    # Everything from there to the last "@" counts as the login.
    without_login = re.sub(rf"(?s)^({before_login}).*@", r"\1***@", destination)
    return re.sub(r"(?s)\?.*", "?***", without_login)


def _hide_url_password(argument: str) -> str:
    """Turn `oci://me:pw@host/chart` into `oci://me:***@host/chart`."""
    return re.sub(r"(://[^/:@]*:)[^/]*@", r"\1***@", argument)


def _hide_assigned_value(assignment: str) -> str:
    """Turn `key=value` into `key=***`, also after `--set=`."""
    return re.sub(r"(?s)^((?:--set=)?[^=]*=).*", r"\1***", assignment)
