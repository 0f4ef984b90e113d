"""Builds the parts of the kustomizations that the lab generates: patches, paths and files.

Everything is written as JSON, which is valid YAML.
"""

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from lab.adapters.kube import NAMESPACE

Patch = dict[str, Any]
"""This is one entry of a kustomization's `patches`."""


def spec_patch(version: str, kind: str, name: str, spec: Mapping[str, Any]) -> Patch:
    """Return a patch that merges `spec` into an object of the lab's namespace."""
    metadata = {"name": name, "namespace": NAMESPACE}
    patch = {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}
    return {"patch": json.dumps(patch)}


def pod_patch(kind: str, name: str, pod_spec: Mapping[str, Any]) -> Patch:
    """Return a patch that merges `pod_spec` into the pods of a Deployment or StatefulSet."""
    return spec_patch("apps/v1", kind, name, {"template": {"spec": pod_spec}})


def env_patch(kind: str, name: str, container: str, variables: Mapping[str, str]) -> Patch:
    """Return a patch that sets environment variables of one container."""
    env = [{"name": variable, "value": value} for variable, value in variables.items()]
    return pod_patch(kind, name, {"containers": [{"name": container, "env": env}]})


def relative_path(target: Path, folder: Path) -> Path:
    """Return the path from a kustomization's folder to `target`. Kustomize takes no other kind."""
    # Both are resolved, because `..` after a symbolic link is ambiguous.
    return Path(os.path.relpath(target.resolve(), folder.resolve()))


def write_files(folder: Path, documents: Mapping[str, Any], *, ensure_ascii: bool = True) -> None:
    """Write each document into `folder`, under the relative path that is its key."""
    for name, document in documents.items():
        file = folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(document, indent=1, ensure_ascii=ensure_ascii), encoding="utf-8")
