"""Implements the lock that allows one client per Docker daemon. `lab.runner.lock` only covers clients on the same machine."""

import contextlib
import fcntl
import json
from pathlib import Path
from typing import IO

from .undo import UNDO_DIR


class ClientLock:
    """Locks the lab on this Docker daemon. All sessions of one owner share the lock.

    Args:
        owner: identifies the client process.
        folder: contains the lock file.
    """

    def __init__(self, owner: str, folder: Path = UNDO_DIR) -> None:
        self._owner = owner
        self._folder = folder
        self._file: IO[str] | None = None

    def acquire(self, who: str) -> str | None:
        """Hold the lock until `release` or the end of this session. Return a description of the other holder, if there is one."""
        self.release()
        self._folder.mkdir(parents=True, exist_ok=True)
        self._file = (self._folder / "claim").open("a+", encoding="utf-8")
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self._file.truncate(0)
            self._file.write(json.dumps([self._owner, who]))
            self._file.flush()
        with contextlib.suppress(BlockingIOError, ValueError):
            fcntl.flock(self._file, fcntl.LOCK_SH | fcntl.LOCK_NB)  # Other sessions of this owner share the lock.
            self._file.seek(0)
            owner, holder = json.load(self._file)
            if owner != self._owner:
                self.release()
            return None if owner == self._owner else str(holder)
        self.release()
        return "another process that has just begun"

    def release(self) -> None:
        """Release the lock, if this session holds it."""
        if self._file:
            self._file.close()
        self._file = None
