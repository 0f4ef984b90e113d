"""Replaces a HelmRelease or an Application among manifests by the objects that it installs.

These *wrappers* of Flux and Argo CD name a chart and its values. They are Kubernetes objects, so
they can be in any file of manifests, and a chart or another wrapper can generate them.
The `Renderer` runs Helm, and holds the user's options and what has been rendered so far.
"""

import json
import re
from collections.abc import Collection, Sequence

from lab.deployments.formats.text import TextFile, section
from lab.deployments.inputs.sources.manifests import objects_in
from lab.deployments.inputs.wrappers import argo, flux
from lab.deployments.inputs.wrappers.candidates import Candidate
from lab.deployments.inputs.wrappers.renderer import Renderer
from lab.deployments.inputs.wrappers.repository import Repository
from lab.logs.pod_specs import Object

# The first pattern finds the apiVersion of a wrapper, and the second that of any object which
# only Flux or Argo CD can use, such as a HelmRepository.
_WRAPPER_API = re.compile(r"helm\.toolkit\.fluxcd\.io/|argoproj\.io/v")
_CONTROLLER_API = re.compile(r"(?:\w+\.toolkit\.fluxcd|argoproj)\.io/")

_Wrapper = Candidate[Object]


def wrappers_in(files: Sequence[TextFile]) -> list[_Wrapper]:
    """Return the HelmReleases, and then the Applications, in these files."""
    relevant = [file for file in files if _WRAPPER_API.search(file.text)]
    items = [item for file in relevant for item in objects_in(file)]
    releases = [flux.as_candidate(item) for item in items if flux.is_helm_release(item)]
    applications = [argo.as_candidate(item) for item in items if argo.is_application(item)]
    return releases + applications


def generated_wrapper_names(renderer: Renderer) -> list[str]:
    """Return the names of the wrappers that a chart or another wrapper has generated."""
    if renderer.shipper_release is None and not renderer.unwrapped:
        return []  # Nothing was rendered, so any wrapper is one that the user has written.
    return [wrapper.name for wrapper in _pending_wrappers(renderer.files, renderer)]


def unwrap(
    files: Sequence[TextFile], renderer: Renderer, names: Collection[str] = ()
) -> Sequence[TextFile]:
    """Render the shipper's wrapper, and return its objects with the others in its namespace.

    The files are returned as they are if the shipper is not in a wrapper. Otherwise, the renderer
    records that wrapper as rendered. Wrappers with one of the `names` are preferred.
    """
    wrappers = _pending_wrappers(files, renderer)
    is_shipper_rendered = renderer.shipper_release is not None
    if not wrappers or is_shipper_rendered:
        return files

    # A DaemonSet beside the wrappers is the shipper, unless the user has asked for a release.
    objects = [(file.label, item) for file in files for item in objects_in(file)]
    has_daemon_set = any(item.get("kind") == "DaemonSet" for _, item in objects)
    asks_for_release = bool(names) or renderer.has_chart_options
    if has_daemon_set and not asks_for_release:
        return files

    chosen = renderer.choose(_prefer_named(wrappers, names)).content
    renderer.start_unwrapping(chosen, neighbours=objects)
    if flux.is_helm_release(chosen):
        rendered = [flux.render_helm_release(chosen, renderer)]
    else:
        rendered = argo.render_application(chosen, renderer)

    # Only the rendering reveals the shipper's namespace, and which objects just hold values.
    return _neighbours_to_install(renderer.repository, renderer.namespace) + rendered


def _pending_wrappers(files: Sequence[TextFile], renderer: Renderer) -> list[_Wrapper]:
    return [wrapper for wrapper in wrappers_in(files) if wrapper.content not in renderer.unwrapped]


def _prefer_named(wrappers: list[_Wrapper], names: Collection[str]) -> list[_Wrapper]:
    exact = [wrapper for wrapper in wrappers if wrapper.name in names]
    if exact:
        return exact

    def contains_a_name(wrapper: _Wrapper) -> bool:
        return any(name in wrapper.name for name in names)

    # A kustomization may have added a prefix or a suffix to the name.
    return list(filter(contains_a_name, wrappers)) or wrappers


def _neighbours_to_install(repository: Repository, namespace: str) -> list[TextFile]:
    """Return the objects beside the wrapper that may belong to the shipper, such as a Secret."""
    files = []
    for label, item in repository.objects:
        is_in_namespace = section(item, "metadata").get("namespace") in (None, "", namespace)
        is_for_controller = _CONTROLLER_API.match(str(item.get("apiVersion")))
        if is_in_namespace and not is_for_controller and item not in repository.consumed_as_values:
            files.append(TextFile.in_memory(label, json.dumps(item, ensure_ascii=False)))
    return files
