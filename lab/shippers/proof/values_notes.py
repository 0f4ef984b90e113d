"""Says which Helm values a chart's patch is for, and how to get a patch for the others.

A chart may have a values file for each environment, and a patch is tested with only one of them.
"""

from dataclasses import replace
from pathlib import Path

from lab.core.formatting import join_with_and
from lab.logs.inputs.detect import is_plain_chart
from lab.logs.inputs.draft import Draft
from lab.logs.inputs.manifests import shown_path
from lab.shippers.fixes.charts.other_values import untested_values_files
from lab.shippers.fixes.patches.patch import Patch
from lab.shippers.fixes.user_files import own_chart_folder
from lab.shippers.proof.request import FixRequest


def values_notes(request: FixRequest, draft: Draft, patch: Patch) -> list[str]:
    """Return notes on the Helm values, or [] without a chart. The caller must remove secrets."""
    source = request.source
    release = draft.release
    if release is None:
        return []

    is_plain = is_plain_chart(source)
    origins = [file.label for file in release.values] if is_plain else [release.label]
    if source.set_values:
        origins.append("--set")
    values = f"the values of {join_with_and(origins)}" if origins else "the chart's default values"
    notes = [f"The patch is for {values}, and is not tested with others."]

    # An edit of the chart itself reaches the other values too.
    chart = own_chart_folder(release)
    if not is_plain or (chart and _edits_chart(patch, chart)):
        return notes

    # The suggested command has the other file in place of the last one that the user gave.
    for name in map(shown_path, untested_values_files(source, chart)):
        other_source = source.model_copy(update={"values": [*source.values[:-1], name]})
        other_test = replace(request.test, inputs=[other_source])
        command = replace(request, test=other_test, stored=None).command()
        notes.append(f"{name} needs its own patch: {command}")
    return notes


def _edits_chart(patch: Patch, chart: Path) -> bool:
    return any(
        file.path == chart / "values.yaml" or file.path.is_relative_to(chart / "templates")
        for file in patch.files
    )
