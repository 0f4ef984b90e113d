"""Replaces a HelmRelease or an Application among manifests by the objects that it installs.

These *wrappers* of Flux and Argo CD name a chart and its values. They are Kubernetes objects, so
they can be in any file of manifests, and a chart or another wrapper can generate them.
"""

import json
import re
from collections.abc import Collection, Sequence

from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile, section
from lab.logs.inputs.manifests import objects_in
from lab.logs.inputs.wrappers import argo, flux
from lab.logs.inputs.wrappers.candidates import Candidate
from lab.logs.inputs.wrappers.renderer import Renderer

# The first pattern finds the apiVersion of a wrapper, and the second that of any object which
# only Flux or Argo CD can use, such as a HelmRepository.
_WRAPPER_API = re.compile(r"helm\.toolkit\.fluxcd\.io/|argoproj\.io/v")
_CONTROLLER_API = re.compile(r"(?:\w+\.toolkit\.fluxcd|argoproj)\.io/")


def wrappers_in(files: Sequence[TextFile]) -> list[Candidate[Object]]:
    """Return the HelmReleases, and then the Applications, in these files."""
    relevant = [file for file in files if _WRAPPER_API.search(file.text)]
    items = [item for file in relevant for item in objects_in(file)]
    releases = [flux.candidate(item) for item in items if flux.is_helm_release(item)]
    applications = [argo.candidate(item) for item in items if argo.is_application(item)]
    return releases + applications


def generated_wrapper_names(renderer: Renderer) -> list[str]:
    """Return the names of the wrappers that a chart or another wrapper has generated."""
    pending = _pending_wrappers(renderer.files, renderer)
    has_rendered_something = renderer.shipper_release or renderer.unwrapped
    return [wrapper.name for wrapper in pending] if has_rendered_something else []


def unwrap(
    files: Sequence[TextFile], renderer: Renderer, names: Collection[str] = ()
) -> Sequence[TextFile]:
    """Render the shipper's wrapper, and return its objects with the others in its namespace.

    Plain manifests are returned as they are. `names` limits the wrappers to choose from.
    """
    wrappers = _pending_wrappers(files, renderer)
    if not wrappers or renderer.shipper_release:
        return files

    # A DaemonSet beside the wrappers is the shipper, unless the user has asked for a release.
    objects = [(file.label, item) for file in files for item in objects_in(file)]
    has_daemon_set = any(item.get("kind") == "DaemonSet" for _, item in objects)
    if has_daemon_set and not (names or renderer.has_chart_options):
        return files

    chosen = renderer.choose(_with_names(wrappers, names) or wrappers).content
    renderer.unwrapped.append(chosen)

    # The wrapper may refer to any of the objects. Those from -f are already in the repository, and
    # stay last, so that they win. The neighbours below include them, so they are not added again.
    renderer.repository.objects[:0] = objects
    renderer.extra_manifests = []

    if flux.is_helm_release(chosen):
        rendered = [flux.render_helm_release(chosen, renderer)]
    else:
        rendered = argo.render_application(chosen, renderer)

    neighbours = [
        TextFile("", label, json.dumps(item, ensure_ascii=False))
        for label, item in renderer.repository.objects
        if _is_installed_too(item, renderer)
    ]
    return neighbours + rendered


def _pending_wrappers(files: Sequence[TextFile], renderer: Renderer) -> list[Candidate[Object]]:
    return [wrapper for wrapper in wrappers_in(files) if wrapper.content not in renderer.unwrapped]


def _with_names(
    wrappers: list[Candidate[Object]], names: Collection[str]
) -> list[Candidate[Object]]:
    def contains_a_name(wrapper: Candidate[Object]) -> bool:
        # A kustomization may have added a prefix or a suffix to the name.
        return any(name in wrapper.name for name in names)

    exact = [wrapper for wrapper in wrappers if wrapper.name in names]
    return exact or list(filter(contains_a_name, wrappers))


def _is_installed_too(item: Object, renderer: Renderer) -> bool:
    """Return whether an object beside the wrapper belongs to the shipper, as a Secret may."""
    is_in_namespace = section(item, "metadata").get("namespace") in (None, "", renderer.namespace)
    is_for_controller = _CONTROLLER_API.match(str(item.get("apiVersion")))
    return is_in_namespace and not is_for_controller and item not in renderer.repository.used
