"""Puts edits into a config file that is given without manifests.

The lab runs such a config in a pod of its own, and never sees the user's pod. The edits of the pod
therefore become notes, which tell the user what to add.
"""

import json
import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.core import paths
from lab.core.errors import Refused
from lab.deployments.formats.text import TextFile, decode
from lab.deployments.formats.tree import ConfigEdit
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.objects.globs import fixed_folder, is_within
from lab.deployments.inputs.sources.config import wrap_config
from lab.deployments.inputs.sources.overlay import exists, overlaid
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.changes import Changes, NotExpressible, encode_for, read_exact, unused_path
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.edits import (
    AddArgument,
    AddVariable,
    AddVolume,
    Edit,
    PodEdit,
    SetSecurityContext,
    only_config_edits,
    only_pod_edits,
)
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.patches.check import differences
from lab.shippers.fixes.patches.edited_input import EditedInput
from lab.shippers.fixes.patches.secrets import config_credentials, has_secret
from lab.shippers.fixes.text.config_text import edit_config


@dataclass(frozen=True, slots=True)
class _MainLocation:
    """Locates the config's main file.

    Args:
        folder: where the files that it includes are.
        patched_path: the file itself, or a new file if the config is not in a file of the user's.
        copy_reason: why a new file is needed, or None if the file is edited in place.
    """

    folder: Path
    patched_path: Path
    copy_reason: str | None


def edit_config_files(
    source: ShipperInput, original: Draft, config: ShipperConfig, edits: Sequence[Edit]
) -> EditedInput:
    """Edit a config and the files that it includes.

    Raises:
        NotExpressible: the changed files do not have the intended settings.
        Refused: the files cannot be read, or the new file would have a credential.
    """
    config_edits = only_config_edits(edits)
    main_file = config.files[0]
    location = _locate_main_file(source, main_file, original.name)
    changes = _edit_files(config, config_edits, location)

    contents = {path: encode_for(path, text) for path, text in changes.items()}
    with overlaid(contents):
        patched_main_file = _as_read_back(main_file, contents.get(location.patched_path))
        rendered = wrap_config(patched_main_file, location.folder, source, original.name)
    _check_configs(apply_edits(original, source, config_edits), rendered, source)

    notes = []
    if location.copy_reason and location.patched_path in changes:
        name = location.patched_path.name
        notes.append(f"The patched config is the new file {name}, because {location.copy_reason}.")

    pod_edits = only_pod_edits(edits)
    patched = read_config(rendered, source)
    draft = apply_edits(rendered, source, _without_mounted_volumes(pod_edits, patched))
    notes += map(_pod_note, pod_edits)
    notes += _state_notes(config, patched, pod_edits)
    return EditedInput(changes, notes, draft, edits)


def _locate_main_file(source: ShipperInput, main_file: TextFile, name: str) -> _MainLocation:
    new_path = unused_path(name, posixpath.splitext(main_file.path)[1])
    given_path = paths.expand_user(source.path)
    is_stdin = source.path == "-"

    is_stock = not is_stdin and not exists(given_path)  # Such a config comes with the lab.
    if is_stock:
        folder = (paths.project() / main_file.label).parent
        return _MainLocation(folder, new_path, "a stock shipper's files belong to the lab")

    path = paths.expand_user(main_file.label)
    is_piped = is_stdin or not (given_path.is_file() or given_path.is_dir())
    if is_piped:
        return _MainLocation(path.parent, new_path, "the config came from a pipe")
    return _MainLocation(path.parent, path, copy_reason=None)


def _edit_files(config: ShipperConfig, edits: list[ConfigEdit], location: _MainLocation) -> Changes:
    changes: Changes = {}
    for file in config.files:
        file_edits = [edit for edit in edits if edit.file == file.path]
        if not file_edits:
            continue
        if file is config.files[0] and location.copy_reason:
            _refuse_to_copy_credentials(config)
            changes[location.patched_path] = edit_config(config.program, file.text, file_edits)
        else:
            path = paths.expand_user(file.label)
            changes[path] = edit_config(config.program, read_exact(path), file_edits)
    return changes


def _as_read_back(file: TextFile, new_content: bytes | None) -> TextFile:
    """Return a file as the lab would read it from disk, with its new content if it has any."""
    content = file.text.encode() if new_content is None else new_content
    return TextFile(path="", label=file.label, text=decode(content, file.label))


def _refuse_to_copy_credentials(config: ShipperConfig) -> None:
    main_file = config.files[0]
    if has_secret(main_file.text, config_credentials(config)):
        cause = "the patch would copy a credential into a new file"
        raise Refused(f"patch {main_file.label}", cause, "give the config as a file")


def _check_configs(expected: Draft, rendered: Draft, source: ShipperInput) -> None:
    # The lab's own DaemonSet gets a volume for each folder of state, so it differs in any case.
    # To leave it out of the comparison, both sides get the expected one.
    objects = [item for item in rendered.objects if item["kind"] != "DaemonSet"]
    objects += [item for item in expected.objects if item["kind"] == "DaemonSet"]
    if found_differences := differences(expected, replace(rendered, objects=objects), source):
        raise NotExpressible.of_differences(found_differences)


def _without_mounted_volumes(edits: list[PodEdit], config: ShipperConfig) -> list[PodEdit]:
    """Leave out the volumes that the lab's pod already has for the patched config."""
    mounted_paths = {mount.path for mount in config.container.mounts()}
    volumes = [edit for edit in edits if isinstance(edit, AddVolume)]
    mounted = [volume for volume in volumes if volume.mount_path in mounted_paths]
    return [edit for edit in edits if edit not in mounted]


def _pod_note(edit: PodEdit) -> str:
    match edit:
        case AddVolume():
            volume = json.dumps({"name": edit.name, **edit.source})
            return (
                f"Add {volume} to the `volumes` of your pod, "
                f"and {json.dumps(edit.mount)} to the `volumeMounts` of the shipper's container."
            )
        case AddArgument():
            return f"Add {json.dumps(edit.argument)} to the `args` of the shipper's container."
        case AddVariable():
            return f"Add {json.dumps(dict(edit.entry))} to the `env` of the shipper's container."
        case SetSecurityContext():
            setting = f"{edit.field}: {json.dumps(edit.value)}"
            return f"Set `{setting}` in the `securityContext` of the shipper's container."


def _state_notes(
    original: ShipperConfig, patched: ShipperConfig, pod_edits: Sequence[PodEdit]
) -> Iterator[str]:
    """Name the folders for which the lab's pod has a volume, and the user's pod may have none."""
    old_folders = _state_folders(original)
    if old_folders:
        yield (
            "The lab's pod keeps the shipper's existing offsets and buffers on a `hostPath` "
            "volume. Check that your pod does too."
        )

    mentioned = [edit.mount_path for edit in pod_edits if isinstance(edit, AddVolume)]
    mentioned += old_folders
    for folder in sorted(_state_folders(patched)):
        if not any(is_within(folder, parent) for parent in mentioned):
            mentioned.append(folder)
            yield (
                f"Mount a writable `hostPath` volume at {folder} in the shipper's container, "
                "so that its state outlasts the pod."
            )


def _state_folders(config: ShipperConfig) -> set[str]:
    # `fixed_folder` drops the last part of a path, unless a slash follows it.
    folders = [f"{folder}/" for folder in config.settings.state_folders]
    return {fixed_folder(path) for path in [*config.settings.state_files, *folders]}
