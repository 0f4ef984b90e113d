"""Applies a config's rules about pods to the *writers*, the pods that write the test's lines.

A *route* is one way from an input to an output, and lines arrive if all rules of one route keep
their pod. If a route drops the writers, the lab searches for `--writer-*` options that help.

The search is greedy. It takes the first rule that drops the writers, and tries the words in that
rule as values of the fields that it tests. The first change that passes this rule, and fails none
that passed before, is kept. Then comes the next rule; no change is ever taken back.
"""

import itertools
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.formats.pod_rules import PodField, PodRule, PodTest
from lab.logs.writer_pods import LAB_NAMESPACE, LABELLED_NAMESPACE, NAME_LABEL, OPTIONS, WriterPods

_Route = Sequence[PodRule]
_ATTRIBUTE_BY_FIELD_KIND = {
    "label": "labels",
    "annotation": "annotations",
    "namespace label": "namespace_labels",
}
_TRIES_MAX = 3000
"""This many tries take under a second, and cover a rule with three fields and ten values."""
_REGEX_SYNTAX = re.compile(r"\\[A-Za-z]|\(\?\w+[:)]|\[.*?\]|\.[*+]|\{.*?\}")


@dataclass(slots=True)
class WriterSelection:
    """Holds sentences for the user about the rules, and the `options` that any line needs."""

    warnings: list[str] = field(default_factory=list)
    untested: list[str] = field(default_factory=list)
    options: list[str] = field(default_factory=list)


def select_writers(routes: Sequence[_Route], writers: WriterPods) -> WriterSelection:
    """Tell which routes drop the writers' lines, and which options would change that."""
    open_routes = [route for route in routes if not _dropping_rules(route, writers)]
    if routes and not open_routes:
        return _without_open_route(routes, writers)

    untested = []
    for route in routes:
        if dropping := _dropping_rules(route, writers):
            sentence = f"{_describe(dropping[0], 'drops the writers')}, so its route gets no line."
            if options := _find_options(route, writers):
                sentence += f" To test it, use {' '.join(options)}."
            untested.append(sentence)

    for rule in itertools.chain(*open_routes):
        if rule.keeps.holds(writers):
            outcome = "It keeps the writers, and is not tested with other pods."
        else:
            outcome = _describe_unknown_outcome(rule)
        untested.append(f"{_describe(rule, 'selects pods')}. {outcome}")
    return WriterSelection(untested=untested)


def _without_open_route(routes: Sequence[_Route], writers: WriterPods) -> WriterSelection:
    """Warn that no line arrives, and name the options that open the first route that has any."""
    for route in routes:
        if options := _find_options(route, writers):
            rule = _dropping_rules(route, writers)[0]
            advice = f"Add {' '.join(options)}"
            break
    else:
        rule = _dropping_rules(routes[0], writers)[0]
        advice = _advice_for_rule_alone(rule, writers)

    drops = _describe(rule, "drops the writers")
    warning = f"{drops}, so no line arrives unless it takes another route. {advice}"
    return WriterSelection(warnings=[warning], options=options)


def _dropping_rules(route: _Route, writers: WriterPods) -> list[PodRule]:
    """Return the rules that certainly drop the writers. A rule whose result is unknown does not."""
    return [rule for rule in route if rule.keeps.holds(writers) is False]


def _describe(rule: PodRule, action: str) -> str:
    """Return a clause such as "The filter grep (a.conf, line 3) selects pods by the namespace"."""
    clause = f"The {rule.title} ({rule.title.where}) {action}"
    if fields := list(map(str, rule.keeps.fields)):
        clause += f" by the {join_with_and(fields)}"
    return clause


def _advice_for_rule_alone(rule: PodRule, writers: WriterPods) -> str:
    """Advise on one rule of a route that cannot be passed. Its rules may be on other branches."""
    if options := _find_options([rule], writers):
        return f"This rule alone keeps them with {' '.join(options)}"

    fixed = _fields_without_option(rule)
    if len(fixed) == len(rule.keeps.fields):
        return "No option changes that, so remove the rule for the test."
    if fixed:
        return (
            f"No option changes the {join_with_and(fixed)}, so remove that condition for the test."
        )
    return f"Give them matching values with {OPTIONS}, or remove the rule for the test."


def _describe_unknown_outcome(rule: PodRule) -> str:
    doubt = "The lab cannot tell whether it keeps the writers"
    fixed = _fields_without_option(rule)
    if not fixed:
        return f"{doubt}; if no line arrives, use {OPTIONS}."

    text = (
        f"{doubt}. No option changes the {join_with_and(fixed)}, "
        "so remove that condition if no line arrives."
    )
    if len(fixed) < len(rule.keeps.fields):
        text += " Options named --writer-* set the rest."
    return text


def _has_option(pod_field: PodField) -> bool:
    return pod_field.kind == "namespace" or pod_field.kind in _ATTRIBUTE_BY_FIELD_KIND


def _fields_without_option(rule: PodRule) -> list[str]:
    return [str(pod_field) for pod_field in rule.keeps.fields if not _has_option(pod_field)]


def _find_options(route: _Route, writers: WriterPods) -> list[str]:
    """Return the options with which no rule of a route drops the writers, or none if that fails."""
    changed = writers
    while dropping := _dropping_rules(route, changed):
        must_pass = [dropping[0], *(rule for rule in route if rule not in dropping)]
        for proposal in itertools.islice(_proposals(dropping[0].keeps, changed), _TRIES_MAX):
            if not _dropping_rules(must_pass, proposal):
                changed = proposal
                break
        else:
            return []
    return _options_between(writers, changed)


def words_in(texts: Sequence[str]) -> list[str]:
    """Return the literal words of values and regular expressions, as candidates for a name.

    A name cannot start or end with a hyphen, so `^team-.*` gives `team-a`.
    """
    words = []
    for text in texts:
        literal = _REGEX_SYNTAX.sub(" ", text).replace("\\", "")
        words += re.findall(r"[\w.-]+", literal)
    return [re.sub(r"^(?=-)|(?<=-)$", "a", word) for word in words]


def _proposals(test: PodTest, writers: WriterPods) -> Iterator[WriterPods]:
    """Yield the writers with the test's words in one of its fields, then in two, then in three."""
    words = list(dict.fromkeys([*words_in(test.texts)[:30], "test", "true"]))
    settable = list(filter(_has_option, test.fields))[:6]
    for count in (1, 2, 3):
        for fields in itertools.combinations(settable, count):
            for values in itertools.islice(itertools.product(words, repeat=count), _TRIES_MAX):
                with suppress(Refused):  # A word may not be valid in its field.
                    yield _with_values(writers, fields, values)


def _with_values(
    writers: WriterPods, fields: Sequence[PodField], values: Sequence[str]
) -> WriterPods:
    for (kind, key), value in zip(fields, values, strict=True):
        if kind == "namespace":
            writers = replace(writers, namespace=value)
            continue

        # In its own namespace, the lab finds its pods by the name label, so the writers must move.
        if kind == "label" and key == NAME_LABEL and writers.namespace == LAB_NAMESPACE:
            writers = replace(writers, namespace=LABELLED_NAMESPACE)
        attribute = _ATTRIBUTE_BY_FIELD_KIND[kind]
        entries = {**getattr(writers, attribute), key: value}
        writers = replace(writers, **{attribute: entries})  # type: ignore[arg-type]
    return writers


def _options_between(before: WriterPods, after: WriterPods) -> list[str]:
    options = []
    if after.namespace != before.namespace:
        options.append(f"--writer-namespace {after.namespace}")

    for kind, attribute in _ATTRIBUTE_BY_FIELD_KIND.items():
        option = "--writer-" + kind.replace(" ", "-")
        for key, value in getattr(after, attribute).items():
            if getattr(before, attribute).get(key) != value:
                pair = shlex.quote(f"{key}={value}")
                options.append(f"{option} {pair}")
    return options
