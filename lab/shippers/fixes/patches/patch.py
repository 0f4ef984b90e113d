"""Turns edits into a checked patch for the files from which an input comes, and writes that patch."""

import contextlib
import functools
import os
import stat
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.logs.deployment import ShipperInput, redact
from lab.logs.formats.tree import ConfigEdit
from lab.logs.inputs.credentials import secret_values
from lab.logs.inputs.detect import read_input
from lab.logs.inputs.draft import Draft
from lab.logs.inputs.manifests import shown_path
from lab.logs.inputs.overlay import overlaid, real_path
from lab.logs.inputs.wrappers.renderer import FindProgram
from lab.shippers.fixes.changes import Changes, NotExpressible, encode_for, new_values_files, read_exact, render_with
from lab.shippers.fixes.charts.values import edit_chart
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.edit_lines import changed_settings
from lab.shippers.fixes.edits import AddVariable, AddVolume, Edit
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.patches import kustomize
from lab.shippers.fixes.patches.check import differences, generated_places
from lab.shippers.fixes.patches.config_files import edit_config_files
from lab.shippers.fixes.patches.diff import ChangedFile, apply_folder, git_diff, readable_diff
from lab.shippers.fixes.patches.manifest_files import edit_manifests
from lab.shippers.fixes.patches.names import check_names
from lab.shippers.fixes.patches.secrets import config_credentials, has_secret, secrets_to_keep_out

FindEdits = Callable[[ShipperConfig], Sequence[Edit]]
"""This returns the edits of the same fixes for another rendering of the input."""


@dataclass(frozen=True, slots=True)
class Patch:
    """Holds a checked patch.

    Args:
        files: the changed and the new files.
        folder: the folder in which to run `git apply`.
        notes: sentences about what the user must know or do besides applying it. They have no secret.
        draft: the patched input, rendered again.
        secrets: the secrets that the lab has found in the input.
        settings: a short line for each setting that it changes. They have no secret.
        is_kustomization: whether it patches the rendered objects, and leaves the user's files as they are.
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
        """Return the diff for `git apply`. Its context lines are exact, so they may have a secret of the user's files."""
        return git_diff(self.files, self.folder)

    def shown_diff(self, secrets: Iterable[str] = ()) -> str:
        """Return the diff for reports, without these secrets and without those that the lab has found."""
        return readable_diff(self.files, self.folder, {*secrets, *self.secrets})


@dataclass(frozen=True, slots=True, repr=False)
class _Edited:
    """Holds the changed files, the notes on them, the objects that they give, and the edits that they make."""

    changes: Changes
    notes: list[str]
    draft: Draft
    edits: Sequence[Edit]
    is_kustomization: bool = False


@dataclass(slots=True, repr=False)
class _Check:
    """Renders an input with changes, and compares it with the expected objects. `accepted` has each result that was right."""

    source: ShipperInput
    original: Draft
    expected: Draft
    helm: FindProgram
    kubectl: FindProgram
    accepted: list[tuple[Changes, Draft]] = field(default_factory=list)

    def __call__(self, changes: Changes) -> list[str]:
        if any(changes == known for known, _ in self.accepted):
            return []
        try:
            actual = render_with(self.source, changes, helm=self.helm, kubectl=self.kubectl)
        except Refused as error:
            return [f"The lab {error.failure}: {error.cause}."]
        found = differences(self.expected, actual, self.source)
        if found and self.original.kind == "chart":  # The chart is rendered again now, so that a time in it has also changed.
            generated = generated_places(self.original, read_input(self.source, self.helm, self.kubectl), self.source)
            found = differences(self.expected, actual, self.source, generated) if generated else found
        if not found:
            self.accepted.append((dict(changes), actual))
        return found

    def draft_of(self, changes: Changes) -> Draft:
        """Return the rendered input, or raise `NotExpressible` if it is not the expected one."""
        if found := self(changes):
            raise NotExpressible.of_differences(found)
        return next(draft for known, draft in self.accepted if known == changes)


def make_patch(
    source: ShipperInput, edits: Sequence[Edit], *, helm: FindProgram, kubectl: FindProgram, find_edits: FindEdits | None = None
) -> Patch:
    """Return the patch that makes these edits and changes nothing else. No file is written.

    The edits go into the user's own files. If those cannot express them, the result is a kustomize patch for the rendered objects.
    A chart is also rendered under other names. `find_edits` says what the patch must do there, which by default are the same edits.

    Raises:
        Refused: the input cannot be read, no patch gives the intended objects, or it would copy a secret or depend on a guessed name.
            The message has no secret.
    """
    with overlaid({}) as read:
        original = read_input(source, helm, kubectl)
    secrets = original.secrets | secret_values(original)
    try:
        config = read_config(original, source)
        secrets |= secrets_to_keep_out(source, original, config) | config_credentials(config)
        if original.kind == "config":
            edited = _Edited(*edit_config_files(source, original, config, edits), edits)
        else:
            check = _Check(source, original, apply_edits(original, source, edits), helm, kubectl)
            edited = _edit_objects(check, read, config, edits)
            if edited.changes:
                edited.notes.extend(check_names(source, original, functools.partial(_fits, check, edited, find_edits)))
    except NotExpressible as error:
        raise Refused(f"patch {original.label}", redact(error.reason, secrets), "make the changes by hand") from None
    except Refused as error:
        raise Refused(*(redact(text, secrets) for text in (error.tried, error.cause, error.next_step))) from None
    files = [ChangedFile(real_path(path), _content(path), encode_for(path, text)) for path, text in edited.changes.items()]
    files = sorted((file for file in files if file.old != file.new), key=lambda file: file.path)
    notes, settings = (tuple(redact(text, secrets) for text in texts) for texts in (edited.notes, changed_settings(config, edited.edits)))
    return Patch(tuple(files), apply_folder(files), notes, edited.draft, frozenset(secrets), settings, edited.is_kustomization)


def _fits(check: _Check, edited: _Edited, find_edits: FindEdits | None, other: ShipperInput) -> bool:
    """Return whether the changed files also give the intended objects under other names."""
    try:
        original = read_input(other, check.helm, check.kubectl)
        config = read_config(original, other)
    except Refused:  # The input itself rules these names out.
        return True
    edits = [edit for edit in (find_edits(config) if find_edits else edited.edits) if isinstance(edit, ConfigEdit)]
    try:
        expected = apply_edits(original, other, [*edits, *(edit for edit in edited.edits if not isinstance(edit, ConfigEdit))])
        if not edited.is_kustomization:
            return not _Check(other, original, expected, check.helm, check.kubectl)(edited.changes)
        actual = kustomize.render_kustomize_patch(other, original, edited.changes, helm=check.helm, kubectl=check.kubectl)
    except Refused:
        return False
    return not differences(expected, actual, other)


def _edit_objects(check: _Check, read: Sequence[Path], config: ShipperConfig, edits: Sequence[Edit]) -> _Edited:
    source, original = check.source, check.original
    if not differences(check.expected, original, source):
        return _Edited({}, [], original, ())
    try:
        return _in_own_files(check, read, config, edits)
    except NotExpressible as error:
        reason = error.reason
    with contextlib.suppress(NotExpressible):
        if volumes := [edit for edit in edits if isinstance(edit, AddVolume) and edit.subfolder and original.kind == "chart"]:
            return _with_fixed_state_folder(check, read, config, edits, volumes[0])
    changes = kustomize.kustomize_patch(source, original, check.expected, config)
    draft = kustomize.render_kustomize_patch(source, original, changes, helm=check.helm, kubectl=check.kubectl)
    if found := differences(check.expected, draft, source):
        raise NotExpressible(f"{reason}, and with a kustomize patch {NotExpressible.of_differences(found).reason}")
    return _Edited(changes, kustomize.kustomize_notes(original, changes, reason), draft, edits, is_kustomization=True)


def _in_own_files(check: _Check, read: Sequence[Path], config: ShipperConfig, edits: Sequence[Edit]) -> _Edited:
    changes = _edit_own_files(check, read, config, edits)
    _keep_secrets_out(changes, secrets_to_keep_out(check.source, check.original, config))
    names = map(shown_path, new_values_files(check.source, changes))
    notes = [f"The patch has the new values file {name}. Give it to Helm after your other values: -f {name}" for name in names]
    return _Edited(changes, notes, check.draft_of(changes), edits)


def _with_fixed_state_folder(
    check: _Check, read: Sequence[Path], config: ShipperConfig, edits: Sequence[Edit], volume: AddVolume
) -> _Edited:
    """Edit a chart that cannot take the variables with which the kubelet would give each release its own subfolder."""
    kept = [edit for edit in edits if not (isinstance(edit, AddVariable) and f"$({edit.entry['name']})" in volume.subfolder)]
    kept = [replace(volume, subfolder="") if edit == volume else edit for edit in kept]
    edited = _in_own_files(replace(check, expected=apply_edits(check.original, check.source, kept), accepted=[]), read, config, kept)
    folder = (
        f"The chart has no value for environment variables, so the state is directly in the node's {volume.source['hostPath']['path']}."
    )
    edited.notes.append(f"{folder} Two releases must not share it; with --release and --namespace, each gets its own.")
    return edited


def _keep_secrets_out(changes: Changes, secrets: set[str]) -> None:
    for path, text in changes.items():
        old = read_exact(path) if path.exists() else ""
        if has_secret(text, [secret for secret in secrets if secret not in old]):
            raise NotExpressible(f"the edits would copy a secret into {shown_path(path)}")


def _edit_own_files(check: _Check, read: Sequence[Path], config: ShipperConfig, edits: Sequence[Edit]) -> Changes:
    source = check.source
    if source.path == "-":
        raise NotExpressible("the input came from standard input")
    if check.original.kind != "chart":
        return edit_manifests(read, config, edits, check)
    try:
        return edit_chart(source, config, edits, check, helm=check.helm, kubectl=check.kubectl)
    except NotExpressible:
        with contextlib.suppress(NotExpressible):
            return _edit_config_beside_chart(check, read, config, edits)
        raise


def _edit_config_beside_chart(check: _Check, read: Sequence[Path], config: ShipperConfig, edits: Sequence[Edit]) -> Changes:
    """Edit a config that is in a ConfigMap or a file of the user's, while the pod comes from the chart."""
    source, config_edits = check.source, [edit for edit in edits if isinstance(edit, ConfigEdit)]
    pod_edits = [edit for edit in edits if not isinstance(edit, ConfigEdit)]
    if not config_edits:
        raise NotExpressible("the edits concern only the pod")
    config_check = _Check(source, check.original, apply_edits(check.original, source, config_edits), check.helm, check.kubectl)
    own = edit_manifests(read, config, config_edits, config_check)
    if not pod_edits:
        return own
    return own | edit_chart(source, config, pod_edits, lambda more: check(own | more), helm=check.helm, kubectl=check.kubectl)


def _content(path: Path) -> bytes | None:
    return path.read_bytes() if path.exists() else None


def write_patch(patch: Patch) -> None:
    """Write all files of a patch, or none. Each keeps its mode and the links to it.

    Raises:
        Refused: a file has changed since it was read, or cannot be written.
    """
    by_hand = f"apply the patch yourself, with `git apply` in {patch.folder}"
    with contextlib.ExitStack() as undo:
        try:
            for file in patch.files:
                if _content(file.path) != file.old or real_path(file.path) != file.path:
                    cause = "it has been created" if file.old is None else "it has changed"
                    raise Refused(f"write {shown_path(file.path)}", f"{cause} since the lab read the input", "run the command again")
            for file in patch.files:
                for folder in [folder for folder in reversed(file.path.parents) if not folder.exists()]:
                    folder.mkdir()
                    undo.callback(folder.rmdir)
                _write(file.path, file.new)
                undo.callback(file.path.unlink if file.old is None else functools.partial(_write, file.path, file.old))
        except OSError as error:
            raise Refused(f"write {shown_path(file.path)}", error.strerror or str(error), by_hand) from None
        undo.pop_all()


def _write(path: Path, content: bytes) -> None:
    if not path.exists():
        write_atomically(path, content)
    elif (old := path.stat()).st_nlink > 1:  # Replacing the file would separate it from its other hard links.
        path.write_bytes(content)
    else:
        write_atomically(path, content, mode=stat.S_IMODE(old.st_mode))
        with contextlib.suppress(PermissionError):  # Only root can keep another user as the owner.
            os.chown(path, old.st_uid, old.st_gid)
        path.chmod(stat.S_IMODE(old.st_mode))
