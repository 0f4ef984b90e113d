"""Says which values a chart's patch is for, and how to get a patch for the others."""

from dataclasses import replace

from lab.core.formatting import join_with_and
from lab.logs.inputs.detect import is_plain_chart
from lab.logs.inputs.draft import Draft
from lab.logs.inputs.manifests import shown_path
from lab.shippers.fixes.charts.other_values import untested_values_files
from lab.shippers.fixes.patches.patch import Patch
from lab.shippers.fixes.user_files import own_chart_folder
from lab.shippers.proof.request import FixRequest


def values_notes(request: FixRequest, draft: Draft, patch: Patch) -> list[str]:
    """Return the sentences, or none if the input has no chart. The caller must remove secrets from them."""
    source, release = request.source, draft.release
    if release is None:
        return []
    is_plain, chart = is_plain_chart(source), own_chart_folder(release)
    origins = [file.label for file in release.values] if is_plain else [release.label]
    origins += ["--set"] if source.set_values else []
    values = f"the values of {join_with_and(origins)}" if origins else "the chart's default values"
    notes = [f"The patch is for {values}, and is not tested with others."]
    # An edit of the chart itself reaches the other values too.
    edits_chart = chart and any(file.path == chart / "values.yaml" or file.path.is_relative_to(chart / "templates") for file in patch.files)
    for name in map(shown_path, untested_values_files(source, chart) if is_plain and not edits_chart else ()):
        other = source.model_copy(update={"values": [*source.values[:-1], name]})
        command = replace(request, test=replace(request.test, inputs=[other]), stored=None).command()
        notes.append(f"{name} needs its own patch: {command}")
    return notes
