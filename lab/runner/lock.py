"""Allows only one run at a time on a lab.

Two runs would disturb each other's steady state, and heal each other's faults. The lock is an
`flock`, which the kernel releases when the process ends for any reason. The locked file also tells
other processes who holds it: `{"pid": 4711, "since": "2026-01-31T12:00:00+00:00", "run": "/..."}`.
"""

import fcntl
import json
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.clock import Clock
from lab.core.errors import Command, Refused

_HOLDER_BYTES_MAX = 1000


class LockHolder:
    """Writes into the lock file which process holds it."""

    def __init__(self, descriptor: int, clock: Clock) -> None:
        self._descriptor = descriptor
        self._since = clock.utc().isoformat(timespec="seconds")
        self._write_holder()

    def record_run_folder(self, folder: Path) -> None:
        """Add the run's folder to the lock file, so that `lab watch` finds the run."""
        self._write_holder(run=str(folder.absolute()))

    def _write_holder(self, **fields: str) -> None:
        holder = {"pid": os.getpid(), "since": self._since, **fields}
        os.ftruncate(self._descriptor, 0)
        os.pwrite(self._descriptor, json.dumps(holder).encode(), 0)


@contextmanager
def run_lock(path: Path, clock: Clock) -> Iterator[LockHolder]:
    """Hold the lock file at `path` inside the block. If it is taken, raise `Refused` at once.

    This also creates the file's folder, normally in /var/tmp, and makes it read-only for others.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        _secure_folder(path.parent)
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o644)
    except OSError as error:
        cause = error.strerror or str(error)
        advice = "check the free disk space: df -h /var/tmp"
        raise Refused(f"take the lock {path}", cause, advice) from error

    try:
        _lock_or_refuse(descriptor, path)
        yield LockHolder(descriptor, clock)
    finally:
        os.close(descriptor)


def _secure_folder(folder: Path) -> None:
    """Check that this user owns the folder, and let nobody else write to it.

    The lab trusts the credentials and the open faults in this folder, and any user could have
    created it in /var/tmp.
    """
    status = folder.lstat()
    if status.st_uid != os.geteuid():
        raise Refused(
            f"use the folder {folder}",
            f"it belongs to the user with the id {status.st_uid}",
            "run the lab as that user: "
            + Command(f"sudo -u '#{status.st_uid}' lab ...")
            + "; or, if that user does not use it: "
            + Command(f"sudo rm -r {folder}"),
        )
    if not stat.S_ISDIR(status.st_mode):
        raise Refused(f"use the folder {folder}", "it is a symbolic link or a file", f"rm {folder}")

    writable_by_others = stat.S_IWGRP | stat.S_IWOTH
    folder.chmod(stat.S_IMODE(status.st_mode) & ~writable_by_others)


def _lock_or_refuse(descriptor: int, path: Path) -> None:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        cause = _describe_holder(descriptor)
        advice = "wait until it ends, or stop it with Ctrl-C"
        raise Refused(f"use the lab (lock {path})", cause, advice) from error


def _describe_holder(descriptor: int) -> str:
    text = os.pread(descriptor, _HOLDER_BYTES_MAX, 0).decode(errors="replace")
    try:
        holder = json.loads(text)
        return f"process {holder['pid']} has been using it since {holder['since']}"
    except (ValueError, KeyError, TypeError):
        return "another process holds the lock"


def active_run_folder(path: Path) -> Path | None:
    """Return the folder of the run that holds the lock file, or None. This changes nothing."""
    if not is_held(path):
        return None

    try:
        holder = json.loads(path.read_text(encoding="utf-8"))
        return Path(holder["run"])
    except (OSError, ValueError, KeyError, TypeError):
        # Other commands take the lock too, and name no run.
        return None


def is_held(path: Path) -> bool:
    """Return whether any user's process holds the lock file. An unreadable file counts as held."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except PermissionError:
        return True
    except OSError:
        return False

    # A shared lock is refused only while a holder has the exclusive one.
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:
        return True
    finally:
        os.close(descriptor)
    return False
