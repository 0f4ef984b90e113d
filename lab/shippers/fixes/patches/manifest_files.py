"""Puts edits into the manifests and generator files from which the shipper's objects come.

With kustomize, a base and its overlays may each have a copy of the config or of the DaemonSet, and
only one of them takes effect. The lab finds all copies, and tries their combinations, beginning
with the most likely one, until the input renders the intended objects.
"""

import itertools
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.deployments.formats.text import TextFile, listed, section
from lab.deployments.formats.tree import KeyPath
from lab.deployments.formats.yaml_files import yaml_documents
from lab.deployments.inputs.objects.draft import text_field, title
from lab.logs.pod_specs import Object
from lab.shippers.fixes.changes import Changes, FindDifferences, NotExpressible, read_exact
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Edit, PodEdit, only_config_edits, only_pod_edits
from lab.shippers.fixes.objects import POD_PATH, pod_changes
from lab.shippers.fixes.text.config_text import edit_config
from lab.shippers.fixes.text.line_ends import to_unix
from lab.shippers.fixes.text.trees import value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml

ATTEMPTS_MAX = 8
"""A base and a few overlays may each have a copy, and each attempt renders the input."""
_CONTAINERS_PATH = (*POD_PATH, "containers")


@dataclass(frozen=True, slots=True, repr=False)
class _WrittenObject:
    """Holds a Kubernetes object as a file has it, at `path` in one of the file's documents."""

    file: Path
    document: int
    path: KeyPath
    content: Object


@dataclass(frozen=True, slots=True, repr=False)
class _CandidateFile:
    """Holds a file with one copy of a config or of the DaemonSet, and how to edit that copy."""

    file: Path
    rewrite: Callable[[str], str]


def edit_manifests(
    files: Sequence[Path],
    config: ShipperConfig,
    edits: Sequence[Edit],
    find_differences: FindDifferences,
) -> Changes:
    """Return the first changes of the input's `files` for which `find_differences` finds none.

    Raises:
        NotExpressible: the files lack the config or the DaemonSet, or something overrides an edit.
    """
    texts = _read_texts(files)
    attempts = _combinations(config, edits, texts)

    errors = []
    for candidates in itertools.islice(attempts, ATTEMPTS_MAX):
        edited = dict(texts)
        try:
            for candidate in candidates:
                edited[candidate.file] = candidate.rewrite(edited[candidate.file])
        except Refused as error:
            errors.append(NotExpressible(f"the lab {error.failure}: {error.cause}"))
            continue

        changes = {file: text for file, text in edited.items() if text != texts[file]}
        differences = find_differences(changes)
        if not differences:
            return changes
        errors.append(NotExpressible.of_differences(differences))
    raise errors[0]  # There is always an attempt, and the first is the most likely one.


def _combinations(
    config: ShipperConfig, edits: Sequence[Edit], texts: dict[Path, str]
) -> Iterator[Sequence[_CandidateFile]]:
    """Yield each way to pick one copy of every config file, and of the DaemonSet, to be edited.

    All copies of the config are tried with the most likely DaemonSet before the next one is.
    """
    objects = [item for file, text in texts.items() for item in _objects_in(file, text)]

    copies_by_config = []
    for file in config.files:
        file_edits = [edit for edit in only_config_edits(edits) if edit.file == file.path]
        if file_edits:
            edit_text = partial(edit_config, config.program, edits=file_edits)
            copies_by_config.append(_find_config(file, edit_text, texts, objects))

    pod_edits = only_pod_edits(edits)
    if not pod_edits:
        yield from itertools.product(*copies_by_config)
        return
    for daemon_set in _find_daemon_sets(config, objects):
        pod = _CandidateFile(daemon_set.file, partial(_edit_pod, daemon_set, config, pod_edits))
        yield from itertools.product(*copies_by_config, [pod])


def _read_texts(files: Sequence[Path]) -> dict[Path, str]:
    texts = {}
    for file in files:
        with suppress(NotExpressible):  # A kustomization also names folders and binary files.
            texts[file] = read_exact(file)
    return texts


def _objects_in(file: Path, text: str) -> Iterator[_WrittenObject]:
    try:
        documents = yaml_documents(TextFile("", str(file), to_unix(text)))
    except Refused:  # A generator's file need not be YAML.
        return
    for document, tree in enumerate(documents):
        for path, content in _unwrap_lists(tree):
            yield _WrittenObject(file, document, path, content)


def _unwrap_lists(tree: Any, path: KeyPath = ()) -> Iterator[tuple[KeyPath, Object]]:
    """Yield each object of a document, also from plain lists and from objects of the kind List."""
    if isinstance(tree, list):
        for index, item in enumerate(tree):
            yield from _unwrap_lists(item, (*path, index))
    elif isinstance(tree, dict) and str(tree.get("kind")).endswith("List"):
        yield from _unwrap_lists(tree.get("items"), (*path, "items"))
    elif isinstance(tree, dict):
        yield path, tree


def _find_config(
    config_file: TextFile,
    edit_text: Callable[[str], str],
    texts: dict[Path, str],
    objects: Sequence[_WrittenObject],
) -> list[_CandidateFile]:
    """Find a config by its text, because a kustomization may have renamed its ConfigMap."""
    wanted = to_unix(config_file.text).strip()

    def is_config(text: Any) -> bool:
        return isinstance(text, str) and to_unix(text).strip() == wanted

    candidates = [
        _CandidateFile(file, edit_text) for file, text in texts.items() if is_config(text)
    ]
    for item in objects:
        field = text_field(str(item.content.get("kind")))
        for key, text in section(item.content, field).items():
            if is_config(text):
                candidates.append(_embedded_candidate(item, (field, key), edit_text))

    if not candidates:
        raise NotExpressible(f"none of your files has {config_file.label} as plain text")
    return candidates


def _embedded_candidate(
    item: _WrittenObject, keys: KeyPath, edit_text: Callable[[str], str]
) -> _CandidateFile:
    """Locate a config that is a string in an object, such as at `("data", "fluent-bit.conf")`."""
    path = item.path + keys

    def rewrite(manifest: str) -> str:
        old_config = value_at(parse_yaml(manifest, item.document), path)
        return edit_yaml(manifest, "set", path, edit_text(old_config), document=item.document)

    return _CandidateFile(item.file, rewrite)


def _find_daemon_sets(
    config: ShipperConfig, objects: Sequence[_WrittenObject]
) -> list[_WrittenObject]:
    """Return the DaemonSets that have the shipper's container, with the most likely one first.

    A whole object comes before an overlay's patch, which has no selector. Then comes the longest
    name that is a part of the rendered one, since "agent" may have been renamed to "prod-agent".
    """
    workload = config.container.workload
    container_name = config.container.spec["name"]

    def rank(daemon_set: _WrittenObject) -> tuple[bool, bool, int]:
        is_whole = bool(section(daemon_set.content, "spec", "selector"))
        name = str(section(daemon_set.content, "metadata").get("name"))
        return is_whole, name in workload["metadata"]["name"], len(name)

    daemon_sets = [item for item in objects if item.content.get("kind") == "DaemonSet"]
    matching = [item for item in daemon_sets if container_name in _container_names(item.content)]
    if not matching:
        raise NotExpressible(f"none of your files has the {title(workload)}")
    return sorted(matching, key=rank, reverse=True)


def _container_names(daemon_set: Object) -> list[Any]:
    containers = listed(section(daemon_set, *POD_PATH).get("containers"))
    return [section(container).get("name") for container in containers]


def _edit_pod(
    daemon_set: _WrittenObject, config: ShipperConfig, edits: Sequence[PodEdit], text: str
) -> str:
    # An overlay may have added containers, so the shipper's index in the file can differ from the
    # rendered one.
    written_index = _container_names(daemon_set.content).index(config.container.spec["name"])
    depth = len(_CONTAINERS_PATH)

    for edit in edits:
        for change in pod_changes(config, edit):
            path = change.path
            if path[:depth] == _CONTAINERS_PATH:
                path = (*_CONTAINERS_PATH, written_index, *path[depth + 1 :])
            path = daemon_set.path + path
            text = edit_yaml(text, change.action, path, change.value, document=daemon_set.document)
    return text
