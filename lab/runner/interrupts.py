"""Handles Ctrl-C, SIGTERM and a closed terminal, so that a run heals its faults before it ends.

The first signal becomes an `Interrupted` exception in the main thread, and later signals are
ignored. Code that must not be cut short, such as the writing of an event, runs in a *shielded*
block, which delays the exception until the block ends.
"""

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

_HANDLED_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Interrupted(KeyboardInterrupt):
    """A signal has asked the run to end.

    This class is not an `Exception`, so that no client's retry loop swallows it.
    """


class Interrupts:
    """Decides when a signal interrupts the run.

    A signal raises `Interrupted` by itself only once, so that a second Ctrl-C cannot break into the
    handling of the first. In case a library swallows that exception, the run also calls
    `raise_if_interrupted` regularly. `received` names the first signal, such as "SIGINT".
    """

    def __init__(self) -> None:
        self.received: str | None = None
        self._has_raised_once = False
        self._shield_depth = 0
        self._is_run_ending = False

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Handle the signals inside the block, and then restore their previous handlers."""
        previous_handlers: dict[signal.Signals, Any] = {}
        if _is_main_thread():  # Python lets no other thread set a handler.
            previous_handlers = {number: signal.getsignal(number) for number in _HANDLED_SIGNALS}

        for number, handler in previous_handlers.items():
            # An ignored signal, as under nohup, stays ignored.
            if handler != signal.SIG_IGN:
                signal.signal(number, self._handle_signal)

        try:
            yield
        finally:
            for number, handler in previous_handlers.items():
                signal.signal(number, handler)

    @contextmanager
    def shielded(self) -> Iterator[None]:
        """Delay a signal until the end of the block. Such blocks may be nested."""
        if not _is_main_thread():  # Signals interrupt only the main thread.
            yield
            return

        self._shield_depth += 1
        try:
            yield
        finally:
            self._shield_depth -= 1

        self._raise_first_time_only()

    def stop_raising(self) -> None:
        """Never raise `Interrupted` from now on, because the run is already ending."""
        self._is_run_ending = True

    def raise_if_interrupted(self) -> None:
        """Raise `Interrupted` on each call after a signal, unless shielded or the run ends."""
        if self.received and self._shield_depth == 0 and not self._is_run_ending:
            self._has_raised_once = True
            raise Interrupted(self.received)

    def _raise_first_time_only(self) -> None:
        if not self._has_raised_once:
            self.raise_if_interrupted()

    def _handle_signal(self, number: int, _frame: FrameType | None) -> None:
        if self.received is None:
            self.received = signal.Signals(number).name
        self._raise_first_time_only()


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()
