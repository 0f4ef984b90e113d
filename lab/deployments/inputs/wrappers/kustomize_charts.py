"""Renders the Helm charts of a kustomization, as `kustomize build --enable-helm` would.

    helmCharts:
      - {name: vector, repo: https://helm.vector.dev, valuesInline: {role: Agent}}

All charts are rendered, because patches may refer to any of them. One of them is the log shipper
under test, and only that one gets the user's options, such as further values. A chart may also
generate a *wrapper*: a HelmRelease of Flux or an Application of Argo CD, which names another chart.
"""

import contextlib
import json
import re
from functools import partial
from pathlib import Path
from typing import Any, Literal, NamedTuple

from lab.core.errors import Command, Refused
from lab.deployments.formats.text import TextFile, listed, section
from lab.deployments.formats.yaml_files import yaml_documents
from lab.deployments.inputs.sources import overlay
from lab.deployments.inputs.sources.chart import read_from_chart
from lab.deployments.inputs.sources.manifests import read_text_file, shown_path
from lab.deployments.inputs.sources.release import Origin, Release, inline_values
from lab.deployments.inputs.wrappers.candidates import Candidate, UnknownRelease
from lab.deployments.inputs.wrappers.fields import Fields
from lab.deployments.inputs.wrappers.renderer import GENERATED_NAME, Renderer
from lab.deployments.inputs.wrappers.repository import is_chart_folder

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

    @property
    def inline_origin(self) -> Origin:
        """Return where `lab shipper fix` can edit the inline values."""
        if self.generator:
            return Origin(GENERATOR_KIND, self.generator, ("valuesInline",))
        return Origin("kustomization", self.release_name or self.name, ("valuesInline",))


class _HelmGlobals(Fields):
    chart_home: str = "charts"


class _Kustomization(Fields):
    namespace: str = ""
    helm_charts: list[_HelmChart] = []
    helm_globals: _HelmGlobals = _HelmGlobals()


class _Entry(NamedTuple):
    file: Path
    kustomization: _Kustomization
    chart: _HelmChart


def with_generators_as_charts(folder: Path, tree: Tree) -> Tree:
    """Move each HelmChartInflationGenerator into `helmCharts`, which is its short form."""
    helm_charts = []
    other_generators = []
    for entry in listed(tree.get("generators")):
        documents = _read_helm_generators(folder, str(entry))
        if not documents:
            other_generators.append(entry)
            continue

        for item in documents:
            if item.get("kind") == GENERATOR_KIND:
                helm_charts.append(item | {"generator": section(item, "metadata").get("name")})
            else:
                other_generators.append(json.dumps(item))  # kustomize also takes inline text.

    if not helm_charts:
        return tree
    helm_charts = [*listed(tree.get("helmCharts")), *helm_charts]
    return tree | {"generators": other_generators, "helmCharts": helm_charts}


def _read_helm_generators(folder: Path, entry: str) -> list[Tree]:
    """Return the objects of an entry that mentions the generator. It is a path or inline text."""
    path = folder / entry
    if overlay.exists(path) and not path.is_dir():
        file = read_text_file(path, shown_path(path))
    else:
        file = TextFile.in_memory("a generator", entry)
    return list(map(section, yaml_documents(file))) if GENERATOR_KIND in file.text else []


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
        rendered = _render_entries(entries, renderer, shipper=None)
        if _generates_wrapper(rendered):
            return rendered
        raise
    return _render_entries(entries, renderer, shipper)


def _generates_wrapper(rendered: dict[Path, list[TextFile]]) -> bool:
    return any(_WRAPPER_KIND.search(file.text) for files in rendered.values() for file in files)


def _has_user_options(renderer: Renderer) -> bool:
    """Return whether the user has given a chart, values files, --version, --release or --set."""
    return renderer.has_chart_options or bool(renderer.user_input.set_values)


def _choose_shipper(candidates: list[Candidate[_Entry]], renderer: Renderer) -> _Entry | None:
    """Return the chart that gets the user's options, or None if no chart needs them."""
    if renderer.shipper_release:  # The shipper is elsewhere, and already rendered.
        return None
    if _has_user_options(renderer):
        return renderer.choose(candidates).content

    # Without options, all charts are rendered alike, so an unclear choice is no error.
    with contextlib.suppress(Refused):
        return renderer.choose(candidates).content
    return None


def _render_entries(
    entries: list[_Entry], renderer: Renderer, shipper: _Entry | None
) -> dict[Path, list[TextFile]]:
    rendered: dict[Path, list[TextFile]] = {}
    for entry in entries:
        if entry is shipper:
            output = _render_shipper(entry, renderer)
        else:
            output = renderer.render(_build_release(entry, renderer, uses_user_chart=False))
        rendered.setdefault(entry.file, []).append(output)
    return rendered


def _render_shipper(entry: _Entry, renderer: Renderer) -> TextFile:
    release = _build_release(entry, renderer, uses_user_chart=bool(renderer.user_chart))
    output = renderer.render_shipper(release)

    if "DaemonSet" not in output.text and not _has_user_options(renderer):
        renderer.forget_shipper()  # The shipper may be among the plain resources instead.
    return output


def _build_release(entry: _Entry, renderer: Renderer, *, uses_user_chart: bool) -> Release:
    file, kustomization, chart = entry
    label = f"{chart.name} in {shown_path(file)}"
    namespace = chart.namespace or kustomization.namespace or "default"
    release = renderer.new_release(label, chart.release_name or GENERATED_NAME, namespace)

    folder = _local_chart_folder(entry)
    if is_chart_folder(folder):  # Like kustomize, the lab prefers this to a download.
        release.chart = str(folder)
    elif chart.repo:
        release.set_repository(chart.repo, chart.name)
        release.version = chart.version
    elif not uses_user_chart:
        cause = f"it names no repo, and {shown_path(folder)} is not a chart"
        raise renderer.missing_chart(label, cause)

    # The values may include the chart's own values.yaml, which must come from the user's chart.
    effective = renderer.with_chosen_chart(release) if uses_user_chart else release
    release.values = _values_files(entry, effective, renderer)
    return release


def _local_chart_folder(entry: _Entry) -> Path:
    """Return charts/vector, or charts/vector-1.0/vector for a version from a repository."""
    file, kustomization, chart = entry
    home = file.parent / (chart.chart_home or kustomization.helm_globals.chart_home)
    if chart.repo and chart.version:
        home /= f"{chart.name}-{chart.version}"
    return home / chart.name


def _values_files(entry: _Entry, release: Release, renderer: Renderer) -> list[TextFile]:
    """Return an entry's values in the order that its `values_merge` asks for. Later files win."""
    chart = entry.chart
    read = partial(_read_values_file, entry.file.parent, release.label, renderer)
    inline = inline_values(chart.values_inline, release.label, chart.inline_origin)
    files = [read(chart.values_file)] if chart.values_file else []

    if not chart.values_inline or chart.values_merge == "override":
        values = [*files, inline]
    elif chart.values_merge == "replace":
        values = [inline]
    else:  # With `merge` the file wins, and by default it is the chart's own.
        files = files or listed(read_from_chart(release, "values.yaml", str(renderer.find_helm())))
        values = [inline, *files]
    return [*values, *map(read, chart.additional_values_files)]


def _read_values_file(folder: Path, label: str, renderer: Renderer, name: str) -> TextFile:
    if "://" in name:
        cause = "one of its values files is a URL, which the lab does not read"
        command = f"kustomize build --enable-helm {renderer.wrapper_path} | lab shipper test -"
        advice = "let kustomize render it: " + Command(command)
        raise Refused(f"use the chart {label}", cause, advice)
    return read_text_file(folder / name, shown_path(folder / name))
