"""Renders the Helm charts of a kustomization, as `kustomize build --enable-helm` would.

    helmCharts:
      - {name: vector, repo: https://helm.vector.dev, valuesInline: {role: Agent}}

All charts are rendered, because patches may refer to any of them. One of them is the log shipper
under test, and only that one gets the user's options, such as further values.
"""

import json
import re
from pathlib import Path
from typing import Any, Literal, NamedTuple

from lab.core.errors import Refused
from lab.logs.formats.text import TextFile, listed, section
from lab.logs.formats.yaml_files import yaml_documents
from lab.logs.inputs import chart as charts
from lab.logs.inputs import overlay
from lab.logs.inputs.manifests import read_text_file, shown_path
from lab.logs.inputs.release import Origin, Release, inline_values, is_local
from lab.logs.inputs.wrappers.candidates import Candidate, UnknownRelease
from lab.logs.inputs.wrappers.fields import Fields
from lab.logs.inputs.wrappers.renderer import GENERATED_NAME, Renderer

GENERATOR_KIND = "HelmChartInflationGenerator"
_WRAPPER_KIND = re.compile(r"\bkind\W+(?:Application|HelmRelease)\b")

Tree = dict[str, Any]
"""This is the parsed content of a kustomization.yaml."""


class _HelmChart(Fields):
    name: str
    version: str = ""
    repo: str = ""
    release_name: str = ""
    namespace: str = ""
    values_file: str = ""
    additional_values_files: list[str] = []
    values_inline: dict[str, Any] = {}
    values_merge: Literal["override", "merge", "replace"] = "override"
    chart_home: str = ""
    generator: str = ""
    """This is the name of the generator that has this entry, if it is in a file of its own."""


class _HelmGlobals(Fields):
    chart_home: str = "charts"


class _Kustomization(Fields):
    namespace: str = ""
    helm_charts: list[_HelmChart] = []
    helm_globals: _HelmGlobals = _HelmGlobals()


class _Entry(NamedTuple):
    """Holds a chart together with the kustomization that lists it."""

    file: Path
    kustomization: _Kustomization
    chart: _HelmChart


def with_generators_as_charts(folder: Path, tree: Tree) -> Tree:
    """Move each HelmChartInflationGenerator into `helmCharts`, which is its short form."""
    helm_charts = []
    other_generators = []
    for entry in listed(tree.get("generators")):
        # An entry is the path of a file, or the generator's own text.
        path = folder / str(entry)
        is_file = overlay.exists(path) and not path.is_dir()
        file = (
            read_text_file(path, shown_path(path))
            if is_file
            else TextFile("", "a generator", str(entry))
        )

        documents = yaml_documents(file) if GENERATOR_KIND in file.text else []
        if not documents:
            other_generators.append(entry)
        for item in map(section, documents):
            if item.get("kind") == GENERATOR_KIND:
                helm_charts.append(item | {"generator": section(item, "metadata").get("name")})
            else:
                other_generators.append(json.dumps(item))

    if not helm_charts:
        return tree
    helm_charts = [*listed(tree.get("helmCharts")), *helm_charts]
    return tree | {"generators": other_generators, "helmCharts": helm_charts}


def render_charts(trees: dict[Path, Tree], renderer: Renderer) -> dict[Path, list[TextFile]]:
    """Return the rendered charts of each kustomization, by the path of its file."""
    candidates = []
    for file, tree in trees.items():
        kustomization = _Kustomization.read(tree, shown_path(file))
        for chart in kustomization.helm_charts:
            entry = _Entry(file, kustomization, chart)
            candidates.append(Candidate(chart.release_name or chart.name, chart.name, entry))
    entries = [candidate.content for candidate in candidates]

    try:
        shipper = _choose_shipper(candidates, renderer)
    except UnknownRelease:
        # --release may also name a wrapper that one of the charts generates.
        rendered = _render_entries(entries, None, renderer)
        outputs = [output for files in rendered.values() for output in files]
        if not any(_WRAPPER_KIND.search(output.text) for output in outputs):
            raise
        return rendered
    return _render_entries(entries, shipper, renderer)


def _has_user_options(renderer: Renderer) -> bool:
    return renderer.has_chart_options or bool(renderer.user_input.set_values)


def _choose_shipper(candidates: list[Candidate[_Entry]], renderer: Renderer) -> _Entry | None:
    """Return the shipper's chart, or None if it was already rendered or the choice has no effect.

    Raises:
        Refused: the choice is unclear, and the user has given an option for it, such as --release.
    """
    if renderer.shipper_release:
        return None
    try:
        return renderer.choose(candidates).content
    except Refused:
        if _has_user_options(renderer):
            raise
        return None


def _render_entries(
    entries: list[_Entry], shipper: _Entry | None, renderer: Renderer
) -> dict[Path, list[TextFile]]:
    rendered: dict[Path, list[TextFile]] = {}
    for entry in entries:
        if entry is shipper:
            output = _render_shipper(entry, renderer)
        else:
            output = renderer.render(_build_release(entry, renderer, is_replaced=False))
        rendered.setdefault(entry.file, []).append(output)
    return rendered


def _render_shipper(entry: _Entry, renderer: Renderer) -> TextFile:
    release = _build_release(entry, renderer, is_replaced=bool(renderer.user_chart))
    output = renderer.render_shipper(release)

    if "DaemonSet" not in output.text and not _has_user_options(renderer):
        # Take the choice back, because the shipper may be among the plain resources.
        renderer.shipper_release = None
        renderer.namespace = ""
    return output


def _build_release(entry: _Entry, renderer: Renderer, *, is_replaced: bool) -> Release:
    """Return an entry's release. `is_replaced` says that the user gives another chart for it."""
    file, kustomization, chart = entry
    label = f"{chart.name} in {shown_path(file)}"
    namespace = chart.namespace or kustomization.namespace or "default"
    release = renderer.new_release(label, chart.release_name or GENERATED_NAME, namespace)

    # Like kustomize, the lab prefers a chart that is already in the charts' folder.
    home = file.parent / (chart.chart_home or kustomization.helm_globals.chart_home)
    if chart.repo and chart.version:
        home /= f"{chart.name}-{chart.version}"
    local = home / chart.name
    if is_local(str(local)):
        release.chart = str(local)
    elif chart.repo:
        release.set_repository(chart.repo, chart.name)
        release.version = chart.version
    elif not is_replaced:
        cause = f"it names no repo, and {shown_path(local)} is not a chart"
        raise renderer.missing_chart(label, cause)

    effective = renderer.with_chosen_chart(release) if is_replaced else release
    release.values = _values(effective, chart, file.parent, renderer)
    return release


def _values(
    release: Release, entry: _HelmChart, folder: Path, renderer: Renderer
) -> list[TextFile]:
    """Return an entry's values files in the order that its `values_merge` asks for."""

    def read(name: str) -> TextFile:
        if "://" in name:
            cause = "one of its values files is a URL, which the lab does not read"
            command = f"kustomize build --enable-helm {renderer.wrapper_path} | lab shipper test -"
            advice = f"let kustomize render it: {command}"
            raise Refused(f"use the chart {release.label}", cause, advice)
        return read_text_file(folder / name, shown_path(folder / name))

    if entry.generator:
        origin = Origin(GENERATOR_KIND, entry.generator, ("valuesInline",))
    else:
        origin = Origin("kustomization", entry.release_name or entry.name, ("valuesInline",))
    inline = inline_values(entry.values_inline, release.label, origin)
    files = [read(entry.values_file)] if entry.values_file else []

    if not entry.values_inline or entry.values_merge == "override":
        values = [*files, inline]
    elif entry.values_merge == "replace":
        values = [inline]
    else:
        # With `merge` the file wins, and by default it is the chart's own.
        if not files:
            files = listed(
                charts.read_from_chart(release, "values.yaml", str(renderer.find_helm()))
            )
        values = [inline, *files]
    return [*values, *map(read, entry.additional_values_files)]
