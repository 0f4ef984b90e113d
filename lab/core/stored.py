"""Opens files of a stored run, plain or compressed, such as `history.jsonl` or `history.jsonl.gz`."""

import codecs
import gzip
import os
from collections.abc import Iterator
from io import BufferedReader, BytesIO
from pathlib import Path

GZIP_SUFFIX = ".gz"


def find_stored(path: Path) -> Path | None:
    """Return the path of the file or of its compressed form, if either exists."""
    return next((candidate for candidate in (path, path.with_name(path.name + GZIP_SUFFIX)) if candidate.is_file()), None)


def open_stored(path: Path) -> BufferedReader | gzip.GzipFile:
    """Open the file, decompressed and converted to UTF-8 without a byte order mark.

    Raises:
        OSError: neither the file nor its compressed form exists, or it cannot be read.
        ValueError: the file has a UTF-16 byte order mark, but is not UTF-16.
    """
    stored = find_stored(path) or path
    file = gzip.open(stored) if stored.suffix == GZIP_SUFFIX else stored.open("rb")  # noqa: SIM115  # The caller closes it.
    prefix = file.peek(4)
    if prefix.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        with file:
            return BufferedReader(BytesIO(file.read().decode("utf-16").encode()))
    if prefix.startswith(codecs.BOM_UTF8):
        file.read(len(codecs.BOM_UTF8))
    return file


def uncompressed_bytes(path: Path) -> int:
    """Return the decompressed size of the file. For a compressed file it comes from the gzip trailer, modulo 4 GiB.

    Raises:
        OSError: the file does not exist, or cannot be read.
    """
    stored = find_stored(path) or path
    if stored.suffix != GZIP_SUFFIX:
        return stored.stat().st_size
    with stored.open("rb") as file:
        file.seek(-4, os.SEEK_END)
        return int.from_bytes(file.read(), "little")


def subfolders_with_file(name: str, folder: Path) -> Iterator[Path]:
    """Yield the subfolders that have the file `name`, plain or compressed, sorted by name. Unreadable subfolders are included."""
    candidates = sorted(folder.iterdir()) if folder.is_dir() else []
    for candidate in candidates:
        try:
            stored = find_stored(candidate / name)
        except OSError:
            stored = candidate
        if stored:
            yield candidate
