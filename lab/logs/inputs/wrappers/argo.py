"""Renders an Application of Argo CD (https://argo-cd.readthedocs.io/en/stable/user-guide/helm).

An Application has one or more *sources*, each a chart or a folder in git. The lab renders the
shipper's chart, and reads the folders from the working copy. Where it cannot do what Argo CD would,
it asks for the output of `argocd`.
"""

import re
from pathlib import Path
from typing import Any

from pydantic import Field

from lab.core.errors import Refused
from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile, listed, section, sections
from lab.logs.inputs import manifests
from lab.logs.inputs.chart import inline_values
from lab.logs.inputs.credentials import without_login
from lab.logs.inputs.manifests import read_text_file, shown_path
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.release import Origin, Release, WrappedValues, is_local
from lab.logs.inputs.wrappers.fields import Fields, Metadata
from lab.logs.inputs.wrappers.kustomization import patched, render_kustomization
from lab.logs.inputs.wrappers.renderer import Candidate, Renderer

_APPLIED_OPTIONS = (
    "patches",
    "images",
    "namePrefix",
    "nameSuffix",
    "namespace",
    "commonAnnotations",
)
_IGNORED_OPTIONS = ("version", "commonLabels", "replicas", "recurse")
"""These options of a source are accepted, but are not passed on to kustomize."""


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

    @property
    def has_objects(self) -> bool:
        return bool(self.path) or self.names_chart

    @property
    def place(self) -> str:
        return f"{self.path} in {without_login(self.repo_url)}"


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

    def refusal(self, cause: str) -> Refused:
        command = f"argocd app manifests {self.metadata.name} | lab shipper test -"
        return Refused(f"use {self.label}", cause, f"let Argo CD render it: {command}")

    def expand(self, text: str) -> str:
        """Replace the variables of Argo CD's build environment whose values the lab knows."""
        values = {"NAME": self.metadata.name, "NAMESPACE": self.spec.destination.namespace}
        return re.sub(r"\$\{?ARGOCD_APP_(NAMESPACE|NAME)\b\}?", lambda name: values[name[1]], text)


def is_application(item: Object) -> bool:
    """Return whether an object is an Application or an ApplicationSet of Argo CD."""
    is_of_argo = str(item.get("apiVersion")).startswith("argoproj.io/")
    return is_of_argo and item.get("kind") in ("Application", "ApplicationSet")


def candidate(item: Object) -> Candidate[Object]:
    """Return an Application with its name and its chart, by which --release can select it."""
    sources = sections(section(item, "spec").get("sources")) or [section(item, "spec", "source")]
    charts = [source.get(key) for key in ("chart", "path") for source in sources]
    chart = next(filter(None, charts), "")
    return Candidate(str(section(item, "metadata").get("name")), str(chart), item)


def render_application(item: Object, renderer: Renderer) -> list[TextFile]:
    """Return what Argo CD would install, except other charts. Set the renderer's namespace."""
    name = section(item, "metadata").get("name")
    if item["kind"] == "ApplicationSet":
        command = f"argocd appset generate {renderer.wrapper} -o yaml | lab shipper test -"
        cause = "the lab does not run its generators"
        raise Refused(f"use the ApplicationSet {name}", cause, f"let Argo CD run them: {command}")

    application = _Application.read(item, f"the Application {name}")
    sources = _sources_with_objects(application)
    with_chart = [source for source in sources if _has_chart(source, renderer)]
    tested = with_chart[0] if with_chart else None
    if len(with_chart) > 1:
        name = application.metadata.name
        charts = [Candidate(name, source.chart or source.path, source) for source in with_chart]
        tested = renderer.choose(charts).content

    files = []
    for source in sources:
        if source is tested:
            files.append(renderer.render_tested(_release(application, source, renderer)))
        elif source in with_chart:
            chart = source.chart or source.path
            renderer.notes.append(f"The chart {chart} of {application.label} is not installed.")
        else:
            files += _read_folder(application, source, renderer)

    destination = application.spec.destination
    renderer.namespace = renderer.source.namespace or destination.namespace or renderer.namespace
    return files


def _sources_with_objects(application: _Application) -> list[_Source]:
    """Return the sources, except those with only a `ref`, which just hold values files."""
    sources = application.spec.sources or listed(application.spec.source)
    if any(source.plugin is not None for source in sources):
        raise application.refusal("it is rendered by a plugin, which the lab does not run")

    sources = [source for source in sources if source.has_objects]
    if not sources:
        raise application.refusal("it has no source with a chart or a path")
    return sources


def _local_folder(source: _Source, renderer: Renderer) -> Path | None:
    if source.chart or not source.path:
        return None
    return renderer.repository.find_path(source.path)


def _has_chart(source: _Source, renderer: Renderer) -> bool:
    if source.names_chart:
        return True
    # A folder that the working copy lacks is taken for the chart that the user gives.
    folder = _local_folder(source, renderer)
    return is_local(str(folder)) if folder else bool(renderer.chart)


def _release(application: _Application, source: _Source, renderer: Renderer) -> Release:
    helm = source.helm or _Helm()
    name = helm.release_name or application.metadata.name
    namespace = helm.namespace or application.spec.destination.namespace
    release = Release(application.label, "", name, namespace, advice=renderer.chart_advice)

    folder = _local_folder(source, renderer)
    if source.chart:
        # Argo CD writes an OCI registry without its scheme.
        url = source.repo_url if "://" in source.repo_url else f"oci://{source.repo_url}"
        release.set_repository(url, source.chart)
        release.version = source.target_revision
    elif source.repo_url.startswith("oci://"):
        release.chart = source.repo_url
        release.version = source.target_revision
        folder = None
    elif folder and is_local(str(folder)):
        release.chart = str(folder)
    elif not renderer.chart:
        cause = f"its source is {source.place}, and this working copy has no chart there"
        raise renderer.missing_chart(application.label, cause)

    _add_values(release, application, source, folder, renderer)
    return release


def _add_values(
    release: Release,
    application: _Application,
    source: _Source,
    folder: Path | None,
    renderer: Renderer,
) -> None:
    """Add the values in Argo CD's order: files, inline values, and then parameters."""
    helm = source.helm or _Helm()
    lacks = "neither this working copy nor the chart has"
    for name in map(application.expand, helm.value_files):
        if "://" in name or "*" in name:
            raise application.refusal(
                f"the lab does not read the values file {without_login(name)}, "
                "which is a URL or a pattern"
            )
        if file := _read_file(name, folder, release, renderer):
            release.values.append(file)
        elif helm.ignore_missing_value_files:
            renderer.note_missing_values_file(name)
        else:
            raise application.refusal(f"{lacks} its values file {name}")

    release.values.append(_inline_values(application, source, helm))
    release.settings += [_as_setting(parameter, application) for parameter in helm.parameters]
    for parameter in helm.file_parameters:
        file = _read_file(parameter.path, folder, release, renderer)
        if file is None:
            raise application.refusal(f"{lacks} its file {parameter.path}")
        release.set_text(parameter.name, file.text)


def _as_setting(parameter: _Parameter, application: _Application) -> tuple[str, str]:
    if isinstance(parameter.value, str):
        value = application.expand(parameter.value)
    else:
        value = str(parameter.value).lower()

    # Helm would split the value at its commas, which is meant only in a list.
    is_list = value.startswith("{") and value.endswith("}")
    if not is_list:
        value = re.sub(r"(?<!\\),", r"\\,", value)
    option = "--set-string" if parameter.force_string else "--set"
    return option, f"{parameter.name}={value}"


def _inline_values(application: _Application, source: _Source, helm: _Helm) -> TextFile:
    name = application.metadata.name
    sources = application.spec.sources
    path = ("spec", "sources", sources.index(source)) if sources else ("spec", "source")

    if helm.values_object is None and helm.values:
        origin = Origin("Application", name, (*path, "helm", "values"))
        return WrappedValues("", f"the values of {application.label}", helm.values, origin)
    origin = Origin("Application", name, (*path, "helm", "valuesObject"))
    return inline_values(helm.values_object or {}, application.label, origin)


def _read_file(
    name: str, folder: Path | None, release: Release, renderer: Renderer
) -> TextFile | None:
    """Read a file of the chart, or return None. `$REF/PATH` and `/PATH` start at the git root."""
    if name.startswith(("$", "/")):
        path = renderer.repository.find_path(name.partition("/")[2])
    elif folder:
        path = folder / name
    else:
        return renderer.read_from_chart(release, name)
    return read_text_file(path, shown_path(path)) if path and exists(path) else None


def _read_folder(application: _Application, source: _Source, renderer: Renderer) -> list[TextFile]:
    """Return the objects of a source that is a kustomization or a folder of manifests."""
    folder = _local_folder(source, renderer)
    if folder is None or not folder.is_dir():
        cause = f"its source is {source.place}, and this working copy has no such folder"
        raise application.refusal(cause)

    options = {}
    for key, value in (source.kustomize | source.directory).items():
        if value and key in _APPLIED_OPTIONS:
            options[key] = value
        elif value and key not in _IGNORED_OPTIONS:
            raise application.refusal(f"the lab does not apply the option {key} of its source")
    renderer.notes.append(f"The objects of {application.label} are read from {shown_path(folder)}.")

    if manifests.kustomization_file(folder):
        options["images"] = [_image_change(str(image)) for image in listed(options.get("images"))]
        rendered = render_kustomization(folder, shown_path(folder), renderer)
        label = f"the kustomize options of {application.label}"
        return [patched(rendered, options, label, renderer)]

    files = []
    for path in sorted(folder.glob("**/*" if source.directory.get("recurse") else "*")):
        if path.suffix.lower() in manifests.YAML_SUFFIXES and path.is_file():
            file = read_text_file(path, shown_path(path))
            if manifests.has_objects(file):
                files.append(file)
    return files


def _image_change(text: str) -> dict[str, str]:
    """Convert `[OLD=]NEW[:TAG][@DIGEST]` to an entry of a kustomization's `images`."""
    old, _, new = text.rpartition("=")
    new, _, digest = new.partition("@")
    tagged = re.fullmatch(r"(.*):([^/]*)", new)
    name, tag = tagged.groups() if tagged else (new, "")

    entry = {"name": old or name, "newName": name, "newTag": tag, "digest": digest}
    return {key: value for key, value in entry.items() if value}
