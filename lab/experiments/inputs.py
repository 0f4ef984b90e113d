"""Computes digests of the user's files that an experiment names, so that runs of different versions of them can be told apart."""

import contextlib
import hashlib
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.core import paths
from lab.experiments.experiment import Experiment
from lab.logs.formats.text import strings

KUSTOMIZATION_FILES = ("kustomization.yaml", "kustomization.yml", "Kustomization")


def user_file_digests(experiments: Iterable[Experiment], read: Callable[[Path], bytes] = Path.read_bytes) -> dict[str, str]:
    """Return a digest for each component and shipper config of these experiments, keyed by a name that messages can show."""
    experiments = list(experiments)
    components = sorted({component for experiment in experiments for component in experiment.components})
    configs = sorted({experiment.workload.shipper_config for experiment in experiments} - {""})
    files = {f"the component {name}": list(_kustomize_files(paths.resolve_in_project(name), set())) for name in components}
    files |= {f"the shipper config {name}": [paths.resolve_in_project(name)] for name in configs}
    return {name: digest(read(file) for file in found if file.is_file()) for name, found in files.items()}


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
    for text in strings(content):
        path = folder / text.rpartition("=")[2]  # generators name a file as KEY=PATH
        with contextlib.suppress(OSError, ValueError):  # an inline patch is not a valid path
            yield from [path] if path.is_file() else _kustomize_files(path, visited)


def digest(contents: Iterable[bytes]) -> str:
    """Return a short hash of the contents of several files."""
    return hashlib.sha256(b"".join(hashlib.sha256(content).digest() for content in contents)).hexdigest()[:16]
