"""Lets the readers of an input see files as if they had been changed, and records which files they read."""

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

_current: ContextVar[tuple[Mapping[Path, bytes], list[Path]] | None] = ContextVar("overlay", default=None)


def real_path(path: Path) -> Path:
    """Return the absolute path without links. The file need not exist."""
    return Path(os.path.realpath(path))


@contextmanager
def overlaid(contents: Mapping[Path, bytes]) -> Iterator[list[Path]]:
    """Give files these contents in this thread, and yield a list that collects the real path of each file that is read."""
    read: list[Path] = []
    token = _current.set(({real_path(path): content for path, content in contents.items()}, read))
    try:
        yield read
    finally:
        _current.reset(token)


def replaced_files() -> Mapping[Path, bytes]:
    """Return the contents of the current overlay by real path. There are none outside `overlaid`."""
    return current[0] if (current := _current.get()) else {}


def is_replaced(path: Path) -> bool:
    """Return whether the overlay has this file."""
    return bool(replaced_files()) and real_path(path) in replaced_files()


def record(path: Path) -> None:
    """Note that a file belongs to the input."""
    if (current := _current.get()) and real_path(path) not in current[1]:
        current[1].append(real_path(path))


def read_bytes(path: Path, bytes_max: int = -1) -> bytes:
    """Return a file's content from the overlay, or else from the disk."""
    record(path)
    if is_replaced(path):
        return replaced_files()[real_path(path)]
    with path.open("rb") as opened:
        return opened.read(bytes_max)


def folder_for_program(folder: Path, copy: Path) -> Path:
    """Return the folder that another program should read: the folder itself, or a copy at `copy` if the overlay changes it."""
    if not (replaced_files() and folder.is_dir() and any(map(is_replaced, folder.rglob("*")))):
        return folder

    def copy_file(source: str, target: str) -> None:
        Path(target).write_bytes(read_bytes(Path(source)))

    shutil.copytree(folder, copy, ignore=shutil.ignore_patterns(".git"), copy_function=copy_file, ignore_dangling_symlinks=True)
    return copy


def exists(path: Path) -> bool:
    """Return whether a path exists. Text that cannot be a path does not."""
    try:
        return path.exists() or is_replaced(path)
    except (OSError, ValueError):
        return False
