"""Finds the pod specs in Kubernetes objects."""

from collections.abc import Iterable, Iterator

from lab.logs.deployment import Object


def pod_template(item: Object) -> Object | None:
    """Return the object itself if it is a pod, the pod template of a controller, and otherwise None."""
    if item["kind"] == "Pod":
        return item
    spec = item.get("spec") or {}
    template = spec.get("jobTemplate", {}).get("spec", spec).get("template")
    return template if isinstance(template, dict) and "containers" in template.get("spec", {}) else None


def pod_specs(objects: Iterable[Object]) -> Iterator[Object]:
    """Yield the spec of each pod and pod template in these objects."""
    return (template["spec"] for template in map(pod_template, objects) if template)
