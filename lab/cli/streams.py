"""Keeps a command running if its output cannot be written.

A run must heal its faults and exit with the right code also after `| head -1`, with a full disk, or
on a terminal that lacks the lab's symbols. So `main` first replaces standard output and standard
error with streams that tolerate all three, and asks at the end whether any output was lost.
"""

import codecs
import io
import os
import sys
from typing import Any, TextIO

ASCII_FALLBACKS = {"✓": "+", "✗": "x", "…": "...", "→": "->"}
"""These texts replace symbols that the terminal's encoding does not have."""

CODEC_ERROR_HANDLER_NAME = "lab-plain"


class _TolerantFile(io.FileIO):
    """Drops all further output after a write has failed, and keeps the error for later."""

    write_error: OSError | None = None

    def write(self, content: Any) -> int:
        try:
            return super().write(content)
        except OSError as error:
            # A reader that closes the pipe has all that it wants, so that is not an error.
            if not isinstance(error, BrokenPipeError):
                self.write_error = error
            self._redirect_to_devnull()
            return len(content)

    def _redirect_to_devnull(self) -> None:
        devnull = os.open(os.devnull, os.O_WRONLY)
        os.dup2(devnull, self.fileno())
        os.close(devnull)


def install_tolerant_streams() -> None:
    """Replace the process's own output streams. Redirected ones, such as those of a test, stay."""
    codecs.register_error(CODEC_ERROR_HANDLER_NAME, _replace_with_ascii)

    if sys.stdout is sys.__stdout__ and sys.stdout is not None:
        sys.stdout = _tolerant_stream(sys.stdout, line_buffering=sys.stdout.line_buffering)
    if sys.stderr is sys.__stderr__ and sys.stderr is not None:
        sys.stderr = _tolerant_stream(sys.stderr, line_buffering=True)


def stdout_error() -> OSError | None:
    """Flush standard output, and return the error that cut it short, if any."""
    buffer = getattr(sys.stdout, "buffer", None)
    file = getattr(buffer, "raw", None)
    if not isinstance(file, _TolerantFile):
        return None

    sys.stdout.flush()
    return file.write_error


def _tolerant_stream(original: TextIO, *, line_buffering: bool) -> TextIO:
    file = _TolerantFile(original.fileno(), "w", closefd=False)
    return io.TextIOWrapper(
        io.BufferedWriter(file),
        # The locale describes only a terminal. A file or a pipe must lose no character.
        encoding=original.encoding if original.isatty() else "utf-8",
        errors=CODEC_ERROR_HANDLER_NAME,
        line_buffering=line_buffering,
    )


def _replace_with_ascii(error: UnicodeError) -> tuple[str, int]:
    """Handle an encoding error for `codecs`: return the replacement, and where to continue."""
    if not isinstance(error, UnicodeEncodeError):
        raise error

    symbols = error.object[error.start : error.end]
    replacement = "".join(ASCII_FALLBACKS.get(symbol, "?") for symbol in symbols)
    return replacement, error.end
