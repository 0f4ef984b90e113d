"""Keeps a command running if its output fails, because of a closed pipe, a full disk or characters that the terminal does not support."""

import codecs
import io
import os
import sys
from typing import Any

ASCII_FALLBACKS = {"✓": "+", "✗": "x", "…": "...", "→": "->"}
"""These replace symbols that the terminal's encoding does not have."""
CODEC_ERROR_HANDLER_NAME = "lab-plain"


class _ErrorTolerantOutputFile(io.FileIO):
    """Drops output that cannot be written, so that a run still heals and has the right exit code after `| head -1` or with a full disk."""

    write_error: OSError | None = None

    def write(self, text: Any) -> int:
        try:
            return super().write(text)
        except OSError as error:
            if not isinstance(error, BrokenPipeError):
                self.write_error = error
            devnull = os.open(os.devnull, os.O_WRONLY)
            os.dup2(devnull, self.fileno())
            os.close(devnull)
            return len(text)


def replace_with_ascii(error: UnicodeError) -> tuple[str, int]:
    """Handle an encoding error by replacing the characters with ASCII."""
    if not isinstance(error, UnicodeEncodeError):
        raise error
    return "".join(ASCII_FALLBACKS.get(symbol, "?") for symbol in error.object[error.start : error.end]), error.end


def stdout_error() -> OSError | None:
    """Return the error that cut standard output short, if any. A pipe that the reader closed is no error."""
    raw = getattr(getattr(sys.stdout, "buffer", None), "raw", None)
    if not isinstance(raw, _ErrorTolerantOutputFile):
        return None
    sys.stdout.flush()
    return raw.write_error


def install_tolerant_streams() -> None:
    """Replace the process's own output streams. Other streams, such as those of tests, are not changed."""
    codecs.register_error(CODEC_ERROR_HANDLER_NAME, replace_with_ascii)
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is not None and stream is getattr(sys, f"__{name}__"):
            file = io.BufferedWriter(_ErrorTolerantOutputFile(stream.fileno(), "w", closefd=False))
            setattr(
                sys,
                name,
                io.TextIOWrapper(file, stream.encoding, CODEC_ERROR_HANDLER_NAME, line_buffering=stream.line_buffering or name == "stderr"),
            )
