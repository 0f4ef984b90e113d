"""Handles the keys of the live view: pause, abort, quit and help.

`KeyHandler` decides what a key does, and knows nothing of terminals. `read_keys` feeds it from the
terminal in a background thread, and restores the terminal's settings afterwards.
"""

import os
import sys
import termios
import threading
import tty
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum, auto
from select import select

POLL_INTERVAL_S = 0.5
"""The reading thread notices the end of a run within this time. A key itself is read at once."""
READ_BYTES_MAX = 64


@dataclass(frozen=True, slots=True)
class _Key:
    character: str
    label: str  # for the view's bottom line
    explanation: str  # for the help


_PAUSE = _Key("p", "pause", "pause the view, never the run")
_ABORT = _Key("a", "abort", "heal all faults, abort the run, and judge what was measured")
_QUIT = _Key("q", "quit", "stop watching; the run continues")
_HELP = _Key("?", "help", "help")


class _Dialog(Enum):
    """Names what the view shows that the next key press closes."""

    NONE = auto()
    HELP = auto()
    ABORT_QUESTION = auto()


class KeyHandler:
    """Interprets key presses, and tells the view which keys to offer.

    The reading thread calls `press`, while the drawing thread only reads the state. An open
    dialog takes the next key, whatever that is. The pause is independent of the dialogs.

    Args:
        on_abort: aborts the run; None when watching the run of another process.
        on_quit: stops watching; None in the process that runs the experiment.
    """

    def __init__(
        self, on_abort: Callable[[], None] | None = None, on_quit: Callable[[], None] | None = None
    ) -> None:
        self._on_abort = on_abort
        self._on_quit = on_quit
        self._has_keyboard = False
        self._has_run_ended = False
        self._is_aborting = False
        self._dialog = _Dialog.NONE
        self.paused = False

    def note_keyboard_available(self) -> None:
        self._has_keyboard = True

    def note_run_ended(self) -> None:
        """Close any dialog and end the pause, so that the last frame shows the final state."""
        self._has_run_ended = True
        self._dialog = _Dialog.NONE
        self.paused = False

    def press(self, key: str) -> None:
        """Handle one key press. While a question or the help is shown, any key closes it."""
        if self._dialog is _Dialog.ABORT_QUESTION:
            self._dialog = _Dialog.NONE
            if key == "y" and self._on_abort is not None:
                self._is_aborting = True
                self._on_abort()
        elif self._dialog is _Dialog.HELP:
            self._dialog = _Dialog.NONE
        elif key == _HELP.character:
            self._dialog = _Dialog.HELP
        elif key == _PAUSE.character:
            self.paused = not self.paused
        elif key == _ABORT.character and self._on_abort is not None and not self._is_aborting:
            self._dialog = _Dialog.ABORT_QUESTION
        elif key == _QUIT.character and self._on_quit is not None:
            self._on_quit()

    def bottom_line(self) -> str:
        """Return the last line of the view, such as "p: pause, a: abort, ?: help"."""
        if not self._has_keyboard or self._has_run_ended:
            return ""
        if self._is_aborting:
            return "aborting: healing all faults first"
        if self._dialog is _Dialog.ABORT_QUESTION:
            return "heal all faults and abort the run? y: yes, any other key: no"
        if self._dialog is _Dialog.HELP:
            return "any key: back"
        if self.paused:
            return "VIEW PAUSED, the run continues. p: resume"
        return ", ".join(f"{key.character}: {key.label}" for key in self._available_keys())

    def help_entries(self) -> Sequence[tuple[str, str]]:
        """Return each key with its explanation, or nothing unless the help is shown."""
        if self._dialog is not _Dialog.HELP:
            return ()

        entries = [(key.character, key.explanation) for key in self._available_keys()]
        same_as_ctrl_c = _ABORT if self._on_abort else _QUIT
        entries.append(("Ctrl-C", same_as_ctrl_c.explanation))
        return entries

    def _available_keys(self) -> list[_Key]:
        keys = [_PAUSE]
        if self._on_abort is not None:
            keys.append(_ABORT)
        if self._on_quit is not None:
            keys.append(_QUIT)
        return [*keys, _HELP]


@contextmanager
def read_keys(handler: KeyHandler, redraw: Callable[[], None]) -> Iterator[None]:
    """Pass typed keys to `handler` while the block runs, and call `redraw` after them.

    Nothing is read without a terminal, or while the process is a background job.
    """
    if not _is_in_foreground():
        yield
        return

    stdin = sys.stdin.fileno()
    original_settings = termios.tcgetattr(stdin)
    stop = threading.Event()
    reader = threading.Thread(
        target=_read_until_stopped, args=(stdin, handler, redraw, stop), name="keys", daemon=True
    )

    try:
        tty.setcbreak(stdin, termios.TCSANOW)  # This mode keeps keyboard signals such as Ctrl-C.
        handler.note_keyboard_available()
        reader.start()
        yield
    finally:
        stop.set()
        if _is_in_foreground():  # In the background, this call would stop the run (SIGTTOU).
            termios.tcsetattr(stdin, termios.TCSANOW, original_settings)
        reader.join(2 * POLL_INTERVAL_S)


def _read_until_stopped(
    stdin: int, handler: KeyHandler, redraw: Callable[[], None], stop: threading.Event
) -> None:
    while not stop.is_set():
        readable, _, _ = select([stdin], [], [], POLL_INTERVAL_S)
        if not readable or stop.is_set():
            continue
        if not _is_in_foreground():  # Reading in the background would stop the run (SIGTTIN).
            stop.wait(POLL_INTERVAL_S)
            continue

        typed = os.read(stdin, READ_BYTES_MAX)
        if not typed:  # The input was closed.
            return
        for key in typed.decode(errors="ignore"):
            handler.press(key)
        redraw()


def _is_in_foreground() -> bool:
    """Return whether standard input is a terminal and this process is in its foreground."""
    try:
        stdin = sys.stdin.fileno()
        return os.isatty(stdin) and os.tcgetpgrp(stdin) == os.getpgrp()
    except (OSError, ValueError, AttributeError):  # `sys.stdin` can be replaced, closed or None.
        return False
