"""Handles the keys of the live view: pause, abort and help. The terminal's settings are always restored."""

import os
import sys
import termios
import threading
import tty
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from select import select

POLL_INTERVAL_S = 0.5
"""The end of a run waits at most this long for the thread that reads keys. A key itself is read at once."""


class KeyHandler:
    """Interprets key presses, independently of the terminal.

    Args:
        abort: aborts the run; None when watching another process's run.
        leave: stops watching; None in the process that runs the experiment.
    """

    def __init__(self, abort: Callable[[], None] | None = None, leave: Callable[[], None] | None = None) -> None:
        self._abort = abort
        self._leave = leave
        self._has_keyboard = False
        self._confirming = False
        self._aborting = False
        self._help_shown = False
        self._over = False
        self.paused = False

    def note_keyboard_available(self) -> None:
        """Note that a keyboard is available."""
        self._has_keyboard = True

    def note_run_ended(self) -> None:
        """Hide the keys, because the run has ended."""
        self._over = True
        self.paused = self._help_shown = False

    def press(self, key: str) -> None:
        """Handle one key press."""
        if self._confirming:
            self._confirming = False
            if key == "y" and self._abort is not None:
                self._aborting = True
                self._abort()
        elif self._help_shown or key == "?":
            self._help_shown = not self._help_shown
        elif key == "p":
            self.paused = not self.paused
        elif key == "a" and self._abort is not None and not self._aborting:
            self._confirming = True
        elif key == "q" and self._leave is not None:
            self._leave()

    def bottom_line(self) -> str:
        """Return the last line of the screen."""
        if not self._has_keyboard or self._over:
            return ""
        if self._aborting:
            return "aborting: healing all faults first"
        if self._confirming:
            return "heal all faults and abort the run? y: yes, any other key: no"
        if self._help_shown:
            return "any key: back"
        if self.paused:
            return "VIEW PAUSED, the run continues. p: resume"
        return ", ".join(f"{key}: {meaning}" for key, meaning in self._available_keys())

    def help_entries(self) -> Sequence[tuple[str, str]]:
        """Return each key and its explanation, while help is shown."""
        if not self._help_shown:
            return ()
        meanings = {
            "p": "pause the view, never the run",
            "a": "heal all faults, abort the run, and judge what was measured",
            "q": "stop watching; the run continues",
        }
        return [
            *((key, meanings.get(key, words)) for key, words in self._available_keys()),
            ("Ctrl-C", meanings["a" if self._abort else "q"]),
        ]

    def _available_keys(self) -> list[tuple[str, str]]:
        abort = [("a", "abort")] if self._abort is not None else []
        leave = [("q", "quit")] if self._leave is not None else []
        return [("p", "pause"), *abort, *leave, ("?", "help")]


@contextmanager
def read_keys(keys: KeyHandler, changed: Callable[[], None]) -> Iterator[None]:
    """Pass typed keys to `keys` while this block runs. Nothing is read without a terminal, or in the background.

    Args:
        keys: receives each key.
        changed: called after each key, to redraw.
    """
    if not _in_foreground():
        yield
        return
    descriptor = sys.stdin.fileno()
    before = termios.tcgetattr(descriptor)
    ended = threading.Event()
    reader = threading.Thread(target=_read_keys_until_ended, args=(descriptor, keys, changed, ended), name="keys", daemon=True)
    try:
        tty.setcbreak(descriptor, termios.TCSANOW)  # This mode keeps keyboard signals such as Ctrl-C.
        keys.note_keyboard_available()
        reader.start()
        yield
    finally:
        ended.set()
        if _in_foreground():
            termios.tcsetattr(descriptor, termios.TCSANOW, before)
        reader.join(2 * POLL_INTERVAL_S)


def _read_keys_until_ended(descriptor: int, keys: KeyHandler, changed: Callable[[], None], ended: threading.Event) -> None:
    while not ended.is_set():
        readable, _, _ = select([descriptor], [], [], POLL_INTERVAL_S)
        if not readable or ended.is_set():
            continue
        if not _in_foreground():  # Reading in the background would stop the run (SIGTTIN).
            ended.wait(POLL_INTERVAL_S)
            continue
        typed = os.read(descriptor, 64)
        if not typed:
            return
        for key in typed.decode(errors="ignore"):
            keys.press(key)
        changed()


def _in_foreground() -> bool:
    """Return whether standard input is a terminal and this process is in its foreground."""
    try:
        descriptor = sys.stdin.fileno()
        return os.isatty(descriptor) and os.tcgetpgrp(descriptor) == os.getpgrp()
    except (OSError, ValueError, AttributeError):
        return False
