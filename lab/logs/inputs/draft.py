"""Holds the objects of an input while the lab adapts them, with a sentence for each change."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from lab.logs.deployment import InputKind, Object
from lab.logs.inputs.release import Release

NAME_LENGTH_MAX = 40
"""Namespaces and label values have at most 63 characters, and the lab adds a prefix."""
NODE_STATE_FOLDER = "/var/lib/lab-shippers"
"""Each deployment has a folder below this one on the nodes, for the volumes that the lab gives it."""
METADATA_RULES = tuple(
    {"apiGroups": [group], "resources": resources, "verbs": ["get", "list", "watch"]}
    for group, resources in {"": ["pods", "namespaces", "nodes"], "apps": ["replicasets", "deployments"], "batch": ["jobs"]}.items()
)
"""With these RBAC rules a shipper can look up the metadata of pods, as the shippers' charts allow it."""


@dataclass(slots=True, repr=False)
class Draft:
    """Holds an input as objects. The text values of a Secret are in its `stringData`.

    Args:
        label: the input's name in messages.
        name: the deployment's name.
        kind: the kind of input.
        objects: the objects so far.
        content: the bytes from which the digest is computed.
        program: the shipper's program, if it is known before the objects are searched.
        file_labels: the user's name of a config file, by its path in the container.
        supplied: the kind, name and key of each value of a Secret or ConfigMap that the lab has set.
        namespace: the namespace of its Helm release or its wrapper, if it has one.
        unknown_keys: returns a clause for each key of the user's values that the chart does not have.
        release: the shipper's Helm release, if it has one.
        warnings: a sentence for each of the user's files that seems to have no effect.
    """

    label: str
    name: str
    kind: InputKind
    objects: list[Object]
    content: list[bytes]
    program: str = ""
    file_labels: dict[str, str] = field(default_factory=dict)
    supplied: set[tuple[str, str, str]] = field(default_factory=set)
    substitutions: list[str] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)
    secrets: set[str] = field(default_factory=set)
    namespace: str = ""
    unknown_keys: Callable[[], list[str]] = list
    release: Release | None = None
    warnings: tuple[str, ...] = ()

    def find(self, kind: str, namespace: str, name: str) -> Object | None:
        """Return an object, or None."""
        return next((item for item in self.objects if identity(item) == (kind, namespace, name)), None)

    def entries(self, kind: str, namespace: str, name: str) -> dict[str, str]:
        """Return the text values of a Secret or a ConfigMap for changing them. A missing object is created."""
        if (item := self.find(kind, namespace, name)) is None:
            self.objects.append(item := new_object(kind, namespace, name))
            if name != self.own_secret:
                self.substitutions.append(f"The input has no {kind} {name}, so the lab creates it.")
        values: dict[str, str] = item.setdefault(text_field(kind), {})
        return values

    @property
    def own_secret(self) -> str:
        """Return the name of the Secret for the values that belong to none of the input's objects."""
        return f"{self.name}-lab-values"


def dns_label(text: str) -> str:
    """Return a name that Kubernetes accepts for every kind of object."""
    return re.sub(r"[^a-z0-9]+", "-", text.lower())[:NAME_LENGTH_MAX].strip("-") or "shipper"


def identity(item: Object) -> tuple[str, str, str]:
    """Return an object's kind, namespace and name."""
    return item["kind"], item["metadata"].get("namespace", ""), item["metadata"]["name"]


def title(item: Object) -> str:
    """Return an object's name in sentences."""
    return f"{item['kind']} {item['metadata']['name']}"


def text_field(kind: str) -> str:
    """Return the field in which a Secret or a ConfigMap has its text values."""
    return "stringData" if kind == "Secret" else "data"


def new_object(kind: str, namespace: str, name: str, api_version: str = "v1") -> Object:
    """Return an object that has only its identity."""
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name} | ({"namespace": namespace} if namespace else {})}


def pod_spec(workload: Object) -> Object:
    """Return the spec of a workload's pods."""
    spec: Object = workload["spec"] if workload["kind"] == "Pod" else workload["spec"]["template"]["spec"]
    return spec


def containers(pod: Object) -> Iterator[Object]:
    """Yield the init containers and the containers of a pod's spec."""
    yield from pod.get("initContainers", ())
    yield from pod["containers"]


def cluster_role(name: str, rules: Sequence[Object], namespace: str, account: str) -> list[Object]:
    """Return a ClusterRole with these rules, and its binding to a service account."""
    group = "rbac.authorization.k8s.io"
    binding = {
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": namespace}],
    }
    return [
        new_object("ClusterRole", "", name, f"{group}/v1") | {"rules": list(rules)},
        new_object("ClusterRoleBinding", "", name, f"{group}/v1") | binding,
    ]
