"""Computes digests of the files that a study's runs depend on, so that the study can notice an edit."""

import contextlib
import hashlib
from collections.abc import Iterable, Iterator
from pathlib import Path

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.core import paths
from lab.experiments.experiment import Experiment

KUSTOMIZATION_FILES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
PROJECT_FOLDERS = ("manifests", "loadtests")
"""Every run on containers reads these folders of the project."""


def input_digests(experiments: Iterable[Experiment], *, simulated: bool) -> dict[str, str]:
    """Return a digest for each input of these experiments, keyed by a name that messages can show."""
    components = {component for experiment in experiments for component in experiment.components}
    digests = {
        f"the component {component}": _digest(file.read_bytes() for file in _kustomize_files(paths.resolve_in_project(component), set()))
        for component in sorted(components)
    }
    return digests | (_simulator_digests() if simulated else _project_digests())


def _simulator_digests() -> dict[str, str]:
    from lab.sim.fit.store import current_calibration  # noqa: PLC0415  # runs on containers need none of the simulator's packages

    sources = sorted((Path(__file__).parents[1] / "sim").rglob("*.py"))
    return {
        "the simulator's parameters": _digest([repr(current_calibration(paths.cache())[0].costs()).encode()]),
        "the simulator's code": _digest(file.read_bytes() for file in sources),
    }


def _project_digests() -> dict[str, str]:
    root = paths.project()
    files = sorted(file for folder in PROJECT_FOLDERS for file in (root / folder).rglob("[!.]*") if file.is_file())
    return {file.relative_to(root).as_posix(): _digest([file.read_bytes()]) for file in files if "__pycache__" not in file.parts}


def _kustomize_files(folder: Path, visited: set[Path]) -> Iterator[Path]:
    """Yield a folder's kustomization and every file that it refers to, also through other folders. Unrelated files are skipped."""
    kustomization = next((folder / name for name in KUSTOMIZATION_FILES if (folder / name).is_file()), None)
    if kustomization is None or folder.resolve() in visited:
        return
    visited.add(folder.resolve())
    yield kustomization
    try:
        content = YAML(typ="safe", pure=True).load(kustomization)
    except YAMLError:  # kustomize reports the syntax error
        return
    for text in _nested_strings(content):
        path = folder / text.rpartition("=")[2]  # generators name a file as KEY=PATH
        with contextlib.suppress(OSError, ValueError):  # an inline patch is not a valid path
            yield from [path] if path.is_file() else _kustomize_files(path, visited)


def _nested_strings(node: object) -> Iterator[str]:
    if isinstance(node, str):
        yield node
    elif isinstance(node, dict | list):
        for child in node.values() if isinstance(node, dict) else node:
            yield from _nested_strings(child)


def _digest(contents: Iterable[bytes]) -> str:
    return hashlib.sha256(b"".join(hashlib.sha256(content).digest() for content in contents)).hexdigest()[:16]
