"""Puts edits into a config file that is given without manifests, and says what its pod needs."""

import json
import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core import paths
from lab.core.errors import Refused
from lab.logs.deployment import ShipperInput
from lab.logs.formats.text import TextFile, decode
from lab.logs.formats.tree import ConfigEdit
from lab.logs.inputs.config import wrap_config
from lab.logs.inputs.draft import Draft
from lab.logs.inputs.globs import fixed_folder, is_within
from lab.logs.inputs.overlay import exists, overlaid
from lab.shippers.fixes.changes import Changes, NotExpressible, encode_for, read_exact, unused_path
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.edits import AddArgument, AddVariable, AddVolume, Edit, PodEdit
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.patches.check import differences
from lab.shippers.fixes.patches.secrets import config_credentials, has_secret
from lab.shippers.fixes.text.config_text import edit_config


def edit_config_files(
    source: ShipperInput, original: Draft, config: ShipperConfig, edits: Sequence[Edit]
) -> tuple[Changes, list[str], Draft]:
    """Return the changed files, the notes for the user, and the patched input with the edits of its pod.

    A stock shipper's config, or one from a pipe, becomes a new file in the current folder.

    Raises:
        NotExpressible: the changed files do not have the intended settings.
        Refused: they cannot be read, or the new file would have a credential.
    """
    config_edits = [edit for edit in edits if isinstance(edit, ConfigEdit)]
    pod_edits = [edit for edit in edits if not isinstance(edit, ConfigEdit)]
    main, given = config.files[0], paths.expand_user(source.path)
    is_stock, is_own_file = source.path != "-" and not exists(given), source.path != "-" and (given.is_file() or given.is_dir())
    place = paths.project() / main.label if is_stock else paths.expand_user(main.label)
    new_file = unused_path(original.name, posixpath.splitext(main.path)[1])
    changes: Changes = {}
    notes = []
    for file in config.files:
        own = [edit for edit in config_edits if edit.file == file.path]
        if own and file is main and not is_own_file:
            _refuse_to_copy_credentials(config)
            changes[new_file] = edit_config(config.program, file.text, own)
            origin = "a stock shipper's files belong to the lab" if is_stock else "the config came from a pipe"
            notes.append(f"The patched config is the new file {new_file.name}, because {origin}.")
        elif own:
            path = paths.expand_user(file.label)
            changes[path] = edit_config(config.program, read_exact(path), own)
    contents = {path: encode_for(path, text) for path, text in changes.items()}
    content = contents.get(place if is_own_file else new_file, main.text.encode())
    with overlaid(contents):
        rendered = wrap_config(TextFile("", main.label, decode(content, main.label)), place.parent, source, original.name)
    _check(apply_edits(original, source, config_edits), rendered, source)
    patched = read_config(rendered, source)
    mounted = {path for path, _, _ in patched.container.mounts()}
    draft = apply_edits(rendered, source, [edit for edit in pod_edits if not (isinstance(edit, AddVolume) and edit.mount_path in mounted)])
    return changes, [*notes, *map(_pod_note, pod_edits), *_state_notes(config, patched, pod_edits)], draft


def _refuse_to_copy_credentials(config: ShipperConfig) -> None:
    main = config.files[0]
    if has_secret(main.text, config_credentials(config)):
        raise Refused(f"patch {main.label}", "the patch would copy a credential into a new file", "give the config as a file")


def _check(expected: Draft, rendered: Draft, source: ShipperInput) -> None:
    """Compare the configs. The DaemonSet is the lab's own, and gets a volume for each folder in which the config keeps state."""
    objects = [item for item in rendered.objects if item["kind"] != "DaemonSet"]
    objects += [item for item in expected.objects if item["kind"] == "DaemonSet"]
    if found := differences(expected, replace(rendered, objects=objects), source):
        raise NotExpressible.of_differences(found)


def _pod_note(edit: PodEdit) -> str:
    if isinstance(edit, AddVolume):
        volume, mount = json.dumps({"name": edit.name, **edit.source}), json.dumps(edit.mount)
        return f"Add {volume} to the `volumes` of your pod, and {mount} to the `volumeMounts` of the shipper's container."
    if isinstance(edit, AddArgument):
        return f"Add {json.dumps(edit.argument)} to the `args` of the shipper's container."
    if isinstance(edit, AddVariable):
        return f"Add {json.dumps(dict(edit.entry))} to the `env` of the shipper's container."
    return f"Set `{edit.field}: {json.dumps(edit.value)}` in the `securityContext` of the shipper's container."


def _state_folders(config: ShipperConfig) -> set[str]:
    return set(map(fixed_folder, [*config.settings.state_files, *(f"{folder}/" for folder in config.settings.state_folders)]))


def _state_notes(before: ShipperConfig, after: ShipperConfig, pod_edits: Sequence[PodEdit]) -> Iterator[str]:
    """Name the folders for which the lab's own pod has a volume, and the user's pod may have none."""
    if _state_folders(before):
        yield "The lab's pod keeps the shipper's existing offsets and buffers on a `hostPath` volume. Check that your pod does too."
    covered = [*_state_folders(before), *(edit.mount_path for edit in pod_edits if isinstance(edit, AddVolume))]
    for folder in sorted(_state_folders(after)):
        if not any(is_within(folder, other) for other in covered):
            covered.append(folder)
            yield f"Mount a writable `hostPath` volume at {folder} in the shipper's container, so that its state outlasts the pod."
