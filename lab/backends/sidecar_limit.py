"""Reads the one kind of kustomize component that the simulator supports: a CPU limit on the logging sidecars."""

from pathlib import Path
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.core.errors import Refused
from lab.core.paths import in_project

KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
"""Kustomize accepts these file names."""


def sidecar_cores(component: str) -> float | None:
    """Return the CPU limit that a component sets on the logging sidecars, in cores, or None if it changes anything else.

    Raises:
        Refused: its folder has no kustomization.
    """
    file = find_kustomization(component)
    try:
        patches = [patch.get("patch") or (file.parent / patch["path"]).read_text(encoding="utf-8") for patch in _yaml(file)["patches"]]
        [limit] = [_yaml(patch) for patch in patches]
        cpu = limit["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["cpu"]
        only = set(_yaml(file)) <= {"apiVersion", "kind", "patches"} and limit == _limit_patch(cpu)
        return (float(cpu[:-1]) / 1000 if str(cpu).endswith("m") else float(cpu)) if only else None
    except (OSError, ValueError, LookupError, TypeError, AttributeError, YAMLError):
        return None


def _limit_patch(cpu: object) -> dict[str, Any]:
    container = {"name": "logger", "resources": {"limits": {"cpu": cpu}}}
    named = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "app", "namespace": "lab"}}
    return {**named, "spec": {"template": {"spec": {"containers": [container]}}}}


def _yaml(source: Path | str) -> Any:
    return YAML(typ="safe", pure=True).load(source)


def find_kustomization(component: str) -> Path:
    """Return the kustomization file of a component.

    Raises:
        Refused: its folder has none.
    """
    folder = in_project(component)
    if file := next((folder / name for name in KUSTOMIZATIONS if (folder / name).is_file()), None):
        return file
    raise Refused(
        f"use the component {component}",
        f"there is no {folder.resolve() / KUSTOMIZATIONS[0]}",
        "choose a folder with one of kind Component, such as manifests/mitigations/sidecar-limit",
    )
