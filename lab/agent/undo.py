"""Stores the commands that undo each fault on disk, before the fault is injected.

So a fault ends even if the lab dies: the agent runs the commands when the session ends, or when the
fault's deadline has passed.

A *session* is one connection of a lab process, its *owner*. A session locks its undo files, so an
unlocked file belongs to a dead one. The owner's next session adopts such a file, and so does any
session that receives `undo_all`. Other sessions, such as that of `lab status`, leave it alone.
"""

import contextlib
import fcntl
import json
import os
import threading
import time
from collections import deque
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
class _OpenFault:
    file: IO[str]
    """The undo file stays open and locked, so that other sessions leave it alone."""
    commands: Sequence[Request]
    deadline_s: float


class Undo:
    """Holds the faults that one session can undo.

    The faults are undone in parallel, so that an unresponsive node delays no other.

    Args:
        dispatch: executes one command, and raises if the command fails.
        owner: identifies the client process, whose next session adopts the faults of a dead one.
        folder: contains the undo files.
    """

    def __init__(
        self, dispatch: Callable[[Request], object], owner: str = "", folder: Path = UNDO_DIR
    ) -> None:
        self._dispatch = dispatch
        self._owner = owner
        self._folder = folder
        self._faults: dict[str, _OpenFault] = {}
        self._attempts: dict[str, Future[bool]] = {}
        # The lock guards each change of the two dictionaries. Loops over them work on a copy.
        self._lock = threading.Lock()
        self._pool = ThreadPoolExecutor(UNDO_THREADS)

    def register(self, name: str, commands: Sequence[Request], after_s: float) -> None:
        """Store the commands that undo the fault `name`, and schedule them in `after_s` seconds.

        Raises:
            OSError: the commands are not on disk, so the fault must not be injected.
        """
        deadline_s = time.monotonic() + after_s
        record = {"name": name, "orders": list(commands), "by_s": deadline_s, "owner": self._owner}

        self._folder.mkdir(parents=True, exist_ok=True)
        file = _write_locked(self._undo_path(name), record)
        with self._lock:
            self._faults[name] = _OpenFault(file, commands, deadline_s)

    def clear(self, name: str) -> None:
        """Delete the undo commands of a healed fault, if there are any."""
        with self._lock:
            self._undo_path(name).unlink(missing_ok=True)
            fault = self._faults.pop(name, None)
            if fault:
                fault.file.close()

    def adopt(self, *, any_owner: bool) -> None:
        """Adopt the faults of this owner's dead sessions, or of all dead sessions."""
        for path in self._folder.glob("*.json"):
            # The file may be locked by a living session, deleted, or damaged.
            with contextlib.suppress(OSError, ValueError, KeyError), self._lock:
                self._adopt_file(path, any_owner=any_owner)

    def run_all(self) -> list[str]:
        """Undo every fault of this session, and return the names of the faults that remain."""
        attempts = {name: self._get_or_start_attempt(name) for name in list(self._faults)}
        return [name for name, attempt in attempts.items() if not attempt.result()]

    def start_overdue(self) -> None:
        """Start to undo the faults whose deadline has passed."""
        for name, fault in list(self._faults.items()):
            if fault.deadline_s <= time.monotonic():
                self._get_or_start_attempt(name)

    def _adopt_file(self, path: Path, *, any_owner: bool) -> None:
        with contextlib.ExitStack() as on_exit:
            file = on_exit.enter_context(path.open("r+", encoding="utf-8"))
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            record = json.load(file)

            if os.fstat(file.fileno()).st_nlink == 0:
                return  # The file's session has just cleared the fault.
            if any_owner or record["owner"] == self._owner:
                self._faults[record["name"]] = _OpenFault(file, record["orders"], record["by_s"])
                on_exit.pop_all()  # The file stays open, and so stays locked.

    def _get_or_start_attempt(self, name: str) -> Future[bool]:
        with self._lock:
            attempt = self._attempts.get(name)
            if attempt is None or attempt.done():
                attempt = self._pool.submit(self._undo_with_retries, name)
                self._attempts[name] = attempt
            return attempt

    def _undo_with_retries(self, name: str) -> bool:
        """Execute a fault's undo commands in order, and return whether the fault is gone."""
        give_up_at_s = time.monotonic() + RETRY_DURATION_S
        fault = self._faults.get(name)
        pending = deque(fault.commands if fault else ())

        while pending and name in self._faults:  # The lab may heal the fault in the meantime.
            try:
                self._execute(pending[0])
            except Exception:  # noqa: BLE001  # A starved node can fail in any way.
                if time.monotonic() >= give_up_at_s:
                    return False
                time.sleep(RETRY_INTERVAL_S)
            else:
                pending.popleft()

        self.clear(name)
        return True

    def _execute(self, command: Request) -> None:
        """Execute one undo command, and raise unless it has succeeded or its node is gone."""
        try:
            reply: Any = self._dispatch(command)
        except NodeGone:
            return

        # `run` reports the failure of its program in a normal reply.
        if command[COMMAND_KEY] == "run":
            exit_code, output = reply
            if exit_code:
                raise CommandFailed(f"run {command['argv']}", f"exit {exit_code}: {output}")

    def _undo_path(self, name: str) -> Path:
        return self._folder / (quote(name, safe="") + ".json")


def _write_locked(path: Path, record: dict[str, Any]) -> IO[str]:
    """Write a record through to the disk, and return its file, which is still open and locked."""
    # The file gets its name last, so no other session can find it unlocked or incomplete.
    draft = path.with_suffix(".draft")
    file = draft.open("w+", encoding="utf-8")
    fcntl.flock(file, fcntl.LOCK_EX)
    json.dump(record, file)
    file.flush()
    os.fsync(file.fileno())
    draft.replace(path)

    folder_descriptor = os.open(path.parent, os.O_RDONLY)
    os.fsync(folder_descriptor)
    os.close(folder_descriptor)
    return file
