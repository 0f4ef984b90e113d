"""Allows only one client at a time to use the lab on a Docker daemon.

A *client* is a process of the lab. `lab.runner.lock` covers only clients on the same machine, so
this lock is a file on the agent's side. The kernel releases the lock when a session dies.
"""

import contextlib
import fcntl
import json
from pathlib import Path
from typing import IO

from .undo import UNDO_DIR


class ClientLock:
    """Locks the lab for one *session* (a connection to the agent). An owner's sessions share it.

    Args:
        owner: identifies the client process.
        folder: contains the lock file.
    """

    def __init__(self, owner: str, folder: Path = UNDO_DIR) -> None:
        self._owner = owner
        self._folder = folder
        self._file: IO[str] | None = None

    def acquire(self, description: str) -> str | None:
        """Take the lock and return None, or return the description of the client that has it.

        `description` names this client to the others, as in "process 4711 on laptop".
        """
        self.release()
        self._folder.mkdir(parents=True, exist_ok=True)
        self._file = (self._folder / "claim").open("a+", encoding="utf-8")

        # The exclusive lock is granted only if no session holds the file.
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self._file.truncate(0)
            self._file.write(json.dumps([self._owner, description]))
            self._file.flush()

        # The lock is then held as a shared one, so that other sessions of the owner can join.
        try:
            fcntl.flock(self._file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            self._file.seek(0)
            holder, holder_description = json.load(self._file)
        except (BlockingIOError, ValueError):
            self.release()
            return "another process that has just begun"

        if holder != self._owner:
            self.release()
            return str(holder_description)
        return None

    def release(self) -> None:
        if self._file:
            self._file.close()  # This releases the lock.
        self._file = None
