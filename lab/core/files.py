"""Writes files that other processes may read at the same time.

The content goes into a temporary file beside the target, which then replaces it in one rename.
"""

import os
from pathlib import Path
from uuid import uuid4


def write_atomically(path: Path, content: str | bytes, *, mode: int = 0o666) -> None:
    """Write or replace a file, so that readers see either the old or the whole new content.

    Text is written as UTF-8, and `mode` is subject to the umask. The folder must exist. After a
    failure, the old file is unchanged and no temporary file remains.

    Raises:
        OSError: the file cannot be written.
    """
    raw = content.encode() if isinstance(content, str) else content

    # A pipe or a device, such as /dev/stdout, cannot be replaced.
    if path.exists() and not path.is_file():
        path.write_bytes(raw)
        return

    # Replace the file that a symbolic link points to, so that the link stays a link.
    target = path.resolve() if path.is_symlink() else path
    # The name is unique, because several writers may be at work on the same target.
    temporary = target.with_name(f".{uuid4().hex}.draft")

    try:
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with os.fdopen(descriptor, "wb") as file:
            file.write(raw)
            file.flush()
            os.fsync(file.fileno())  # Some file systems report a full disk only here.
        temporary.replace(target)
    finally:
        temporary.unlink(missing_ok=True)
