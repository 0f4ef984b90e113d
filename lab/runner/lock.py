"""Allows one run at a time, because two runs would disturb each other's steady state and heal each other's faults."""

import fcntl
import json
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.clock import Clock
from lab.core.errors import Refused


class RunLock:
    """Represents the lock while this process holds it. The lock file tells other processes who is using the lab."""

    def __init__(self, file: int, clock: Clock) -> None:
        self._file = file
        self._since = clock.utc().isoformat(timespec="seconds")
        self._write_lock_file({})

    def record_run_folder(self, folder: Path) -> None:
        """Write the run's folder to the lock file, so that `lab watch` finds it."""
        self._write_lock_file({"run": str(folder.absolute())})

    def _write_lock_file(self, more: dict[str, str]) -> None:
        os.ftruncate(self._file, 0)
        os.pwrite(self._file, json.dumps({"pid": os.getpid(), "since": self._since, **more}).encode(), 0)


@contextmanager
def run_lock(path: Path, clock: Clock) -> Iterator[RunLock]:
    """Hold the lock file `path` in this block. The kernel releases it when the process ends for any reason.

    Raises:
        Refused: another process holds it, or it cannot be opened.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        _require_own_folder(path.parent)
        file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o644)
    except OSError as error:
        raise Refused(f"take the lock {path}", error.strerror or str(error), "check the free disk space: df -h /var/tmp") from error
    try:
        _lock_or_refuse(file, path)
        yield RunLock(file, clock)
    finally:
        os.close(file)


def _require_own_folder(folder: Path) -> None:
    """Check who owns the folder. The lab trusts its credentials and open faults, and any user could have created it in /var/tmp.

    Raises:
        Refused: it belongs to another user, or is a link.
    """
    status = folder.lstat()
    if status.st_uid != os.geteuid() or not stat.S_ISDIR(status.st_mode):
        raise Refused(
            f"use the folder {folder}",
            f"it belongs to the user with the id {status.st_uid}",
            f"run the lab as that user: sudo -u '#{status.st_uid}' lab ...; or, if that user does not use it: sudo rm -r {folder}",
        )
    folder.chmod(stat.S_IMODE(status.st_mode) & ~0o022)


def _lock_or_refuse(file: int, path: Path) -> None:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        holder = os.pread(file, 1000, 0).decode(errors="replace")
        try:
            owner = json.loads(holder)
            who = f"process {owner['pid']} has been using it since {owner['since']}"
        except (ValueError, KeyError, TypeError):
            who = "another process holds the lock"
        raise Refused(f"use the lab (lock {path})", who, "wait until it ends, or stop it with Ctrl-C") from error


def active_run_folder(path: Path) -> Path | None:
    """Return the folder of the run that holds the lock file, or None. This function changes nothing."""
    if not is_held(path):
        return None
    try:
        return Path(json.loads(path.read_text(encoding="utf-8"))["run"])
    except (OSError, ValueError, KeyError, TypeError):
        return None


def is_held(path: Path) -> bool:
    """Return whether a process of any user holds the lock file. An unreadable file counts as held."""
    try:
        file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        return isinstance(error, PermissionError)
    try:
        fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:
        return True
    finally:
        os.close(file)
    return False
