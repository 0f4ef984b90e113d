"""Gives the result of an edge search to other programs: as pass or fail, JUnit XML and JSON.

There is one `SearchResult` for each *arm*, a variant of the experiment. It has up to two *edges*:
the value from which nodes are lost, and the value from which an SLO (a *limit*) breaks.

    the search                                   check_result   JUnit
    has too few clear runs to answer             error          error
    has a bad run up to `--at-least`             failure        failure
    finds no edge, and has no `--at-least`       passed         failure
    has any other answer                         passed         passed

The third row differs because JUnit's test case claims that "the edge is found".
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from lab.report.exports.junit import JunitCase, Outcome, render_junit_xml
from lab.report.sweep.proportions import exact_interval
from lab.studies.edge.answer import describe_edge, describe_result
from lab.studies.edge.edges import Edge, LimitEdge, NodeEdge, edges_of
from lab.studies.edge.result import (
    NO_RECOVERY_LINK,
    NODES_LOST_LINK,
    Grade,
    SearchAttempt,
    SearchResult,
    SearchRun,
)
from lab.studies.edge.shipper import lines_lost
from lab.studies.edge.thresholds import (
    Threshold,
    estimate_link,
    loss_threshold,
    recovery_threshold,
    runs_saved_by_hint,
)

JSON_BY_GRADE = {Grade.BAD: True, Grade.GOOD: False, Grade.UNKNOWN: None}
"""The keys of `edge.json` name a failure, as in `"nodes_lost": true`."""


def check_result(search: SearchResult, at_least: float | None) -> Outcome:
    """Return "failure" for a bad run up to `at_least`, "error" if that is open, or "passed"."""
    outcomes = {_check_edge(edge, at_least) for edge in edges_of(search)}
    if "failure" in outcomes:
        return "failure"
    return "error" if "error" in outcomes else "passed"


def _check_edge(edge: Edge, at_least: float | None) -> Outcome:
    if at_least is None:
        is_open = edge.first_suspect is not None
    else:
        grade = edge.grade_up_to(at_least)
        if grade is Grade.BAD:
            return "failure"
        is_open = grade is Grade.UNKNOWN
    return "error" if is_open or edge.is_inconclusive else "passed"


def as_junit(
    experiment: str, world: str, searches: Sequence[SearchResult], at_least: float | None
) -> bytes:
    """Return `junit.xml`. Each arm has test cases for its answer, and then one for each attempt."""
    cases = []
    for search in searches:
        if at_least is None:
            arm_cases = [_edge_found_test(search)]
        else:
            arm_cases = [_required_value_test(edge, at_least) for edge in edges_of(search)]
        arm_cases += _attempt_tests(search, at_least)

        prefix = f"{search.arm}: " if search.arm else ""
        cases += [replace(case, name=prefix + case.name) for case in arm_cases]

    suite = f"{experiment}.edge"
    summary = "\n".join(map(describe_result, searches))
    return render_junit_xml(suite, cases, {"world": world}, summary, {"time": "0.000"})


def _edge_found_test(search: SearchResult) -> JunitCase:
    # A good run must be good in every respect, whereas one kind of failure makes a run bad.
    has_good_side = all(edge.last_trusted_good is not None for edge in edges_of(search))
    has_bad_side = any(edge.first_bad is not None for edge in edges_of(search))

    outcome = check_result(search, at_least=None)
    if outcome == "passed" and not (has_good_side and has_bad_side):
        outcome = "failure"
    return JunitCase("the edge is found", outcome, describe_result(search))


def _required_value_test(edge: Edge, at_least: float) -> JunitCase:
    claim = "limits are kept with" if isinstance(edge, LimitEdge) else "nodes survive"
    name = f"{claim} {edge.search.field}={at_least:g}"
    return JunitCase(name, _check_edge(edge, at_least), describe_edge(edge))


def _attempt_tests(search: SearchResult, at_least: float | None) -> Iterator[JunitCase]:
    edges = edges_of(search)
    for entry in search.attempts:
        grades = {edge.grade_attempt(entry) for edge in edges}

        # A bad run fails its case only up to `at_least`, because a search must cross the edge.
        must_be_good = at_least is not None and search.axis.is_up_to(entry.value, at_least)
        outcome: Outcome = "passed"
        if Grade.BAD in grades and must_be_good:
            outcome = "failure"
        elif Grade.UNKNOWN in grades:
            outcome = "skipped"

        name = f"{entry.attempt.name} with {search.field}={entry.value:g}"
        yield JunitCase(name, outcome, entry.attempt.describe())


def as_json(experiment: str, world: str, searches: Sequence[SearchResult]) -> dict[str, Any]:
    """Return the content of `edge.json`. `world` says where the runs took place, such as "sim"."""
    arms = [_arm_as_json(search) for search in searches]
    return {"experiment": experiment, "world": world, "arms": arms}


def _arm_as_json(search: SearchResult) -> dict[str, Any]:
    limit_edge = {"limit_edge": _limit_edge_as_json(search)} if search.has_limits else {}
    node_edge = NodeEdge(search)
    loss_values = [] if search.limits_only else node_edge.sides
    return {
        "arm": search.arm,
        "field": search.field,
        "from": search.axis.harmless,
        "to": search.axis.harmful,
        "answer": describe_result(search),
        "edges": _thresholds_as_json(search),
        **limit_edge,
        "losses": [_losses_as_json(node_edge, value) for value in loss_values],
        "runs": [_run_as_json(run, has_limits=search.has_limits) for run in search.runs],
        "attempts": [_attempt_as_json(entry) for entry in search.attempts],
        "runs_saved": runs_saved_by_hint(search),
    }


def _limit_edge_as_json(search: SearchResult) -> dict[str, Any]:
    edge = LimitEdge(search)
    return {
        "first": edge.first_broken_limits,
        "kept": edge.last_trusted_good,
        "broken": edge.first_bad,
    }


def _thresholds_as_json(search: SearchResult) -> dict[str, Any]:
    if search.limits_only:
        return {"nodes_lost": None, "stays_down": None}
    return {
        "nodes_lost": _threshold_as_json(search, NODES_LOST_LINK, loss_threshold(search)),
        "stays_down": _threshold_as_json(search, NO_RECOVERY_LINK, recovery_threshold(search)),
    }


def _threshold_as_json(
    search: SearchResult, link: int, threshold: Threshold | None
) -> dict[str, Any] | None:
    """Describe the threshold of a *link*, which is a numbered step of the cascading failure."""
    if threshold is None:
        return None

    likely = None
    if threshold.value is not None:
        likely = [float(f"{value:.3g}") for value in estimate_link(search, link).likely]
    return {
        "found": threshold.found.value,
        "value": threshold.value,
        "exceptions": search.axis.sort([*threshold.bad_exceptions, *threshold.good_exceptions]),
        "likely": likely,
        "simulated": float(f"{search.hints[link]:.3g}") if link in search.hints else None,
    }


def _losses_as_json(edge: NodeEdge, value: float) -> dict[str, Any]:
    runs_with_loss, runs = edge.count_losses(value)
    return {
        "value": value,
        "runs_with_loss": runs_with_loss,
        "runs": runs,
        "share_interval": [round(end, 3) for end in exact_interval(runs_with_loss, runs)],
    }


def _run_as_json(run: SearchRun, *, has_limits: bool) -> dict[str, Any]:
    fields: dict[str, Any] = {
        "value": run.value,
        "nodes_lost": JSON_BY_GRADE[run.grade_by_link(NODES_LOST_LINK)],
        "stays_down": JSON_BY_GRADE[run.grade_by_link(NO_RECOVERY_LINK)],
    }
    if run.verdict.shippers:
        fields["lines_lost"] = lines_lost(run)
    if has_limits:
        fields["limit_broken"] = JSON_BY_GRADE[run.grade_by_limits()]
        fields |= run.verdict.model_dump(include={"limits"})
    fields["report"] = run.href
    return fields


def _attempt_as_json(entry: SearchAttempt) -> dict[str, Any]:
    return {
        "run": entry.attempt.round,
        "value": entry.value,
        "outcome": entry.attempt.outcome,
        "result": entry.attempt.describe(),
        "report": entry.attempt.href,
    }
