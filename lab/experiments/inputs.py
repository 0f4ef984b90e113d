"""Computes digests of the user's files that an experiment names.

An experiment holds only the paths of its kustomize components and of its shipper's config. Runs
store digests of those files too, so that runs with different versions of a file can be told apart.
"""

import contextlib
import hashlib
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.core import paths
from lab.core.trees import strings
from lab.experiments.experiment import Experiment

KUSTOMIZATION_FILES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
"""The names under which kustomize looks for the main file of a folder."""
DIGEST_CHARACTERS = 16


def user_file_digests(
    experiments: Iterable[Experiment], read: Callable[[Path], bytes] = Path.read_bytes
) -> dict[str, str]:
    """Return a digest for each component and each shipper config of these experiments.

    The keys are names for messages: `{"the component my-fix": "9f86d081884c7d65"}`. With `read`,
    a caller can leave out parts of a file, such as its comments.
    """
    components: set[str] = set()
    configs: set[str] = set()
    for experiment in experiments:
        components.update(experiment.components)
        if experiment.workload.shipper_config:
            configs.add(experiment.workload.shipper_config)

    files_by_name = {}
    for component in sorted(components):
        folder = paths.resolve_in_project(component)
        files_by_name[f"the component {component}"] = list(_kustomize_files(folder, visited=set()))
    for config in sorted(configs):
        files_by_name[f"the shipper config {config}"] = [paths.resolve_in_project(config)]

    digests = {}
    for name, files in files_by_name.items():
        digests[name] = digest(read(file) for file in files if file.is_file())
    return digests


def digest(contents: Iterable[bytes]) -> str:
    """Return one short hash for the contents of several files."""
    file_hashes = b"".join(hashlib.sha256(content).digest() for content in contents)
    return hashlib.sha256(file_hashes).hexdigest()[:DIGEST_CHARACTERS]


def _kustomize_files(folder: Path, visited: set[Path]) -> Iterator[Path]:
    """Yield a folder's kustomization and every file that it refers to, also through other folders.

    Each string in the kustomization is tried as a path. Unrelated files in the folder are skipped.
    """
    kustomization = _find_kustomization(folder)
    if kustomization is None or folder.resolve() in visited:
        return
    visited.add(folder.resolve())
    yield kustomization

    try:
        content = YAML(typ="safe", pure=True).load(kustomization)
    except YAMLError:
        return  # kustomize itself reports the syntax error.

    for text in strings(content):
        _, _, relative_path = text.rpartition("=")  # A generator names a file as KEY=PATH.
        path = folder / relative_path
        with contextlib.suppress(OSError, ValueError):  # An inline patch is not a valid path.
            if path.is_file():
                yield path
            else:
                yield from _kustomize_files(path, visited)


def _find_kustomization(folder: Path) -> Path | None:
    for name in KUSTOMIZATION_FILES:
        if (folder / name).is_file():
            return folder / name
    return None
