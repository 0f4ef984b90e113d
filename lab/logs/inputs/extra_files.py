"""Reads and sorts the files that the user adds to an input with `-f`.

As for Helm, these are usually a chart's values. They may also be Kubernetes objects, such as a
missing Secret, or a *wrapper*: a file of Flux, Argo CD, helmfile or kustomize that names a chart.
"""

import shlex
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from lab.core import paths
from lab.core.errors import Refused
from lab.logs.deployment import ShipperInput
from lab.logs.formats.text import TextFile
from lab.logs.formats.yaml_files import yaml_tree
from lab.logs.inputs import other_languages
from lab.logs.inputs.manifests import (
    KUSTOMIZATION_NAMES,
    YAML_SUFFIXES,
    has_objects,
    objects_in,
    read_standard_input,
    read_text_file,
)
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.wrappers.helmfile import is_helmfile
from lab.logs.inputs.wrappers.objects import wrappers_in


@dataclass(slots=True, repr=False)
class ExtraFiles:
    """Holds the paths of the wrappers, and the content of the other files."""

    wrappers: list[str] = field(default_factory=list)
    values: list[TextFile] = field(default_factory=list)
    manifests: list[TextFile] = field(default_factory=list)


def read_extra_files(source: ShipperInput) -> ExtraFiles:
    """Read the files of `-f`. A folder counts as a wrapper, because it may be a kustomization."""
    names = []
    for entry in source.values:
        if exists(paths.expand_user(entry)):
            names.append(entry)
        else:
            names += entry.split(",")  # As for Helm, commas separate names.

    extra = ExtraFiles()
    for name in names:
        path = paths.expand_user(name)
        if name and exists(path) and (path.is_dir() or path.name in KUSTOMIZATION_NAMES):
            extra.wrappers.append(name)
            continue

        file = read_standard_input() if name == "-" else read_text_file(path, name)
        other_languages.refuse_other_language(file)
        _refuse_config_part(file, path)
        if is_helmfile(file) or wrappers_in([file]):
            extra.wrappers.append(name)
        elif _has_only_objects(file):
            extra.manifests.append(file)
        else:
            extra.values.append(file)
    return extra


def _has_only_objects(file: TextFile) -> bool:
    required = {"apiVersion", "kind", "metadata"}
    return has_objects(file) and all(required <= set(item) for item in objects_in(file))


def _refuse_config_part(file: TextFile, path: Path) -> None:
    """Refuse a file of -f that is no YAML, such as a config's include or a script."""
    if path.suffix.lower() in ("", ".gotmpl", *YAML_SUFFIXES):
        return
    with suppress(Refused):
        if isinstance(yaml_tree(file), dict | None):
            return

    raise Refused(
        f"use -f {file.label}",
        "-f takes a chart's values or Kubernetes objects, and this file has neither",
        "if the shipper mounts it, give the manifest of its ConfigMap, as from: kubectl create "
        f"configmap NAME --from-file={shlex.quote(file.label)} --dry-run=client -o yaml",
    )
