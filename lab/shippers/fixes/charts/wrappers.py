"""Finds the file and the place of each set of a release's values, also inside a wrapper such as a HelmRelease."""

import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from lab.core import paths
from lab.core.errors import Refused
from lab.logs.deployment import ShipperInput
from lab.logs.formats.text import TextFile, decode, section, sections, strings, yaml_documents
from lab.logs.formats.tree import KeyPath
from lab.logs.inputs.detect import chart_reference
from lab.logs.inputs.manifests import KUSTOMIZATION_NAMES, YAML_SUFFIXES, kustomization_file, read_text_file, shown_path
from lab.logs.inputs.overlay import exists, real_path
from lab.logs.inputs.release import Origin, Release, WrappedValues
from lab.logs.inputs.wrappers.kustomization import refers_to
from lab.shippers.fixes.charts.layers import Layer
from lab.shippers.fixes.text.trees import value_at

_RELEASE_LISTS = {"helmfile": "releases", "kustomization": "helmCharts"}
_KUSTOMIZATION_FIELDS = ("resources", "bases", "configMapGenerator", "generators", "components", "patchesStrategicMerge", "patches")
"""Kustomize applies these in this order."""


def wrapper_files(source: ShipperInput) -> list[Path]:
    """Return the files of the input that may hold a wrapper or its values. A kustomization's patches come after its bases."""
    names = [source.path] * (not chart_reference(source.path)) + [name for entry in source.values for name in (entry, *entry.split(","))]
    files: list[Path] = []
    for path in (real_path(paths.expand_user(name)) for name in names if name and exists(paths.expand_user(name))):
        kustomization = kustomization_file(path if path.is_dir() else path.parent)
        if kustomization and (path.is_dir() or path.name in KUSTOMIZATION_NAMES or refers_to(kustomization, path)):
            files += _kustomization_files(kustomization, set())
        elif path.is_dir():
            files += sorted(real_path(file) for file in path.iterdir() if file.suffix.lower() in YAML_SUFFIXES)
        else:
            files.append(path)
    return [file for file in dict.fromkeys(files) if file.is_file()]


def find_layers(release: Release, files: Sequence[Path], read: Sequence[Path]) -> list[Layer]:
    """Return the layers of a release's values, in the order in which they override each other.

    Args:
        release: the shipper's release.
        files: the result of `wrapper_files`.
        read: all files that were read for the input, including those that were searched for an object.
    """
    layers = []
    for values in release.values:
        origin = values.origin if isinstance(values, WrappedValues) else None
        if origin and origin.kind != "ConfigMap":
            found = [] if origin.kind == "Secret" else _inline_layers(origin, files)
        else:
            found = _file_layers(values, origin, list(dict.fromkeys([*files, *read])))
        is_piped = values.label == "standard input" or (exists(Path(values.label)) and not Path(values.label).is_file())
        is_secret = is_piped or (origin is not None and origin.kind == "Secret")
        layers += found or [Layer(values.label, content=next(iter(yaml_documents(values)), None), is_secret=is_secret)]
    return layers


def _kustomization_files(file: Path, seen: set[Path]) -> Iterator[Path]:
    seen.add(file)
    tree = section(next(iter(_documents(file)), None))
    for name in (text.rpartition("=")[2] for field in _KUSTOMIZATION_FIELDS for text in strings(tree.get(field))):
        if name and exists(file.parent / name):
            path = real_path(file.parent / name)
            if not path.is_dir():
                yield path
            elif (base := kustomization_file(path)) and base not in seen:
                yield from _kustomization_files(base, seen)
    yield real_path(file)


def _documents(file: Path) -> list[Any]:
    """Return the documents of a file, or none if it is no YAML."""
    with contextlib.suppress(Refused):
        return yaml_documents(read_text_file(file, str(file)))
    return []


def _inline_layers(origin: Origin, files: Sequence[Path]) -> list[Layer]:
    """Return the layers in a wrapper and in its patches. A kustomization may have added a prefix or a suffix to its name."""
    found = [
        (name, Layer(shown_path(file), file, number, (*path, *origin.path), isinstance(value_at(tree, (*path, *origin.path)), str)))
        for file in files
        for number, tree in enumerate(_documents(file))
        for name, path in _holders(section(tree), origin.kind)
    ]
    longest = max((name for name, _ in found if name in origin.name), key=len, default=None)
    return [layer for name, layer in found if name == longest]


def _holders(tree: dict[str, Any], kind: str) -> Iterator[tuple[str, KeyPath]]:
    """Yield the name and the place of each object or release of one kind in a document."""
    if field := _RELEASE_LISTS.get(kind):
        for index, entry in enumerate(sections(tree.get(field))):
            if entry.get("installed") is not False:
                yield str(entry.get("releaseName") or entry.get("name")), (field, index)
    elif tree.get("kind") == kind:
        yield str(section(tree, "metadata").get("name")), ()


def _file_layers(values: TextFile, origin: Origin | None, files: Sequence[Path]) -> list[Layer]:
    """Return the layer of a values file, or of a ConfigMap's entry, which may be generated from a file."""
    if origin is None and exists(named := paths.expand_user(values.label)):
        return [Layer(values.label, real_path(named))] if named.is_file() else []
    for layer in (layer for file in files if origin and file.is_file() for layer in _inline_layers(origin, [file])):
        if layer.file and layer.is_text and _is_same(value_at(_documents(layer.file)[layer.document], layer.path), values.text):
            return [layer]
    same = (file for file in files if file.is_file() and _is_same(_text(file), values.text))
    return [Layer(shown_path(file), file) for file in same if values.label != "standard input"][:1]


def _text(file: Path) -> str:
    with contextlib.suppress(Refused, OSError):
        return decode(file.read_bytes(), str(file))
    return ""


def _is_same(written: str, used: str) -> bool:
    """Return whether two texts are equal, apart from the lines in which Flux may have replaced a variable."""
    one, other = written.strip().split("\n"), used.strip().split("\n")
    return bool(used.strip()) and len(one) == len(other) and all(a == b or "${" in a for a, b in zip(one, other, strict=True))
