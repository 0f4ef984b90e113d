"""A part is an image or program that is built once and kept. Its stamp records what it was built from.

The stamp is written last and atomically, so an interrupted part has none and is built again.
"""

import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.files import write_atomically
from lab.core.paths import cache
from lab.core.progress import Step


@dataclass(frozen=True, slots=True)
class BuildContext:
    """Holds what the build function of an image or program needs."""

    step: Step
    log: Path
    made: Mapping[str, Mapping[str, Any]]
    """This maps the name of each dependency to the `made` entry of its stamp."""


BuildFunction = Callable[[BuildContext], dict[str, Any]]


@dataclass(frozen=True, slots=True)
class Part:
    """Describes an image or program to build.

    Args:
        name: also used for its log file and stamp.
        make: builds the part and returns what to record in its stamp.
        present: does the result in the stamp still exist?
        needs: parts that must be built before.
        files: recipe files and folders; a change causes a new build.
        settings: versions and other text that affect the result.
        expect_s: seconds that a first build takes on 2 cores; the longest path starts first.
        tools: host programs that it needs; installed before the build.
    """

    name: str
    make: BuildFunction
    present: Callable[[Mapping[str, Any]], bool]
    needs: tuple[str, ...] = ()
    files: tuple[Path, ...] = ()
    settings: tuple[str, ...] = ()
    expect_s: float = 10.0
    tools: tuple[str, ...] = ()
    stamp: str = ""
    """This names the stamp if its name differs from the part's. With one stamp per version, returning to an earlier checkout rebuilds
    nothing.
    """


def cache_key(part: Part, made: Mapping[str, Mapping[str, Any]]) -> str:
    """Return a hash of everything that a part is built from: its recipe, its settings and the results of its dependencies."""
    digest = hashlib.sha256()
    digest.update(json.dumps([part.name, part.settings]).encode())
    for file in (entry for path in part.files for entry in _files_below(path)):
        digest.update(f"\0{file.name}\0{file.stat().st_mode & 0o111}\0".encode())
        digest.update(file.read_bytes())
    for need in part.needs:
        digest.update(json.dumps([need, made[need]], sort_keys=True).encode())
    return digest.hexdigest()


def cached_result(part: Part, made: Mapping[str, Mapping[str, Any]]) -> dict[str, Any] | None:
    """Return the stored result of a part, if it is up to date and still exists."""
    stamp = read_json(build_record_path(part.stamp or part.name))
    if stamp.get("key") != cache_key(part, made) or not part.present(stamp["made"]):
        return None
    return dict(stamp["made"])


def last_build_result(stamp: str) -> dict[str, Any]:
    """Return the last stored result of a part, even if it is outdated or gone; empty if it was never built."""
    return dict(read_json(build_record_path(stamp)).get("made", {}))


def read_json(path: Path) -> dict[str, Any]:
    """Read a JSON file of the cache; return an empty dict if it is missing or damaged."""
    try:
        return dict(json.loads(path.read_text()))
    except (FileNotFoundError, json.JSONDecodeError):
        return {}


def write_stamp(part: Part, made: Mapping[str, Mapping[str, Any]], result: Mapping[str, Any]) -> None:
    """Write the stamp file, which records that the image or program is built."""
    path = build_record_path(part.stamp or part.name)
    path.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(path, json.dumps({"key": cache_key(part, made), "made": result}, indent=1))


def build_record_path(name: str) -> Path:
    """Return the path of the stamp with this name."""
    return cache() / "stamps" / f"{name}.json"


def are_files_present(made: Mapping[str, Any]) -> bool:
    """Return whether all `files` of a stamp (sizes by path) exist with their recorded size."""
    return all(Path(path).is_file() and Path(path).stat().st_size == size for path, size in made["files"].items())


def files_stamp(*paths: Path) -> dict[str, Any]:
    """Return the stamp of a part that builds files."""
    digest = hashlib.sha256()
    for path in paths:
        with path.open("rb") as made:
            digest.update(hashlib.file_digest(made, "sha256").digest())
    return {"files": {str(path): path.stat().st_size for path in paths}, "sha256": digest.hexdigest()}


def _files_below(path: Path) -> list[Path]:
    return sorted(entry for entry in path.rglob("*") if entry.is_file() and "__pycache__" not in entry.parts) if path.is_dir() else [path]
