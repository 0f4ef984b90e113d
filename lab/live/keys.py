"""Keys of the live view: pause, abort, help. The terminal's settings are always restored."""

import os
import sys
import termios
import threading
import tty
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from select import select

LOOK_EVERY_S = 0.5
"""Chosen: how long the end of a run may wait for the thread that reads keys. A key itself is read at once."""


class Keys:
    """What the pressed keys mean; independent of the terminal.

    Args:
        abort: aborts the run; None when watching another process's run.
        leave: stops watching; None in the process that runs the experiment.
    """

    def __init__(self, abort: Callable[[], None] | None = None, leave: Callable[[], None] | None = None) -> None:
        self._abort = abort
        self._uninstall = leave
        self._heard = False
        self._asks = False
        self._ending = False
        self._explains = False
        self._over = False
        self.paused = False

    def listen(self) -> None:
        """There is a keyboard."""
        self._heard = True

    def over(self) -> None:
        """The run has ended: hide the keys."""
        self._over = True
        self.paused = self._explains = False

    def press(self, key: str) -> None:
        """One key."""
        if self._asks:
            self._asks = False
            if key == "y" and self._abort is not None:
                self._ending = True
                self._abort()
        elif self._explains or key == "?":
            self._explains = not self._explains
        elif key == "p":
            self.paused = not self.paused
        elif key == "a" and self._abort is not None and not self._ending:
            self._asks = True
        elif key == "q" and self._uninstall is not None:
            self._uninstall()

    def line(self) -> str:
        """The last line of the screen."""
        if not self._heard or self._over:
            return ""
        if self._ending:
            return "aborting: healing all faults first"
        if self._asks:
            return "heal all faults and abort the run? y: yes, any other key: no"
        if self._explains:
            return "any key: back"
        if self.paused:
            return "VIEW PAUSED, the run continues. p: resume"
        return ", ".join(f"{key}: {meaning}" for key, meaning in self._offered())

    def help(self) -> Sequence[tuple[str, str]]:
        """Each key and its explanation, while help is shown."""
        if not self._explains:
            return ()
        meanings = {
            "p": "pause the view, never the run",
            "a": "heal all faults, abort the run, and judge what was measured",
            "q": "stop watching; the run continues",
        }
        return [*((key, meanings.get(key, words)) for key, words in self._offered()), ("Ctrl-C", meanings["a" if self._abort else "q"])]

    def _offered(self) -> list[tuple[str, str]]:
        abort = [("a", "abort")] if self._abort is not None else []
        leave = [("q", "quit")] if self._uninstall is not None else []
        return [("p", "pause"), *abort, *leave, ("?", "help")]


@contextmanager
def read_keys(keys: Keys, changed: Callable[[], None]) -> Iterator[None]:
    """Pass typed keys to `keys` while this block runs. Does nothing without a terminal, or in the background.

    Args:
        keys: receives each key.
        changed: called after each key, to redraw.
    """
    if not _in_foreground():
        yield
        return
    place = sys.stdin.fileno()
    before = termios.tcgetattr(place)
    ended = threading.Event()
    reader = threading.Thread(target=_read, args=(place, keys, changed, ended), name="keys", daemon=True)
    try:
        tty.setcbreak(place, termios.TCSANOW)  # keeps the signals of the keyboard, such as Ctrl-C
        keys.listen()
        reader.start()
        yield
    finally:
        ended.set()
        if _in_foreground():
            termios.tcsetattr(place, termios.TCSANOW, before)
        reader.join(2 * LOOK_EVERY_S)


def _read(place: int, keys: Keys, changed: Callable[[], None], ended: threading.Event) -> None:
    while not ended.is_set():
        readable, _, _ = select([place], [], [], LOOK_EVERY_S)
        if not readable or ended.is_set():
            continue
        if not _in_foreground():  # reading in the background would stop the run (SIGTTIN)
            ended.wait(LOOK_EVERY_S)
            continue
        typed = os.read(place, 64)
        if not typed:
            return
        for key in typed.decode(errors="ignore"):
            keys.press(key)
        changed()


def _in_foreground() -> bool:
    """Is standard input a terminal, and are we in its foreground?"""
    try:
        place = sys.stdin.fileno()
        return os.isatty(place) and os.tcgetpgrp(place) == os.getpgrp()
    except (OSError, ValueError, AttributeError):
        return False
