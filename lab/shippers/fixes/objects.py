"""Applies edits to an input's rendered Kubernetes objects: its ConfigMaps, Secrets and DaemonSet.

The result is what the fixes intend, whichever files the objects came from. The lab tests these
objects, and accepts a patch only if the patched files render the same ones.
"""

import json
import posixpath
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from lab.core.errors import Refused
from lab.deployments.formats.tree import ConfigEdit, KeyPath
from lab.deployments.inputs.adaptation import selection
from lab.deployments.inputs.adaptation.namespaces import assign_namespaces
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.draft import Draft, identity, pod_spec, text_field, title
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import Object
from lab.shippers.fixes.config import ShipperConfig, copy_draft, read_config
from lab.shippers.fixes.edits import (
    AddArgument,
    AddVariable,
    AddVolume,
    Edit,
    PodEdit,
    SetSecurityContext,
)
from lab.shippers.fixes.text.config_text import edit_config
from lab.shippers.fixes.text.trees import Action, are_equal, edit_tree, plain_copy, value_at

POD_PATH = ("spec", "template", "spec")
"""This leads from a DaemonSet to the spec of its pod."""
_SHELLS = ("sh", "ash", "bash", "dash")


@dataclass(frozen=True, slots=True, repr=False)
class PodFieldChange:
    """Changes one field of the shipper's pod. The path starts at the DaemonSet."""

    action: Action
    path: KeyPath
    value: Any


class ConfigPlace(NamedTuple):
    """Says that the text of a config file is at `holder[field][key]`, in a ConfigMap or Secret."""

    holder: Object
    field: str
    key: str


def apply_edits(draft: Draft, source: ShipperInput, edits: Sequence[Edit]) -> Draft:
    """Return an edited copy of the rendered input. Edits that are already made change nothing.

    Raises:
        Refused: an edit does not fit the config or the pod.
    """
    config = read_config(draft, source)
    edited = copy_draft(draft)
    # These are parts of `edited`, which is changed through them. `config` has copies of its own.
    objects = _objects_by_assigned_identity(edited, source)
    workload = objects[identity(config.container.workload)]

    for edit in edits:
        if isinstance(edit, ConfigEdit):
            place = config_place(config, edit.file)
            holder = objects[identity(place.holder)]
            texts = holder[place.field]
            texts[place.key] = edit_config(config.program, texts[place.key], [edit])
        else:
            for change in pod_changes(config, edit):
                workload.update(edit_tree(workload, change.action, change.path, change.value))
            config = _with_pod_of(config, workload)  # The next edit must see this one.

    # The deployment's digest is computed from `content`, and must differ from the original's.
    if not are_equal(edited.objects, draft.objects):
        edited.content = [*draft.content, json.dumps(edited.objects, sort_keys=True).encode()]
    return edited


def _objects_by_assigned_identity(
    draft: Draft, source: ShipperInput
) -> dict[tuple[str, str, str], Object]:
    """Return a draft's objects by the kind, namespace and name that they have in `read_config`.

    That function removes generated objects and fills in missing namespaces, which must not happen
    to the draft. So both steps are repeated on copies, and each copy leads back to its original.
    """
    assigned = copy_draft(draft)
    pairs = zip(assigned.objects, draft.objects, strict=True)
    original_by_copy = {id(copy): original for copy, original in pairs}

    selection.remove_generated_objects(assigned)
    assign_namespaces(assigned, source.namespace)
    # Reversed, so that the first of two objects with the same identity wins.
    return {identity(copy): original_by_copy[id(copy)] for copy in reversed(assigned.objects)}


def _with_pod_of(config: ShipperConfig, workload: Object) -> ShipperConfig:
    """Return the config with an edited workload's pod. It keeps its own metadata and namespace."""
    old = config.container
    spec = pod_spec(workload)["containers"][_container_index(old)]
    container = Container(old.draft, old.workload | {"spec": workload["spec"]}, spec)
    return replace(config, container=container)


def config_place(config: ShipperConfig, file: str) -> ConfigPlace:
    """Return where the text of a file in the shipper's container comes from.

    The holder is an object of `config.container.draft`. So it has a namespace, and a Secret has its
    texts in `stringData`.

    Raises:
        Refused: the input does not have this file.
    """
    container = config.container
    if origin := container.keys_by_path().get(posixpath.normpath(file)):
        holder = container.draft.find(origin.kind, container.namespace, origin.name)
        if holder and origin.key in container.entries(origin.kind, origin.name):
            return ConfigPlace(holder, text_field(origin.kind), origin.key)

    cause = "it comes from no ConfigMap or Secret of the input"
    raise Refused(f"change {file}", cause, "add the object that holds it to the input")


def pod_changes(config: ShipperConfig, edit: PodEdit) -> list[PodFieldChange]:
    """Return the changes of the DaemonSet that make an edit, or none if the pod already has it.

    Raises:
        Refused: the pod uses the name or the mount path for something else, or the program would
            not get the argument.
    """
    container = config.container
    match edit:
        case AddVolume():
            return _volume_changes(container, edit)
        case AddArgument():
            return _argument_changes(container, edit.argument)
        case AddVariable():
            return _variable_changes(container, plain_copy(edit.entry))
        case SetSecurityContext():
            keys = ("securityContext", edit.field)
            if are_equal(value_at(container.spec, keys), edit.value):
                return []
            return [PodFieldChange("set", _path_in(container, *keys), edit.value)]


def _volume_changes(container: Container, edit: AddVolume) -> list[PodFieldChange]:
    volume_source = plain_copy(edit.source)
    addition = f"the volume {edit.name}"

    mount_path = posixpath.normpath(edit.mount_path)
    existing_mount = container.mount_of(mount_path)
    if existing_mount.path == mount_path:
        if _has_fields(existing_mount.volume, volume_source):
            return []
        cause = f"another volume is mounted at {mount_path}"
        raise _cannot_add(container, addition, cause, "mount that volume at another path")

    add_mount = PodFieldChange("append", _path_in(container, "volumeMounts"), edit.mount)
    for volume in container.pod.get("volumes") or ():
        if volume["name"] == edit.name:
            if _has_fields(volume, volume_source):
                return [add_mount]
            cause = "another volume has this name"
            raise _cannot_add(container, addition, cause, "rename that volume")
    return [
        PodFieldChange("append", (*POD_PATH, "volumes"), {"name": edit.name, **volume_source}),
        add_mount,
    ]


def _argument_changes(container: Container, argument: str) -> list[PodFieldChange]:
    addition = f"the argument {argument}"
    words = [*(container.spec.get("command") or ()), *(container.spec.get("args") or ())]
    if argument in words:
        return []

    if any(posixpath.basename(word) in _SHELLS for word in words):
        script_words = [word.strip("\"';") for word in " ".join(words).split()]
        if argument in script_words:
            return []
        cause = "a shell script starts the program, so the program would not get it"
        advice = "add the argument to the program's line in that script"
        raise _cannot_add(container, addition, cause, advice)

    if not words:
        cause = (
            "the container has no `command` or `args`, "
            "so a new argument would replace the image's own arguments"
        )
        raise _cannot_add(container, addition, cause, "copy the image's arguments into `args`")
    return [PodFieldChange("append", _path_in(container, "args"), argument)]


def _variable_changes(container: Container, entry: Object) -> list[PodFieldChange]:
    name = entry["name"]
    variables = container.spec.get("env") or ()
    existing = [variable for variable in variables if variable["name"] == name]
    if not existing:
        return [PodFieldChange("append", _path_in(container, "env"), entry)]
    if _has_fields(existing[-1], entry):  # Of equal names, Kubernetes uses the last.
        return []

    cause = "it already has another value"
    raise _cannot_add(container, f"the variable {name}", cause, "rename or remove that variable")


def _container_index(container: Container) -> int:
    names = [spec["name"] for spec in container.pod["containers"]]
    return names.index(container.spec["name"])


def _path_in(container: Container, *keys: str) -> KeyPath:
    return (*POD_PATH, "containers", _container_index(container), *keys)


def _has_fields(actual: Any, wanted: Any) -> bool:
    """Return whether a value has all wanted fields.

    It may have more, because the API server adds defaults such as the `apiVersion` of a `fieldRef`.
    """
    if isinstance(actual, dict) and isinstance(wanted, dict):
        return all(key in actual and _has_fields(actual[key], wanted[key]) for key in wanted)
    return are_equal(actual, wanted)


def _cannot_add(container: Container, addition: str, cause: str, advice: str) -> Refused:
    return Refused(f"add {addition} to the {title(container.workload)}", cause, advice)
