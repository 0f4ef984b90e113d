"""Finds where the user has written a release's Helm values, so that a fix can edit them there.

A *wrapper* installs a chart: Flux's HelmRelease, Argo CD's Application, a helmfile, or a
kustomization with `helmCharts`. For the values in a wrapper, the lab knows only their *origin*,
such as `spec.values` of the HelmRelease "agent". This module turns that into a *layer*, such as
`spec.values` in the second document of apps/agent.yaml. Values whose file is not found, or that
come from a Secret or a pipe, give a read-only layer.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from lab.core import paths
from lab.core.errors import Refused
from lab.core.trees import strings
from lab.deployments.formats.text import TextFile, decode, section, sections
from lab.deployments.formats.tree import KeyPath
from lab.deployments.formats.yaml_files import yaml_documents
from lab.deployments.inputs.sources.detect import chart_reference
from lab.deployments.inputs.sources.manifests import (
    KUSTOMIZATION_NAMES,
    YAML_SUFFIXES,
    kustomization_file,
    read_text_file,
    shown_path,
)
from lab.deployments.inputs.sources.overlay import exists, real_path
from lab.deployments.inputs.sources.release import Origin, Release, WrappedValues
from lab.deployments.inputs.wrappers.kustomization import refers_to
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.charts.layers import Layer
from lab.shippers.fixes.charts.other_values import given_values_names
from lab.shippers.fixes.text.trees import value_at

_RELEASES_FIELD_BY_KIND = {"helmfile": "releases", "kustomization": "helmCharts"}
_KUSTOMIZATION_FIELDS = (
    "resources",
    "bases",
    "configMapGenerator",
    "generators",
    "components",
    "patchesStrategicMerge",
    "patches",
)
"""Kustomize applies the files of these fields in this order."""
_STANDARD_INPUT = "standard input"


def wrapper_files(source: ShipperInput) -> list[Path]:
    """Return the input's files that may hold a wrapper or its values, with patches after bases."""
    names = given_values_names(source)
    if not chart_reference(source.path):
        names.insert(0, source.path)

    files = []
    for name in names:
        if name and exists(paths.expand_user(name)):
            files += _files_at(real_path(paths.expand_user(name)))
    return [file for file in dict.fromkeys(files) if file.is_file()]


def _files_at(path: Path) -> list[Path]:
    """Return the files that a path stands for: a kustomization's, a folder's, or the one file."""
    if kustomization := _owning_kustomization(path):
        return list(_kustomization_files(kustomization, seen=set()))
    if path.is_dir():
        yaml_files = [file for file in path.iterdir() if file.suffix.lower() in YAML_SUFFIXES]
        return sorted(map(real_path, yaml_files))
    return [path]


def _owning_kustomization(path: Path) -> Path | None:
    """Return a folder's kustomization, or the one beside a file if it is or names that file."""
    if path.is_dir():
        return kustomization_file(path)
    kustomization = kustomization_file(path.parent)
    if kustomization and (path.name in KUSTOMIZATION_NAMES or refers_to(kustomization, path)):
        return kustomization
    return None


def _kustomization_files(file: Path, seen: set[Path]) -> Iterator[Path]:
    """Yield the files that a kustomization names, also through its bases, and last its own."""
    seen.add(file)
    documents = _documents(file)
    tree = section(documents[0]) if documents else {}

    for entry in strings([tree.get(field) for field in _KUSTOMIZATION_FIELDS]):
        name = entry.rpartition("=")[2]  # A generator's entry may be KEY=FILE.
        if not name or not exists(file.parent / name):
            continue
        path = real_path(file.parent / name)
        if not path.is_dir():
            yield path
        elif (base := kustomization_file(path)) and base not in seen:
            yield from _kustomization_files(base, seen)
    yield real_path(file)


def find_layers(
    release: Release, input_files: Sequence[Path], opened_files: Sequence[Path]
) -> list[Layer]:
    """Return the layers of a release's values, from the weakest to the strongest.

    The wrapper and its patches are sought in `input_files`, the result of `wrapper_files`. The
    other files that were opened to read the input count only if they have the text of the values.
    """
    all_files = [file for file in dict.fromkeys([*input_files, *opened_files]) if file.is_file()]
    layers = []
    for values in release.values:
        origin = values.origin if isinstance(values, WrappedValues) else None
        if origin is None:
            layer = _values_file_layer(values, all_files)
            layers.append(layer or _read_only_layer(values))
        elif origin.kind == "Secret":
            layers.append(_read_only_layer(values, is_in_secret=True))
        elif origin.kind == "ConfigMap":  # It is written out, or else generated from a file.
            layer = _config_map_layer(values.text, origin, all_files)
            layers.append(layer or _same_text_layer(values, all_files) or _read_only_layer(values))
        else:
            layers += _layers_in_objects(origin, input_files) or [_read_only_layer(values)]
    return layers


def _values_file_layer(values: TextFile, files: list[Path]) -> Layer | None:
    """Return the file that the values' label names or, if it is not a path, one with their text."""
    named_file = paths.expand_user(values.label)
    if not exists(named_file):
        return _same_text_layer(values, files)
    return Layer(values.label, real_path(named_file)) if named_file.is_file() else None


def _same_text_layer(values: TextFile, files: list[Path]) -> Layer | None:
    if values.label == _STANDARD_INPUT:
        return None
    for file in files:
        if _is_same_text(_read_text(file), values.text):
            return Layer(shown_path(file), file)
    return None


def _read_only_layer(values: TextFile, *, is_in_secret: bool = False) -> Layer:
    # Piped values may have been decrypted on the way, so they must not be copied into a file.
    path = Path(values.label)
    is_piped = values.label == _STANDARD_INPUT or (exists(path) and not path.is_file())

    content = next(iter(yaml_documents(values)), None)
    return Layer(values.label, content=content, is_secret=is_piped or is_in_secret)


def _layers_in_objects(origin: Origin, files: Sequence[Path]) -> list[Layer]:
    """Return the layers in the object that an origin names, and in the patches of that object."""
    layers_by_name: dict[str, list[Layer]] = {}
    for file in files:
        for name, layer in _named_layers(origin, file):
            layers_by_name.setdefault(name, []).append(layer)

    # A kustomization may have renamed "agent" to "prod-agent", so take the longest written name
    # that is a part of the final one.
    names = [name for name in layers_by_name if name in origin.name]
    return layers_by_name[max(names, key=len)] if names else []


def _named_layers(origin: Origin, file: Path) -> Iterator[tuple[str, Layer]]:
    """Yield the name and the layer of each object in a file that is of the origin's kind."""
    for index, tree in enumerate(_documents(file)):
        for name, holder_path in _find_holders(section(tree), origin.kind):
            path = holder_path + origin.path
            is_text = isinstance(value_at(tree, path), str)
            yield name, Layer(shown_path(file), file, document=index, path=path, is_text=is_text)


def _find_holders(tree: dict[str, Any], kind: str) -> Iterator[tuple[str, KeyPath]]:
    """Yield the name and the path of each object or release of one kind in a document.

    An object is the whole document, at the path `()`. A helmfile's release is at `("releases", 0)`.
    """
    if field := _RELEASES_FIELD_BY_KIND.get(kind):
        for index, release in enumerate(sections(tree.get(field))):
            if release.get("installed") is not False:
                yield str(release.get("releaseName") or release.get("name")), (field, index)
    elif tree.get("kind") == kind:
        yield str(section(tree, "metadata").get("name")), ()


def _config_map_layer(text: str, origin: Origin, files: list[Path]) -> Layer | None:
    for file in files:
        for layer in _layers_in_objects(origin, [file]):
            written = value_at(_documents(file)[layer.document], layer.path)
            if layer.is_text and _is_same_text(written, text):
                return layer
    return None


def _is_same_text(written: str, used: str) -> bool:
    """Compare two texts, apart from the lines in which Flux may have replaced a variable."""
    written_lines = written.strip().split("\n")
    used_lines = used.strip().split("\n")
    if not used.strip() or len(written_lines) != len(used_lines):
        return False
    pairs = zip(written_lines, used_lines, strict=True)
    return all(line == used_line or "${" in line for line, used_line in pairs)


def _documents(file: Path) -> list[Any]:
    """Return the documents of a file, or none if it is not YAML."""
    try:
        return yaml_documents(read_text_file(file, str(file)))
    except Refused:
        return []


def _read_text(file: Path) -> str:
    try:
        return decode(file.read_bytes(), str(file))
    except (Refused, OSError):
        return ""
