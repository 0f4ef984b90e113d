"""Reads and writes files that other processes use at the same time.

The agent has these functions of its own, because it cannot import `lab.core.files`.
"""

import os
from pathlib import Path


def read_end(file: Path, bytes_max: int) -> bytes:
    """Return the last `bytes_max` bytes of a file, or nothing if the file has been deleted."""
    try:
        with file.open("rb") as stream:
            size = stream.seek(0, os.SEEK_END)
            stream.seek(max(0, size - bytes_max))
            return stream.read()
    except FileNotFoundError:
        return b""


def write_atomically(file: Path, text: str) -> None:
    """Replace a file so that no reader sees a part of it. Missing folders are created."""
    file.parent.mkdir(parents=True, exist_ok=True)
    draft = file.with_name(f".{file.name}.draft")
    draft.write_text(text, encoding="utf-8")
    draft.replace(file)
