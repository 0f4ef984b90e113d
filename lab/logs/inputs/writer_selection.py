"""Applies a config's rules about pods to the writers, and searches for the options with which the rules keep them."""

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

_ATTRIBUTES = {"label": "labels", "annotation": "annotations", "namespace label": "namespace_labels"}
_TRIES_MAX = 3000
"""This many tries take under a second, and cover a rule with three fields and ten values."""


@dataclass(slots=True)
class WriterSelection:
    """Holds the plan's sentences about these rules, and the options without which no route keeps the writers."""

    warnings: list[str] = field(default_factory=list)
    untested: list[str] = field(default_factory=list)
    options: list[str] = field(default_factory=list)


def select_writers(routes: Sequence[Sequence[PodRule]], writers: WriterPods) -> WriterSelection:
    """Judge the routes that a pod's lines can take. They arrive if all rules of one route keep the pod."""
    selection = WriterSelection()
    open_routes = [route for route in routes if not _dropping(route, writers)]
    if routes and not open_routes:
        solutions = [(route, _solve(route, writers)) for route in routes]
        route, solved = next((pair for pair in solutions if pair[1]), solutions[0])
        selection.options = _options(writers, solved) if solved else []
        rule = _dropping(route, writers)[0]
        advice = f"Add {' '.join(selection.options)}" if solved else _advice_for_one(rule, writers)
        selection.warnings.append(f"{_drops(rule)}, so no line arrives unless it takes another route. {advice}")
    for route in routes if open_routes else ():
        for rule in _dropping(route, writers)[:1]:
            option = f" To test it, use {' '.join(_options(writers, solved))}." if (solved := _solve(route, writers)) else ""
            selection.untested.append(f"{_drops(rule)}, so its route gets no line.{option}")
    for rule in (rule for route in open_routes for rule in route):
        start = f"The {rule.title} ({rule.title.where}) selects pods{_by(rule)}"
        if rule.keeps.holds(writers):
            selection.untested.append(f"{start}. It keeps the writers, and is not tested with other pods.")
        else:
            selection.untested.append(f"{start}. The lab cannot tell whether it keeps the writers{_advice_if_unknown(rule)}")
    return selection


def _dropping(route: Sequence[PodRule], writers: WriterPods) -> list[PodRule]:
    return [rule for rule in route if rule.keeps.holds(writers) is False]


def _by(rule: PodRule) -> str:
    return f" by the {join_with_and([str(one) for one in rule.keeps.fields])}" if rule.keeps.fields else ""


def _drops(rule: PodRule) -> str:
    return f"The {rule.title} ({rule.title.where}) drops the writers{_by(rule)}"


def _advice_for_one(rule: PodRule, writers: WriterPods) -> str:
    """Advise on a rule that no writers pass together with the others, as when each is on its own branch of a pipeline."""
    if solved := _solve([rule], writers):
        return f"This rule alone keeps them with {' '.join(_options(writers, solved))}"
    fixed = _fixed_fields(rule)
    if len(fixed) == len(rule.keeps.fields):
        return "No option changes that, so remove the rule for the test."
    if fixed:
        return f"No option changes the {join_with_and(fixed)}, so remove that condition for the test."
    return f"Give them matching values with {OPTIONS}, or remove the rule for the test."


def _advice_if_unknown(rule: PodRule) -> str:
    fixed = _fixed_fields(rule)
    if not fixed:
        return f"; if no line arrives, use {OPTIONS}."
    advice = f". No option changes the {join_with_and(fixed)}, so remove that condition if no line arrives."
    return advice if len(fixed) == len(rule.keeps.fields) else f"{advice} Options named --writer-* set the rest."


def _has_option(one: PodField) -> bool:
    return one.kind == "namespace" or one.kind in _ATTRIBUTES


def _fixed_fields(rule: PodRule) -> list[str]:
    """Return what the rule looks at, and no option of the writers sets."""
    return [str(one) for one in rule.keeps.fields if not _has_option(one)]


def _solve(route: Sequence[PodRule], writers: WriterPods) -> WriterPods | None:
    """Return writers that no rule of the route drops, if the search finds any."""
    while dropping := _dropping(route, writers):
        passed = [dropping[0], *(rule for rule in route if rule not in dropping)]
        candidates = itertools.islice(_variants(dropping[0].keeps, writers), _TRIES_MAX)
        if (better := next((one for one in candidates if not _dropping(passed, one)), None)) is None:
            return None
        writers = better
    return writers


def words_in(texts: Sequence[str]) -> list[str]:
    """Return the literal words of values and regular expressions, as candidates for a matching name."""
    plain = (re.sub(r"\\[A-Za-z]|\(\?\w+[:)]|\[.*?\]|\.[*+]|\{.*?\}", " ", text).replace("\\", "") for text in texts)
    return [re.sub(r"^(?=-)|(?<=-)$", "a", word) for text in plain for word in re.findall(r"[\w.-]+", text)]


def _variants(test: PodTest, writers: WriterPods) -> Iterator[WriterPods]:
    """Yield the writers with words of the test as the values of its fields, beginning with the fewest changes."""
    values = list(dict.fromkeys([*words_in(test.texts)[:30], "test", "true"]))
    fields = [one for one in test.fields if _has_option(one)]
    for chosen in (chosen for count in (1, 2, 3) for chosen in itertools.combinations(fields[:6], count)):
        for assigned in itertools.islice(itertools.product(values, repeat=len(chosen)), _TRIES_MAX):
            with suppress(Refused):
                changed = writers
                for one, value in zip(chosen, assigned, strict=True):
                    changed = _with_value(changed, one, value)
                yield changed


def _with_value(writers: WriterPods, one: PodField, value: str) -> WriterPods:
    if one.kind == "namespace":
        return replace(writers, namespace=value)
    if (one.kind, one.key, writers.namespace) == ("label", NAME_LABEL, LAB_NAMESPACE):
        writers = replace(writers, namespace=LABELLED_NAMESPACE)
    name = _ATTRIBUTES[one.kind]
    return replace(writers, **{name: {**getattr(writers, name), one.key: value}})  # type: ignore[arg-type]


def _options(before: WriterPods, after: WriterPods) -> list[str]:
    options = [f"--writer-namespace {after.namespace}"] if after.namespace != before.namespace else []
    for kind, name in _ATTRIBUTES.items():
        added = (f"{key}={value}" for key, value in getattr(after, name).items() if getattr(before, name).get(key) != value)
        options += [f"--writer-{kind.replace(' ', '-')} {shlex.quote(pair)}" for pair in added]
    return options
