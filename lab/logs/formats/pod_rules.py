"""Describes the rules by which a shipper's config keeps or drops the lines of a pod.

The lab's own pods, the *writers*, produce the log lines of a test. Before it starts, the lab checks
whether the config would ignore them. Each parser turns its filters into a `PodCondition` for that:

    in_shop = field_matches("$kubernetes['namespace_name']", "^shop$")
    in_shop.negated().holds(writers)  # True, unless the writers run in the namespace shop
"""

import re
import warnings
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Literal, NamedTuple

from lab.logs.formats.text import Text
from lab.logs.writer_pods import CONTAINER_NAME, OWNER_KIND, WORKLOAD_NAME, WriterPods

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
    "label": r"(?:kubernetes\.(?:pod_)?labels|k8s\.pod\.labels?)\.(.+)",
    "annotation": r"(?:kubernetes\.(?:pod_)?annotations|k8s\.pod\.annotations?)\.(.+)",
    "namespace label": (
        r"(?:kubernetes\.namespace_labels|kubernetes_namespace\.labels|k8s\.namespace\.labels?)"
        r"\.(.+)"
    ),
    "container": r"kubernetes\.container[._]name|k8s\.container\.name",
}
"""Fluent Bit, Fluentd, Vector, Filebeat and the Collector give these names to a pod's metadata."""


Truth = bool | None
"""This is the result of a test. None means that it depends on something that the lab does not
know, such as a line's text."""


class PodField(NamedTuple):
    """Names a part of a pod's metadata. Only labels and annotations have a key."""

    kind: FieldKind
    key: str = ""

    def __str__(self) -> str:
        return f"{self.kind} {self.key}".strip()

    def value_of(self, writers: WriterPods) -> str | None:
        """Return the writers' value of this field, or None if they lack it."""
        single_values = {
            "namespace": writers.namespace,
            "container": CONTAINER_NAME,
            "controller kind": OWNER_KIND,
            "controller name": WORKLOAD_NAME,
        }
        if self.kind in single_values:
            return single_values[self.kind]

        entries = {
            "label": writers.all_labels,
            "annotation": writers.annotations,
            "namespace label": writers.all_namespace_labels,
        }[self.kind]
        # Many programs replace the punctuation in keys, so the comparison ignores it.
        values = {with_underscores(key): value for key, value in entries.items()}
        return values.get(with_underscores(self.key))


@dataclass(frozen=True, slots=True)
class PodCondition:
    """A condition on a pod's metadata.

    Args:
        holds: returns the result for the writers.
        fields: the metadata that the test looks at.
        texts: the values and patterns with which the test compares the fields.
    """

    holds: Callable[[WriterPods], Truth]
    fields: tuple[PodField, ...] = ()
    texts: tuple[str, ...] = ()

    def negated(self) -> "PodCondition":
        return PodCondition(lambda writers: negate(self.holds(writers)), self.fields, self.texts)


class PodRule(NamedTuple):
    """Holds a filter's name with its place, and the test for the pods whose lines it keeps."""

    title: Text
    keeps: PodCondition


def with_underscores(key: str) -> str:
    """Return a key as Prometheus spells it: "example.com/team" becomes "example_com_team"."""
    return re.sub(r"\W", "_", key)


def pod_field(path: str) -> PodField | None:
    """Return the metadata at a record's path, or None if the path leads to something else.

    Both `$kubernetes['labels']['team']` and `.kubernetes.pod_labels.team` are the label team.
    """
    # The programs write a path with dots or brackets. The Collector also puts a prefix before it.
    dotted = ".".join(re.findall(r"[^\s$.\[\]'\"]+", path))
    dotted = re.sub(r"^(?:resource\.attributes|resource|attributes)\.", "", dotted)

    for kind, pattern in _PATH_PATTERNS.items():
        if match := re.fullmatch(pattern, dotted):
            return PodField(kind, key="".join(match.groups()))
    return None


def undecidable(fields: tuple[PodField, ...] = ()) -> PodCondition:
    """Return a test whose result is always unknown, and which is known to look at `fields`."""
    return PodCondition(lambda _: None, fields)


def opaque_rule_test(rule: str) -> PodCondition:
    """Return the undecidable test for a script or setting that the lab cannot interpret.

    If the rule mentions `container_name`, its fields are the kinds of metadata that it mentions.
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


def all_of(tests: Sequence[PodCondition]) -> PodCondition:
    """Return the test that holds if all of these tests do."""
    fields = tuple(dict.fromkeys(chain.from_iterable(test.fields for test in tests)))
    texts = tuple(chain.from_iterable(test.texts for test in tests))
    return PodCondition(
        lambda writers: all_hold(test.holds(writers) for test in tests), fields, texts
    )


def any_of(tests: Sequence[PodCondition]) -> PodCondition:
    """Return the test that holds if one of these tests does."""
    return all_of([test.negated() for test in tests]).negated()


def field_matches(path: str, pattern: str) -> PodCondition:
    """Return the test that a record has a field at this path, in which the pattern is found."""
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
