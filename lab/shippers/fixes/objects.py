"""Applies edits to the objects of an input: to the config in a ConfigMap or a Secret, and to the shipper's pod."""

import json
import posixpath
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import Object, ShipperInput
from lab.logs.formats.tree import ConfigEdit, KeyPath
from lab.logs.inputs import selection
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import Draft, identity, pod_spec, text_field, title
from lab.shippers.fixes.config import ShipperConfig, copy_draft, read_config
from lab.shippers.fixes.edits import AddArgument, AddVariable, AddVolume, Edit, PodEdit
from lab.shippers.fixes.text.config_text import edit_config
from lab.shippers.fixes.text.trees import Action, are_equal, edit_tree, plain_copy, value_at

Change = tuple[Action, KeyPath, Any]
_POD: KeyPath = ("spec", "template", "spec")
_SHELLS = ("sh", "ash", "bash", "dash")


def apply_edits(draft: Draft, source: ShipperInput, edits: Sequence[Edit]) -> Draft:
    """Return a copy of a draft from `read_input` with these edits. An edit that it already has changes nothing.

    Raises:
        Refused: an edit does not fit the config or the pod.
    """
    config, result = read_config(draft, source), copy_draft(draft)
    objects = _originals_by_namespaced_name(result, source)
    workload = objects[identity(config.container.workload)]
    for edit in edits:
        if isinstance(edit, ConfigEdit):
            holder, field, key = config_place(config, edit.file)
            texts = objects[identity(holder)][field]
            texts[key] = edit_config(config.program, texts[key], [edit])
            continue
        for change in pod_changes(config, edit):
            workload.update(edit_tree(workload, *change))
        spec = pod_spec(workload)["containers"][_index(config.container)]
        edited = config.container.workload | {"spec": workload["spec"]}
        config = replace(config, container=Container(config.container.draft, edited, spec))
    if not are_equal(result.objects, draft.objects):
        result.content = [*draft.content, json.dumps(result.objects, sort_keys=True).encode()]
    return result


def _originals_by_namespaced_name(draft: Draft, source: ShipperInput) -> dict[tuple[str, str, str], Object]:
    """Return a draft's objects by the identities that they have in `read_config`, which gives each of them a namespace."""
    assigned = copy_draft(draft)
    originals = {id(twin): item for twin, item in zip(assigned.objects, draft.objects, strict=True)}
    selection.remove_generated_objects(assigned)
    selection.assign_namespaces(assigned, source.namespace)
    return {identity(twin): originals[id(twin)] for twin in reversed(assigned.objects)}


def config_place(config: ShipperConfig, file: str) -> tuple[Object, str, str]:
    """Return the ConfigMap or Secret that holds a file of the container, and the field and the key of its text.

    The object is that of `config.container.draft`, so it has a namespace, and a Secret has its texts in `stringData`.

    Raises:
        Refused: the input does not have this file.
    """
    container = config.container
    key = container.keys().get(posixpath.normpath(file))
    holder = container.draft.find(key.kind, container.namespace, key.name) if key else None
    if not key or not holder or key.key not in container.entries(key.kind, key.name):
        raise Refused(f"change {file}", "it comes from no ConfigMap or Secret of the input", "add the object that holds it to the input")
    return holder, text_field(key.kind), key.key


def pod_changes(config: ShipperConfig, edit: PodEdit) -> list[Change]:
    """Return the changes of the DaemonSet that make an edit, as arguments of `edit_yaml`. There are none if the pod already has it.

    Raises:
        Refused: the pod uses the name or the mount path for something else, or the program would not get the argument.
    """
    container = config.container
    path = (*_POD, "containers", _index(container))
    if isinstance(edit, AddVolume):
        return _add_volume(container, path, edit)
    if isinstance(edit, AddArgument):
        return _add_argument(container, path, edit.argument)
    if isinstance(edit, AddVariable):
        entry = plain_copy(edit.entry)
        existing = [other for other in container.spec.get("env") or () if other["name"] == entry["name"]]
        if existing and not _includes(existing[-1], entry):
            raise _conflict(container, f"the variable {entry['name']}", "it already has another value", "rename or remove that variable")
        return [] if existing else [("append", (*path, "env"), entry)]
    field = ("securityContext", edit.field)
    return [] if are_equal(value_at(container.spec, field), edit.value) else [("set", (*path, *field), edit.value)]


def _index(container: Container) -> int:
    return [spec["name"] for spec in container.pod["containers"]].index(container.spec["name"])


def _includes(found: Any, wanted: Any) -> bool:
    """Return whether a value has all wanted fields. The API server adds defaults, such as the `apiVersion` of a `fieldRef`."""
    if isinstance(found, dict) and isinstance(wanted, dict):
        return all(key in found and _includes(found[key], item) for key, item in wanted.items())
    return are_equal(found, wanted)


def _conflict(container: Container, addition: str, cause: str, advice: str) -> Refused:
    return Refused(f"add {addition} to the {title(container.workload)}", cause, advice)


def _add_volume(container: Container, path: KeyPath, edit: AddVolume) -> list[Change]:
    source, addition = plain_copy(edit.source), f"the volume {edit.name}"
    start, _, mounted = container.mount_of(posixpath.normpath(edit.mount_path))
    if start == posixpath.normpath(edit.mount_path):
        if _includes(mounted, source):
            return []
        raise _conflict(container, addition, f"another volume is mounted at {start}", "mount that volume at another path")
    named = next((volume for volume in container.pod.get("volumes") or () if volume["name"] == edit.name), None)
    if named and not _includes(named, source):
        raise _conflict(container, addition, "another volume has this name", "rename that volume")
    mount: Change = ("append", (*path, "volumeMounts"), edit.mount)
    return [mount] if named else [("append", (*_POD, "volumes"), {"name": edit.name, **source}), mount]


def _add_argument(container: Container, path: KeyPath, argument: str) -> list[Change]:
    words, addition = [*(container.spec.get("command") or ()), *(container.spec.get("args") or ())], f"the argument {argument}"
    if argument in words:
        return []
    if any(posixpath.basename(word) in _SHELLS for word in words):
        if argument in (part.strip("\"';") for word in words for part in word.split()):
            return []
        cause = "a shell script starts the program, so the program would not get it"
        raise _conflict(container, addition, cause, "add the argument to the program's line in that script")
    if not words:
        cause = "the container has no `command` or `args`, so a new argument would replace the image's own arguments"
        raise _conflict(container, addition, cause, "copy the image's arguments into `args`")
    return [("append", (*path, "args"), argument)]
