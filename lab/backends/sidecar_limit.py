"""Finds the CPU limit that a kustomize component sets on the logging sidecars. The simulator models no other component."""

from pathlib import Path
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.core.errors import Refused
from lab.core.paths import resolve_in_project

KUSTOMIZATION_FILES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
"""Kustomize accepts these file names."""


def sidecar_limit_cores(component: str) -> float | None:
    """Return the CPU limit that a component sets on the logging sidecars, in cores, or None if it changes anything else.

    Raises:
        Refused: the component is missing, invalid or has no effect.
    """
    # These modules load the Kubernetes client, which a simulation without components does not need.
    from lab.platform import components  # noqa: PLC0415
    from lab.platform.overlays import Overlay  # noqa: PLC0415

    file = find_kustomization(component)
    if not components.can_render():
        return _parse_cpu_quantity(_limit_in_plain_patch(file))
    overlay = Overlay(components=(str(file.parent.resolve()),))
    components.validate(overlay)
    objects = components.render(overlay)
    loggers = (container for container in components.all_containers(objects) if container.get("name") == "logger")
    limits = [logger.get("resources", {}).get("limits", {}).pop("cpu", None) for logger in loggers]
    return _parse_cpu_quantity(limits[0]) if components.are_equivalent(objects, components.render(Overlay())) else None


def find_kustomization(component: str) -> Path:
    """Return the kustomization file of a component.

    Raises:
        Refused: its folder has none.
    """
    folder = resolve_in_project(component)
    if file := next((folder / name for name in KUSTOMIZATION_FILES if (folder / name).is_file()), None):
        return file
    raise Refused(
        f"use the component {component}",
        f"there is no {folder.resolve() / KUSTOMIZATION_FILES[0]}",
        "choose a folder with a kustomization of kind Component, such as manifests/mitigations/sidecar-limit",
    )


def _limit_in_plain_patch(file: Path) -> object:
    """Read the limit without kubectl. Only a component in the exact form of manifests/mitigations/sidecar-limit is recognised."""
    try:
        kustomization = _load_yaml(file)
        [entry] = kustomization["patches"]
        patch = _load_yaml(entry.get("patch") or file.parent / entry["path"])
        cpu = patch["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["cpu"]
    except (OSError, ValueError, LookupError, TypeError, AttributeError, YAMLError):
        return None
    spec = {"template": {"spec": {"containers": [{"name": "logger", "resources": {"limits": {"cpu": cpu}}}]}}}
    expected = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "app", "namespace": "lab"}, "spec": spec}
    is_plain = kustomization.get("kind") == "Component" and set(kustomization) <= {"apiVersion", "kind", "patches"} and len(entry) == 1
    return cpu if is_plain and patch == expected else None


def _parse_cpu_quantity(quantity: object) -> float | None:
    from lab.adapters.scoped_kube import quantity_to_float  # noqa: PLC0415  # It loads the Kubernetes client.

    try:
        return quantity_to_float(str(quantity))
    except ValueError:
        return None


def _load_yaml(source: Path | str) -> Any:
    return YAML(typ="safe", pure=True).load(source)
