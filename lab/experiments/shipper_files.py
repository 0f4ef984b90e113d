"""Finds the shipper's files that an experiment file names by relative paths."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab.core import paths
from lab.experiments.fields import Location


def locate_shipper_files(workload: dict[str, Any], folder: Path, overridden: Sequence[Location]) -> None:
    """Replace each path in the workload by that of the file next to the experiment, if there is one.

    Args:
        workload: the fields as written; they may have any type.
        folder: the folder of the experiment file.
        overridden: the fields of the workload that come from `--set`. Their paths start in the current folder.
    """

    def located(path: object, *keys: str | int) -> object:
        if not isinstance(path, str) or not path or any(keys[: len(field)] == field for field in overridden):
            return path
        return str(folder / path) if folder != Path() and os.path.exists(folder / path) else path  # noqa: PTH110  # It never raises.

    config = workload.get("shipper_config")
    if isinstance(config, str) and not os.path.exists(paths.resolve_in_project(config)):  # noqa: PTH110
        workload["shipper_config"] = located(config, "shipper_config")
    deployment = workload.get("deployment")
    if isinstance(deployment, str):
        workload["deployment"] = located(deployment, "deployment")
    elif isinstance(deployment, dict):
        if "path" in deployment:
            deployment["path"] = located(deployment["path"], "deployment", "path")
        if isinstance(files := deployment.get("values"), list):
            deployment["values"] = [located(file, "deployment", "values", number) for number, file in enumerate(files)]
