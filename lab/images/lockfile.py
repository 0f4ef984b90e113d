"""Checks downloaded files against a lock file, so that a build uses exactly the pinned bytes.

A lock file is in the format of `sha256sum`: each line has a SHA-256 and a file name. Lines that
start with "#" are comments.
"""

import hashlib
import shutil
from collections.abc import Mapping
from pathlib import Path

from lab.core.errors import LabError
from lab.images.parts import recipe_folder


def read_checksums(recipe: str, name: str) -> dict[str, str]:
    """Read the lock file images/RECIPE/NAME, and return each SHA-256 by its file name."""
    checksums = {}
    for line in (recipe_folder(recipe) / name).read_text().splitlines():
        if line and not line.startswith("#"):
            checksum, file_name = line.split()
            checksums[file_name] = checksum
    return checksums


def compute_checksums(folder: Path) -> dict[str, str]:
    """Return the SHA-256 of each file in a folder, by its file name."""
    checksums = {}
    for path in sorted(folder.iterdir()):
        with path.open("rb") as file:
            checksums[path.name] = hashlib.file_digest(file, "sha256").hexdigest()
    return checksums


def verify_checksums(folder: Path, locked: Mapping[str, str]) -> None:
    """Check that a folder has exactly the locked files.

    Raises:
        LabError: a file is missing, new or changed. The folder is deleted in that case.
    """
    actual = compute_checksums(folder)
    all_names = sorted(actual.keys() | locked.keys())
    mismatches = [name for name in all_names if actual.get(name) != locked.get(name)]
    if not mismatches:
        return

    shutil.rmtree(folder)
    cause = f"missing, new or changed: {', '.join(mismatches)}"
    raise LabError(f"check the checksums of {folder.name}", cause, "see images/README.md")
