"""Checks whether a config's filters keep the *writers*, the pods that write the test's lines.

A *route* is the list of rules between an input and an output. Lines arrive if all rules of one
route keep their pod. The result is a set of sentences for the user, such as:

    The filter grep (a.conf, line 3) drops the writers by the namespace, so its route gets no line.
    To test it, use --writer-namespace shop.
"""

import itertools
from collections.abc import Sequence

from lab.core.formatting import join_with_and
from lab.logs.formats.pod_rules import PodRule
from lab.logs.inputs.coverage import Coverage
from lab.logs.inputs.writer_options import Route, dropping_rules, find_options, has_option
from lab.logs.writer_pods import OPTIONS, WriterPods


def select_writers(routes: Sequence[Route], writers: WriterPods) -> Coverage:
    """Tell which routes drop the writers' lines, and which options would change that."""
    open_routes = [route for route in routes if not dropping_rules(route, writers)]
    if routes and not open_routes:
        return _without_open_route(routes, writers)

    untested = []
    for route in routes:
        if dropping := dropping_rules(route, writers):
            sentence = f"{_describe(dropping[0], 'drops the writers')}, so its route gets no line."
            if options := find_options(route, writers):
                sentence += f" To test it, use {' '.join(options)}."
            untested.append(sentence)

    for rule in itertools.chain(*open_routes):
        if rule.keeps.holds(writers):
            outcome = "It keeps the writers, and is not tested with other pods."
        else:
            outcome = _describe_unknown_outcome(rule)
        untested.append(f"{_describe(rule, 'selects pods')}. {outcome}")
    return Coverage(untested=untested)


def _without_open_route(routes: Sequence[Route], writers: WriterPods) -> Coverage:
    """Warn that no line arrives, and name the options that open the first route that has any."""
    for route in routes:
        if options := find_options(route, writers):
            rule = dropping_rules(route, writers)[0]
            return Coverage(warnings=[_no_line(rule, f"Add {' '.join(options)}")], options=options)

    rule = dropping_rules(routes[0], writers)[0]
    return Coverage(warnings=[_no_line(rule, _advice_for_rule_alone(rule, writers))])


def _no_line(rule: PodRule, advice: str) -> str:
    cause = _describe(rule, "drops the writers")
    return f"{cause}, so no line arrives unless it takes another route. {advice}"


def _describe(rule: PodRule, action: str) -> str:
    """Return a clause such as "The filter grep (a.conf, line 3) selects pods by the namespace"."""
    clause = f"The {rule.title} ({rule.title.where}) {action}"
    if fields := list(map(str, rule.keeps.fields)):
        clause += f" by the {join_with_and(fields)}"
    return clause


def _advice_for_rule_alone(rule: PodRule, writers: WriterPods) -> str:
    """Advise on one rule of a route that cannot be passed. Its rules may be on other branches."""
    if options := find_options([rule], writers):
        return f"This rule alone keeps them with {' '.join(options)}"
    if not any(map(has_option, rule.keeps.fields)):
        return "No option changes that, so remove the rule for the test."
    if all(map(has_option, rule.keeps.fields)):
        return f"Give them matching values with {OPTIONS}, or remove the rule for the test."
    return f"No option changes the {_fixed_fields(rule)}, so remove that condition for the test."


def _describe_unknown_outcome(rule: PodRule) -> str:
    doubt = "The lab cannot tell whether it keeps the writers"
    if all(map(has_option, rule.keeps.fields)):
        return f"{doubt}; if no line arrives, use {OPTIONS}."

    text = (
        f"{doubt}. No option changes the {_fixed_fields(rule)}, "
        "so remove that condition if no line arrives."
    )
    if any(map(has_option, rule.keeps.fields)):
        text += " Options named --writer-* set the rest."
    return text


def _fixed_fields(rule: PodRule) -> str:
    """Name the fields of a rule that no option can set, as in "container and controller kind"."""
    return join_with_and([str(field) for field in rule.keeps.fields if not has_option(field)])
