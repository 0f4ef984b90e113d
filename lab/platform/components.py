"""Renders the manifests with the user's kustomize components, and checks the result.

A *component* is a folder of patches with which a user tries a change to the platform. The checks
need no cluster. They refuse a component that is invalid or has no effect, because a run would then
judge a change that is not there.
"""

import copy
import difflib
import functools
import re
import tempfile
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from lab.adapters import shell
from lab.adapters.kube import NAMESPACE, Object
from lab.adapters.kubeconfig import kubectl
from lab.core import paths
from lab.core.errors import Refused
from lab.core.image_names import with_default_tag
from lab.logs.pod_specs import pod_template
from lab.platform import overlays
from lab.platform.overlays import Overlay

RENDER_TIMEOUT_S = 60.0
"""Kustomize needs less than a second on an idle machine, and up to ten on a busy one."""
ERROR_LENGTH_MAX = 600
KUSTOMIZE_NOISE = re.compile(
    r'''^.*accumulateDirectory: |recursed accumulation of path '[^']*': |^error: |\\*"''',
    re.MULTILINE,
)
"""This matches the call chain and the nested quotes that kustomize puts around an error's cause."""


def can_render() -> bool:
    """Return whether kubectl is installed. A new machine has none until the images are fetched."""
    try:
        kubectl()
    except Refused:
        return False
    return True


def render(overlay: Overlay, pods: int = 0) -> list[Object]:
    """Return the objects of an overlay with `pods` workload pods, except the lab's namespace.

    Raises:
        Refused: kubectl is not installed, or kustomize rejects a component.
    """
    fingerprint = overlays.hash_overlay_files(overlay, paths.project() / "manifests")
    objects = copy.deepcopy(_run_kustomize(overlay, fingerprint))
    for item in objects:
        if _is_object(item, "Deployment", "app"):
            item["spec"]["replicas"] = pods
    return objects


def validate(overlay: Overlay) -> None:
    """Check that each component changes the manifests, and that every container has an image.

    Raises:
        Refused: a component is invalid or has no effect.
    """
    if not overlay.components:
        return

    # The components are added one by one, so that an error can name the one at fault.
    objects = render(replace(overlay, components=()))
    for count, component in enumerate(overlay.components, start=1):
        patched_objects = render(replace(overlay, components=overlay.components[:count]))
        if are_equivalent(patched_objects, objects):
            raise Refused(
                f"use the component {component}",
                "it changes nothing: no patch matches an object, "
                "or the manifests already have its values",
                "check the targets of its patches; "
                f"the workload is the Deployment app in the namespace {NAMESPACE}",
            )
        objects = patched_objects

    for item in objects:
        _require_images(item)
        if _is_object(item, "Deployment", "app") and not overlay.evict_pods:
            _require_unlimited_tolerations(item)


def _require_unlimited_tolerations(app: Object) -> None:
    """Refuse a component that brings back the evictions which the experiment has turned off."""
    tolerations = app["spec"]["template"]["spec"].get("tolerations") or ()
    for taint in overlays.LOST_NODE_TAINTS:
        # A toleration without a key matches every taint. Kubernetes adds 300 s if none matches.
        matching = [entry for entry in tolerations if entry.get("key", taint) == taint]
        if not matching or "tolerationSeconds" in matching[0]:
            raise Refused(
                "use the components",
                f"kubernetes.evict_pods is false, but they limit the toleration of {taint}",
                "let the component tolerate that taint without tolerationSeconds",
            )


def _require_images(item: Object) -> None:
    """Refuse a container without an image. Kustomize adds one if a patch misspells a name."""
    containers = list(all_containers([item]))
    valid_names = [container.get("name", "") for container in containers if container.get("image")]

    for container in containers:
        if container.get("image"):
            continue

        name = container.get("name", "")
        similar_names = difflib.get_close_matches(name, valid_names, n=1)
        if similar_names:
            advice = f"did you mean {similar_names[0]}?"
        else:
            advice = f"give it an image, or patch one of: {', '.join(valid_names)}"
        cause = f"the container {name} of {item['kind']} {item['metadata']['name']} has no image"
        raise Refused("use the components", cause, advice)


def are_equivalent(first: list[Object], second: list[Object]) -> bool:
    """Return whether two renderings differ at most in the order of named entries.

    That order says nothing, because a patch moves the entries that it names to the front.
    """
    return bool(_sort_named_entries(first) == _sort_named_entries(second))


def _sort_named_entries(value: Any) -> Any:
    """Return a copy of a JSON value in which each list of objects is sorted by `name`."""
    if isinstance(value, list):
        return sorted(map(_sort_named_entries, value), key=_entry_name)
    if not isinstance(value, dict):
        return value

    result = {}
    for key, child in value.items():
        if key == "initContainers":  # They run one after another, so their order matters.
            result[key] = [_sort_named_entries(container) for container in child or ()]
        else:
            result[key] = _sort_named_entries(child)
    return result


def _entry_name(entry: object) -> str:
    return str(entry.get("name")) if isinstance(entry, dict) else ""


def user_images(overlay: Overlay) -> list[str]:
    """Return the images that only the user's components bring into the pods.

    Raises:
        Refused: a component is invalid or has no effect.
    """
    if not overlay.components:
        return []

    validate(overlay)
    lab_images = images(render(replace(overlay, components=())))
    return [image for image in images(render(overlay)) if image not in lab_images]


def require_local_images(overlay: Overlay) -> None:
    """Check that nodes without access to a registry can run the user's images.

    Raises:
        Refused: a container names its image by digest, or would always pull it.
    """
    if not overlay.components:
        return

    for container in all_containers(render(overlay)):
        image = with_default_tag(container["image"])
        tried = f"use the image {image} on the kind cluster"
        if "@" in image:
            cause = "the lab copies images from Docker into the nodes, which loses their digests"
            advice = f"docker tag {image} NAME:VERSION, and use that name in the component"
            raise Refused(tried, cause, advice)

        default_policy = "Always" if image.endswith(":latest") else "IfNotPresent"
        if container.get("imagePullPolicy", default_policy) == "Always":
            cause = "Kubernetes would pull it, but the nodes cannot reach a registry"
            advice = f"set `imagePullPolicy: IfNotPresent` on the container {container['name']}"
            raise Refused(tried, cause, advice)


def images(objects: Iterable[Object]) -> list[str]:
    """Return the images of all containers in these objects, each once and with a tag or digest."""
    names = [with_default_tag(container["image"]) for container in all_containers(objects)]
    return list(dict.fromkeys(names))


def all_containers(objects: Iterable[Object]) -> Iterator[Object]:
    """Yield the init containers and containers of all pods and pod templates in these objects."""
    for item in objects:
        pod = pod_template(item)
        if pod:
            yield from pod["spec"].get("initContainers") or ()
            yield from pod["spec"].get("containers") or ()


@functools.lru_cache(maxsize=32)
def _run_kustomize(overlay: Overlay, _fingerprint: str) -> list[Object]:
    """Render an overlay. The fingerprint is in the cache key, so an edited file is read again."""
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as temporary:
        program = kubectl()
        folder = overlays.write_kustomization(overlay, pods=0, folder=Path(temporary))
        result = shell.run_unchecked(
            [program, "kustomize", str(folder)], timeout_s=RENDER_TIMEOUT_S
        )
    if result.code:
        raise _kustomize_error(overlay, result.err)

    objects = map(_parse_yaml_document, result.out.split("\n---\n"))
    return [item for item in objects if not _is_object(item, "Namespace", NAMESPACE)]


def _kustomize_error(overlay: Overlay, stderr: str) -> Refused:
    cause = KUSTOMIZE_NOISE.sub("", stderr).strip()
    if "expected kind 'Component'" in cause:
        advice = (
            "begin its kustomization.yaml with: "
            "apiVersion: kustomize.config.k8s.io/v1alpha1, kind: Component"
        )
    elif "[noNs]" in cause:
        advice = f"add `namespace: {NAMESPACE}` to the metadata of the patch"
    else:
        advice = "compare it with manifests/mitigations/sidecar-limit"

    if overlay.components:
        tried = f"use the component {overlay.components[-1]}"
    else:
        tried = "render the lab's manifests"
    return Refused(tried, f"kustomize: {cause[-ERROR_LENGTH_MAX:]}", advice)


# Parsing takes longer than kustomize, and most documents are the same in all overlays.
@functools.lru_cache(maxsize=256)
def _parse_yaml_document(document: str) -> Object:
    return dict(YAML(typ="safe").load(document.removesuffix("\n") + "\n"))


def _is_object(item: Object, kind: str, name: str) -> bool:
    return (item["kind"], item["metadata"]["name"]) == (kind, name)
