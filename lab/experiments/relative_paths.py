"""Finds the files that an experiment names, such as its components or a shipper's config.

A relative path in an experiment's file means the file next to that experiment, if there is one.
Any other path stays as it was written. So does a path from `--set`, which starts in the current
folder.
"""

import os
from pathlib import Path
from typing import Any

from lab.core import paths


def resolve_relative_paths(fields: dict[str, Any], folder: Path) -> None:
    """Replace each path in a file's unvalidated `fields` by that in `folder`, if that exists."""
    if isinstance(fields.get("components"), list):
        fields["components"] = [_path_in_folder(path, folder) for path in fields["components"]]

    workload = fields.get("workload")
    if not isinstance(workload, dict):
        return

    config = workload.get("shipper_config")
    if isinstance(config, str) and not _exists(paths.resolve_in_project(config)):
        workload["shipper_config"] = _path_in_folder(config, folder)

    deployment = workload.get("deployment")
    if isinstance(deployment, str):
        workload["deployment"] = _path_in_folder(deployment, folder)
    elif isinstance(deployment, dict):
        if "path" in deployment:
            deployment["path"] = _path_in_folder(deployment["path"], folder)
        if isinstance(deployment.get("values"), list):
            deployment["values"] = [_path_in_folder(path, folder) for path in deployment["values"]]


def _path_in_folder(path: object, folder: Path) -> object:
    """Return `folder/path` if that exists, and otherwise `path` unchanged."""
    is_current_folder = folder == Path()
    if not isinstance(path, str) or not path or is_current_folder:
        return path
    return str(folder / path) if _exists(folder / path) else path


def _exists(path: Path) -> bool:
    # Unlike `Path.exists`, this never raises.
    return os.path.exists(path)  # noqa: PTH110
