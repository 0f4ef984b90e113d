"""Runs a program in a pseudo-terminal, reads its screen with pyte and sends it keys."""

import contextlib
import fcntl
import os
import pty
import select
import signal
import struct
import subprocess
import sys
import termios
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager

import pyte

WITHIN_S = 60.0
"""Each awaited change takes a second; this limit leaves room for a busy machine."""


class Terminal:
    """Controls one program in a pseudo-terminal."""

    def __init__(
        self,
        child: "subprocess.Popen[bytes]",
        master: int,
        columns: int,
        lines: int,
        before: list[object],
    ) -> None:
        self.before = before
        self._child = child
        self._master = master
        self._screen = pyte.Screen(columns, lines)
        self._stream = pyte.ByteStream(self._screen)
        self.raw = b""

    def lines(self) -> list[str]:
        """Return the lines on the screen."""
        self._read(0)
        return [line.rstrip() for line in self._screen.display]

    def press(self, keys: str) -> None:
        """Send key presses to the program."""
        os.write(self._master, keys.encode())

    def resize(self, columns: int, lines: int) -> None:
        """Change the size of the terminal."""
        self._screen.resize(lines, columns)
        fcntl.ioctl(self._master, termios.TIOCSWINSZ, struct.pack("HHHH", lines, columns, 0, 0))
        os.killpg(self._child.pid, signal.SIGWINCH)

    def until(self, seen: Callable[[list[str]], bool]) -> list[str]:
        """Wait until the screen meets the condition, and return its lines."""
        return self._until(lambda: seen(self.lines()), "not seen in time")

    def until_text(self, text: str) -> list[str]:
        """Wait until the screen shows this text, and return its lines."""
        return self.until(lambda lines: text in "\n".join(lines))

    def end(self) -> int:
        """Wait for the program to exit, and return its exit code."""
        self._until(lambda: self._child.poll() is not None, "no end in time")
        self._read(0)
        return int(self._child.returncode)

    def ended(self) -> bool:
        """Return whether the program has exited."""
        return self._child.poll() is not None

    def restored(self) -> bool:
        """Return whether the terminal has the settings from before the program."""
        return _settings(self._master) == self.before

    def _until(self, done: Callable[[], bool], failed: str) -> list[str]:
        give_up_s = time.monotonic() + WITHIN_S
        while not done():
            assert time.monotonic() < give_up_s, f"{failed}:\n" + "\n".join(self.lines())
            self._read(0.1)
        return self.lines()

    def _read(self, wait_s: float) -> None:
        while select.select([self._master], [], [], wait_s)[0]:
            try:
                given = os.read(self._master, 65536)
            except OSError:
                return  # the program has closed it
            if not given:
                return
            self.raw += given
            self._stream.feed(given)
            wait_s = 0


@contextmanager
def terminal(
    command: Sequence[str],
    *,
    columns: int = 80,
    lines: int = 24,
    env: Mapping[str, str] | None = None,
    cwd: str | None = None,
) -> Iterator[Terminal]:
    """Run `command` in a terminal of this size, and end it on exit."""
    master, slave = pty.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", lines, columns, 0, 0))
    before = _settings(master)
    given = {
        name: value
        for name, value in os.environ.items()
        if name not in {"NO_COLOR", "COLUMNS", "LINES", "CI"}
    }
    started = [sys.executable, "-c", _LEADER, *command]
    child = subprocess.Popen(
        started,
        stdin=slave,
        stdout=slave,
        stderr=slave,
        env={**given, "TERM": "xterm-256color", **(env or {})},
        cwd=cwd,
        start_new_session=True,
    )
    os.close(slave)
    try:
        yield Terminal(child, master, columns, lines, before)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        child.wait()
        os.close(master)


def _settings(master: int) -> list[object]:
    """Return the settings of a terminal without its control characters."""
    return list(termios.tcgetattr(master)[:6])


_LEADER = "import fcntl, os, sys, termios; fcntl.ioctl(0, termios.TIOCSCTTY, 0); os.execvp(sys.argv[1], sys.argv[1:])"
"""Takes the terminal as its controlling one, as a shell's child has it; then becomes the program."""
