"""Puts edits into the manifests and the generator files from which the shipper's ConfigMap and DaemonSet come."""

import contextlib
import itertools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile, listed, section, yaml_documents
from lab.logs.formats.tree import ConfigEdit, KeyPath
from lab.logs.inputs.draft import text_field, title
from lab.shippers.fixes.changes import FindDifferences, Changes, NotExpressible, read_exact
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Edit, PodEdit
from lab.shippers.fixes.objects import pod_changes
from lab.shippers.fixes.text.config_text import edit_config
from lab.shippers.fixes.text.line_ends import to_unix
from lab.shippers.fixes.text.trees import value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml

ATTEMPTS_MAX = 8
"""Chosen: a base and a few overlays may each have a copy of an object, and each attempt renders the input."""
_CONTAINERS = ("spec", "template", "spec", "containers")


@dataclass(frozen=True, slots=True)
class _Place:
    """Locates a value in a document of a file. Without a `path`, it is the file's whole text."""

    file: Path
    document: int = 0
    path: KeyPath | None = None


def edit_manifests(files: Sequence[Path], config: ShipperConfig, edits: Sequence[Edit], accepts: FindDifferences) -> Changes:
    """Return the changes of the first places that give the intended objects.

    Args:
        files: the files that were read for the input.
        config: the shipper in the rendered input.
        edits: the edits of its config and its pod.
        accepts: renders and checks changes.

    Raises:
        NotExpressible: the files lack the config or the DaemonSet, or something overrides the edits.
    """
    texts = _texts(files)
    objects = [entry for file, text in texts.items() for entry in _objects(file, text)]
    pod_edits = [edit for edit in edits if not isinstance(edit, ConfigEdit)]
    by_file = [(file, [edit for edit in edits if isinstance(edit, ConfigEdit) and edit.file == file.path]) for file in config.files]
    groups = [(_config_places(file, texts, objects), own) for file, own in by_file if own]
    daemon_sets: Sequence[_Place | None] = _daemon_set_places(config, objects) if pod_edits else [None]
    errors = []
    for daemon_set, places in itertools.islice(
        itertools.product(daemon_sets, itertools.product(*(found for found, _ in groups))), ATTEMPTS_MAX
    ):
        edited = dict(texts)
        try:
            for place, (_, own) in zip(places, groups, strict=True):
                edited[place.file] = _with_config_edits(edited[place.file], place, config.program, own)
            if daemon_set:
                edited[daemon_set.file] = _with_pod_edits(edited[daemon_set.file], daemon_set, config, pod_edits)
        except Refused as error:
            errors.append(NotExpressible(f"the lab {error.failure}: {error.cause}"))
            continue
        changes = {file: text for file, text in edited.items() if text != texts[file]}
        if not (found := accepts(changes)):
            return changes
        errors.append(NotExpressible.of_differences(found))
    raise errors[0]


def _texts(files: Sequence[Path]) -> dict[Path, str]:
    texts = {}
    for file in files:
        with contextlib.suppress(NotExpressible):  # A kustomization also names folders and binary files.
            texts[file] = read_exact(file)
    return texts


def _objects(file: Path, text: str) -> list[tuple[_Place, Object]]:
    def walk(tree: Any, document: int, path: KeyPath) -> Iterator[tuple[_Place, Object]]:
        if isinstance(tree, list):
            yield from (entry for index, item in enumerate(tree) for entry in walk(item, document, (*path, index)))
        elif isinstance(tree, dict) and str(tree.get("kind")).endswith("List"):
            yield from walk(tree.get("items"), document, (*path, "items"))
        elif isinstance(tree, dict):
            yield _Place(file, document, path), tree

    try:
        documents = yaml_documents(TextFile("", str(file), to_unix(text)))
    except Refused:  # A generator's file need not be YAML.
        return []
    return [entry for number, tree in enumerate(documents) for entry in walk(tree, number, ())]


def _plain(text: str) -> str:
    return to_unix(text).strip()


def _config_places(file: TextFile, texts: dict[Path, str], objects: Sequence[tuple[_Place, Object]]) -> list[_Place]:
    """Find a config by its text, because a kustomization may have renamed its ConfigMap."""
    places = [_Place(path) for path, text in texts.items() if _plain(text) == _plain(file.text)]
    for place, item in objects:
        field = text_field(str(item.get("kind")))
        keys = [key for key, text in section(item, field).items() if isinstance(text, str) and _plain(text) == _plain(file.text)]
        places += [_Place(place.file, place.document, (*(place.path or ()), field, key)) for key in keys]
    if not places:
        raise NotExpressible(f"none of your files has {file.label} as plain text")
    return places


def _container_names(daemon_set: Any) -> list[Any]:
    return [section(spec).get("name") for spec in listed(section(daemon_set, *_CONTAINERS[:-1]).get("containers"))]


def _daemon_set_places(config: ShipperConfig, objects: Sequence[tuple[_Place, Object]]) -> list[_Place]:
    """Return the DaemonSets with the shipper's container. Whole ones come before patches, and the closest name comes first."""
    workload = config.container.workload
    found = [
        (not section(item, "spec", "selector"), name not in workload["metadata"]["name"], -len(name), index)
        for index, (_, item) in enumerate(objects)
        if item.get("kind") == "DaemonSet" and config.container.spec["name"] in _container_names(item)
        for name in [str(section(item, "metadata").get("name"))]
    ]
    if not found:
        raise NotExpressible(f"none of your files has the {title(workload)}")
    return [objects[rank[-1]][0] for rank in sorted(found)]


def _value_at(text: str, place: _Place) -> Any:
    return value_at(parse_yaml(text, place.document), place.path or ())


def _with_config_edits(text: str, place: _Place, program: str, edits: Sequence[ConfigEdit]) -> str:
    if place.path is None:
        return edit_config(program, text, edits)
    return edit_yaml(text, "set", place.path, edit_config(program, _value_at(text, place), edits), document=place.document)


def _with_pod_edits(text: str, place: _Place, config: ShipperConfig, edits: Sequence[PodEdit]) -> str:
    # An overlay may have added containers, so the shipper's position in the file can differ from the rendered one.
    position, depth = _container_names(_value_at(text, place)).index(config.container.spec["name"]), len(_CONTAINERS)
    for action, path, value in ((change.action, change.path, change.value) for edit in edits for change in pod_changes(config, edit)):
        written = (*_CONTAINERS, position, *path[depth + 1 :]) if path[:depth] == _CONTAINERS else path
        text = edit_yaml(text, action, (*(place.path or ()), *written), value, document=place.document)
    return text
