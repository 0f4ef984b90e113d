"""Reads and sorts the files that the user adds to an input with `-f`.

As for Helm, these are usually a chart's values. They may also be Kubernetes objects, such as a
missing Secret, or a *wrapper*: a file of Flux, Argo CD, helmfile or kustomize that names a chart.
"""

import shlex
from dataclasses import dataclass, field
from pathlib import Path

from lab.core import paths
from lab.core.errors import Command, Refused
from lab.deployments.formats.text import TextFile
from lab.deployments.formats.yaml_files import yaml_tree
from lab.deployments.inputs.sources import other_languages, overlay
from lab.deployments.inputs.sources.manifests import (
    KUSTOMIZATION_NAMES,
    YAML_SUFFIXES,
    has_objects,
    objects_in,
    read_standard_input,
    read_text_file,
)
from lab.deployments.inputs.wrappers.helmfile import is_helmfile
from lab.deployments.inputs.wrappers.objects import wrappers_in
from lab.experiments.shipper import ShipperInput


@dataclass(slots=True, repr=False)
class ExtraFiles:
    """Holds the paths of the wrappers, and the content of the other files."""

    wrappers: list[str] = field(default_factory=list)
    values: list[TextFile] = field(default_factory=list)
    manifests: list[TextFile] = field(default_factory=list)


def read_extra_files(source: ShipperInput) -> ExtraFiles:
    """Read the files of `-f`, whose arguments are in `source.values`."""
    extra = ExtraFiles()
    for name in _file_names(source.values):
        path = paths.expand_user(name)
        exists = bool(name) and overlay.exists(path)  # An empty name would mean the current folder.
        if exists and (path.is_dir() or path.name in KUSTOMIZATION_NAMES):  # A kustomization.
            extra.wrappers.append(name)
            continue

        file = read_standard_input() if name == "-" else read_text_file(path, name)
        other_languages.refuse_other_language(file)
        _refuse_unless_yaml(file, path)
        if is_helmfile(file) or wrappers_in([file]):
            extra.wrappers.append(name)
        elif _has_only_objects(file):
            extra.manifests.append(file)
        else:
            extra.values.append(file)
    return extra


def _file_names(arguments: list[str]) -> list[str]:
    """Split the arguments at commas, as Helm does, unless a file has a comma in its name."""
    names = []
    for argument in arguments:
        if overlay.exists(paths.expand_user(argument)):
            names.append(argument)
        else:
            names += argument.split(",")
    return names


def _has_only_objects(file: TextFile) -> bool:
    """Tell manifests from values, which can also have a top-level key such as `apiVersion`."""
    required = {"apiVersion", "kind", "metadata"}
    return has_objects(file) and all(required <= set(item) for item in objects_in(file))


def _refuse_unless_yaml(file: TextFile, path: Path) -> None:
    """Refuse a file of -f that is no YAML, such as a config's include or a script."""
    has_yaml_suffix = path.suffix.lower() in ("", ".gotmpl", *YAML_SUFFIXES)
    if has_yaml_suffix or _is_yaml_mapping_or_empty(file):
        return

    from_file = f"--from-file={shlex.quote(file.label)}"
    raise Refused(
        f"use -f {file.label}",
        "-f takes a chart's values or Kubernetes objects, and this file has neither",
        "if the shipper mounts it, give the manifest of its ConfigMap, as from: "
        + Command(f"kubectl create configmap NAME {from_file} --dry-run=client -o yaml"),
    )


def _is_yaml_mapping_or_empty(file: TextFile) -> bool:
    try:
        tree = yaml_tree(file)
    except Refused:
        return False
    return tree is None or isinstance(tree, dict)
