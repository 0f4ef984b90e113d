"""Finds the files that an experiment names, such as its components or a shipper's config.

A relative path in an experiment's file means the file next to that experiment, if there is one.
Any other path stays as it was written. So does a path from `--set`, which starts in the current
folder.
"""

import os
from collections.abc import Collection
from pathlib import Path
from typing import Any

from lab.core import paths
from lab.experiments.locations import DEPLOYMENT, Location, is_within


def resolve_relative_paths(
    fields: dict[str, Any], folder: Path, overridden: Collection[Location]
) -> None:
    """Replace each path in `fields` by that of the file in `folder`, if that file exists.

    Args:
        fields: the fields of the experiment. They are not validated yet, so may have any type.
        folder: the folder of the experiment's file.
        overridden: the locations whose values come from `--set`.
    """

    def resolve(path: object, location: Location) -> object:
        is_overridden = any(is_within(location, parent) for parent in overridden)
        return path if is_overridden else _path_in_folder(path, folder)

    def resolve_each(items: list[object], location: Location) -> list[object]:
        return [resolve(item, (*location, index)) for index, item in enumerate(items)]

    if isinstance(fields.get("components"), list):
        fields["components"] = resolve_each(fields["components"], ("components",))

    workload = fields.get("workload")
    if not isinstance(workload, dict):
        return

    config = workload.get("shipper_config")
    if isinstance(config, str) and not _exists(paths.resolve_in_project(config)):
        workload["shipper_config"] = resolve(config, ("workload", "shipper_config"))

    deployment = workload.get("deployment")
    if isinstance(deployment, str):
        workload["deployment"] = resolve(deployment, DEPLOYMENT)
    elif isinstance(deployment, dict):
        if "path" in deployment:
            deployment["path"] = resolve(deployment["path"], (*DEPLOYMENT, "path"))
        if isinstance(deployment.get("values"), list):
            deployment["values"] = resolve_each(deployment["values"], (*DEPLOYMENT, "values"))


def _path_in_folder(path: object, folder: Path) -> object:
    """Return `folder/path` if that exists, and otherwise `path` unchanged."""
    is_current_folder = folder == Path()
    if not isinstance(path, str) or not path or is_current_folder:
        return path
    return str(folder / path) if _exists(folder / path) else path


def _exists(path: Path) -> bool:
    # Unlike `Path.exists`, this never raises.
    return os.path.exists(path)  # noqa: PTH110
