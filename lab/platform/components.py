"""Renders the manifests with the user's kustomize components, checks the result, and lists the images that its pods need."""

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
KUSTOMIZE_NOISE = re.compile(r'''^.*accumulateDirectory: |recursed accumulation of path '[^']*': |^error: |\\*"''', re.MULTILINE)
"""This matches the call chain and the nested quotes that kustomize puts around the cause of an error."""
ADVICE_BY_ERROR = {
    "expected kind 'Component'": "begin its kustomization.yaml with: apiVersion: kustomize.config.k8s.io/v1alpha1, kind: Component",
    "[noNs]": f"add `namespace: {NAMESPACE}` to the metadata of the patch",
}
"""This maps a part of an error message of kustomize to the advice for that mistake."""


def can_render() -> bool:
    """Return whether kubectl is installed. A new machine has none until the lab has fetched its images."""
    try:
        kubectl()
    except Refused:
        return False
    return True


def render(overlay: Overlay, pods: int = 0) -> list[Object]:
    """Return the objects of an overlay with this number of workload pods, without the lab's namespace.

    Raises:
        Refused: kubectl is not installed, or kustomize rejects a component.
    """
    objects = copy.deepcopy(_render_cached(overlay, overlays.hash_overlay_files(overlay, paths.project() / "manifests")))
    for item in objects:
        if (item["kind"], item["metadata"]["name"]) == ("Deployment", "app"):
            item["spec"]["replicas"] = pods
    return objects


def validate(overlay: Overlay) -> None:
    """Check that each component changes the manifests, and that every container has an image.

    Raises:
        Refused: a component is invalid or has no effect, so that a run would judge a change that is not there.
    """
    if not overlay.components:
        return
    objects = render(replace(overlay, components=()))
    for count, component in enumerate(overlay.components, 1):
        before, objects = objects, render(replace(overlay, components=overlay.components[:count]))
        if are_equivalent(objects, before):
            raise Refused(
                f"use the component {component}",
                "it changes nothing: no patch matches an object, or the manifests already have its values",
                f"check the targets of its patches; the workload is the Deployment app in the namespace {NAMESPACE}",
            )
    for item in objects:
        _require_images(item)


def are_equivalent(first: list[Object], second: list[Object]) -> bool:
    """Return whether two renderings differ at most in the order of named entries. A patch moves the entries that it names to the front."""
    return bool(_sort_named_entries(first) == _sort_named_entries(second))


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
    for container in all_containers(render(overlay) if overlay.components else []):
        image = with_default_tag(container["image"])
        tried = f"use the image {image} on the kind cluster"
        if "@" in image:
            advice = f"docker tag {image} NAME:VERSION, and use that name in the component"
            raise Refused(tried, "the lab copies images from Docker into the nodes, which loses their digests", advice)
        if container.get("imagePullPolicy", "Always" if image.endswith(":latest") else None) == "Always":
            advice = f"set `imagePullPolicy: IfNotPresent` on the container {container['name']}"
            raise Refused(tried, "Kubernetes would pull it, but the nodes cannot reach a registry", advice)


def images(objects: Iterable[Object]) -> list[str]:
    """Return the images of all containers in these objects, each once and with its tag or digest."""
    return list(dict.fromkeys(with_default_tag(container["image"]) for container in all_containers(objects)))


def all_containers(objects: Iterable[Object]) -> Iterator[Object]:
    """Yield the init containers and the containers of all pods and pod templates in these objects."""
    for pod in filter(None, map(pod_template, objects)):
        yield from (*(pod["spec"].get("initContainers") or ()), *(pod["spec"].get("containers") or ()))


def _sort_named_entries(value: Any) -> Any:
    if isinstance(value, dict):  # Init containers run in their order, so that order is kept.
        return {
            key: [*map(_sort_named_entries, part or ())] if key == "initContainers" else _sort_named_entries(part)
            for key, part in value.items()
        }
    if isinstance(value, list):
        return sorted(map(_sort_named_entries, value), key=lambda entry: str(entry.get("name")) if isinstance(entry, dict) else "")
    return value


def _require_images(item: Object) -> None:
    """Refuse a container without an image. Kustomize adds one when a patch misspells the name of a container."""
    containers = list(all_containers([item]))
    complete = [container.get("name", "") for container in containers if container.get("image")]
    for name in (container.get("name", "") for container in containers if not container.get("image")):
        similar = difflib.get_close_matches(name, complete, 1)
        advice = f"did you mean {similar[0]}?" if similar else f"give it an image, or patch one of: {', '.join(complete)}"
        raise Refused("use the components", f"the container {name} of {item['kind']} {item['metadata']['name']} has no image", advice)


@functools.lru_cache(maxsize=32)
def _render_cached(overlay: Overlay, _fingerprint: str) -> list[Object]:
    """Run kustomize. The fingerprint is part of the cache key, so that an edited component is rendered again."""
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder:
        result = shell.run_unchecked(
            [kubectl(), "kustomize", str(overlays.write_kustomization(overlay, 0, Path(folder)))], timeout_s=RENDER_TIMEOUT_S
        )
    if result.code:
        cause = KUSTOMIZE_NOISE.sub("", result.err).strip()
        advice = next(
            (text for part, text in ADVICE_BY_ERROR.items() if part in cause), "compare it with manifests/mitigations/sidecar-limit"
        )
        tried = f"use the component {overlay.components[-1]}" if overlay.components else "render the lab's manifests"
        raise Refused(tried, f"kustomize: {cause[-ERROR_LENGTH_MAX:]}", advice)
    objects = map(_parse_yaml_document, result.out.split("\n---\n"))
    return [item for item in objects if (item["kind"], item["metadata"]["name"]) != ("Namespace", NAMESPACE)]


@functools.lru_cache(maxsize=256)
def _parse_yaml_document(document: str) -> Object:
    """Parse one YAML document. Parsing takes longer than kustomize, and most documents are the same in all overlays."""
    return dict(YAML(typ="safe").load(document.removesuffix("\n") + "\n"))
