"""Holds the Kubernetes objects of an input while the lab adapts them.

Every kind of input is first read into a `Draft`. Each later step changes the draft's objects in
place, and tells the user so with a sentence in `substitutions` or `left_out`.
`lab.deployments.load` turns the finished draft into a `Deployment`. The objects are plain
dictionaries, as in their YAML.
"""

import base64
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from lab.core.trees import strings
from lab.deployments.deployment import InputKind
from lab.deployments.inputs.sources.release import Release
from lab.logs.pod_specs import Object

NAME_LENGTH_MAX = 40
"""Namespaces and label values have at most 63 characters, and the lab adds a prefix."""
NODE_STATE_FOLDER = "/var/lib/lab-shippers"
"""Each deployment has a folder below this one on the nodes, for the volumes that the lab adds."""


@dataclass(frozen=True, slots=True)
class Key:
    """Names one value of a Secret or a ConfigMap: the object's kind and name, and the key in it."""

    kind: str
    name: str
    key: str


@dataclass(slots=True, repr=False)
class Draft:
    """Holds an input as objects. The text values of a Secret are in its `stringData`."""

    label: str  # The input's name in messages, such as "the chart ./vector".
    name: str  # The shipper's name in reports, and in the objects that the lab adds.
    kind: InputKind
    objects: list[Object] = field(default_factory=list)
    content: list[bytes] = field(default_factory=list)  # Their hash identifies the input.
    program: str = ""  # The shipper's program, if it is known before the objects are searched.
    file_labels: dict[str, str] = field(default_factory=dict)  # The user's names, by mounted path.

    # What the steps collect
    supplied: set[Key] = field(default_factory=set)  # The values that the lab has set.
    secrets: set[str] = field(default_factory=set)  # No message or report may show these.
    substitutions: list[str] = field(default_factory=list)  # What the lab has replaced or added.
    left_out: list[str] = field(default_factory=list)  # What the lab does not install.
    warnings: tuple[str, ...] = ()  # Which of the user's files seem to have no effect.

    # What is known if Helm, Flux, Argo CD or a similar tool installs the input
    namespace: str = ""
    release: Release | None = None
    describe_unknown_keys: Callable[[], list[str]] | None = None
    """Lists the likely typos in the release's values. It may download the chart, so it is called
    only to explain an error."""

    @property
    def lab_secret_name(self) -> str:
        """Return the name of the Secret for the values that fit none of the input's objects."""
        return f"{self.name}-lab-values"

    def of_kind(self, *kinds: str) -> list[Object]:
        return [item for item in self.objects if item["kind"] in kinds]

    def namespaces(self) -> set[str]:
        return {namespace_of(item) for item in self.objects} - {""}

    def find(self, kind: str, namespace: str, name: str) -> Object | None:
        """Return the object with this identity. An empty namespace finds an object without one."""
        for item in self.objects:
            if identity(item) == (kind, namespace, name):
                return item
        return None

    def ensure_entries(self, kind: str, namespace: str, name: str) -> dict[str, str]:
        """Return the text values of a Secret or a ConfigMap, which is created if it is missing."""
        item = self.find(kind, namespace, name)
        if item is None:
            item = new_object(kind, namespace, name)
            self.objects.append(item)
            if name != self.lab_secret_name:  # The input cannot be expected to have that one.
                self.substitutions.append(f"The input has no {kind} {name}, so the lab creates it.")

        entries: dict[str, str] = item.setdefault(text_field(kind), {})
        return entries


def dns_label(text: str) -> str:
    """Return a name that Kubernetes accepts for every kind of object: "my-app" for "My_App"."""
    hyphenated = re.sub(r"[^a-z0-9]+", "-", text.lower())
    return hyphenated[:NAME_LENGTH_MAX].strip("-") or "shipper"


def identity(item: Object) -> tuple[str, str, str]:
    """Return an object's kind, namespace and name."""
    return item["kind"], namespace_of(item), item["metadata"]["name"]


def namespace_of(item: Object) -> str:
    """Return an object's namespace, or an empty text if it names none."""
    namespace: str = item["metadata"].get("namespace", "")
    return namespace


def title(item: Object) -> str:
    """Return an object's name in sentences, such as "DaemonSet fluent-bit"."""
    return f"{item['kind']} {item['metadata']['name']}"


def text_field(kind: str) -> str:
    """Return the field in which a Secret or a ConfigMap has its text values."""
    return "stringData" if kind == "Secret" else "data"


def pod_spec(workload: Object) -> Object:
    """Return the spec of a workload's pods."""
    pod = workload if workload["kind"] == "Pod" else workload["spec"]["template"]
    spec: Object = pod["spec"]
    return spec


def containers(pod: Object) -> Iterator[Object]:
    """Yield the init containers and the containers of a pod's spec."""
    yield from pod.get("initContainers", ())
    yield from pod["containers"]


def service_account_name(pod: Object) -> str:
    """Return the service account under which a pod with this spec runs."""
    return pod.get("serviceAccountName") or pod.get("serviceAccount") or "default"


def new_object(kind: str, namespace: str, name: str, api_version: str = "v1") -> Object:
    """Return an object that has only its identity."""
    metadata = {"name": name}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata}


def secret_values(draft: Draft) -> set[str]:
    """Return the values of the draft's Secrets, both as text and in base64."""
    values: set[str] = set()
    for secret in draft.of_kind("Secret"):
        # A draft has decoded all text from `data` into `stringData`.
        values.update(secret.get("stringData", {}).values())

    # A value that is also the name of an object, as a user's name often is, is no secret.
    for item in draft.objects:
        metadata = item["metadata"]
        values -= set(strings([metadata.get("name"), metadata.get("namespace")]))

    hidden = set()
    for value in values:
        if value.strip():
            hidden |= {value.strip(), base64.b64encode(value.encode()).decode()}
    return hidden
