"""Checks downloaded files against a lock file, which has the SHA-256 and the name of each."""

import hashlib
import shutil
from collections.abc import Mapping
from pathlib import Path

from lab.core.errors import LabError
from lab.core.paths import project


def read_checksums(recipe: str, name: str) -> dict[str, str]:
    """Read the lock file images/RECIPE/NAME, and return the SHA-256 by file name."""
    lines = (project() / "images" / recipe / name).read_text().splitlines()
    return {file: digest for digest, file in (line.split() for line in lines if line and not line.startswith("#"))}


def compute_checksums(path: Path) -> dict[str, str]:
    """Return the SHA-256 of every file in a folder."""
    by_name = {}
    for entry in sorted(path.iterdir()):
        with entry.open("rb") as opened:
            by_name[entry.name] = hashlib.file_digest(opened, "sha256").hexdigest()
    return by_name


def verify_checksums(path: Path, locked: Mapping[str, str]) -> None:
    """Delete the folder and raise an error unless it has exactly the locked files."""
    here = compute_checksums(path)
    wrong = sorted(name for name in here.keys() | locked.keys() if here.get(name) != locked.get(name))
    if wrong:
        shutil.rmtree(path)
        raise LabError(f"check the checksums of {path.name}", f"missing, new or changed: {', '.join(wrong)}", "see images/README.md")
