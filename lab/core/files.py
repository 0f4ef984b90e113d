"""Writes files that others may read at the same time."""

import os
from pathlib import Path
from uuid import uuid4


def write_atomically(path: Path, content: str | bytes, *, mode: int = 0o666) -> None:
    """Write or replace a file atomically: readers see the old or the new content, never a part of it.

    After a failure the old file is unchanged and no temporary file remains. Pipes and devices such as `/dev/stdout` are written directly.

    Args:
        path: must be in an existing folder.
        content: is written as UTF-8 if it is text.
        mode: sets the permissions, before the umask.

    Raises:
        OSError: the file cannot be written.
    """
    raw = content.encode() if isinstance(content, str) else content
    if path.exists() and not path.is_file():
        path.write_bytes(raw)
        return
    target = path.resolve() if path.is_symlink() else path  # A symbolic link stays a link.
    temporary = target.with_name(f".{uuid4().hex}.draft")  # The name is unique, because writers may be concurrent.
    try:
        with os.fdopen(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            file.write(raw)
            file.flush()
            os.fsync(file.fileno())  # Some file systems only report a full disk here.
        temporary.replace(target)
    finally:
        temporary.unlink(missing_ok=True)
