"""Checks whether a config's filters keep the *writers*, the pods that write the test's lines.

A *route* is the list of rules between an input and an output. Lines arrive if all rules of one
route keep their pod. The result is a set of sentences for the user, such as:

    The filter grep (a.conf, line 3) drops the writers by the namespace, so its route gets no line.
    To test it, use --writer-namespace shop.
"""

from collections.abc import Sequence

from lab.core.formatting import join_with_and
from lab.deployments.formats.pod_rules import PodRule
from lab.deployments.inputs.coverage.file_inputs import Coverage
from lab.deployments.inputs.coverage.writer_options import (
    Route,
    dropping_rules,
    find_options,
    has_option,
)
from lab.deployments.writer_pods import OPTIONS, WriterPods


def describe_route_coverage(routes: Sequence[Route], writers: WriterPods) -> Coverage:
    """Tell which routes drop the writers' lines, and which options would change that."""
    dropping = [route for route in routes if dropping_rules(route, writers)]
    keeping = [route for route in routes if not dropping_rules(route, writers)]
    if dropping and not keeping:
        return _warn_that_all_routes_drop(routes, writers)

    # Even a rule that keeps the writers is partly untested, since no pod shows what it drops.
    untested = [_describe_dropping_route(route, writers) for route in dropping]
    untested += [_describe_passed_rule(rule, writers) for route in keeping for rule in route]
    return Coverage(untested=untested)


def _describe_dropping_route(route: Route, writers: WriterPods) -> str:
    rule = dropping_rules(route, writers)[0]
    sentence = f"{_describe(rule, 'drops the writers')}, so its route gets no line."
    if options := find_options(route, writers):
        sentence += f" To test it, use {' '.join(options)}."
    return sentence


def _describe_passed_rule(rule: PodRule, writers: WriterPods) -> str:
    selects = _describe(rule, "selects pods")
    if rule.keeps.holds(writers) is None:
        return f"{selects}. {_describe_unknown_outcome(rule)}"
    return f"{selects}. It keeps the writers, and is not tested with other pods."


def _warn_that_all_routes_drop(routes: Sequence[Route], writers: WriterPods) -> Coverage:
    """Warn that no line arrives, with the options for the first route that options can fix."""
    for route in routes:
        if options := find_options(route, writers):
            rule = dropping_rules(route, writers)[0]
            return Coverage(
                warnings=[_no_line_warning(rule, f"Add {' '.join(options)}")], options=options
            )

    rule = dropping_rules(routes[0], writers)[0]
    return Coverage(warnings=[_no_line_warning(rule, _advice_for_rule_alone(rule, writers))])


def _no_line_warning(rule: PodRule, advice: str) -> str:
    cause = _describe(rule, "drops the writers")
    return f"{cause}, so no line arrives unless it takes another route. {advice}"


def _describe(rule: PodRule, action: str) -> str:
    """Return a clause such as "The filter grep (a.conf, line 3) selects pods by the namespace"."""
    clause = f"The {rule.title} ({rule.title.where}) {action}"
    if fields := list(map(str, rule.keeps.fields)):
        clause += f" by the {join_with_and(fields)}"
    return clause


def _advice_for_rule_alone(rule: PodRule, writers: WriterPods) -> str:
    """Advise on one rule, if no options pass its whole route.

    That can still help, because the config may not apply all of the route's rules to one line.
    """
    if options := find_options([rule], writers):
        return f"This rule alone keeps them with {' '.join(options)}"

    settable, fixed = _split_fields(rule)
    if not settable:
        return "No option changes that, so remove the rule for the test."
    if not fixed:
        return f"Give them matching values with {OPTIONS}, or remove the rule for the test."
    return f"No option changes the {join_with_and(fixed)}, so remove that condition for the test."


def _describe_unknown_outcome(rule: PodRule) -> str:
    doubt = "The lab cannot tell whether it keeps the writers"
    settable, fixed = _split_fields(rule)
    if not fixed:
        return f"{doubt}; if no line arrives, use {OPTIONS}."

    text = (
        f"{doubt}. No option changes the {join_with_and(fixed)}, "
        "so remove that condition if no line arrives."
    )
    if settable:
        text += " Options named --writer-* set the rest."
    return text


def _split_fields(rule: PodRule) -> tuple[list[str], list[str]]:
    """Name the fields of a rule that an option can set, and the others, such as "container"."""
    settable = [str(field) for field in rule.keeps.fields if has_option(field)]
    fixed = [str(field) for field in rule.keeps.fields if not has_option(field)]
    return settable, fixed
