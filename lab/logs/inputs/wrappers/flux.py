"""Renders a HelmRelease of Flux (https://fluxcd.io/flux/components/helm/helmreleases)."""

import base64
import re
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile, decode, section, yaml_config
from lab.logs.inputs import chart as charts
from lab.logs.inputs.chart import inline_values
from lab.logs.inputs.credentials import CREDENTIAL_NAME
from lab.logs.inputs.manifests import read_text_file, shown_path
from lab.logs.inputs.release import Origin, Release, WrappedValues, is_local
from lab.logs.inputs.wrappers.fields import Fields, Metadata
from lab.logs.inputs.wrappers.kustomization import patched
from lab.logs.inputs.wrappers.renderer import Candidate, Renderer

_VARIABLE = re.compile(r"\$(?P<escaped>\$\{)|\$\{(?P<name>\w+):?=(?P<default>[^}]*)\}")
"""These two forms are Flux's own. A plain `${NAME}` may as well be a variable of the shipper, so it stays."""
_STAND_IN_PASSWORD = "stand-in-password"  # noqa: S105
"""This is fixed, because the digest of the rendered objects must be the same in each process."""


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


class _ValuesReference(Fields):
    kind: str
    name: str
    values_key: str = "values.yaml"
    target_path: str = ""
    optional: bool = False


class _PostRenderer(Fields):
    kustomize: dict[str, Any] = {}


class _Spec(Fields):
    chart: _Chart = _Chart()
    chart_ref: _Reference | None = None
    release_name: str = ""
    target_namespace: str = ""
    values: dict[str, Any] = {}
    values_from: list[_ValuesReference] = []
    post_renderers: list[_PostRenderer] = []


class _HelmRelease(Fields):
    metadata: Metadata
    spec: _Spec


def is_helm_release(item: Object) -> bool:
    """Return whether an object is a HelmRelease of Flux."""
    return item.get("kind") == "HelmRelease" and str(item.get("apiVersion")).startswith("helm.toolkit.fluxcd.io/")


def candidate(item: Object) -> Candidate[Object]:
    """Return a HelmRelease with the names by which it can be selected."""
    chart = section(item, "spec", "chart", "spec").get("chart") or section(item, "spec", "chartRef").get("name")
    return Candidate(str(section(item, "metadata").get("name")), str(chart or ""), item)


def render_helm_release(item: Object, renderer: Renderer) -> TextFile:
    """Return the objects that Flux would install."""
    label = f"the HelmRelease {section(item, 'metadata').get('name')}"
    written = _HelmRelease.read(_with_variables(item, item, renderer), label)
    spec, metadata = written.spec, written.metadata
    name = spec.release_name or "-".join(filter(None, [spec.target_namespace, metadata.name]))
    release = Release(label, "", name, spec.target_namespace or metadata.namespace, advice=renderer.chart_advice)
    chart = _locate_chart(release, written, renderer)
    _add_values_files(release, chart, renderer)
    for reference in spec.values_from:
        _add_referenced_values(release, reference, metadata.namespace, item, renderer)
    release.values.append(inline_values(spec.values, label, Origin("HelmRelease", metadata.name, ("spec", "values"))))
    rendered = renderer.render_tested(release)
    for step in spec.post_renderers:
        rendered = patched(rendered, step.kustomize, f"the postRenderers of {label}", renderer)
    return rendered


def _with_variables(tree: Any, item: Object, renderer: Renderer) -> Any:
    """Replace variables by their defaults and remove escapes, as Flux does after it has built a kustomization."""

    def replacement(match: re.Match[str]) -> str:
        if match["escaped"]:
            return match["escaped"]
        renderer.notes.append(f"Flux's variable {match['name']} gets its default, because the lab does not read postBuild.")
        return match["default"]

    if section(item, "metadata", "annotations").get("kustomize.toolkit.fluxcd.io/substitute") == "disabled":
        return tree
    if isinstance(tree, dict):
        return {key: _with_variables(value, item, renderer) for key, value in tree.items()}
    if isinstance(tree, list):
        return [_with_variables(value, item, renderer) for value in tree]
    return _VARIABLE.sub(replacement, tree) if isinstance(tree, str) else tree


def _locate_chart(release: Release, written: _HelmRelease, renderer: Renderer) -> _ChartSpec:
    """Set the release's chart, repository and version, and return the fields that they come from."""
    chart, reference = written.spec.chart.spec, written.spec.chart_ref

    def spec_of(source: _Reference) -> dict[str, Any]:
        found = renderer.repository.find_object(source.kind, source.name, source.namespace or written.metadata.namespace)
        if found is None and not renderer.chart:
            raise renderer.missing_chart(release.label, f"neither the input nor its repository has the {source.kind} {source.name}")
        return section(_with_variables(found[1], found[1], renderer), "spec") if found else {}

    if reference and reference.kind == "HelmChart":
        chart = _ChartSpec.read(spec_of(reference), f"the HelmChart {reference.name}")
    release.version = chart.version
    if renderer.chart:
        return chart
    if reference and reference.kind == "OCIRepository":
        spec = spec_of(reference)
        pinned = section(spec, "ref")
        release.chart = f"{spec.get('url')}@{pinned['digest']}" if pinned.get("digest") else str(spec.get("url"))
        release.version = "" if pinned.get("digest") else str(pinned.get("semver") or pinned.get("tag") or "")
    elif not chart.chart:
        raise renderer.missing_chart(release.label, "it names no chart that the lab can read; for a patch, give its kustomization")
    elif chart.source_ref.kind == "HelmRepository":
        release.set_repository(str(spec_of(chart.source_ref).get("url")), chart.chart)
    elif (path := renderer.repository.find_path(chart.chart)) and is_local(str(path)):
        release.chart, release.version = str(path), ""
    else:
        cause = f"it is at {chart.chart} in the {chart.source_ref.kind} {chart.source_ref.name}, and this working copy has no chart there"
        raise renderer.missing_chart(release.label, cause)
    return chart


def _add_values_files(release: Release, chart: _ChartSpec, renderer: Renderer) -> None:
    """Add the files that are in a packaged chart, or else in the git repository."""
    for name in filter(None, [chart.values_file, *chart.values_files]):
        path = None if chart.source_ref.kind == "HelmRepository" else renderer.repository.find_path(name)
        inside = name.removeprefix("./").removeprefix(f"{chart.chart.removeprefix('./').rstrip('/')}/")
        if path:
            release.values.append(read_text_file(path, shown_path(path)))
        elif file := charts.read_from_chart(renderer.with_chosen_chart(release), inside, str(renderer.helm())):
            release.values.append(file)
        elif not chart.ignore_missing_values_files:
            raise Refused(f"use {release.label}", f"its values file {name} does not exist", "correct spec.chart.spec.valuesFiles")


def _add_referenced_values(release: Release, reference: _ValuesReference, namespace: str, item: Object, renderer: Renderer) -> None:
    title = f"the {reference.kind} {reference.name}"
    file, holder = renderer.repository.find_object(reference.kind, reference.name, namespace) or ("", {})
    text = None if "sops" in holder else _entry(holder, reference.values_key, title)
    if text is None and CREDENTIAL_NAME.search(reference.target_path):
        release.settings.append(("--set-string", f"{reference.target_path}={_STAND_IN_PASSWORD}"))
        renderer.notes.append(f"The value {reference.target_path} from {title} gets a password of the lab.")
    elif text is None and reference.optional and not holder:
        renderer.notes.append(f"The optional values from {title} are left out, because the lab cannot find it. To add it, use -f FILE.")
    elif text is None:
        raise _unreadable_values(release, reference, namespace, file, holder, renderer)
    else:
        text = _with_variables(text, item, renderer) if reference.kind == "ConfigMap" else text
        origin = Origin(reference.kind, reference.name, ("data", reference.values_key))
        values = WrappedValues("", f"{reference.values_key} in {title}", text, origin)
        if reference.kind == "Secret":
            renderer.secrets |= charts.possible_secrets([text] if reference.target_path else yaml_config(values))
            release.secrets |= renderer.secrets
        if not reference.target_path:
            release.values.append(values)
        elif len(text) > 1 and text[0] == text[-1] and text[0] in "'\"":
            release.settings.append(("--set-string", f"{reference.target_path}={text[1:-1]}"))
        else:
            release.settings.append(("--set", f"{reference.target_path}={text}"))
        renderer.notes.append(f"The values of {title} are read from {file}.")
    renderer.repository.used.append(holder)


def _entry(holder: Object, key: str, title: str) -> str | None:
    if (text := section(holder, "stringData").get(key)) is not None:
        return str(text)
    if (text := section(holder, "data").get(key)) is None or holder["kind"] != "Secret":
        return None if text is None else str(text)
    try:
        return decode(base64.b64decode("".join(str(text).split()), validate=True), title)
    except ValueError:  # It is a placeholder that a deployment tool fills in.
        return None


def _unreadable_values(
    release: Release, reference: _ValuesReference, namespace: str, file: str, holder: Object, renderer: Renderer
) -> Refused:
    option = f" --namespace {namespace}" if namespace else ""
    command = f"kubectl{option} get {reference.kind.lower()} {reference.name} -o yaml"
    if "sops" in holder:
        why, command = "SOPS has encrypted it", f"sops --decrypt {file}" if file.endswith((".yaml", ".yml", ".json")) else command
    else:
        why = f"it has no usable key {reference.values_key} in {file}" if holder else "neither the input nor its repository has it"
    again = f"{renderer.source.path} -f {renderer.wrapper}" if renderer.chart else renderer.wrapper
    cause = f"it takes values from the {reference.kind} {reference.name}, and {why}"
    return Refused(f"use {release.label}", cause, f"lab shipper test {again} -f <({command})")
