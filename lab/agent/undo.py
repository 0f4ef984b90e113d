"""Stores the commands that undo each fault on disk, before the fault is injected.

A session locks its undo files, so an unlocked file belongs to a dead session. The next session of the same client process adopts it, and
so does any session that receives `undo_all`. Other sessions, such as that of `lab status`, leave it alone.
"""

import contextlib
import fcntl
import json
import os
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any
from urllib.parse import quote

from .failure import CommandFailed, NodeGone
from .protocol import COMMAND_KEY, Request

UNDO_DIR = Path(os.environ.get("LAB_AGENT_FOLDER", "/var/lib/lab-agent"))
RETRY_DURATION_S = 120.0
"""A starved node answers within seconds. After this time, `lab heal` has to try again."""
RETRY_INTERVAL_S = 0.5
UNDO_THREADS = 64
"""No experiment has this many faults."""


@dataclass(frozen=True, slots=True)
class _UndoRecord:
    file: IO[str]
    """The file stays open and locked, so that other sessions leave it alone."""
    commands: Sequence[Request]
    deadline_s: float


class Undo:
    """Holds the faults that this session can undo. They are undone in parallel, so that an unresponsive node delays no other.

    Args:
        dispatch: executes one command, and raises if it fails.
        owner: identifies the client process, whose next session adopts the faults if this session dies.
        folder: contains the undo files.
    """

    def __init__(self, dispatch: Callable[[Request], object], owner: str = "", folder: Path = UNDO_DIR) -> None:
        self._dispatch = dispatch
        self._owner = owner
        self._folder = folder
        self._registered: dict[str, _UndoRecord] = {}
        self._undoing: dict[str, Future[bool]] = {}
        self._lock = threading.Lock()
        self._pool = ThreadPoolExecutor(UNDO_THREADS)

    def register(self, name: str, commands: Sequence[Request], after_s: float) -> None:
        """Store the commands that undo the fault `name`, and schedule them to run after `after_s` seconds.

        Raises:
            OSError: the commands are not on disk, so the fault must not be injected.
        """
        deadline_s = time.monotonic() + after_s
        self._folder.mkdir(parents=True, exist_ok=True)
        path = self._undo_file(name)
        temporary = path.with_suffix(".draft")
        file = temporary.open("w+", encoding="utf-8")
        fcntl.flock(file, fcntl.LOCK_EX)
        json.dump({"name": name, "orders": list(commands), "by_s": deadline_s, "owner": self._owner}, file)
        file.flush()
        os.fsync(file.fileno())
        temporary.replace(path)
        folder = os.open(self._folder, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)
        with self._lock:
            self._registered[name] = _UndoRecord(file, commands, deadline_s)

    def clear(self, name: str) -> None:
        """Delete the undo commands of a healed fault, if there are any."""
        with self._lock:
            self._undo_file(name).unlink(missing_ok=True)
            if registered := self._registered.pop(name, None):
                registered.file.close()

    def adopt(self, *, any_owner: bool) -> None:
        """Adopt the faults of this owner's dead sessions, or those of all dead sessions."""
        for path in self._folder.glob("*.json"):
            with contextlib.suppress(OSError, ValueError, KeyError), self._lock, contextlib.ExitStack() as cleanup:
                file = cleanup.enter_context(path.open("r+", encoding="utf-8"))
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                record = json.load(file)
                is_cleared = os.fstat(file.fileno()).st_nlink == 0  # Its session has just deleted the file.
                if not is_cleared and (any_owner or record["owner"] == self._owner):
                    self._registered[record["name"]] = _UndoRecord(file, record["orders"], record["by_s"])
                    cleanup.pop_all()

    def run_all(self) -> list[str]:
        """Undo every fault of this session, and return the names of those that could not be undone."""
        undoing = {name: self._start_undo(name) for name in list(self._registered)}
        return [name for name, undone in undoing.items() if not undone.result()]

    def start_overdue(self) -> None:
        """Start to undo the faults whose deadline has passed."""
        for name, registered in list(self._registered.items()):
            if registered.deadline_s <= time.monotonic():
                self._start_undo(name)

    def _start_undo(self, name: str) -> Future[bool]:
        with self._lock:
            undoing = self._undoing.get(name)
            if undoing is None or undoing.done():
                undoing = self._undoing[name] = self._pool.submit(self._run_undo_commands, name)
            return undoing

    def _run_undo_commands(self, name: str) -> bool:
        until_s = time.monotonic() + RETRY_DURATION_S
        registered = self._registered.get(name)
        pending = list(registered.commands) if registered else []
        while pending and name in self._registered:  # The lab may heal the fault in the meantime.
            try:
                with contextlib.suppress(NodeGone):
                    _check_exit_code(pending[0], self._dispatch(pending[0]))
            except Exception:  # noqa: BLE001  # A starved node can fail in any way, so every error is retried.
                if time.monotonic() >= until_s:
                    return False
                time.sleep(RETRY_INTERVAL_S)
            else:
                pending.pop(0)
        self.clear(name)
        return True

    def _undo_file(self, name: str) -> Path:
        return self._folder / f"{quote(name, safe='')}.json"


def _check_exit_code(command: Request, reply: Any) -> None:
    """Raise if a `run` command reports a non-zero exit code, which it returns as a normal reply."""
    if command[COMMAND_KEY] == "run" and reply[0]:
        raise CommandFailed(f"run {command['argv']}", f"exit {reply[0]}: {reply[1]}")
