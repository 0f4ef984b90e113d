"""Gives the result of an edge search to other programs: as pass or fail, JUnit XML and JSON.

A search passes if it has an answer. With `--at-least`, it passes only if no value up to that one is
harmful. There is one `SearchResult` for each *arm*, a variant of the experiment. It has a *view*
for each kind of harm: lost nodes, and broken *limits* (SLOs), in this order.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from lab.report.exports.junit import JunitCase, Outcome, render_junit_xml
from lab.report.sweep.proportions import exact_interval
from lab.studies.edge.answer import describe_result, describe_view
from lab.studies.edge.result import (
    NO_RECOVERY_LINK,
    NODES_LOST_LINK,
    SearchAttempt,
    SearchResult,
    Trial,
)
from lab.studies.edge.shipper import lines_lost

LINK_BY_JSON_KEY = {"nodes_lost": NODES_LOST_LINK, "stays_down": NO_RECOVERY_LINK}
"""These are the steps of the cascade, called *links*, whose thresholds `edge.json` has."""


def check_result(search: SearchResult, at_least: float | None) -> Outcome:
    """Return "failure" for harm up to `at_least`, "error" if the runs cannot tell, or "passed"."""
    outcomes = {_check_view(view, at_least) for view in search.views}
    if "failure" in outcomes:
        return "failure"
    return "error" if "error" in outcomes else "passed"


def _check_view(view: SearchResult, at_least: float | None) -> Outcome:
    if at_least is None:
        return "error" if view.inconclusive or view.doubted_harm else "passed"

    is_harmless = view.is_harmless_up_to(at_least)  # This is None if the runs cannot tell.
    if is_harmless is False:
        return "failure"
    return "passed" if is_harmless and not view.inconclusive else "error"


def as_junit(
    experiment: str, world: str, searches: Sequence[SearchResult], at_least: float | None
) -> bytes:
    """Return `junit.xml`. Each arm has test cases for its answer, and then one for each attempt."""
    cases = []
    for search in searches:
        if at_least is None:
            arm_cases = [_edge_case(search)]
        else:
            arm_cases = [_required_value_case(view, at_least) for view in search.views]
        arm_cases += _attempt_cases(search, at_least)

        prefix = f"{search.arm}: " if search.arm else ""
        cases += [replace(case, name=prefix + case.name) for case in arm_cases]

    suite = f"{experiment}.edge"
    summary = "\n".join(map(describe_result, searches))
    return render_junit_xml(suite, cases, {"world": world}, summary, {"time": "0.000"})


def _edge_case(search: SearchResult) -> JunitCase:
    """Return a case that passes only if a harmless run lies before the first harmful one."""
    has_harmless_side = all(view.survived for view in search.views)
    has_harmful_side = any(view.first_harm for view in search.views)

    outcome = check_result(search, at_least=None)
    if outcome == "passed" and not (has_harmless_side and has_harmful_side):
        outcome = "failure"
    return JunitCase("the edge is found", outcome, describe_result(search))


def _required_value_case(view: SearchResult, at_least: float) -> JunitCase:
    claim = "limits are kept with" if view.by_limits else "nodes survive"
    name = f"{claim} {view.field}={at_least:g}"
    return JunitCase(name, _check_view(view, at_least), describe_view(view))


def _attempt_cases(search: SearchResult, at_least: float | None) -> Iterator[JunitCase]:
    # All views have the same attempts in the same order, but each judges its own kind of harm.
    for entries in zip(*(view.attempts for view in search.views), strict=True):
        value, attempt, _ = entries[0]
        harms = [entry.is_harmful for entry in entries]

        # Harm fails a case only up to `at_least`, because a search has to go beyond the edge.
        must_be_harmless = at_least is not None and search.axis.is_up_to(value, at_least)
        outcome: Outcome = "passed"
        if any(harms) and must_be_harmless:
            outcome = "failure"
        elif None in harms:  # The attempt has no clear result in at least one view.
            outcome = "skipped"

        name = f"{attempt.name} with {search.field}={value:g}"
        yield JunitCase(name, outcome, attempt.describe())


def as_json(experiment: str, world: str, searches: Sequence[SearchResult]) -> dict[str, Any]:
    """Return the content of `edge.json`."""
    arms = [_arm_as_json(search) for search in searches]
    return {"experiment": experiment, "world": world, "arms": arms}


def _arm_as_json(search: SearchResult) -> dict[str, Any]:
    arm: dict[str, Any] = {
        "arm": search.arm,
        "field": search.field,
        "from": search.axis.harmless,
        "to": search.axis.harmful,
        "answer": describe_result(search),
        "edges": {key: _threshold_as_json(search, link) for key, link in LINK_BY_JSON_KEY.items()},
    }

    limit_view = search.views[-1]
    has_limits = limit_view.by_limits  # Without limits, the last view is that of lost nodes.
    if has_limits:
        arm["limit_edge"] = {
            "first": limit_view.first_broken_limits,
            "kept": limit_view.survived,
            "broken": limit_view.first_harm,
        }

    loss_values = [] if search.by_limits else search.sides_of_edge
    arm["losses"] = [_losses_as_json(search, value) for value in loss_values]
    arm["runs"] = [_run_as_json(run, has_limits=has_limits) for run in search.runs]
    arm["attempts"] = [_attempt_as_json(entry) for entry in search.attempts]
    arm["runs_saved"] = search.runs_saved()
    return arm


def _threshold_as_json(search: SearchResult, link: int) -> dict[str, Any] | None:
    threshold = None if search.by_limits else search.threshold(link)
    if threshold is None:
        return None

    likely = None
    if threshold.value is not None:
        likely = [float(f"{value:.3g}") for value in search.estimate(link).likely]
    return {
        "found": threshold.found,
        "value": threshold.value,
        "exceptions": [value for value, _ in threshold.exceptions],
        "likely": likely,
        "simulated": float(f"{search.hints[link]:.3g}") if link in search.hints else None,
    }


def _losses_as_json(search: SearchResult, value: float) -> dict[str, Any]:
    runs_with_loss, runs = search.count_losses(value)
    return {
        "value": value,
        "runs_with_loss": runs_with_loss,
        "runs": runs,
        "share_interval": [round(end, 3) for end in exact_interval(runs_with_loss, runs)],
    }


def _run_as_json(run: Trial, *, has_limits: bool) -> dict[str, Any]:
    fields: dict[str, Any] = {"value": run.value}
    fields |= {key: run.link_fired(link) for key, link in LINK_BY_JSON_KEY.items()}
    if run.verdict.shippers:
        fields["lines_lost"] = lines_lost(run)
    if has_limits:
        fields["limit_broken"] = run.broke_limit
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
