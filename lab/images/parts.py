"""Defines a *part*, an image or program that is made once and then kept, and its *stamp*.

A stamp is a JSON file in the lab's cache. It holds the part's cache key, a hash of all that the
part was made from, and its build result. A part is up to date if its key is still the same and its
result still exists. The stamp is written last and atomically, so an interrupted part is made again.
"""

import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.files import write_atomically
from lab.core.paths import cache, project
from lab.core.progress import ProgressStep

BuildResult = dict[str, Any]
"""What a part has made: `{"tag": TAG, "image": ID}`, or `{"files": {PATH: SIZE}, "sha256": HASH}`.
A pulled image also has the key "pulled", with the name that was pulled."""


@dataclass(frozen=True, slots=True)
class BuildContext:
    """Holds what a part's build function needs.

    Args:
        step: shows the progress to the user.
        log: the file for the output of the build's commands.
        results: the results of the finished parts, by name. They include all dependencies.
    """

    step: ProgressStep
    log: Path
    results: Mapping[str, BuildResult]


BuildFunction = Callable[[BuildContext], BuildResult]


@dataclass(frozen=True, slots=True)
class Part:
    """Describes how to make an image or program, and when to make it again.

    Args:
        name: identifies the part, and names its log file.
        make: builds or pulls the part.
        is_present: tells whether an earlier result still exists.
        needs: the names of the parts that must be made before.
        files: the files and folders whose content goes into the cache key.
        settings: versions and other text that go into the cache key.
        expect_s: the seconds that a first build takes on 2 cores, for the order of the builds.
        tools: the host's programs that `make` needs. They are installed first.
        stamp: the stamp's name, if it differs from the part's. With one stamp per version, a return
            to an earlier checkout rebuilds nothing.
    """

    name: str
    make: BuildFunction
    is_present: Callable[[BuildResult], bool]
    needs: tuple[str, ...] = ()
    files: tuple[Path, ...] = ()
    settings: tuple[str, ...] = ()
    expect_s: float = 10.0
    tools: tuple[str, ...] = ()
    stamp: str = ""


def cache_key(part: Part, results: Mapping[str, BuildResult]) -> str:
    """Return a hash of a part's settings, its files, and the `results` of its dependencies.

    Any change to what is hashed makes every user build all parts again.
    """
    digest = hashlib.sha256()
    digest.update(json.dumps([part.name, part.settings]).encode())

    for path in part.files:
        for file in _files_below(path):
            execute_bits = file.stat().st_mode & 0o111
            digest.update(f"\0{file.name}\0{execute_bits}\0".encode())
            digest.update(file.read_bytes())

    for dependency in part.needs:
        digest.update(json.dumps([dependency, results[dependency]], sort_keys=True).encode())
    return digest.hexdigest()


def cached_result(part: Part, results: Mapping[str, BuildResult]) -> BuildResult | None:
    """Return the part's stored result, or None if the part is outdated or was never made."""
    stamp = read_json(stamp_path(part.stamp or part.name))
    if stamp.get("key") != cache_key(part, results) or not part.is_present(stamp["made"]):
        return None
    return dict(stamp["made"])


def last_build_result(stamp_name: str) -> BuildResult:
    """Return a stamp's result, even if it is outdated or gone; empty if there is no such stamp."""
    stamp = read_json(stamp_path(stamp_name))
    return dict(stamp.get("made", {}))


def write_stamp(part: Part, results: Mapping[str, BuildResult], result: BuildResult) -> None:
    """Record the `result` of a part that was made from the `results` of its dependencies."""
    path = stamp_path(part.stamp or part.name)
    path.parent.mkdir(parents=True, exist_ok=True)

    stamp = {"key": cache_key(part, results), "made": result}
    write_atomically(path, json.dumps(stamp, indent=1))


def stamp_path(stamp_name: str) -> Path:
    """Return the file of a stamp, which need not exist."""
    return cache() / "stamps" / f"{stamp_name}.json"


def describe_files(*paths: Path) -> BuildResult:
    """Return the build result of a part that has made these files."""
    digest = hashlib.sha256()
    for path in paths:
        with path.open("rb") as file:
            digest.update(hashlib.file_digest(file, "sha256").digest())

    sizes = {str(path): path.stat().st_size for path in paths}
    return {"files": sizes, "sha256": digest.hexdigest()}


def are_files_present(result: BuildResult) -> bool:
    """Return whether all files of a result from `describe_files` exist with their recorded size."""
    for name, size in result["files"].items():
        path = Path(name)
        if not path.is_file() or path.stat().st_size != size:
            return False
    return True


def recipe_folder(recipe: str) -> Path:
    """Return images/RECIPE, which holds a part's Dockerfile, pinned versions or small programs."""
    return project() / "images" / recipe


def read_json(path: Path) -> dict[str, Any]:
    """Read a JSON file of the cache. A missing, damaged or unreadable file counts as empty."""
    try:
        return dict(json.loads(path.read_text()))
    except (OSError, ValueError):
        return {}


def _files_below(path: Path) -> list[Path]:
    """Return a file itself, or the sorted files of a folder without Python's caches."""
    if not path.is_dir():
        return [path]

    files = (entry for entry in path.rglob("*") if entry.is_file())
    return sorted(file for file in files if "__pycache__" not in file.parts)
