"""Renders an Application of Argo CD (https://argo-cd.readthedocs.io/en/stable/user-guide/helm)."""

import re
from pathlib import Path
from typing import Any

from pydantic import Field

from lab.core.errors import Refused
from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile, listed, section, sections
from lab.logs.inputs import chart as charts
from lab.logs.inputs.chart import inline_values
from lab.logs.inputs.manifests import YAML_SUFFIXES, has_objects, kustomization_file, read_text_file, shown_path
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.release import Origin, Release, WrappedValues, is_local
from lab.logs.inputs.wrappers.fields import Fields, Metadata
from lab.logs.inputs.wrappers.kustomization import patched, render_kustomization
from lab.logs.inputs.wrappers.renderer import Candidate, Renderer

_APPLIED_OPTIONS = ("patches", "images", "namePrefix", "nameSuffix", "namespace", "commonAnnotations")
_IGNORED_OPTIONS = ("version", "commonLabels", "replicas", "recurse")
"""These options of `kustomize` and `directory` need no kustomization."""


class _Parameter(Fields):
    name: str
    value: str | bool = ""
    force_string: bool = False


class _FileParameter(Fields):
    name: str
    path: str


class _Helm(Fields):
    release_name: str = ""
    namespace: str = ""
    value_files: list[str] = []
    ignore_missing_value_files: bool = False
    values: str = ""
    values_object: dict[str, Any] | None = None
    parameters: list[_Parameter] = []
    file_parameters: list[_FileParameter] = []


class _Source(Fields):
    repo_url: str = Field("", alias="repoURL")
    target_revision: str = ""
    chart: str = ""
    path: str = ""
    ref: str = ""
    helm: _Helm | None = None
    kustomize: dict[str, Any] = {}
    directory: dict[str, Any] = {}
    plugin: dict[str, Any] | None = None

    @property
    def names_chart(self) -> bool:
        return bool(self.chart or self.helm or self.repo_url.startswith("oci://"))


class _Destination(Fields):
    namespace: str = ""


class _Spec(Fields):
    destination: _Destination = _Destination()
    source: _Source | None = None
    sources: list[_Source] = []


class _Application(Fields):
    metadata: Metadata
    spec: _Spec

    @property
    def label(self) -> str:
        return f"the Application {self.metadata.name}"

    def unresolved(self, cause: str) -> Refused:
        return Refused(f"use {self.label}", cause, f"let Argo CD render it: argocd app manifests {self.metadata.name} | lab shipper test -")


def is_application(item: Object) -> bool:
    """Return whether an object is an Application or an ApplicationSet of Argo CD."""
    return item.get("kind") in ("Application", "ApplicationSet") and str(item.get("apiVersion")).startswith("argoproj.io/")


def candidate(item: Object) -> Candidate[Object]:
    """Return an Application with the names by which it can be selected."""
    sources = sections(section(item, "spec").get("sources")) or [section(item, "spec", "source")]
    names = [source.get(key) for key in ("chart", "path") for source in sources]
    return Candidate(str(section(item, "metadata").get("name")), str(next(filter(None, names), "")), item)


def render_application(item: Object, renderer: Renderer) -> list[TextFile]:
    """Return the objects that Argo CD would install. Sources in git are read from the working copy."""
    name = section(item, "metadata").get("name")
    if item["kind"] == "ApplicationSet":
        command = f"argocd appset generate {renderer.wrapper} -o yaml | lab shipper test -"
        raise Refused(f"use the ApplicationSet {name}", "the lab does not run its generators", f"let Argo CD run them: {command}")
    application = _Application.read(item, f"the Application {name}")
    spec = application.spec
    sources = [source for source in spec.sources or listed(spec.source) if source.path or source.names_chart or source.plugin is not None]
    if not sources:
        raise application.unresolved("it has no source with a chart or a path")
    if any(source.plugin is not None for source in sources):
        raise application.unresolved("it is rendered by a plugin, which the lab does not run")
    folders = [renderer.repository.find_path(source.path) if source.path and not source.chart else None for source in sources]
    with_chart = [
        index
        for index, (source, folder) in enumerate(zip(sources, folders, strict=True))
        if source.names_chart or (is_local(str(folder)) if folder else renderer.chart)
    ]
    candidates = [Candidate(application.metadata.name, sources[index].chart or sources[index].path, index) for index in with_chart]
    tested = renderer.choose(candidates).content if len(candidates) > 1 else next(iter(with_chart), None)
    files = []
    for index, (source, folder) in enumerate(zip(sources, folders, strict=True)):
        if index == tested:
            files.append(renderer.render_tested(_release(application, source, folder, renderer)))
        elif index in with_chart:
            renderer.notes.append(f"The chart {source.chart or source.path} of {application.label} is not installed.")
        else:
            files += _read_folder(application, source, folder, renderer)
    renderer.namespace = renderer.source.namespace or spec.destination.namespace or renderer.namespace
    return files


def _release(application: _Application, source: _Source, folder: Path | None, renderer: Renderer) -> Release:
    helm, label = source.helm or _Helm(), application.label
    namespace = helm.namespace or application.spec.destination.namespace
    release = Release(label, "", helm.release_name or application.metadata.name, namespace, advice=renderer.chart_advice)
    if source.chart:
        release.set_repository(source.repo_url if "://" in source.repo_url else f"oci://{source.repo_url}", source.chart)
        release.version = source.target_revision
    elif source.repo_url.startswith("oci://"):
        release.chart, release.version, folder = source.repo_url, source.target_revision, None
    elif folder and is_local(str(folder)):
        release.chart = str(folder)
    elif not renderer.chart:
        raise renderer.missing_chart(label, f"{_place(source)}, and this working copy has no chart there")
    _add_values(release, application, source, folder, renderer)
    return release


def _add_values(release: Release, application: _Application, source: _Source, folder: Path | None, renderer: Renderer) -> None:
    helm = source.helm or _Helm()
    variables = {"NAME": application.metadata.name, "NAMESPACE": application.spec.destination.namespace}

    def expanded(text: str) -> str:
        return re.sub(r"\$\{?ARGOCD_APP_(NAMESPACE|NAME)\b\}?", lambda match: variables[match[1]], text)

    for name in map(expanded, helm.value_files):
        if "://" in name or "*" in name:
            raise application.unresolved(f"the lab does not read the values file {charts.without_login(name)}, which is a URL or a pattern")
        if file := _read_file(name, folder, release, renderer):
            release.values.append(file)
        elif helm.ignore_missing_value_files:
            renderer.notes.append(f"The optional values file {name} is left out, because the lab cannot find it.")
        else:
            raise application.unresolved(f"neither this working copy nor the chart has its values file {name}")
    release.values.append(_inline_values(application, source, helm))
    for parameter in helm.parameters:
        value = expanded(parameter.value) if isinstance(parameter.value, str) else str(parameter.value).lower()
        value = value if value.startswith("{") and value.endswith("}") else re.sub(r"(?<!\\),", r"\\,", value)
        release.settings.append(("--set-string" if parameter.force_string else "--set", f"{parameter.name}={value}"))
    for reference in helm.file_parameters:
        if (file := _read_file(reference.path, folder, release, renderer)) is None:
            raise application.unresolved(f"neither this working copy nor the chart has its file {reference.path}")
        release.set_text(reference.name, file.text)


def _inline_values(application: _Application, source: _Source, helm: _Helm) -> TextFile:
    sources, name = application.spec.sources, application.metadata.name
    path = ("spec", "sources", sources.index(source), "helm") if sources else ("spec", "source", "helm")
    if helm.values_object is None and helm.values:
        return WrappedValues("", f"the values of {application.label}", helm.values, Origin("Application", name, (*path, "values")))
    return inline_values(helm.values_object or {}, application.label, Origin("Application", name, (*path, "valuesObject")))


def _read_file(name: str, folder: Path | None, release: Release, renderer: Renderer) -> TextFile | None:
    """Read a file whose path starts at the repository's root, as `$REF/PATH` and `/PATH` do, or else in the chart."""
    if name.startswith(("$", "/")):
        path = renderer.repository.find_path(name.partition("/")[2])
    elif folder:
        path = folder / name
    else:
        return charts.read_from_chart(renderer.with_chosen_chart(release), name, str(renderer.helm()))
    return read_text_file(path, shown_path(path)) if path and exists(path) else None


def _read_folder(application: _Application, source: _Source, folder: Path | None, renderer: Renderer) -> list[TextFile]:
    if folder is None or not folder.is_dir():
        raise application.unresolved(f"{_place(source)}, and this working copy has no such folder")
    options = {key: value for key, value in (source.kustomize | source.directory).items() if value and key not in _IGNORED_OPTIONS}
    if others := [key for key in options if key not in _APPLIED_OPTIONS]:
        raise application.unresolved(f"the lab does not apply the option {others[0]} of its source")
    renderer.notes.append(f"The objects of {application.label} are read from {shown_path(folder)}.")
    if kustomization_file(folder):
        options["images"] = [_image_change(str(image)) for image in listed(options.get("images"))]
        rendered = render_kustomization(folder, shown_path(folder), renderer)
        return [patched(rendered, options, f"the kustomize options of {application.label}", renderer)]
    paths = sorted(folder.rglob("*") if source.directory.get("recurse") else folder.glob("*"))
    files = (read_text_file(path, shown_path(path)) for path in paths if path.suffix.lower() in YAML_SUFFIXES and path.is_file())
    return [file for file in files if has_objects(file)]


def _place(source: _Source) -> str:
    return f"its source is {source.path} in {charts.without_login(source.repo_url)}"


def _image_change(text: str) -> dict[str, str]:
    """Convert `[OLD=]NEW[:TAG][@DIGEST]` to an entry of a kustomization's `images`."""
    old, _, new = text.rpartition("=")
    new, _, digest = new.partition("@")
    name, tag = match.groups() if (match := re.fullmatch(r"(.*):([^/]*)", new)) else (new, "")
    return {key: value for key, value in {"name": old or name, "newName": name, "newTag": tag, "digest": digest}.items() if value}
