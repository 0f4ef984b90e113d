"""One user of an engine's lab at a time. The lock of `lab.runner.lock` is a file where `lab` runs; an engine can have callers elsewhere, too."""

import contextlib
import fcntl
import json
from pathlib import Path
from typing import IO

from .undo import FOLDER


class Claim:
    """The lab of this engine, held by all sessions of one owner.

    Args:
        owner: the process that gives the orders.
        folder: where the file is.
    """

    def __init__(self, owner: str, folder: Path = FOLDER) -> None:
        self._owner = owner
        self._folder = folder
        self._file: IO[str] | None = None

    def acquire(self, who: str) -> str | None:
        """Take it until `release` or the end of this session. Returns "", or who has it already. Idempotent."""
        self.release()
        self._folder.mkdir(parents=True, exist_ok=True)
        self._file = (self._folder / "claim").open("a+", encoding="utf-8")
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self._file.truncate(0)
            self._file.write(json.dumps([self._owner, who]))
            self._file.flush()
        with contextlib.suppress(BlockingIOError, ValueError):
            fcntl.flock(self._file, fcntl.LOCK_SH | fcntl.LOCK_NB)  # other sessions of this owner share it
            self._file.seek(0)
            owner, holder = json.load(self._file)
            if owner != self._owner:
                self.release()
            return None if owner == self._owner else str(holder)
        self.release()
        return "another process that has just begun"

    def release(self) -> None:
        """Let others take it. Idempotent."""
        if self._file:
            self._file.close()
        self._file = None
