"""Searches for `--writer-*` options with which a config's rules keep the lines of a test.

The *writers* are the pods that write those lines, and the options set their namespace, labels and
annotations. For a rule that keeps only the namespaces `^(shop|bank)$`, the search finds
`--writer-namespace shop`.

The search is greedy. It takes the first rule that drops the writers, and tries the words in that
rule as values of the fields that it tests. The first change that passes this rule, and fails none
that passed before, is kept. Then comes the next rule; no change is ever taken back.
"""

import itertools
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from lab.core.errors import Refused
from lab.deployments.formats.pod_rules import PodCondition, PodField, PodRule
from lab.deployments.writer_pods import LAB_NAMESPACE, LABELLED_NAMESPACE, NAME_LABEL, WriterPods

Route = Sequence[PodRule]
"""A route has the rules that a line must pass between an input and an output."""
_TRIES_MAX = 3000
"""This many tries take under a second, and cover a rule with three fields and ten values."""
_WORDS_MAX = 30
_FIELDS_MAX = 6
_FALLBACK_WORDS = ("test", "true")
"""These are tried last, for a rule that excludes its own words or only requires a key."""
_REGEX_SYNTAX = re.compile(r"\\[A-Za-z]|\(\?\w+[:)]|\[.*?\]|\.[*+]|\{.*?\}")
"""This matches the parts of a regex that are not literal text, such as `(?i)`, `[a-z]` or `.*`."""


def find_options(route: Route, writers: WriterPods) -> list[str] | None:
    """Return the options with which no rule of a route drops the writers, or None if that fails."""
    changed = writers
    while dropping := dropping_rules(route, changed):
        obstacle = dropping[0]
        must_pass = [obstacle, *(rule for rule in route if rule not in dropping)]
        proposals = itertools.islice(_proposals(obstacle.keeps, changed), _TRIES_MAX)
        solution = next((pods for pods in proposals if not dropping_rules(must_pass, pods)), None)
        if solution is None:
            return None
        changed = solution
    return _options_between(writers, changed)


def dropping_rules(route: Route, writers: WriterPods) -> list[PodRule]:
    """Return the rules that certainly drop the writers. A rule whose result is unknown does not."""
    return [rule for rule in route if rule.keeps.holds(writers) is False]


def has_option(pod_field: PodField) -> bool:
    """Return whether a `--writer-*` option can set this field."""
    return pod_field.kind in ("namespace", "label", "annotation", "namespace label")


def words_in(texts: Sequence[str]) -> list[str]:
    """Return the literal words of values and regular expressions, as candidates for a name.

    A name cannot start or end with a hyphen, so `^team-.*` gives `team-a`.
    """
    words = []
    for text in texts:
        literal = _REGEX_SYNTAX.sub(" ", text).replace("\\", "")
        words += re.findall(r"[\w.-]+", literal)
    words = [f"a{word}" if word.startswith("-") else word for word in words]
    return [f"{word}a" if word.endswith("-") else word for word in words]


def _proposals(test: PodCondition, writers: WriterPods) -> Iterator[WriterPods]:
    """Yield the writers with the test's words in one of its fields, then in two, then in three."""
    words = list(dict.fromkeys([*words_in(test.texts)[:_WORDS_MAX], *_FALLBACK_WORDS]))
    settable = list(filter(has_option, test.fields))[:_FIELDS_MAX]
    for count in (1, 2, 3):
        for fields in itertools.combinations(settable, count):
            # The caller limits only the valid proposals, so the invalid ones need a limit here.
            for values in itertools.islice(itertools.product(words, repeat=count), _TRIES_MAX):
                with suppress(Refused):  # A word may not be valid in its field.
                    yield _with_values(writers, fields, values)


def _with_values(
    writers: WriterPods, fields: Sequence[PodField], values: Sequence[str]
) -> WriterPods:
    for (kind, key), value in zip(fields, values, strict=True):
        if kind == "namespace":
            writers = replace(writers, namespace=value)
        elif kind == "namespace label":
            writers = replace(writers, namespace_labels={**writers.namespace_labels, key: value})
        elif kind == "annotation":
            writers = replace(writers, annotations={**writers.annotations, key: value})
        elif kind == "label":
            # `WriterPods` refuses this label in the lab's namespace, so another one is needed.
            if key == NAME_LABEL and writers.namespace == LAB_NAMESPACE:
                writers = replace(writers, namespace=LABELLED_NAMESPACE)
            writers = replace(writers, labels={**writers.labels, key: value})
    return writers


def _options_between(before: WriterPods, after: WriterPods) -> list[str]:
    options = []
    if after.namespace != before.namespace:
        options.append(f"--writer-namespace {after.namespace}")

    for option, old, new in (
        ("--writer-label", before.labels, after.labels),
        ("--writer-annotation", before.annotations, after.annotations),
        ("--writer-namespace-label", before.namespace_labels, after.namespace_labels),
    ):
        for key, value in new.items():
            if old.get(key) != value:
                pair = shlex.quote(f"{key}={value}")
                options.append(f"{option} {pair}")
    return options
