"""Describes the rules by which a shipper's config keeps or drops the lines of a pod.

The lab's own pods, the *writers*, produce the log lines of a test. Before it starts, the lab checks
whether the config would ignore them. Each parser turns its filters into a `PodCondition` for that:

    in_shop = field_matches("$kubernetes['namespace_name']", "^shop$")
    in_shop.negated().holds(writers)  # True, unless the writers run in the namespace shop
"""

import re
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Literal, NamedTuple

from lab.deployments.formats.text import Text
from lab.deployments.writer_pods import CONTAINER_NAME, OWNER_KIND, WORKLOAD_NAME, WriterPods

FieldKind = Literal[
    "namespace",
    "label",
    "annotation",
    "namespace label",
    "container",
    "controller kind",
    "controller name",
]
_PATH_PATTERNS: dict[FieldKind, str] = {
    "namespace": r"kubernetes\.(?:namespace|namespace_name|pod_namespace)|k8s\.namespace\.name",
    "label": r"(?:kubernetes\.(?:pod_)?labels|k8s\.pod\.labels?)\.(?P<key>.+)",
    "annotation": r"(?:kubernetes\.(?:pod_)?annotations|k8s\.pod\.annotations?)\.(?P<key>.+)",
    "namespace label": (
        r"(?:kubernetes\.namespace_labels|kubernetes_namespace\.labels|k8s\.namespace\.labels?)"
        r"\.(?P<key>.+)"
    ),
    "container": r"kubernetes\.container[._]name|k8s\.container\.name",
}
"""Fluent Bit, Fluentd, Vector, Filebeat and the Collector give these names to a pod's metadata.
The controller has no path, because only Prometheus's relabeling rules look at it."""
_PATH_PART = re.compile(r"""[^\s$.\[\]'"]+""")  # Dots, brackets and quotes separate the parts.
_COLLECTOR_PREFIX = re.compile(r"^(?:resource\.attributes|resource|attributes)\.")

Truth = bool | None
"""This is the result of a condition. None means that it depends on something that the lab does
not know, such as a line's text."""


class PodField(NamedTuple):
    """Names a part of a pod's metadata. Only labels and annotations have a key."""

    kind: FieldKind
    key: str = ""

    def __str__(self) -> str:
        return f"{self.kind} {self.key}".strip()

    def value_of(self, writers: WriterPods) -> str | None:
        """Return the writers' value of this field, or None if they lack it."""
        match self.kind:
            case "namespace":
                return writers.namespace
            case "container":
                return CONTAINER_NAME
            case "controller kind":
                return OWNER_KIND
            case "controller name":
                return WORKLOAD_NAME
            case "label":
                entries: Mapping[str, str] = writers.all_labels
            case "annotation":
                entries = writers.annotations
            case "namespace label":
                entries = writers.all_namespace_labels

        # Many programs replace the punctuation in keys, so the comparison ignores it.
        values = {with_underscores(key): value for key, value in entries.items()}
        return values.get(with_underscores(self.key))


@dataclass(frozen=True, slots=True)
class PodCondition:
    """A condition on a pod's metadata.

    Args:
        holds: returns the result for the writers.
        fields: the metadata that the condition looks at.
        texts: the values and patterns with which it compares the fields. From these and the
            fields, the lab proposes metadata with which the writers would pass.
    """

    holds: Callable[[WriterPods], Truth]
    fields: tuple[PodField, ...] = ()
    texts: tuple[str, ...] = ()

    def negated(self) -> "PodCondition":
        return PodCondition(lambda writers: negate(self.holds(writers)), self.fields, self.texts)


ALWAYS = PodCondition(holds=lambda _: True)


class PodRule(NamedTuple):
    """Holds a filter's name with its place, and the condition for the pods whose lines it keeps."""

    title: Text
    keeps: PodCondition


def with_underscores(key: str) -> str:
    """Return a key as Prometheus spells it: "example.com/team" becomes "example_com_team"."""
    return re.sub(r"\W", "_", key)


def pod_field(path: str) -> PodField | None:
    """Return the metadata at a record's path, or None if the path leads to something else.

    Both `$kubernetes['labels']['team']` and `.kubernetes.pod_labels.team` are the label team.
    """
    # `resource.attributes["k8s.namespace.name"]` becomes k8s.namespace.name.
    dotted = _COLLECTOR_PREFIX.sub("", ".".join(_PATH_PART.findall(path)))

    for kind, pattern in _PATH_PATTERNS.items():
        if match := re.fullmatch(pattern, dotted):
            return PodField(kind, key=match.groupdict().get("key", ""))
    return None


def undecidable(fields: tuple[PodField, ...] = ()) -> PodCondition:
    """Return a condition whose result is always unknown, and which is known to look at `fields`."""
    return PodCondition(lambda _: None, fields)


def opaque_condition(rule: str) -> PodCondition:
    """Return the undecidable condition for a script or setting that the lab cannot interpret.

    Fields are guessed only if the rule mentions `container_name`. A script that compares
    container_name and namespace_name, for example, gets the fields container and namespace.
    """
    if not re.search(r"(?i)container\W*_?name", rule):
        return undecidable()
    return undecidable(tuple(PodField(kind) for kind in _PATH_PATTERNS if kind in rule.lower()))


def compiled(pattern: str) -> re.Pattern[str] | None:
    """Compile another language's regular expression. Return None if Python may misread it."""
    has_posix_class = "[[:" in pattern
    has_variable = "${" in pattern
    if has_posix_class or has_variable:
        return None

    # Python only warns of some syntax that means something else in other languages, such as [a&&b].
    with warnings.catch_warnings(action="error"):
        try:
            return re.compile(pattern)
        except (re.error, Warning, RecursionError, OverflowError):
            return None


def negate(result: Truth) -> Truth:
    """Return the opposite of a result. An unknown result stays unknown."""
    return None if result is None else not result


def all_hold(results: Iterable[Truth]) -> Truth:
    """Return whether all results are true. One False decides, even if others are unknown."""
    distinct = set(results)
    if False in distinct:
        return False
    return None if None in distinct else True


def all_of(conditions: Sequence[PodCondition]) -> PodCondition:
    """Return the condition that holds if all of these conditions do."""
    fields = tuple(dict.fromkeys(chain.from_iterable(part.fields for part in conditions)))
    texts = tuple(chain.from_iterable(part.texts for part in conditions))
    return PodCondition(
        lambda writers: all_hold(part.holds(writers) for part in conditions), fields, texts
    )


def any_of(conditions: Sequence[PodCondition]) -> PodCondition:
    """Return the condition that holds if one of these conditions does."""
    return all_of([part.negated() for part in conditions]).negated()


def field_matches(path: str, pattern: str) -> PodCondition:
    """Return the condition that a record has a field at this path that contains the pattern."""
    field = pod_field(path)
    if field is None:
        return undecidable()
    expression = compiled(pattern)
    if expression is None:
        return undecidable((field,))

    def holds(writers: WriterPods) -> bool:
        value = field.value_of(writers)
        return value is not None and bool(expression.search(value))

    return PodCondition(holds, (field,), (pattern,))
