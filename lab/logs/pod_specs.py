"""Finds the pod specs in Kubernetes objects, and builds the parts of the lab's own shipper pods.

The lab builds such pods for the shippers that come with it, and for a user's bare config file.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

Object = dict[str, Any]

DAEMON_SET_RESOURCES = {"requests": {"cpu": "35m", "memory": "64Mi"}, "limits": {"memory": "512Mi"}}
"""A shipper in a DaemonSet requests as much CPU as seven sidecars, which request 5m each."""


def pod_template(item: Object) -> Object | None:
    """Return a pod itself, the pod template of a controller, or None for any other object."""
    if item["kind"] == "Pod":
        return item

    spec = item.get("spec") or {}
    if "jobTemplate" in spec:  # A CronJob has its pod template inside the template of its Job.
        spec = spec["jobTemplate"].get("spec", spec)

    template = spec.get("template")
    if isinstance(template, dict) and "containers" in template.get("spec", {}):
        return template
    return None


def pod_specs(objects: Iterable[Object]) -> Iterator[Object]:
    """Yield the spec of each pod and pod template in these objects."""
    return (template["spec"] for template in map(pod_template, objects) if template)


def container_env(variables: Mapping[str, str]) -> list[Object]:
    """Return the `env` of a shipper's container: these variables, and its pod's and node's name."""
    env: list[Object] = [{"name": name, "value": value} for name, value in variables.items()]
    for name, path in (("POD_NAME", "metadata.name"), ("NODE_NAME", "spec.nodeName")):
        env.append({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}})
    return env


def daemon_set_spec(name: str, labels: Mapping[str, str], pod: Object) -> Object:
    """Return the spec of a DaemonSet that runs `pod`, and selects its pods by this name."""
    selector = {"app.kubernetes.io/name": name}
    # Only root may read the containers' logs.
    pod = {"enableServiceLinks": False, "securityContext": {"runAsUser": 0}, **pod}
    template = {"metadata": {"labels": {**selector, **labels}}, "spec": pod}
    return {"selector": {"matchLabels": selector}, "template": template}
