"""Replaces a HelmRelease or an Application among manifests by the objects that it installs."""

import json
import re
from collections.abc import Collection, Sequence

from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile, section
from lab.logs.inputs.manifests import objects_in
from lab.logs.inputs.wrappers import argo, flux
from lab.logs.inputs.wrappers.renderer import Candidate, Renderer

_API_GROUPS = re.compile(r"helm\.toolkit\.fluxcd\.io/|argoproj\.io/v")
_CONTROLLER_OBJECTS = re.compile(r"(?:\w+\.toolkit\.fluxcd|argoproj)\.io/")


def wrappers_in(files: Sequence[TextFile]) -> list[Candidate[Object]]:
    """Return the HelmReleases and Applications in these files."""
    items = [item for file in files if _API_GROUPS.search(file.text) for item in objects_in(file)]
    return [flux.candidate(item) for item in items if flux.is_helm_release(item)] + [
        argo.candidate(item) for item in items if argo.is_application(item)
    ]


def generated_wrappers(renderer: Renderer) -> list[str]:
    """Return the names of the wrappers that a chart or another wrapper has generated, as in Argo CD's app of apps."""
    is_generated = renderer.tested or renderer.unwrapped
    return [each.name for each in wrappers_in(renderer.files) if is_generated and each.content not in renderer.unwrapped]


def unwrap(files: Sequence[TextFile], renderer: Renderer, names: Collection[str] = ()) -> Sequence[TextFile]:
    """Return the objects of the shipper's release, and the other objects in its namespace. Plain manifests are returned as they are.

    Args:
        files: the manifests.
        renderer: has the user's options.
        names: the wrappers to choose from, if not all. A kustomization may have added a prefix or a suffix to them.
    """
    candidates = [each for each in wrappers_in(files) if each.content not in renderer.unwrapped]
    if not candidates or renderer.tested:
        return files
    objects = [(file.label, item) for file in files for item in objects_in(file)]
    if any(item.get("kind") == "DaemonSet" for _, item in objects) and not (names or renderer.has_chart_options):
        return files
    named = [each for each in candidates if each.name in names] or [each for each in candidates if any(name in each.name for name in names)]
    chosen = renderer.choose(named or candidates).content
    repository, renderer.added = renderer.repository, []
    renderer.unwrapped.append(chosen)
    repository.objects[:0] = objects
    rendered = [flux.render_helm_release(chosen, renderer)] if flux.is_helm_release(chosen) else argo.render_application(chosen, renderer)
    others = [
        TextFile("", label, json.dumps(item, ensure_ascii=False))
        for label, item in repository.objects
        if section(item, "metadata").get("namespace") in (None, "", renderer.namespace)
        and not _CONTROLLER_OBJECTS.match(str(item.get("apiVersion")))
        and item not in repository.used
    ]
    return [*others, *rendered]
