"""Defines the namespace, owner, labels and annotations of the pods that write the lines of a shipper test."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from lab.core.errors import Refused
from lab.logs.deployment import Output

LAB_NAMESPACE = "lab"
WORKLOAD_NAME, CONTAINER_NAME = "line-writer", "app"
OWNER_KIND = "ConfigMap"
"""The writers' controller is the ConfigMap with their program. A ReplicaSet would delete or replace them, and Kubernetes deletes pods
whose owner does not exist."""
NAME_LABEL = "app.kubernetes.io/name"
USUAL_LABELS = {"app": WORKLOAD_NAME, NAME_LABEL: WORKLOAD_NAME}
OPTIONS = "--writer-namespace, --writer-namespace-label, --writer-label and --writer-annotation"
LABELLED_NAMESPACE = "writers"
"""The lab's own namespace outlasts a test, so writers whose namespace needs labels run in this one."""
_LASTING_NAMESPACE = re.compile(r"default|kube-.*|local-path-storage")
_DNS_LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_NAME = r"[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?"
_KEY = re.compile(rf"(?:(?=[^/]{{1,253}}/){_DNS_LABEL}(?:\.{_DNS_LABEL})*/)?{_NAME}")


@dataclass(frozen=True, slots=True)
class WriterPods:
    """Holds what a config can select the writers by.

    Raises:
        Refused: Kubernetes would reject a name or a value, or a label is one of the lab's own.
    """

    namespace: str = LAB_NAMESPACE
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    namespace_labels: Mapping[str, str] = field(default_factory=dict)
    has_usual_labels: bool = field(default=True, repr=False)

    def __post_init__(self) -> None:
        if self.namespace_labels and self.namespace == LAB_NAMESPACE:
            object.__setattr__(self, "namespace", LABELLED_NAMESPACE)
        if self.namespace_labels and _LASTING_NAMESPACE.fullmatch(self.namespace):
            cause = "it belongs to the cluster, so its labels would outlast the test"
            raise Refused(f"label the namespace {self.namespace}", cause, f"use another one: --writer-namespace {LABELLED_NAMESPACE}")
        if not re.fullmatch(_DNS_LABEL, self.namespace):
            advice = "use up to 63 lower-case letters, digits and hyphens"
            raise Refused(f"run the writers in the namespace {self.namespace!r}", "it is not a valid name", advice)
        for kind, entries in self._entries_by_kind():
            for key, value in entries.items():
                tried = f"give the writers the {kind} {key!r}"
                if not _KEY.fullmatch(key):
                    raise Refused(tried, "it is not a valid key", "use a key such as team or example.com/team")
                if not isinstance(value, str) or (kind != "annotation" and not re.fullmatch(f"(?:{_NAME})?", value)):
                    raise Refused(tried, "its value is not valid", "use a text; a label has up to 63 letters, digits, dots and hyphens")
                if kind != "annotation" and key.startswith("cascade-lab/"):
                    raise Refused(tried, "the lab finds and removes its pods by this label", "for the test, select the pods by another")
                if (kind, key, self.namespace) == ("label", NAME_LABEL, LAB_NAMESPACE):
                    cause = f"in the namespace {LAB_NAMESPACE}, the lab finds and removes its pods by this label"
                    raise Refused(tried, cause, "add --writer-namespace with another namespace, such as shop")

    @property
    def all_labels(self) -> dict[str, str]:
        """Return the usual labels of a team's pod and the user's, which replace them."""
        return {**(USUAL_LABELS if self.has_usual_labels else {}), **self.labels}

    @property
    def all_namespace_labels(self) -> dict[str, str]:
        """Return the namespace's labels with the one that Kubernetes adds."""
        return {**self.namespace_labels, "kubernetes.io/metadata.name": self.namespace}

    def for_outputs(self, outputs: Iterable[Output]) -> "WriterPods":
        """Return the writers for a test with these outputs. With OpenSearch, they lack the usual labels.

        OpenSearch reads a dot as nesting. An index that has the label `app` from any pod rejects `app.kubernetes.io/name`, and the reverse.
        """
        return replace(self, has_usual_labels=False) if any(output.kind == "opensearch" for output in outputs) else self

    def describe(self) -> str:
        """Return the pods in a few words."""
        entries = [f"{kind} {key}={value}" for kind, pairs in self._entries_by_kind() for key, value in pairs.items()]
        usual = [f"label {key}={value}" for key, value in self.all_labels.items() if key not in self.labels]
        return ", ".join([f"namespace {self.namespace}", "pods app-*", f"container {CONTAINER_NAME}", *usual, *entries])

    def _entries_by_kind(self) -> list[tuple[str, Mapping[str, str]]]:
        return [("label", self.labels), ("annotation", self.annotations), ("namespace label", self.namespace_labels)]


DEFAULT_WRITERS = WriterPods()


def parse_pairs(option: str, texts: Iterable[str]) -> dict[str, str]:
    """Return the values of an option that takes KEY=VALUE, by key.

    Raises:
        Refused: a text has no equals sign.
    """
    pairs = {}
    for text in texts:
        key, equals, value = text.partition("=")
        if not equals:
            raise Refused(f"use {option} {text!r}", "it has no value", f"{option} KEY=VALUE")
        pairs[key] = value
    return pairs
