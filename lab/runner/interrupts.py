"""Handles Ctrl-C, SIGTERM and a closed terminal, so that a run heals all faults before it ends."""

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

_HANDLED_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Interrupted(KeyboardInterrupt):
    """A signal asked the run to end. This class is not an `Exception`, so that no client's retry loop swallows it."""


class Interrupts:
    """Raises `Interrupted` in the main thread for the first signal, and ignores later signals.

    Inside `shielded` the signal waits until the end of the block, so that no history line and no heal is cut short.
    """

    def __init__(self) -> None:
        self.received: str | None = None
        self._raised = False
        self._shields = 0
        self._final = False

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Handle the signals inside this block, if it runs in the main thread. An ignored signal, as under nohup, stays ignored."""
        before: dict[signal.Signals, Any] = {}
        if threading.current_thread() is threading.main_thread():
            before = {number: signal.getsignal(number) for number in _HANDLED_SIGNALS}
            for number, handler in before.items():
                if handler != signal.SIG_IGN:
                    signal.signal(number, self._handle_signal)
        try:
            yield
        finally:
            for number, handler in before.items():
                signal.signal(number, handler)

    @contextmanager
    def shielded(self) -> Iterator[None]:
        """Delay signals until the end of this block."""
        if threading.current_thread() is not threading.main_thread():
            yield
            return
        self._shields += 1
        try:
            yield
        finally:
            self._shields -= 1
        if not self._raised:
            self.raise_if_interrupted()

    def stop_raising(self) -> None:
        """Stop raising `Interrupted`, because the run is already ending."""
        self._final = True

    def raise_if_interrupted(self) -> None:
        """Raise a signal that was delayed, or swallowed by a library.

        Raises:
            Interrupted: a signal arrived and the run is not ending yet.
        """
        if self.received and not self._shields and not self._final:
            self._raised = True
            raise Interrupted(self.received)

    def _handle_signal(self, number: int, _frame: FrameType | None) -> None:
        self.received = self.received or signal.Signals(number).name
        if not self._raised:
            self.raise_if_interrupted()
