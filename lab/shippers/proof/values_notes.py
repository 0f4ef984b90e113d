"""Says which Helm values a chart's patch is for, and how to get a patch for the others.

A chart may have a values file for each environment, and a patch is tested with only one of them.
A chart is *plain* if the user names it directly, and not through a wrapper such as a helmfile.
"""

from dataclasses import replace
from pathlib import Path

from lab.core.formatting import join_with_and
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.sources.detect import is_plain_chart
from lab.deployments.inputs.sources.manifests import shown_path
from lab.experiments.shipper import ShipperInput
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
    if not is_plain_chart(source):  # The wrapper chooses the values.
        return [_describe_values([release.label], source)]

    notes = [_describe_values([file.label for file in release.values], source)]
    users_chart = own_chart_folder(release)  # This is None for a vendor's chart.
    if users_chart and _edits_chart(patch, users_chart):  # That reaches the other values too.
        return notes

    others = map(shown_path, untested_values_files(source, users_chart))
    return notes + [
        f"{file} needs its own patch: {_command_with_values(request, file)}" for file in others
    ]


def _describe_values(labels: list[str], source: ShipperInput) -> str:
    origins = [*labels, "--set"] if source.set_values else labels
    values = f"the values of {join_with_and(origins)}" if origins else "the chart's default values"
    return f"The patch is for {values}, and is not tested with others."


def _command_with_values(request: FixRequest, file: str) -> str:
    """Return the user's command with this values file in place of the last one."""
    source = request.source.model_copy(update={"values": [*request.source.values[:-1], file]})
    test = replace(request.test, inputs=[source])
    return replace(request, test=test, stored=None).command()


def _edits_chart(patch: Patch, chart: Path) -> bool:
    return any(
        file.path == chart / "values.yaml" or file.path.is_relative_to(chart / "templates")
        for file in patch.files
    )
