"""Describes the *writers*, which are the pods that write the lines of a shipper test.

A config may keep only the logs of certain namespaces, labels or annotations. The user can give
these to the writers, so that the config reads their lines as it would in production.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from lab.core.errors import Refused
from lab.deployments.deployment import Output

LAB_NAMESPACE = "lab"
WORKLOAD_NAME = "line-writer"
CONTAINER_NAME = "app"
OWNER_KIND = "ConfigMap"
"""The writers' `ownerReferences` name the ConfigMap with their program. Kubernetes deletes pods
whose owner does not exist, and a real ReplicaSet would delete or replace them.
"""
NAME_LABEL = "app.kubernetes.io/name"
USUAL_LABELS = {"app": WORKLOAD_NAME, NAME_LABEL: WORKLOAD_NAME}  # Most real pods have these.
OPTIONS = "--writer-namespace, --writer-namespace-label, --writer-label and --writer-annotation"
LABELLED_NAMESPACE = "writers"
"""The lab's namespace outlasts a test, so writers whose namespace needs labels run in this one."""

_EntryKind = Literal["label", "annotation", "namespace label"]
_CLUSTER_NAMESPACE = re.compile(r"default|kube-.*|local-path-storage")

# Kubernetes allows 63 characters in a name, and 253 in the prefix of a key.
DNS_LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_NAME = r"[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?"
_LABEL_VALUE = re.compile(f"(?:{_NAME})?")
_KEY = re.compile(rf"(?:(?=[^/]{{1,253}}/){DNS_LABEL}(?:\.{DNS_LABEL})*/)?{_NAME}")
"""The key of a label or an annotation is a name with an optional prefix, as in example.com/team."""


@dataclass(frozen=True, slots=True)
class WriterPods:
    """Holds the namespace, labels and annotations by which a config can select the writers.

    With `namespace_labels`, the default namespace is replaced by `LABELLED_NAMESPACE`.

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
            object.__setattr__(self, "namespace", LABELLED_NAMESPACE)  # The class is frozen.

        self._check_namespace()
        for kind, key, value in self._user_entries():
            tried = f"give the writers the {kind} {key!r}"
            _check_syntax(tried, kind, key, value)
            self._refuse_reserved_label(tried, kind, key)

    @property
    def all_labels(self) -> dict[str, str]:
        """Return `USUAL_LABELS`, if the writers have them, overridden by the user's labels."""
        usual_labels = USUAL_LABELS if self.has_usual_labels else {}
        return {**usual_labels, **self.labels}

    @property
    def all_namespace_labels(self) -> dict[str, str]:
        """Return the namespace's labels with the one that Kubernetes adds."""
        return {**self.namespace_labels, "kubernetes.io/metadata.name": self.namespace}

    def for_outputs(self, outputs: Iterable[Output]) -> "WriterPods":
        """Return the writers for a test with these outputs. OpenSearch gets no `USUAL_LABELS`.

        OpenSearch reads a dot as nesting. An index that has the label `app` from any pod rejects
        `app.kubernetes.io/name`, and the reverse.
        """
        if any(output.kind == "opensearch" for output in outputs):
            return replace(self, has_usual_labels=False)
        return self

    def describe(self) -> str:
        """Return a text such as "namespace shop, pods app-*, container app, label team=a"."""
        parts = [f"namespace {self.namespace}", "pods app-*", f"container {CONTAINER_NAME}"]
        defaults = [
            (key, value) for key, value in self.all_labels.items() if key not in self.labels
        ]
        parts += [f"label {key}={value}" for key, value in defaults]
        parts += [f"{kind} {key}={value}" for kind, key, value in self._user_entries()]
        return ", ".join(parts)

    def _user_entries(self) -> Iterator[tuple[_EntryKind, str, str]]:
        """Yield each label and annotation that the user gave, as in `("label", "team", "a")`."""
        yield from (("label", *entry) for entry in self.labels.items())
        yield from (("annotation", *entry) for entry in self.annotations.items())
        yield from (("namespace label", *entry) for entry in self.namespace_labels.items())

    def _check_namespace(self) -> None:
        if self.namespace_labels and _CLUSTER_NAMESPACE.fullmatch(self.namespace):
            raise Refused(
                f"label the namespace {self.namespace}",
                "it belongs to the cluster, so its labels would outlast the test",
                f"use another one: --writer-namespace {LABELLED_NAMESPACE}",
            )
        if not re.fullmatch(DNS_LABEL, self.namespace):
            raise Refused(
                f"run the writers in the namespace {self.namespace!r}",
                "it is not a valid name",
                "use up to 63 lower-case letters, digits and hyphens",
            )

    def _refuse_reserved_label(self, tried: str, kind: _EntryKind, key: str) -> None:
        cause = "the lab finds and removes its pods by this label"
        if kind in ("label", "namespace label") and key.startswith("cascade-lab/"):
            raise Refused(tried, cause, "for the test, select the pods by another")
        if kind == "label" and key == NAME_LABEL and self.namespace == LAB_NAMESPACE:
            advice = "add --writer-namespace with another namespace, such as shop"
            raise Refused(tried, f"in the namespace {LAB_NAMESPACE}, {cause}", advice)


def _check_syntax(tried: str, kind: _EntryKind, key: str, value: object) -> None:
    if not _KEY.fullmatch(key):
        raise Refused(tried, "it is not a valid key", "use a key such as team or example.com/team")

    is_valid = isinstance(value, str) and (kind == "annotation" or _LABEL_VALUE.fullmatch(value))
    if not is_valid:
        advice = "use a text; a label has up to 63 letters, digits, dots and hyphens"
        raise Refused(tried, "its value is not valid", advice)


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
