"""Renders a HelmRelease of Flux (https://fluxcd.io/flux/components/helm/helmreleases).

A HelmRelease refers to other objects, such as the HelmRepository that has its chart. The lab looks
for them in the user's working copy. If the user gives a chart, that replaces the
HelmRelease's own, so the chart's source need not be found.
"""

from dataclasses import dataclass
from typing import Any

from lab.core.errors import Refused
from lab.deployments.formats.text import TextFile, section
from lab.deployments.inputs.sources.manifests import read_text_file, shown_path
from lab.deployments.inputs.sources.release import Origin, Release, inline_values
from lab.deployments.inputs.wrappers.candidates import Candidate
from lab.deployments.inputs.wrappers.fields import Fields, Metadata
from lab.deployments.inputs.wrappers.flux_values import ValuesLoader, ValuesReference
from lab.deployments.inputs.wrappers.flux_variables import substitute_variables
from lab.deployments.inputs.wrappers.kustomization import apply_changes
from lab.deployments.inputs.wrappers.renderer import Renderer
from lab.deployments.inputs.wrappers.repository import is_chart_folder
from lab.logs.pod_specs import Object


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


def as_candidate(item: Object) -> Candidate[Object]:
    """Return a HelmRelease with its name and its chart, by which --release can select it."""
    spec = section(item, "spec")
    chart = section(spec, "chart", "spec").get("chart") or section(spec, "chartRef").get("name")
    return Candidate(str(section(item, "metadata").get("name")), str(chart or ""), item)


def render_helm_release(manifest: Object, renderer: Renderer) -> TextFile:
    """Return the objects that Flux would install."""
    label = f"the HelmRelease {section(manifest, 'metadata').get('name')}"
    helm_release = _HelmRelease.read(
        substitute_variables(manifest, renderer, owner=manifest), label
    )
    spec = helm_release.spec
    metadata = helm_release.metadata

    # By default, Flux names a release TARGET_NAMESPACE-NAME.
    name = spec.release_name or "-".join(filter(None, [spec.target_namespace, metadata.name]))
    release = renderer.new_release(label, name, spec.target_namespace or metadata.namespace)
    chart_spec = _ChartLocator(helm_release, release, renderer).set_chart()

    _add_values_files(release, chart_spec, renderer)
    loader = ValuesLoader(release, manifest, metadata.namespace, renderer)
    for reference in spec.values_from:
        loader.add(reference)
    origin = Origin("HelmRelease", metadata.name, ("spec", "values"))
    release.values.append(inline_values(spec.values, label, origin))

    rendered = renderer.render_shipper(release)
    for step in spec.post_renderers:
        step_label = f"the postRenderers of {label}"
        rendered = apply_changes(rendered, step.kustomize, step_label, renderer)
    return rendered


@dataclass(slots=True)
class _ChartLocator:
    """Follows the references of Flux's `helm_release` to its chart, for Helm's `release`."""

    helm_release: _HelmRelease
    release: Release
    renderer: Renderer

    def set_chart(self) -> _ChartSpec:
        """Set the release's chart and version. Return the fields that name the chart."""
        reference = self.helm_release.spec.chart_ref
        if reference.kind == "HelmChart":
            label = f"the HelmChart {reference.name}"
            chart_spec = _ChartSpec.read(self._referenced_spec(reference), label)
        else:
            chart_spec = self.helm_release.spec.chart.spec

        if self.renderer.user_chart:
            self.release.version = chart_spec.version
        elif reference.kind == "OCIRepository":
            _set_oci_chart(self.release, self._referenced_spec(reference))
        else:
            self._set_chart_from_source(chart_spec)
        return chart_spec

    def _set_chart_from_source(self, chart_spec: _ChartSpec) -> None:
        name = chart_spec.chart
        source = chart_spec.source_ref
        if not name:
            cause = "it names no chart that the lab can read; for a patch, give its kustomization"
            raise self.renderer.missing_chart(self.release.label, cause)

        if source.kind == "HelmRepository":
            self.release.set_repository(str(self._referenced_spec(source).get("url")), name)
            self.release.version = chart_spec.version
        elif (path := self.renderer.repository.find_path(name)) and is_chart_folder(path):
            self.release.chart = str(path)
        else:
            location = f"{name} in the {source.kind} {source.name}"
            cause = f"it is at {location}, and this working copy has no chart there"
            raise self.renderer.missing_chart(self.release.label, cause)

    def _referenced_spec(self, reference: _Reference) -> dict[str, Any]:
        namespace = reference.namespace or self.helm_release.metadata.namespace
        if found := self.renderer.repository.find_object(reference.kind, reference.name, namespace):
            return section(
                substitute_variables(found.item, self.renderer, owner=found.item), "spec"
            )
        if self.renderer.user_chart:
            return {}
        cause = f"neither the input nor its repository has the {reference.kind} {reference.name}"
        raise self.renderer.missing_chart(self.release.label, cause)


def _set_oci_chart(release: Release, spec: dict[str, Any]) -> None:
    pinned = section(spec, "ref")
    if pinned.get("digest"):
        release.chart = f"{spec.get('url')}@{pinned['digest']}"
    else:
        release.chart = str(spec.get("url"))
        release.version = str(pinned.get("semver") or pinned.get("tag") or "")


def _add_values_files(release: Release, chart_spec: _ChartSpec, renderer: Renderer) -> None:
    """Add the values files that are in the git repository, or else in the chart."""
    is_packaged = chart_spec.source_ref.kind == "HelmRepository"
    chart_folder = chart_spec.chart.removeprefix("./").rstrip("/")
    for name in filter(None, [chart_spec.values_file, *chart_spec.values_files]):
        # In the chart ./charts/vector, the file ./charts/vector/prod.yaml is prod.yaml.
        name_in_chart = name.removeprefix("./").removeprefix(f"{chart_folder}/")
        if not is_packaged and (path := renderer.repository.find_path(name)):
            release.values.append(read_text_file(path, shown_path(path)))
        elif file := renderer.read_from_chart(release, name_in_chart):
            release.values.append(file)
        elif not chart_spec.ignore_missing_values_files:
            cause = f"its values file {name} does not exist"
            raise Refused(f"use {release.label}", cause, "correct spec.chart.spec.valuesFiles")
