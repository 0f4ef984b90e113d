"""Opens the files in the folder of a stored run, even if they were compressed or saved again.

Callers always name the plain file, such as history.jsonl. If only history.jsonl.gz exists, that
file is read instead. A file that an editor saved as UTF-16, or with a byte order mark, reads like
the original.
"""

import gzip
import os
from collections.abc import Iterator
from io import BufferedReader, BytesIO
from pathlib import Path

from lab.core.text import decode

GZIP_SUFFIX = ".gz"


def find_stored(path: Path) -> Path | None:
    """Return `path` if that file exists, else the path of its compressed form, or else None."""
    compressed = path.with_name(path.name + GZIP_SUFFIX)
    for candidate in (path, compressed):
        if candidate.is_file():
            return candidate
    return None


def open_stored(path: Path) -> BufferedReader | gzip.GzipFile:
    """Open a file for reading its bytes: decompressed, in UTF-8 and without a byte order mark.

    Raises:
        OSError: neither the file nor its compressed form exists, or it cannot be read.
    """
    stored = find_stored(path) or path
    file = gzip.open(stored) if stored.suffix == GZIP_SUFFIX else stored.open("rb")  # noqa: SIM115  # The caller closes it.
    if not decode(file.peek(4)[:4], errors="replace").mark:
        return file

    # A damaged character must not hide the rest of a history.
    with file:
        text = decode(file.read(), errors="replace").text
    return BufferedReader(BytesIO(text.encode()))


def uncompressed_bytes(path: Path) -> int:
    """Return the size of a file's content without reading it.

    For gzip, the size is modulo 4 GiB, and is any number if the file is cut off.

    Raises:
        OSError: the file does not exist, or cannot be read.
    """
    stored = find_stored(path) or path
    if stored.suffix != GZIP_SUFFIX:
        return stored.stat().st_size

    # The last four bytes of a gzip file are the size of its content.
    with stored.open("rb") as file:
        file.seek(-4, os.SEEK_END)
        return int.from_bytes(file.read(), "little")


def subfolders_with_file(name: str, folder: Path) -> Iterator[Path]:
    """Yield the subfolders that have the file `name`, plain or compressed, in order of name.

    A subfolder that cannot be read is included, so that the caller can report its problem.
    """
    if not folder.is_dir():
        return

    for subfolder in sorted(folder.iterdir()):
        try:
            may_have_file = find_stored(subfolder / name) is not None
        except OSError:
            may_have_file = True

        if may_have_file:
            yield subfolder
