"""Renders a HelmRelease of Flux (https://fluxcd.io/flux/components/helm/helmreleases).

A HelmRelease refers to other objects, such as the HelmRepository that has its chart. The lab looks
for them in the user's working copy. If the user gives a chart, that replaces the
HelmRelease's own, so the chart's source need not be found.
"""

from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile, section
from lab.logs.inputs.manifests import read_text_file, shown_path
from lab.logs.inputs.release import Origin, Release, inline_values, is_local
from lab.logs.inputs.wrappers.candidates import Candidate
from lab.logs.inputs.wrappers.fields import Fields, Metadata
from lab.logs.inputs.wrappers.flux_values import ValuesFrom, ValuesReference
from lab.logs.inputs.wrappers.flux_variables import substitute
from lab.logs.inputs.wrappers.kustomization import patched
from lab.logs.inputs.wrappers.renderer import Renderer


class _Reference(Fields):
    kind: str = ""
    name: str = ""
    namespace: str = ""


class _ChartSpec(Fields):
    chart: str = ""
    version: str = ""
    source_ref: _Reference = _Reference()
    values_file: str = ""
    values_files: list[str] = []
    ignore_missing_values_files: bool = False


class _Chart(Fields):
    spec: _ChartSpec = _ChartSpec()


class _PostRenderer(Fields):
    kustomize: dict[str, Any] = {}


class _Spec(Fields):
    chart: _Chart = _Chart()
    chart_ref: _Reference = _Reference()
    release_name: str = ""
    target_namespace: str = ""
    values: dict[str, Any] = {}
    values_from: list[ValuesReference] = []
    post_renderers: list[_PostRenderer] = []


class _HelmRelease(Fields):
    metadata: Metadata
    spec: _Spec


def is_helm_release(item: Object) -> bool:
    """Return whether an object is a HelmRelease of Flux."""
    is_of_flux = str(item.get("apiVersion")).startswith("helm.toolkit.fluxcd.io/")
    return is_of_flux and item.get("kind") == "HelmRelease"


def candidate(item: Object) -> Candidate[Object]:
    """Return a HelmRelease with its name and its chart, by which --release can select it."""
    spec = section(item, "spec")
    chart = section(spec, "chart", "spec").get("chart") or section(spec, "chartRef").get("name")
    return Candidate(str(section(item, "metadata").get("name")), str(chart or ""), item)


def render_helm_release(item: Object, renderer: Renderer) -> TextFile:
    """Return the objects that Flux would install."""
    label = f"the HelmRelease {section(item, 'metadata').get('name')}"
    helm_release = _HelmRelease.read(substitute(item, item, renderer), label)
    spec = helm_release.spec
    metadata = helm_release.metadata

    # By default, Flux names a release TARGET_NAMESPACE-NAME.
    name = spec.release_name or "-".join(filter(None, [spec.target_namespace, metadata.name]))
    namespace = spec.target_namespace or metadata.namespace
    release = renderer.new_release(label, name, namespace)

    chart = _read_chart_spec(release, helm_release, renderer)
    release.version = chart.version
    if not renderer.user_chart:
        _set_chart(release, chart, helm_release, renderer)

    _add_values_files(release, chart, renderer)
    values_from = ValuesFrom(release, item, metadata.namespace, renderer)
    for reference in spec.values_from:
        values_from.add(reference)
    origin = Origin("HelmRelease", metadata.name, ("spec", "values"))
    release.values.append(inline_values(spec.values, label, origin))

    rendered = renderer.render_shipper(release)
    for step in spec.post_renderers:
        rendered = patched(rendered, step.kustomize, f"the postRenderers of {label}", renderer)
    return rendered


def _read_chart_spec(
    release: Release, helm_release: _HelmRelease, renderer: Renderer
) -> _ChartSpec:
    """Return the fields that name the chart. They are inline, or in a HelmChart object."""
    reference = helm_release.spec.chart_ref
    if reference.kind != "HelmChart":
        return helm_release.spec.chart.spec
    spec = _referenced_spec(reference, release, helm_release, renderer)
    return _ChartSpec.read(spec, f"the HelmChart {reference.name}")


def _set_chart(
    release: Release, chart: _ChartSpec, helm_release: _HelmRelease, renderer: Renderer
) -> None:
    """Locate the chart in an OCI registry, in a Helm repository, or in the working copy."""
    source = chart.source_ref
    if helm_release.spec.chart_ref.kind == "OCIRepository":
        spec = _referenced_spec(helm_release.spec.chart_ref, release, helm_release, renderer)
        _set_oci_chart(release, spec)
    elif not chart.chart:
        cause = "it names no chart that the lab can read; for a patch, give its kustomization"
        raise renderer.missing_chart(release.label, cause)
    elif source.kind == "HelmRepository":
        spec = _referenced_spec(source, release, helm_release, renderer)
        release.set_repository(str(spec.get("url")), chart.chart)
    elif (path := renderer.repository.find_path(chart.chart)) and is_local(str(path)):
        release.chart = str(path)
        release.version = ""
    else:
        location = f"{chart.chart} in the {source.kind} {source.name}"
        cause = f"it is at {location}, and this working copy has no chart there"
        raise renderer.missing_chart(release.label, cause)


def _referenced_spec(
    reference: _Reference, release: Release, helm_release: _HelmRelease, renderer: Renderer
) -> dict[str, Any]:
    namespace = reference.namespace or helm_release.metadata.namespace
    if found := renderer.repository.find_object(reference.kind, reference.name, namespace):
        return section(substitute(found.item, found.item, renderer), "spec")
    if renderer.user_chart:
        return {}
    cause = f"neither the input nor its repository has the {reference.kind} {reference.name}"
    raise renderer.missing_chart(release.label, cause)


def _set_oci_chart(release: Release, spec: dict[str, Any]) -> None:
    pinned = section(spec, "ref")
    if pinned.get("digest"):
        release.chart = f"{spec.get('url')}@{pinned['digest']}"
        release.version = ""
    else:
        release.chart = str(spec.get("url"))
        release.version = str(pinned.get("semver") or pinned.get("tag") or "")


def _add_values_files(release: Release, chart: _ChartSpec, renderer: Renderer) -> None:
    """Add the values files that are in the git repository, or else in the chart."""
    is_packaged = chart.source_ref.kind == "HelmRepository"
    chart_folder = chart.chart.removeprefix("./").rstrip("/")
    for name in filter(None, [chart.values_file, *chart.values_files]):
        name_in_chart = name.removeprefix("./").removeprefix(f"{chart_folder}/")
        if not is_packaged and (path := renderer.repository.find_path(name)):
            release.values.append(read_text_file(path, shown_path(path)))
        elif file := renderer.read_from_chart(release, name_in_chart):
            release.values.append(file)
        elif not chart.ignore_missing_values_files:
            cause = f"its values file {name} does not exist"
            raise Refused(f"use {release.label}", cause, "correct spec.chart.spec.valuesFiles")
