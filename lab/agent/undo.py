"""How to undo each fault, on disk before the fault is injected.

A session holds a lock on its files. A file without a lock belongs to a session that died. The next session of the same process takes it over,
or one that is told to undo everything; a session that only looks leaves it alone.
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

from .failure import Failed, Gone
from .protocol import COMMAND_KEY, Request

FOLDER = Path(os.environ.get("LAB_AGENT_FOLDER", "/var/lib/lab-agent"))
RETRY_FOR_S = 120.0
"""Chosen: a starved node answers within seconds. After that, `lab heal` tries again."""
RETRY_INTERVAL_S = 0.5
AT_ONCE = 64
"""Chosen: more than the faults of any experiment."""


@dataclass(frozen=True, slots=True)
class _Held:
    file: IO[str]
    """Locked, so that other sessions leave it alone."""
    commands: Sequence[Request]
    by_s: float


class Undo:
    """The faults that this session can undo. They are undone in parallel, so that a node that does not answer holds up no other.

    Args:
        dispatch: carries out one order; raises if that fails.
        owner: name of the process that gives the orders; its next session takes over if this one dies.
        folder: where the files are.
    """

    def __init__(self, dispatch: Callable[[Request], object], owner: str = "", folder: Path = FOLDER) -> None:
        self._dispatch = dispatch
        self._owner = owner
        self._folder = folder
        self._held: dict[str, _Held] = {}
        self._undoing: dict[str, Future[bool]] = {}
        self._lock = threading.Lock()
        self._pool = ThreadPoolExecutor(AT_ONCE)

    def register(self, name: str, commands: Sequence[Request], after_s: float) -> None:
        """Write down the orders that undo the fault `name`, and carry them out after so many seconds.

        Raises:
            OSError: they are not on disk, so the fault must not be injected.
        """
        by_s = time.monotonic() + after_s
        self._folder.mkdir(parents=True, exist_ok=True)
        place = self._place(name)
        draft = place.with_suffix(".draft")
        file = draft.open("w+", encoding="utf-8")
        fcntl.flock(file, fcntl.LOCK_EX)
        json.dump({"name": name, "orders": list(commands), "by_s": by_s, "owner": self._owner}, file)
        file.flush()
        os.fsync(file.fileno())
        draft.replace(place)
        folder = os.open(self._folder, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)
        with self._lock:
            self._held[name] = _Held(file, commands, by_s)

    def clear(self, name: str) -> None:
        """Forget a fault that is healed. Idempotent."""
        with self._lock:
            self._place(name).unlink(missing_ok=True)
            if held := self._held.pop(name, None):
                held.file.close()

    def adopt(self, *, any_owner: bool) -> None:
        """Take over the faults of dead sessions: those of this owner, or of all."""
        for place in self._folder.glob("*.json"):
            with contextlib.suppress(OSError, ValueError, KeyError), self._lock, contextlib.ExitStack() as unless_taken:
                file = unless_taken.enter_context(place.open("r+", encoding="utf-8"))
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                record = json.load(file)
                is_released = os.fstat(file.fileno()).st_nlink == 0  # by its session, just now
                if not is_released and (any_owner or record["owner"] == self._owner):
                    self._held[record["name"]] = _Held(file, record["orders"], record["by_s"])
                    unless_taken.pop_all()

    def run_all(self) -> list[str]:
        """Undo every fault of this session; returns the names of those that could not be undone."""
        undoing = {name: self._begin(name) for name in list(self._held)}
        return [name for name, undone in undoing.items() if not undone.result()]

    def start_overdue(self) -> None:
        """Begin to undo the faults whose time is up."""
        for name, held in list(self._held.items()):
            if held.by_s <= time.monotonic():
                self._begin(name)

    def _begin(self, name: str) -> Future[bool]:
        with self._lock:
            undoing = self._undoing.get(name)
            if undoing is None or undoing.done():
                undoing = self._undoing[name] = self._pool.submit(self._undone, name)
            return undoing

    def _undone(self, name: str) -> bool:
        until_s = time.monotonic() + RETRY_FOR_S
        held = self._held.get(name)
        waiting = list(held.commands) if held else []
        while waiting and name in self._held:  # else the lab has healed it in the meantime
            try:
                with contextlib.suppress(Gone):
                    _need(waiting[0], self._dispatch(waiting[0]))
            except Exception:  # noqa: BLE001  # a starved node can answer anything; try again
                if time.monotonic() >= until_s:
                    return False
                time.sleep(RETRY_INTERVAL_S)
            else:
                waiting.pop(0)
        self.clear(name)
        return True

    def _place(self, name: str) -> Path:
        return self._folder / f"{quote(name, safe='')}.json"


def _need(command: Request, answer: Any) -> None:
    """Raise if the program that was run has failed: its exit code is an answer, not an error."""
    if command[COMMAND_KEY] == "run" and answer[0]:
        raise Failed(f"run {command['argv']}", f"exit {answer[0]}: {answer[1]}")
