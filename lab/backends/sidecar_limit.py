"""Finds the CPU limit that a kustomize component sets on the logging sidecars.

A *component* is a fix in the form of a change to the lab's manifests. The simulator runs no
manifests, and has a model of only one such change: this limit. So it accepts a component only if
the limit is all that the component changes.
"""

from pathlib import Path
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.core.errors import Refused
from lab.core.paths import resolve_in_project

KUSTOMIZATION_FILES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
"""Kustomize accepts these file names."""


def sidecar_limit_cores(component: str) -> float | None:
    """Return the limit that the component sets, in cores, or None if it changes anything else.

    Raises:
        Refused: the component is missing, invalid or has no effect.
    """
    # These modules load the Kubernetes client, which a simulation without components does not need.
    from lab.platform import components  # noqa: PLC0415
    from lab.platform.overlays import Overlay  # noqa: PLC0415

    kustomization_file = find_kustomization(component)
    if not components.can_render():
        return _parse_cores(_read_limit_without_kubectl(kustomization_file))

    overlay = Overlay(components=(str(kustomization_file.parent.resolve()),))
    components.validate(overlay)
    objects = components.render(overlay)

    # Take the limits out again. What remains must equal the manifests without the component.
    cpu_limits = []
    for container in components.all_containers(objects):
        if container.get("name") == "logger":
            limits = container.get("resources", {}).get("limits", {})
            cpu_limits.append(limits.pop("cpu", None))

    if not components.are_equivalent(objects, components.render(Overlay())):
        return None
    return _parse_cores(cpu_limits[0])


def find_kustomization(component: str) -> Path:
    """Return the kustomization file in a component's folder.

    Raises:
        Refused: the folder has none.
    """
    folder = resolve_in_project(component)
    for name in KUSTOMIZATION_FILES:
        if (folder / name).is_file():
            return folder / name

    raise Refused(
        f"use the component {component}",
        f"there is no {folder.resolve() / KUSTOMIZATION_FILES[0]}",
        "choose a folder with a kustomization of kind Component, "
        "such as manifests/mitigations/sidecar-limit",
    )


def _read_limit_without_kubectl(kustomization_file: Path) -> object:
    """Return the limit if the component has exactly the form of the built-in `sidecar-limit`."""
    try:
        kustomization = _load_yaml(kustomization_file)
        [entry] = kustomization["patches"]
        patch = _load_yaml(entry.get("patch") or kustomization_file.parent / entry["path"])
        cpu = patch["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["cpu"]
    except (OSError, ValueError, LookupError, TypeError, AttributeError, YAMLError):
        return None

    is_component = kustomization.get("kind") == "Component"
    has_only_patch = set(kustomization) <= {"apiVersion", "kind", "patches"} and len(entry) == 1
    if is_component and has_only_patch and patch == _limit_patch(cpu):
        return cpu
    return None


def _limit_patch(cpu: object) -> dict[str, Any]:
    """Return the patch that sets this limit on the sidecars, and changes nothing else."""
    sidecar = {"name": "logger", "resources": {"limits": {"cpu": cpu}}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "app", "namespace": "lab"},
        "spec": {"template": {"spec": {"containers": [sidecar]}}},
    }


def _parse_cores(quantity: object) -> float | None:
    """Return 0.015 for "15m", or None for anything that is not a Kubernetes quantity."""
    # This module loads the Kubernetes client too.
    from lab.adapters.scoped_kube import quantity_to_float  # noqa: PLC0415

    try:
        return quantity_to_float(str(quantity))
    except ValueError:
        return None


def _load_yaml(source: Path | str) -> Any:
    return YAML(typ="safe", pure=True).load(source)
