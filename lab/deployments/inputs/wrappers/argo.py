"""Renders an Application of Argo CD (https://argo-cd.readthedocs.io/en/stable/user-guide/helm).

An Application has one or more *sources*, each a chart or a folder in git. The lab renders the
shipper's chart, and reads the folders from the working copy. Where it cannot do what Argo CD would,
it asks for the output of `argocd`. The `Renderer` runs Helm, and holds the user's options.
"""

import re
from pathlib import Path
from typing import Any

from lab.core.credentials import without_login
from lab.core.errors import Command, Refused
from lab.deployments.formats.text import TextFile, listed, section, sections
from lab.deployments.inputs.sources import manifests
from lab.deployments.inputs.sources.manifests import read_text_file, shown_path
from lab.deployments.inputs.sources.overlay import exists
from lab.deployments.inputs.sources.release import Origin, Release, WrappedValues, inline_values
from lab.deployments.inputs.wrappers.argo_models import Application, Helm, Parameter, Source
from lab.deployments.inputs.wrappers.candidates import Candidate
from lab.deployments.inputs.wrappers.kustomization import apply_changes, render_kustomization
from lab.deployments.inputs.wrappers.renderer import Renderer
from lab.deployments.inputs.wrappers.repository import is_chart_folder
from lab.logs.pod_specs import Object

_KUSTOMIZE_OPTIONS = (
    "patches",
    "images",
    "namePrefix",
    "nameSuffix",
    "namespace",
    "commonAnnotations",
)
_OTHER_ACCEPTED_OPTIONS = ("version", "commonLabels", "replicas", "recurse")
"""These options of a source are accepted, but are not passed on to kustomize."""


def is_application(item: Object) -> bool:
    """Return whether an object is an Application or an ApplicationSet of Argo CD."""
    is_of_argo = str(item.get("apiVersion")).startswith("argoproj.io/")
    return is_of_argo and item.get("kind") in ("Application", "ApplicationSet")


def as_candidate(item: Object) -> Candidate[Object]:
    """Return an Application with its name and its chart, by which --release can select it."""
    sources = sections(section(item, "spec").get("sources")) or [section(item, "spec", "source")]
    charts = [source["chart"] for source in sources if source.get("chart")]
    paths = [source["path"] for source in sources if source.get("path")]
    chart = (charts or paths or [""])[0]
    return Candidate(str(section(item, "metadata").get("name")), str(chart), item)


def render_application(item: Object, renderer: Renderer) -> list[TextFile]:
    """Return what Argo CD would install, except other charts. Set the renderer's namespace."""
    name = section(item, "metadata").get("name")
    if item["kind"] == "ApplicationSet":
        command = f"argocd appset generate {renderer.wrapper_path} -o yaml | lab shipper test -"
        advice = "let Argo CD run them: " + Command(command)
        cause = "the lab does not run its generators"
        raise Refused(f"use the ApplicationSet {name}", cause, advice)

    application = Application.read(item, f"the Application {name}")
    sources = _sources_with_objects(application)
    chart_sources = [source for source in sources if _has_chart(source, renderer)]
    shipper_source = _choose_chart(application, chart_sources, renderer)

    files = []
    for source in sources:
        if source is shipper_source:
            release = _ChartSource(application, source, renderer).build_release()
            files.append(renderer.render_shipper(release))
        elif source in chart_sources:
            chart = source.chart or source.path
            renderer.notes.append(f"The chart {chart} of {application.label} is not installed.")
        else:
            files += _read_folder(application, source, renderer)

    # The user's --namespace wins over the Application's, and that over the release's.
    destination = application.spec.destination
    renderer.namespace = (
        renderer.user_input.namespace or destination.namespace or renderer.namespace
    )
    return files


def _sources_with_objects(application: Application) -> list[Source]:
    sources = application.spec.sources or listed(application.spec.source)
    if any(source.plugin is not None for source in sources):
        raise application.refusal("it is rendered by a plugin, which the lab does not run")

    sources = [source for source in sources if source.produces_manifests]
    if not sources:
        raise application.refusal("it has no source with a chart or a path")
    return sources


def _local_folder(source: Source, renderer: Renderer) -> Path | None:
    if source.chart or not source.path:
        return None
    return renderer.repository.find_path(source.path)


def _has_chart(source: Source, renderer: Renderer) -> bool:
    if source.is_chart:
        return True
    # A folder that the working copy lacks is taken for the chart that the user gives.
    folder = _local_folder(source, renderer)
    return is_chart_folder(folder) if folder else bool(renderer.user_chart)


def _choose_chart(
    application: Application, sources: list[Source], renderer: Renderer
) -> Source | None:
    if len(sources) <= 1:
        return sources[0] if sources else None
    name = application.metadata.name
    candidates = [Candidate(name, source.chart or source.path, source) for source in sources]
    return renderer.choose(candidates).content


class _ChartSource:
    """Turns a source with a chart into a Helm release."""

    def __init__(self, application: Application, source: Source, renderer: Renderer) -> None:
        self._application = application
        self._source = source
        self._helm = source.helm or Helm()
        self._renderer = renderer
        self._folder = _local_folder(source, renderer)

    def build_release(self) -> Release:
        application = self._application
        name = self._helm.release_name or application.metadata.name
        namespace = self._helm.namespace or application.spec.destination.namespace
        release = self._renderer.new_release(application.label, name, namespace)
        self._set_chart(release)

        # Argo CD applies the values in this order.
        self._add_values_files(release)
        release.values.append(self._inline_values())
        release.settings += [_as_setting(entry, application) for entry in self._helm.parameters]
        for parameter in self._helm.file_parameters:
            file = self._read_file(parameter.path, release)
            if file is None:
                raise self._missing(f"file {parameter.path}")
            release.set_text(parameter.name, file.text)
        return release

    def _set_chart(self, release: Release) -> None:
        source = self._source
        if source.chart:
            # Argo CD writes an OCI registry without its scheme.
            url = source.repo_url if "://" in source.repo_url else f"oci://{source.repo_url}"
            release.set_repository(url, source.chart)
            release.version = source.target_revision
        elif source.is_oci:
            release.chart = source.repo_url
            release.version = source.target_revision
        elif self._folder and is_chart_folder(self._folder):
            release.chart = str(self._folder)
        elif not self._renderer.user_chart:  # The renderer would fill that chart in.
            cause = f"its source is {source.location}, and this working copy has no chart there"
            raise self._renderer.missing_chart(release.label, cause)

    def _add_values_files(self, release: Release) -> None:
        for name in map(self._application.expand_variables, self._helm.value_files):
            if "://" in name or "*" in name:
                raise self._application.refusal(
                    f"the lab does not read the values file {without_login(name)}, "
                    "which is a URL or a pattern"
                )
            if file := self._read_file(name, release):
                release.values.append(file)
            elif self._helm.ignore_missing_value_files:
                self._renderer.note_missing_values_file(name)
            else:
                raise self._missing(f"values file {name}")

    def _inline_values(self) -> TextFile:
        """Return `valuesObject` or else `values`, with their origin, where a fix can edit them."""
        name = self._application.metadata.name
        label = self._application.label
        sources = self._application.spec.sources
        path = ("spec", "sources", sources.index(self._source)) if sources else ("spec", "source")

        if self._helm.values_object is None and self._helm.values:
            origin = Origin("Application", name, (*path, "helm", "values"))
            return WrappedValues(
                path="", label=f"the values of {label}", text=self._helm.values, origin=origin
            )
        origin = Origin("Application", name, (*path, "helm", "valuesObject"))
        return inline_values(self._helm.values_object or {}, label, origin)

    def _read_file(self, name: str, release: Release) -> TextFile | None:
        """Read a file of the chart, if it exists. `$REF/PATH` and `/PATH` start at the git root."""
        if name.startswith(("$", "/")):
            _, _, path_from_root = name.partition("/")
            path = self._renderer.repository.find_path(path_from_root)
        elif self._folder and not self._source.is_oci:
            path = self._folder / name
        else:
            return self._renderer.read_from_chart(release, name)
        return read_text_file(path, shown_path(path)) if path and exists(path) else None

    def _missing(self, file: str) -> Refused:
        return self._application.refusal(f"neither this working copy nor the chart has its {file}")


def _as_setting(parameter: Parameter, application: Application) -> tuple[str, str]:
    """Return a parameter as an option of Helm, such as ("--set", "image.tag=4.0")."""
    if isinstance(parameter.value, str):
        value = application.expand_variables(parameter.value)
    else:
        value = str(parameter.value).lower()

    # Helm would split the value at its commas, which is meant only in a list such as {a,b}.
    is_list = value.startswith("{") and value.endswith("}")
    if not is_list:
        value = re.sub(r"(?<!\\),", r"\\,", value)
    option = "--set-string" if parameter.force_string else "--set"
    return option, f"{parameter.name}={value}"


def _read_folder(application: Application, source: Source, renderer: Renderer) -> list[TextFile]:
    """Return the objects of a source that is a kustomization or a folder of manifests."""
    folder = _local_folder(source, renderer)
    if folder is None or not folder.is_dir():
        cause = f"its source is {source.location}, and this working copy has no such folder"
        raise application.refusal(cause)

    options = _kustomize_options(application, source)
    renderer.notes.append(f"The objects of {application.label} are read from {shown_path(folder)}.")
    if not manifests.kustomization_file(folder):
        return _read_manifests(folder, pattern="**/*" if source.directory.get("recurse") else "*")

    rendered = render_kustomization(folder, shown_path(folder), renderer)
    label = f"the kustomize options of {application.label}"
    return [apply_changes(rendered, options, label, renderer)]


def _kustomize_options(application: Application, source: Source) -> dict[str, Any]:
    """Return a source's options as fields of a kustomization, and refuse unsupported ones."""
    options = {}
    for key, value in (source.kustomize | source.directory).items():
        if value and key in _KUSTOMIZE_OPTIONS:
            options[key] = value
        elif value and key not in _OTHER_ACCEPTED_OPTIONS:
            raise application.refusal(f"the lab does not apply the option {key} of its source")
    options["images"] = [_image_change(str(image)) for image in listed(options.get("images"))]
    return options


def _read_manifests(folder: Path, pattern: str) -> list[TextFile]:
    files = []
    for path in sorted(folder.glob(pattern)):
        if path.suffix.lower() in manifests.YAML_SUFFIXES and path.is_file():
            file = read_text_file(path, shown_path(path))
            if manifests.has_objects(file):
                files.append(file)
    return files


def _image_change(text: str) -> dict[str, str]:
    """Convert `[OLD=]NEW[:TAG][@DIGEST]` to an entry of a kustomization's `images`.

    "vector=mirror/vector:1.0" becomes {name: vector, newName: mirror/vector, newTag: "1.0"}.
    """
    old, _, new = text.rpartition("=")
    new, _, digest = new.partition("@")
    tagged = re.fullmatch(r"(.*):([^/]*)", new)
    name, tag = tagged.groups() if tagged else (new, "")

    entry = {"name": old or name, "newName": name, "newTag": tag, "digest": digest}
    return {key: value for key, value in entry.items() if value}
