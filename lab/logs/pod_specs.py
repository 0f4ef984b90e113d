"""Finds the pod specs in Kubernetes objects, and builds the parts that all of the lab's own shipper pods have."""

from collections.abc import Iterable, Iterator, Mapping

from lab.logs.deployment import Object

DAEMON_SET_RESOURCES = {"requests": {"cpu": "35m", "memory": "64Mi"}, "limits": {"memory": "512Mi"}}
"""A shipper in a DaemonSet requests the CPU of seven sidecars."""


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


def container_env(variables: Mapping[str, str]) -> list[Object]:
    """Return the `env` of a shipper's container: these variables, and the names of its pod and node."""
    fields = {"POD_NAME": "metadata.name", "NODE_NAME": "spec.nodeName"}
    env: list[Object] = [{"name": name, "value": value} for name, value in variables.items()]
    return env + [{"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in fields.items()]


def daemon_set_spec(name: str, labels: Mapping[str, str], pod: Object) -> Object:
    """Return the spec of a DaemonSet whose pods have this name label and run as root, because only root may read the containers' logs."""
    selector = {"app.kubernetes.io/name": name}
    pod = {"enableServiceLinks": False, "securityContext": {"runAsUser": 0}, **pod}
    return {"selector": {"matchLabels": selector}, "template": {"metadata": {"labels": {**selector, **labels}}, "spec": pod}}
