"""Decides which files get the edits of an input that consists of Kubernetes objects.

There are four attempts, and the first one that renders exactly the intended objects wins:

1. Edit the user's own files: the manifests, or a chart's values and templates.
2. If the user keeps the config outside the chart, edit it there, and only the pod in the chart.
3. If a chart takes no environment variables, try both again with a volume that needs none.
4. Write a kustomize patch for the rendered objects.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Self

from lab.core.errors import Refused
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.sources.detect import read_input
from lab.deployments.inputs.sources.manifests import shown_path
from lab.deployments.inputs.wrappers.renderer import FindProgram
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.changes import (
    Changes,
    FindDifferences,
    NotExpressible,
    new_values_files,
    read_exact,
    render_with,
)
from lab.shippers.fixes.charts.values import edit_chart
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddVariable, AddVolume, Edit, only_config_edits, only_pod_edits
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.patches import kustomize
from lab.shippers.fixes.patches.check import differences, unstable_locations
from lab.shippers.fixes.patches.edited_input import EditedInput
from lab.shippers.fixes.patches.manifest_files import edit_manifests
from lab.shippers.fixes.patches.secrets import has_secret, secrets_to_keep_out


@dataclass(frozen=True, slots=True, repr=False)
class OriginalInput:
    """Holds an unpatched input: its rendered objects (`draft`), and the `files` read for it."""

    source: ShipperInput
    draft: Draft
    config: ShipperConfig
    files: Sequence[Path]
    helm: FindProgram
    kubectl: FindProgram

    def render_with(self, changes: Changes) -> Draft:
        return render_with(self.source, changes, helm=self.helm, kubectl=self.kubectl)

    def render_kustomized(self, changes: Changes) -> Draft:
        """Return the input's objects after a kustomize patch with these files."""
        return kustomize.render_kustomize_patch(
            self.source, self.draft, changes, helm=self.helm, kubectl=self.kubectl
        )


@dataclass(slots=True, repr=False)
class PatchCheck:
    """Tests whether changes of the input's files give the expected objects.

    Rendering is slow, so the result for changes that have passed is kept in `_accepted`.
    """

    original: OriginalInput
    expected: Draft
    _accepted: list[tuple[Changes, Draft]] = field(default_factory=list)

    @classmethod
    def for_edits(cls, original: OriginalInput, edits: Sequence[Edit]) -> Self:
        return cls(original, apply_edits(original.draft, original.source, edits))

    def find_differences(self, changes: Changes) -> list[str]:
        """Render the input with the changes, and describe each difference in a sentence."""
        _, mismatches = self._render_and_compare(changes)
        return mismatches

    def checked_draft(self, changes: Changes) -> Draft:
        """Return the rendered input, or raise `NotExpressible` if it is not the expected one."""
        draft, mismatches = self._render_and_compare(changes)
        if draft is None or mismatches:
            raise NotExpressible.of_differences(mismatches)
        return draft

    def _render_and_compare(self, changes: Changes) -> tuple[Draft | None, list[str]]:
        """Return the rendered input, or None if it does not render, and the differences."""
        for accepted, draft in self._accepted:
            if accepted == changes:
                return draft, []
        original = self.original
        try:
            actual = original.render_with(changes)
        except Refused as error:
            return None, [f"The lab {error.failure}: {error.cause}."]
        mismatches = differences(self.expected, actual, original.source)

        # A chart may print a random value or the time. To learn where, it is rendered unchanged
        # once more, and only now, so that the time has changed too.
        if mismatches and original.draft.kind == "chart":
            again = read_input(original.source, original.helm, original.kubectl)
            if unstable := unstable_locations(original.draft, again, original.source):
                mismatches = differences(self.expected, actual, original.source, unstable)

        if not mismatches:
            self._accepted.append((dict(changes), actual))
        return actual, mismatches


def place_edits(original: OriginalInput, edits: Sequence[Edit]) -> EditedInput:
    """Return the changes of files that make the edits, and none if the input already has them.

    Raises:
        NotExpressible: not even a kustomize patch gives the intended objects.
        Refused: an edit does not fit, or a kustomize patch would have a secret.
    """
    check = PatchCheck.for_edits(original, edits)
    if not differences(check.expected, original.draft, original.source):
        return EditedInput({}, [], original.draft, ())

    try:
        return _patch_user_files(check, edits)
    except NotExpressible as error:
        reason = error.reason

    # The fixes add one volume, for the state. Its subfolder is named by environment variables.
    volumes = [edit for edit in edits if isinstance(edit, AddVolume)]
    volume = next((volume for volume in volumes if volume.subfolder), None)
    if volume and original.draft.kind == "chart":
        with suppress(NotExpressible):
            return _patch_without_subfolder(original, edits, volume)

    return _patch_with_kustomize(check, edits, reason)


def _patch_user_files(check: PatchCheck, edits: Sequence[Edit]) -> EditedInput:
    original = check.original
    changes = _find_changes(check, edits)

    secrets = secrets_to_keep_out(original.source, original.draft, original.config)
    for path, text in changes.items():
        old_text = read_exact(path) if path.exists() else ""
        new_secrets = [secret for secret in secrets if not has_secret(old_text, [secret])]
        if has_secret(text, new_secrets):
            raise NotExpressible(f"the edits would copy a secret into {shown_path(path)}")

    notes = [
        f"The patch has the new values file {name}. "
        f"Give it to Helm after your other values: -f {name}"
        for name in map(shown_path, new_values_files(original.source, changes))
    ]
    return EditedInput(changes, notes, check.checked_draft(changes), edits)


def _find_changes(check: PatchCheck, edits: Sequence[Edit]) -> Changes:
    original = check.original
    if original.source.path == "-":
        raise NotExpressible("the input came from standard input")
    if original.draft.kind != "chart":
        return edit_manifests(original.files, original.config, edits, check.find_differences)

    try:
        return _edit_chart(original, edits, check.find_differences)
    except NotExpressible as error:
        chart_error = error

    with suppress(NotExpressible):
        return _edit_config_beside_chart(check, edits)
    raise chart_error


def _edit_chart(
    original: OriginalInput, edits: Sequence[Edit], find_differences: FindDifferences
) -> Changes:
    return edit_chart(
        original.source,
        original.config,
        edits,
        find_differences,
        helm=original.helm,
        kubectl=original.kubectl,
    )


def _edit_config_beside_chart(check: PatchCheck, edits: Sequence[Edit]) -> Changes:
    """Edit a config that is in the user's own ConfigMap or file, while the chart has the pod."""
    original = check.original
    config_edits = only_config_edits(edits)
    if not config_edits:
        raise NotExpressible("the edits concern only the pod")

    config_check = PatchCheck.for_edits(original, config_edits)
    config_changes = edit_manifests(
        original.files, original.config, config_edits, config_check.find_differences
    )
    pod_edits = only_pod_edits(edits)
    if not pod_edits:
        return config_changes

    def find_differences(chart_changes: Changes) -> list[str]:
        return check.find_differences(config_changes | chart_changes)

    return config_changes | _edit_chart(original, pod_edits, find_differences)


def _patch_without_subfolder(
    original: OriginalInput, edits: Sequence[Edit], volume: AddVolume
) -> EditedInput:
    """Edit a chart without a subfolder such as `$(STATE_NAMESPACE)`, and without its variables."""
    simpler_edits: list[Edit] = []
    for edit in edits:
        if isinstance(edit, AddVariable) and f"$({edit.entry['name']})" in volume.subfolder:
            continue
        simpler_edits.append(replace(volume, subfolder="") if edit == volume else edit)

    edited = _patch_user_files(PatchCheck.for_edits(original, simpler_edits), simpler_edits)
    edited.notes.append(
        "The chart has no value for environment variables, "
        f"so the state is directly in the node's {volume.source['hostPath']['path']}. "
        "Two releases must not share it; with --release and --namespace, each gets its own."
    )
    return edited


def _patch_with_kustomize(check: PatchCheck, edits: Sequence[Edit], reason: str) -> EditedInput:
    """Write a kustomize patch. `reason` says why the user's own files cannot take the edits."""
    original = check.original
    source = original.source
    changes = kustomize.kustomize_patch(source, original.draft, check.expected, original.config)

    draft = original.render_kustomized(changes)
    if mismatches := differences(check.expected, draft, source):
        second_reason = NotExpressible.of_differences(mismatches).reason
        raise NotExpressible(f"{reason}, and with a kustomize patch {second_reason}")

    notes = kustomize.kustomize_notes(original.draft, changes, reason)
    return EditedInput(changes, notes, draft, edits, is_kustomization=True)
