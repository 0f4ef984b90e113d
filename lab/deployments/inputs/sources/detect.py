"""Tells what kind of input the user has given, and reads it as Kubernetes objects.

The input is a chart, manifests, a config file, the name of a shipper that comes with the lab, or a
*wrapper*: a file of Flux, Argo CD, helmfile or kustomize that names a chart and its values. The
user may add further files with `-f`, as for Helm.

A wrapper may render to further wrappers, as Argo CD's app of apps does. These *generated* wrappers
are followed until the shipper's own objects appear.
"""

import re
from collections.abc import Sequence
from pathlib import Path

from lab.core import paths
from lab.core.errors import Command, Refused
from lab.core.formatting import join_with_and
from lab.deployments.formats.text import TextFile, section
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.sources.by_path import read_path
from lab.deployments.inputs.sources.chart import chart_content, chart_name
from lab.deployments.inputs.sources.extra_files import ExtraFiles, read_extra_files
from lab.deployments.inputs.sources.manifests import objects_in
from lab.deployments.inputs.sources.overlay import exists
from lab.deployments.inputs.sources.release import ARCHIVE_SUFFIXES, Release, is_local
from lab.deployments.inputs.wrappers.candidates import UnknownRelease
from lab.deployments.inputs.wrappers.fleet import FLEET_NAMES, refuse_if_fleet_bundle
from lab.deployments.inputs.wrappers.objects import generated_wrapper_names, unwrap
from lab.deployments.inputs.wrappers.renderer import FindProgram, Renderer
from lab.deployments.inputs.wrappers.repository import Repository
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import Object

WRAPPERS_MAX = 5
"""This limits how deep wrappers may be nested. An app of apps has two or three levels."""


def read_input(source: ShipperInput, helm: FindProgram, kubectl: FindProgram) -> Draft:
    """Return the objects of an input, or those of the shipper's wrapper that it generates."""
    if source.release:
        return _read_with_release(source, helm, kubectl)
    draft, renderer = _read_as_given(source, helm, kubectl)
    return _follow_wrappers(draft, renderer)


def chart_reference(name: str) -> str | None:
    """Return what Helm should render if the name is a chart: a path, REPO/NAME or a URL."""
    path = paths.expand_user(name)
    if exists(path):
        chart = path.parent if path.name == "Chart.yaml" else path
        is_chart = (chart / "Chart.yaml").is_file() or name.lower().endswith(ARCHIVE_SUFFIXES)
        return str(chart.absolute()) if is_chart else None

    # A name such as fluent/fluent-bit is a missing file instead, if there is a folder `fluent`.
    is_in_helm_repository = re.fullmatch(r"\w[\w.-]*/[\w-]+", name) and not exists(path.parent)
    is_url = name.startswith(("oci://", "http://", "https://"))
    return name if is_in_helm_repository or is_url else None


def is_plain_chart(source: ShipperInput) -> bool:
    """Return whether the input is a chart that is given without a wrapper."""
    return bool(chart_reference(source.path)) and not read_extra_files(source).wrappers


def _read_with_release(source: ShipperInput, helm: FindProgram, kubectl: FindProgram) -> Draft:
    """Read an input with --release, which has one of three meanings.

    It selects a generated wrapper if one has that name. Otherwise it selects one of the releases
    in the given wrapper, or it is the name under which a plain chart is rendered.
    """
    try:
        draft, renderer = _read_as_given(source, helm, kubectl)
    except UnknownRelease:  # The given wrapper has no such release, but may generate it.
        if generated := _read_generated_release(source, helm, kubectl):
            return generated
        raise

    generated_names = generated_wrapper_names(renderer)
    if not generated_names:
        return draft
    if generated := _read_generated_release(source, helm, kubectl):
        return generated

    if not renderer.wrapper_path:
        renderer.warnings.append(
            f"--release {source.release} only names the outer release, "
            f"which generates {join_with_and(generated_names)}."
        )
    return _follow_wrappers(draft, renderer)


def _read_as_given(
    source: ShipperInput, helm: FindProgram, kubectl: FindProgram
) -> tuple[Draft, Renderer]:
    """Read the input itself. Also return its renderer, which keeps the rendered files."""
    chart = chart_reference(source.path) or ""
    extra = read_extra_files(source)
    _refuse_unusable_files(extra, source.path if chart else None)
    added_objects = _checked_objects(extra.manifests)

    if not chart:
        file_to_read = source.path
    elif extra.wrappers:  # With `CHART -f WRAPPER`, the chart replaces the wrapper's own.
        file_to_read = extra.wrappers[0]
    else:  # Helm reads a plain chart by itself.
        file_to_read = ""

    chart_path = chart if is_local(chart) else ""
    path = paths.expand_user(file_to_read or chart_path).absolute()
    folder = path if exists(path) and path.is_dir() else path.parent
    renderer = Renderer(
        source,
        helm,
        kubectl,
        wrapper_path=file_to_read,
        repository=Repository(folder, added_objects),
        user_chart=chart,
        user_values=extra.values,
        extra_manifests=extra.manifests,
    )
    if chart and not file_to_read:
        return _read_plain_chart(renderer), renderer

    draft = read_path(file_to_read, path, renderer)
    if extra.manifests and draft.kind == "config":
        cause = f"it has Kubernetes objects, and {draft.label} is only a config"
        advice = "leave it out, or give the manifests with the shipper's DaemonSet"
        raise Refused(f"use {extra.manifests[0].label}", cause, advice)
    return draft, renderer


def _refuse_unusable_files(extra: ExtraFiles, chart: str | None) -> None:
    """Check the files of -f. `chart` is None if the input is no chart."""
    wrappers_max = 0 if chart is None else 1
    if len(extra.wrappers) > wrappers_max:
        name = extra.wrappers[-1]
        cause = f"{name} installs a chart itself, and -f takes one such file, after a chart"
        advice = "give it alone, or its kustomization: " + Command(f"lab shipper test {name}")
        raise Refused(f"use {name} as values", cause, advice)
    for file in extra.values:
        refuse_if_fleet_bundle(file, chart or "")


def _checked_objects(manifests: Sequence[TextFile]) -> list[tuple[str, Object]]:
    """Return the objects from -f, each with its file's name. Refuse a DaemonSet among them."""
    objects = [(file.label, item) for file in manifests for item in objects_in(file)]
    for label, item in objects:
        if item["kind"] == "DaemonSet":
            cause = "it has Kubernetes objects with a DaemonSet"
            advice = "give it alone: " + Command(f"lab shipper test {label}")
            raise Refused(f"use {label} as values", cause, advice)
    return objects


def _read_generated_release(
    source: ShipperInput, helm: FindProgram, kubectl: FindProgram
) -> Draft | None:
    """Return the objects for --release, if it names a wrapper that the input generates."""
    try:
        draft, renderer = _read_as_given(source.model_copy(update={"release": ""}), helm, kubectl)
    except Refused:
        return None
    if source.release not in generated_wrapper_names(renderer):
        return None
    return _follow_wrappers(draft, renderer, source.release)


def _follow_wrappers(draft: Draft, renderer: Renderer, release: str = "") -> Draft:
    """Render generated wrappers level by level, until one has a DaemonSet.

    If the user has named a generated `release`, it is followed even past a DaemonSet.
    """
    should_stop = bool(draft.of_kind("DaemonSet")) and not release
    if not generated_wrapper_names(renderer) or should_stop:
        return draft
    if len(renderer.unwrapped) >= WRAPPERS_MAX:
        cause = f"more than {WRAPPERS_MAX} wrappers generate each other"
        raise Refused(f"use {draft.label}", cause, "give the shipper's own wrapper")

    inner = renderer.for_generated_wrapper(draft.label, release)
    inner_manifests = unwrap(renderer.files, inner)
    generated = inner.build_draft(inner_manifests, draft.label)

    # The user has given the outer input, so its files and its kind still describe the result.
    generated.content += draft.content
    if draft.kind == "chart":
        generated.kind = "chart"
    return _follow_wrappers(generated, inner)


def _read_plain_chart(renderer: Renderer) -> Draft:
    source = renderer.user_input
    chart = renderer.user_chart
    if not source.values and any(exists(Path(chart, name)) for name in FLEET_NAMES):
        renderer.warnings.append(
            "The lab does not read the fleet.yaml of Rancher Fleet in this chart. "
            "If it has values, add it with -f."
        )

    release = Release(f"the chart {source.path}", chart, source.release or chart_name(chart))
    release.is_name_guessed = not source.release

    # If the objects from -f agree on a namespace, the chart goes there too.
    named = [section(item, "metadata").get("namespace") for _, item in renderer.repository.objects]
    namespaces = {str(namespace) for namespace in named if namespace}
    if len(namespaces) == 1:
        release.namespace = namespaces.pop()
    draft = renderer.build_draft([renderer.render_shipper(release)], release.label)

    if is_local(chart):
        draft.content = _content_to_hash(Path(chart), draft, renderer.user_values)
    return draft


def _content_to_hash(chart: Path, draft: Draft, values: Sequence[TextFile]) -> list[bytes]:
    """Return what identifies a local chart in reports: its files, configs and values.

    The rest of the output is left out, because a chart may render random values.
    """
    content = list(chart_content(chart))
    for config_map in draft.of_kind("ConfigMap"):
        content += [text.encode() for text in config_map.get("data", {}).values()]
    return content + [file.text.encode() for file in values]
