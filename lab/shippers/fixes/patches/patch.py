"""Turns edits into a checked patch for the user's files, and writes that patch.

`make_patch` changes the texts in memory, and checks the result by rendering it. It also checks that
the patch does not depend on a guessed release name or namespace, and hides the secrets in all
messages. Only `write_patch` changes a file.
"""

import os
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from lab.core.errors import Refused, edit_message
from lab.core.files import write_atomically
from lab.core.redaction import redact
from lab.deployments.inputs.objects.draft import Draft, secret_values
from lab.deployments.inputs.sources.detect import read_input
from lab.deployments.inputs.sources.manifests import shown_path
from lab.deployments.inputs.sources.overlay import overlaid, real_path
from lab.deployments.inputs.wrappers.renderer import FindProgram
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.changes import Changes, NotExpressible, encode_for
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.edit_lines import changed_settings
from lab.shippers.fixes.edits import Edit, only_config_edits, only_pod_edits
from lab.shippers.fixes.patches.check import differences
from lab.shippers.fixes.patches.config_files import edit_config_files
from lab.shippers.fixes.patches.diff import ChangedFile, folder_to_apply_in, git_diff, readable_diff
from lab.shippers.fixes.patches.edited_input import EditedInput
from lab.shippers.fixes.patches.names import check_names
from lab.shippers.fixes.patches.placement import OriginalInput, PatchCheck, place_edits
from lab.shippers.fixes.patches.secrets import config_credentials, secrets_to_keep_out

FindEdits = Callable[[ShipperConfig], Sequence[Edit]]
"""This returns the edits of the same fixes for another rendering of the input."""


@dataclass(frozen=True, slots=True)
class Patch:
    """Holds a patch that is known to render the intended objects.

    Args:
        folder: the folder in which to run `git apply`.
        notes: sentences, without secrets, on what the user must know or do besides applying it.
        draft: the patched input, rendered again.
        secrets: the secrets that the lab has found in the input.
        settings: a short line, without secrets, for each setting that the patch changes.
        is_kustomization: whether it patches the rendered objects, and not the user's files.
    """

    files: tuple[ChangedFile, ...]
    folder: Path
    notes: tuple[str, ...]
    draft: Draft = field(repr=False)
    secrets: frozenset[str] = field(repr=False)
    settings: tuple[str, ...] = ()
    is_kustomization: bool = False

    @property
    def diff(self) -> bytes:
        """Return the diff for `git apply`. Its context lines are exact, and may have a secret."""
        return git_diff(self.files, self.folder)

    def shown_diff(self, secrets: Iterable[str] = ()) -> str:
        """Return the diff for reports, without these secrets or those that the lab has found."""
        return readable_diff(self.files, self.folder, {*secrets, *self.secrets})


def make_patch(
    source: ShipperInput,
    edits: Sequence[Edit],
    *,
    helm: FindProgram,
    kubectl: FindProgram,
    find_edits: FindEdits | None = None,
) -> Patch:
    """Return the patch that makes these edits and changes nothing else. No file is written.

    The edits go into the user's own files, or else into a kustomize patch for the rendered objects.
    A chart is also rendered under another release name and namespace, in case the lab has guessed
    them. An edit may contain such a name, as a path /var/lib/RELEASE would, so `find_edits` gives
    the edits for that rendering. By default, they are the same.

    Raises:
        Refused: the input cannot be read, no patch gives the intended objects, or the patch would
            copy a secret or depend on a guessed name. The message has no secret.
    """
    with overlaid({}) as read_files:  # An empty overlay only records which files are read.
        draft = read_input(source, helm, kubectl)

    # Reading the config can fail with a secret in the message, so collect these first.
    secrets = draft.secrets | secret_values(draft)
    try:
        config = read_config(draft, source)
        secrets |= secrets_to_keep_out(source, draft, config) | config_credentials(config)
        original = OriginalInput(source, draft, config, read_files, helm, kubectl)
        edited = _edit_input(original, edits, find_edits)
    except NotExpressible as error:
        cause = redact(error.reason, secrets)
        raise Refused(f"patch {draft.label}", cause, "make the changes by hand") from None
    except Refused as error:
        hide, parts = partial(redact, secrets=secrets), (error.tried, error.cause, error.next_step)
        raise Refused(*(edit_message(hide, part) for part in parts)) from None

    files = _changed_files(edited.changes)
    return Patch(
        files=files,
        folder=folder_to_apply_in(files),
        notes=tuple(redact(note, secrets) for note in edited.notes),
        draft=edited.draft,
        secrets=frozenset(secrets),
        settings=tuple(redact(line, secrets) for line in changed_settings(config, edited.edits)),
        is_kustomization=edited.is_kustomization,
    )


def _edit_input(
    original: OriginalInput, edits: Sequence[Edit], find_edits: FindEdits | None
) -> EditedInput:
    if original.draft.kind == "config":
        return edit_config_files(original.source, original.draft, original.config, edits)

    edited = place_edits(original, edits)
    if edited.changes:
        fits = partial(_fits_other_names, original, edited, find_edits)
        edited.notes.extend(check_names(original.source, original.draft, fits))
    return edited


def _fits_other_names(
    original: OriginalInput, edited: EditedInput, find_edits: FindEdits | None, source: ShipperInput
) -> bool:
    """Return whether the changes also give the intended objects with the names in `source`."""
    try:
        draft = read_input(source, original.helm, original.kubectl)
        config = read_config(draft, source)
    except Refused:  # Even the unpatched input rules these names out, so the user cannot have them.
        return True
    renamed = replace(original, source=source, draft=draft, config=config)

    # The config's edits may depend on the names. The pod's edits must be the same.
    config_edits = only_config_edits(find_edits(config) if find_edits else edited.edits)
    return _gives_edits(renamed, edited, [*config_edits, *only_pod_edits(edited.edits)])


def _gives_edits(original: OriginalInput, edited: EditedInput, edits: Sequence[Edit]) -> bool:
    """Return whether the changed files make exactly these edits in an input."""
    try:
        check = PatchCheck.for_edits(original, edits)
        if not edited.is_kustomization:
            return not check.find_differences(edited.changes)
        actual = original.render_kustomized(edited.changes)
    except Refused:
        return False
    return not differences(check.expected, actual, original.source)


def _changed_files(changes: Changes) -> tuple[ChangedFile, ...]:
    files = []
    for path, text in changes.items():
        file = ChangedFile(real_path(path), old=_read_if_exists(path), new=encode_for(path, text))
        if file.old != file.new:
            files.append(file)
    return tuple(sorted(files, key=lambda file: file.path))


def _read_if_exists(path: Path) -> bytes | None:
    return path.read_bytes() if path.exists() else None


def write_patch(patch: Patch) -> None:
    """Write all files of a patch, or none. Each keeps its mode and the links to it.

    Raises:
        Refused: a file has changed since it was read, or cannot be written.
    """
    with ExitStack() as undo:
        for file in patch.files:
            with _explaining_errors(file, patch.folder):
                _refuse_if_changed(file)
        for file in patch.files:
            with _explaining_errors(file, patch.folder):
                _write_undoably(file, undo)
        undo.pop_all()  # All files are written, so nothing is undone.


@contextmanager
def _explaining_errors(file: ChangedFile, folder: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        cause = error.strerror or str(error)
        advice = f"apply the patch yourself, with `git apply` in {folder}"
        raise Refused(f"write {shown_path(file.path)}", cause, advice) from None


def _refuse_if_changed(file: ChangedFile) -> None:
    if _read_if_exists(file.path) == file.old and real_path(file.path) == file.path:
        return
    if file.old is None:
        cause = "it has been created since the lab read the input"
    else:
        cause = "it has changed since the lab read the input"
    raise Refused(f"write {shown_path(file.path)}", cause, "run the command again")


def _write_undoably(file: ChangedFile, undo: ExitStack) -> None:
    """Write a file with its missing folders, and register on `undo` how to revert each step."""
    missing_folders = [folder for folder in reversed(file.path.parents) if not folder.exists()]
    for folder in missing_folders:
        folder.mkdir()
        undo.callback(folder.rmdir)

    _write(file.path, file.new)
    if file.old is None:
        undo.callback(file.path.unlink)
    else:
        undo.callback(_write, file.path, file.old)


def _write(path: Path, content: bytes) -> None:
    if not path.exists():
        write_atomically(path, content)
        return

    old = path.stat()
    if old.st_nlink > 1:  # Replacing the file would separate it from its other hard links.
        path.write_bytes(content)
        return

    mode = stat.S_IMODE(old.st_mode)
    write_atomically(path, content, mode=mode)
    with suppress(PermissionError):  # Only root can keep another user as the owner.
        os.chown(path, old.st_uid, old.st_gid)
    path.chmod(mode)  # Changing the owner clears the setuid and setgid bits.
