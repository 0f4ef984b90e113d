"""Lets the readers of an input see files as if they had been changed.

`lab shipper fix` must load a patched input without writing to the user's files. It puts the new
contents into an *overlay* with `overlaid`, and the readers get their files through this module.
The overlay also records which files were read, and thus belong to the input.
"""

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True, repr=False)
class _Overlay:
    """Holds the replaced files and the files that were read. All paths are real paths."""

    contents: Mapping[Path, bytes]
    read_paths: list[Path]


_current: ContextVar[_Overlay | None] = ContextVar("overlay", default=None)


def real_path(path: Path) -> Path:
    """Return the absolute path without links. The file need not exist."""
    return Path(os.path.realpath(path))


@contextmanager
def overlaid(contents: Mapping[Path, bytes]) -> Iterator[list[Path]]:
    """Give files these contents in this thread. Yield a list that collects the paths read."""
    by_real_path = {real_path(path): content for path, content in contents.items()}
    overlay = _Overlay(by_real_path, read_paths=[])

    token = _current.set(overlay)
    try:
        yield overlay.read_paths
    finally:
        _current.reset(token)


def replaced_files() -> Mapping[Path, bytes]:
    """Return the contents of the current overlay by real path. Outside `overlaid` it is empty."""
    overlay = _current.get()
    return overlay.contents if overlay else {}


def is_replaced(path: Path) -> bool:
    """Return whether the overlay has a content for this file."""
    contents = replaced_files()
    return bool(contents) and real_path(path) in contents


def exists(path: Path) -> bool:
    """Return whether a path exists on the disk or in the overlay."""
    try:
        return path.exists() or is_replaced(path)
    except (OSError, ValueError):  # Callers also pass text that cannot be a path.
        return False


def record(path: Path) -> None:
    """Add a file to the list that `overlaid` yields. Without an overlay, do nothing."""
    overlay = _current.get()
    if overlay and real_path(path) not in overlay.read_paths:
        overlay.read_paths.append(real_path(path))


def read_bytes(path: Path, bytes_max: int = -1) -> bytes:
    """Return a file's whole content from the overlay, or else up to `bytes_max` from the disk."""
    record(path)
    if is_replaced(path):
        return replaced_files()[real_path(path)]
    with path.open("rb") as opened:
        return opened.read(bytes_max)


def folder_for_program(folder: Path, scratch_folder: Path) -> Path:
    """Return the folder to give to a program such as Helm, which cannot see the overlay.

    If the overlay changes a file in `folder`, the changed folder is written to `scratch_folder`.
    """
    if not replaced_files() or not folder.is_dir():
        return folder
    if not any(is_replaced(path) for path in folder.rglob("*")):
        return folder

    def copy_file(source: str, target: str) -> None:
        Path(target).write_bytes(read_bytes(Path(source)))

    skip_git = shutil.ignore_patterns(".git")
    shutil.copytree(
        folder,
        scratch_folder,
        ignore=skip_git,
        copy_function=copy_file,
        ignore_dangling_symlinks=True,
    )
    return scratch_folder
