"""Writes a log file for each command: command line, output and exit code. It explains failures of unattended runs."""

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

FILES_KEPT_PER_COMMAND = 50
"""This many files are kept for each command, which covers several weeks of nightly runs."""
FILE_BYTES_MAX = 500_000
"""A file is rotated to FILE.1 at this size, which is a hundred times the log of a run."""

log = logging.getLogger("lab.command")
"""This logger receives everything that is printed on the terminal."""


class _LazyFileHandler(RotatingFileHandler):
    """Creates its file with the first message, and starts it with the command line. So help and completion leave no files."""

    def __init__(self, path: Path, preamble: str) -> None:
        self._preamble = preamble
        super().__init__(path, maxBytes=FILE_BYTES_MAX, backupCount=1, encoding="utf-8", errors="backslashreplace", delay=True)

    def _open(self) -> TextIOWrapper:
        file = super()._open()
        file.write(self._preamble)
        return file

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802  # The base class names it.
        """Ignore errors: a log that cannot be written must not stop the command."""


def log_folder() -> Path:
    """Return the folder of the log files."""
    return cache() / "logs" / "commands"


def open_log(arguments: Sequence[str]) -> Path | None:
    """Start writing `log` to a file, and return its path, or None if it cannot be written.

    Args:
        arguments: the command line without `lab`.
    """
    command = next((word for word in arguments if re.fullmatch("[a-z][a-z-]*", word)), "lab")
    path = log_folder() / f"{command}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}-{os.getpid()}.log"
    context = f"{datetime.now(UTC):%Y-%m-%d %H:%M:%S} UTC, in {Path.cwd()}, lab {__version__}, {sys.executable}"
    shown = without_set_values(arguments) if command == "shipper" else arguments
    preamble = f"{shlex.join(['lab', *shown])}\n{context}\n"
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        _delete_old_logs(command)
    except OSError:
        return None
    handler = _LazyFileHandler(path, preamble)
    handler.setFormatter(logging.Formatter("%(asctime)s %(message)s", "%H:%M:%S"))
    log.handlers = [handler]
    log.setLevel(logging.INFO)
    log.propagate = False
    return path


def without_set_values(arguments: Sequence[str]) -> list[str]:
    """Hide the values of `--set`, because a shipper's values can be passwords. A password in a chart's URL is hidden too.

    So are the login and the query of a `--destination`.
    """
    arguments = [
        re.sub(r"(?s)\?.*", "?***", re.sub(r"(?s)^((?:--destination=)?(?:[\w-]+=)?(?:\w+://)?).*@", r"\1***@", word))
        if before == "--destination" or word.startswith("--destination=")
        else word
        for before, word in zip(["", *arguments], arguments, strict=False)
    ]
    arguments = [re.sub(r"(://[^/:@]*:)[^/]*@", r"\1***@", word) for word in arguments]
    return [
        re.sub(r"(?s)^((?:--set=)?[^=]*=).*", r"\1***", word) if before == "--set" or word.startswith("--set=") else word
        for before, word in zip(["", *arguments], arguments, strict=False)
    ]


def close_log(code: int) -> None:
    """Log the exit code, unless the command printed nothing and succeeded."""
    for handler in list(log.handlers):
        if code or (isinstance(handler, _LazyFileHandler) and handler.stream is not None):
            log.info("exit code %s", code)
        log.removeHandler(handler)
        with suppress(OSError):  # The disk may be full.
            handler.close()


def last_failed_command_log() -> Path | None:
    """Return the latest log file of a command with an exit code other than 0."""
    newest_first = sorted(log_folder().glob("*.log"), key=lambda path: path.stat().st_mtime, reverse=True)
    ends = ((path, re.search(r"exit code (\d+)$", path.read_text(encoding="utf-8").rstrip())) for path in newest_first)
    return next((path for path, end in ends if end and end[1] != "0"), None)


def _delete_old_logs(command: str) -> None:
    """Delete the oldest log files; their names are in order of time."""
    for old in sorted(log_folder().glob(f"{command}-2*.log"))[: -FILES_KEPT_PER_COMMAND + 1]:
        for path in (old, old.with_name(f"{old.name}.1")):
            path.unlink(missing_ok=True)
