"""Renders a HelmRelease of Flux (https://fluxcd.io/flux/components/helm/helmreleases).

A HelmRelease refers to other objects for its chart's source and for further values. The lab finds
them in the user's checkout of the repository, and `Renderer` runs Helm and collects the notes.
"""

import base64
import re
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile, decode, section
from lab.logs.formats.yaml_files import yaml_config
from lab.logs.inputs.chart import inline_values
from lab.logs.inputs.credentials import CREDENTIAL_NAME, possible_secrets
from lab.logs.inputs.manifests import YAML_SUFFIXES, read_text_file, shown_path
from lab.logs.inputs.release import Origin, Release, WrappedValues, is_local
from lab.logs.inputs.wrappers.fields import Fields, Metadata
from lab.logs.inputs.wrappers.kustomization import patched
from lab.logs.inputs.wrappers.renderer import Candidate, Renderer

_VARIABLE = re.compile(r"\$(?P<escaped>\$\{)|\$\{(?P<name>\w+):?=(?P<default>[^}]*)\}")
"""These two forms are Flux's own. A plain `${NAME}` may be the shipper's variable, so it stays."""
_STAND_IN_PASSWORD = "stand-in-password"  # noqa: S105
"""A random password would change the hash of the rendered objects from one process to the next."""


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

    @property
    def label(self) -> str:
        return f"the {self.kind} {self.name}"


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
    written = _HelmRelease.read(_substitute(item, item, renderer), label)
    spec = written.spec
    metadata = written.metadata

    # By default, Flux names a release TARGET_NAMESPACE-NAME.
    name = spec.release_name or "-".join(filter(None, [spec.target_namespace, metadata.name]))
    namespace = spec.target_namespace or metadata.namespace
    release = Release(label, "", name, namespace, advice=renderer.chart_advice)
    chart = _set_chart(release, written, renderer)

    _add_values_files(release, chart, renderer)
    for reference in spec.values_from:
        _add_referenced_values(release, reference, metadata.namespace, item, renderer)
    origin = Origin("HelmRelease", metadata.name, ("spec", "values"))
    release.values.append(inline_values(spec.values, label, origin))

    rendered = renderer.render_tested(release)
    for step in spec.post_renderers:
        rendered = patched(rendered, step.kustomize, f"the postRenderers of {label}", renderer)
    return rendered


def _substitute(tree: Any, owner: Object, renderer: Renderer) -> Any:
    """Give variables their defaults and remove escapes, as Flux does unless `owner` forbids it."""
    annotations = section(owner, "metadata", "annotations")
    if annotations.get("kustomize.toolkit.fluxcd.io/substitute") == "disabled":
        return tree

    def replacement(match: re.Match[str]) -> str:
        if match["escaped"]:
            return match["escaped"]
        renderer.notes.append(
            f"Flux's variable {match['name']} gets its default, "
            "because the lab does not read postBuild."
        )
        return match["default"]

    if isinstance(tree, dict):
        return {key: _substitute(value, owner, renderer) for key, value in tree.items()}
    if isinstance(tree, list):
        return [_substitute(value, owner, renderer) for value in tree]
    return _VARIABLE.sub(replacement, tree) if isinstance(tree, str) else tree


def _set_chart(release: Release, written: _HelmRelease, renderer: Renderer) -> _ChartSpec:
    """Set the release's chart, repository and version, and return the fields that name them."""

    def spec_of(source: _Reference) -> dict[str, Any]:
        namespace = source.namespace or written.metadata.namespace
        if located := renderer.repository.find_object(source.kind, source.name, namespace):
            _, item = located
            return section(_substitute(item, item, renderer), "spec")
        if renderer.chart:
            return {}
        cause = f"neither the input nor its repository has the {source.kind} {source.name}"
        raise renderer.missing_chart(release.label, cause)

    chart = written.spec.chart.spec
    reference = written.spec.chart_ref or _Reference()
    if reference.kind == "HelmChart":
        chart = _ChartSpec.read(spec_of(reference), f"the HelmChart {reference.name}")
    release.version = chart.version
    if renderer.chart:
        return chart

    source = chart.source_ref
    if reference.kind == "OCIRepository":
        _set_oci_chart(release, spec_of(reference))
    elif not chart.chart:
        cause = "it names no chart that the lab can read; for a patch, give its kustomization"
        raise renderer.missing_chart(release.label, cause)
    elif source.kind == "HelmRepository":
        release.set_repository(str(spec_of(source).get("url")), chart.chart)
    elif (path := renderer.repository.find_path(chart.chart)) and is_local(str(path)):
        release.chart = str(path)
        release.version = ""
    else:
        place = f"{chart.chart} in the {source.kind} {source.name}"
        cause = f"it is at {place}, and this working copy has no chart there"
        raise renderer.missing_chart(release.label, cause)
    return chart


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


def _add_referenced_values(
    release: Release, reference: _ValuesReference, namespace: str, item: Object, renderer: Renderer
) -> None:
    """Add the values of the ConfigMap or Secret that an entry of `values_from` names."""
    located = renderer.repository.find_object(reference.kind, reference.name, namespace)
    file, holder = located or ("", {})  # The holder is that object, or empty if it is missing.
    text = None if "sops" in holder else _referenced_text(holder, reference)

    if text is not None:
        if reference.kind == "ConfigMap":
            text = _substitute(text, item, renderer)
        _add_text(release, reference, text, renderer)
        note = f"The values of {reference.label} are read from {file}."
    elif CREDENTIAL_NAME.search(reference.target_path):
        target = reference.target_path
        release.settings.append(("--set-string", f"{target}={_STAND_IN_PASSWORD}"))
        note = f"The value {target} from {reference.label} gets a password of the lab."
    elif reference.optional and not holder:
        note = (
            f"The optional values from {reference.label} are left out, "
            "because the lab cannot find it. To add it, use -f FILE."
        )
    else:
        raise _unreadable_error(release, reference, namespace, file, holder, renderer)

    renderer.notes.append(note)
    renderer.repository.used.append(holder)


def _referenced_text(holder: Object, reference: _ValuesReference) -> str | None:
    text = section(holder, "stringData").get(reference.values_key)
    if text is not None:
        return str(text)

    stored = section(holder, "data").get(reference.values_key)
    if stored is None:
        return None
    if holder["kind"] != "Secret":
        return str(stored)
    try:
        raw = base64.b64decode("".join(str(stored).split()), validate=True)
    except ValueError:  # It is a placeholder that a deployment tool fills in.
        return None
    return decode(raw, reference.label)


def _add_text(release: Release, reference: _ValuesReference, text: str, renderer: Renderer) -> None:
    """Add a text as a values file, or as a single value if the reference has a target path."""
    target = reference.target_path
    origin = Origin(reference.kind, reference.name, ("data", reference.values_key))
    values = WrappedValues("", f"{reference.values_key} in {reference.label}", text, origin)
    if reference.kind == "Secret":
        renderer.secrets |= possible_secrets([text] if target else yaml_config(values))
        release.secrets |= renderer.secrets

    is_quoted = len(text) > 1 and text[0] == text[-1] and text[0] in "'\""
    if not target:
        release.values.append(values)
    elif is_quoted:
        release.settings.append(("--set-string", f"{target}={text[1:-1]}"))
    else:
        release.settings.append(("--set", f"{target}={text}"))


def _unreadable_error(
    release: Release,
    reference: _ValuesReference,
    namespace: str,
    file: str,
    holder: Object,
    renderer: Renderer,
) -> Refused:
    """Say why values cannot be read, and name a command that supplies them."""
    kubectl = f"kubectl --namespace {namespace}" if namespace else "kubectl"
    command = f"{kubectl} get {reference.kind.lower()} {reference.name} -o yaml"
    if "sops" in holder:
        reason = "SOPS has encrypted it"
        if file.endswith(YAML_SUFFIXES):
            command = f"sops --decrypt {file}"
    elif holder:
        reason = f"it has no usable key {reference.values_key} in {file}"
    else:
        reason = "neither the input nor its repository has it"

    given = f"{renderer.source.path} -f {renderer.wrapper}" if renderer.chart else renderer.wrapper
    cause = f"it takes values from {reference.label}, and {reason}"
    return Refused(f"use {release.label}", cause, f"lab shipper test {given} -f <({command})")
