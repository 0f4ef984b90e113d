"""Describes the rules by which a config keeps or drops the lines of a pod, so that the plan can apply them to the writers.

Each test of a rule has three results: True, False, and None if it depends on something that the lab does not know, such as a line's text.
"""

import re
import warnings
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any, Literal, NamedTuple

from lab.logs.formats.text import Text, listed, section, sections, strings
from lab.logs.writer_pods import CONTAINER_NAME, OWNER_KIND, WORKLOAD_NAME, WriterPods

FieldKind = Literal["namespace", "label", "annotation", "namespace label", "container", "controller kind", "controller name"]
_PATHS: dict[FieldKind, str] = {
    "namespace": r"kubernetes\.(?:namespace|namespace_name|pod_namespace)|k8s\.namespace\.name",
    "label": r"(?:kubernetes\.(?:pod_)?labels|k8s\.pod\.labels?)\.(.+)",
    "annotation": r"(?:kubernetes\.(?:pod_)?annotations|k8s\.pod\.annotations?)\.(.+)",
    "namespace label": r"(?:kubernetes\.namespace_labels|kubernetes_namespace\.labels|k8s\.namespace\.labels?)\.(.+)",
    "container": r"kubernetes\.container[._]name|k8s\.container\.name",
}
"""These are the names that Fluent Bit, Fluentd, Vector, Filebeat and the Collector give to a pod's metadata."""


class Unknown(Enum):
    """Stands for a value that the lab does not know. None stands for a value that is known to be missing."""

    VALUE = "unknown"


class PodField(NamedTuple):
    """Names a part of a pod's metadata. Only labels and annotations have a key."""

    kind: FieldKind
    key: str = ""

    def __str__(self) -> str:
        return f"{self.kind} {self.key}".strip()

    def value_of(self, writers: WriterPods) -> str | None:
        """Return the writers' value. Many programs replace the punctuation in keys, so it is ignored."""
        entries = {
            "label": writers.all_labels,
            "annotation": writers.annotations,
            "namespace label": writers.all_namespace_labels,
            "namespace": {"": writers.namespace},
            "container": {"": CONTAINER_NAME},
            "controller kind": {"": OWNER_KIND},
            "controller name": {"": WORKLOAD_NAME},
        }[self.kind]
        return {with_underscores(key): value for key, value in entries.items()}.get(with_underscores(self.key))


@dataclass(frozen=True, slots=True)
class PodTest:
    """Tests a pod. `fields` are what it looks at, and `texts` are the values and patterns with which it compares them."""

    holds: Callable[[WriterPods], bool | None] = lambda _: None
    fields: tuple[PodField, ...] = ()
    texts: tuple[str, ...] = ()

    def negated(self) -> "PodTest":
        """Return the opposite test."""
        return PodTest(lambda writers: None if (holds := self.holds(writers)) is None else not holds, self.fields, self.texts)


class PodRule(NamedTuple):
    """Holds a setting's name with its place, and the test that the pods pass whose lines it keeps."""

    title: Text
    keeps: PodTest


def with_underscores(key: str) -> str:
    """Return a key as Prometheus spells it."""
    return re.sub(r"\W", "_", key)


def pod_field(path: str) -> PodField | None:
    """Return the metadata at a record's path, such as `$kubernetes['labels']['team']` or `.kubernetes.pod_labels.team`."""
    dotted = re.sub(r"^(?:resource\.attributes|resource|attributes)\.", "", ".".join(re.findall(r"[^\s$.\[\]'\"]+", path)))
    matches = ((kind, re.fullmatch(pattern, dotted)) for kind, pattern in _PATHS.items())
    return next((PodField(kind, "".join(match.groups())) for kind, match in matches if match), None)


def unknown_test(rule: str) -> PodTest:
    """Return the test of a script or setting that the lab cannot interpret. If it names the container, it has the fields that it names."""
    if not re.search(r"(?i)container\W*_?name", rule):
        return PodTest()
    named = [PodField(kind) for kind in _PATHS if kind in rule.lower()]
    return PodTest(fields=tuple(named))


def compiled(pattern: str) -> re.Pattern[str] | None:
    """Return a regular expression of another language, or None if Python rejects it or may read it differently."""
    with warnings.catch_warnings(action="error"):
        try:
            return None if "[[:" in pattern or "${" in pattern else re.compile(pattern)
        except (re.error, Warning, RecursionError, OverflowError):
            return None


def all_hold(results: Iterable[bool | None]) -> bool | None:
    """Return the conjunction of results that may be unknown."""
    found = set(results)
    return False if False in found else None if None in found else True


def all_of(tests: Sequence[PodTest]) -> PodTest:
    """Return the test that holds if all of these do."""
    fields = tuple(dict.fromkeys(field for test in tests for field in test.fields))
    texts = tuple(text for test in tests for text in test.texts)
    return PodTest(lambda writers: all_hold(test.holds(writers) for test in tests), fields, texts)


def any_of(tests: Sequence[PodTest]) -> PodTest:
    """Return the test that holds if one of these does."""
    return all_of([test.negated() for test in tests]).negated()


def field_matches(path: str, pattern: str) -> PodTest:
    """Return the test that a record has this field, and that the pattern is found in it."""
    field, expression = pod_field(path), compiled(pattern)
    if field is None or expression is None:
        return PodTest(fields=(field,) if field else ())
    return PodTest(lambda writers: (value := field.value_of(writers)) is not None and bool(expression.search(value)), (field,), (pattern,))


def beats_condition(condition: Any) -> PodTest:
    """Return the test of a condition of Filebeat, such as `{not: {equals: {kubernetes.namespace: shop}}}`."""
    tests = []
    for name, operand in section(condition).items():
        if name in ("and", "or"):
            tests.append((all_of if name == "and" else any_of)([beats_condition(one) for one in sections(operand)]))
        elif name == "not":
            tests.append(beats_condition(operand).negated())
        elif name == "has_fields":
            tests += [field_matches(path, "") for path in strings(operand)]
        elif name in ("equals", "contains", "regexp"):
            for path, value in _flattened(operand):
                patterns = {"equals": f"^{re.escape(value)}$", "contains": re.escape(value), "regexp": value}
                tests.append(field_matches(path, value if "${" in value else patterns[name]))
        else:
            tests.append(PodTest())
    return all_of(tests) if tests else PodTest()


def _flattened(tree: Any, path: str = "") -> list[tuple[str, str]]:
    if isinstance(tree, dict):
        return [entry for key, item in tree.items() for entry in _flattened(item, f"{path}.{key}")]
    return [(path, str(value)) for value in listed(tree)]
