"""Judges the history of a run, and returns its verdict.

A *link* is a step of the cascade, which fires or stays quiet. A *limit* is an SLO, which is broken
or kept. They give the *answer*: the platform *held* its steady state, it *deviated* from it, or
that is unknown. A *doubt* is something other than the experiment, such as a busy machine, that
could explain a result, and makes it unknown.

A check that crashes counts as a doubt. After a crash, `Crashes.attempt` returns None, and
`Crashes.collect` an empty list.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.checkers.actions import missed_action_reasons
from lab.checkers.blast_radius import measure_blast_radius
from lab.checkers.claims import compute_claims
from lab.checkers.crashes import CRASHED, Crashes, describe_crash
from lab.checkers.doubts.apply import check_doubts, mark_doubted_limits, mark_doubted_links
from lab.checkers.doubts.completion import read_end_status
from lab.checkers.doubts.run import Answer, MeasuredRun
from lab.checkers.doubts.table import CRASHED_CHECK
from lab.checkers.expectation import (
    contradicts_expectation,
    failure_reasons,
    has_unknown_expected_result,
    link_reasons,
    recovery_reasons,
)
from lab.checkers.lab_cost import measure_lab_cost
from lab.checkers.limits import LimitResult, check_limits
from lab.checkers.links import metastable
from lab.checkers.links.table import LINKS
from lab.checkers.missed_links import explain_missed_links
from lab.checkers.neighbour import judge_neighbour
from lab.checkers.order import fired_in_number_order, out_of_order_reasons, with_causes_and_lags
from lab.checkers.pool import measure_pool_recovery
from lab.checkers.quota import QuotaResult, measure_quota
from lab.checkers.recovery import events_until_early_end, judge_recovery, measure_recovery
from lab.checkers.requests import RequestSummary, summarize_requests
from lab.checkers.result import Link, LinkResult, find_result
from lab.checkers.run_times import RunTimes
from lab.checkers.series import latest_time_s
from lab.checkers.shippers import ShipperResult, read_log_accounting, shipper_results
from lab.checkers.sight import without_unseen_claims
from lab.checkers.time_lapse import Backlog, measure_backlog
from lab.checkers.verdict import DoubtResult, Evidence, ExpectedVerdict, Metastable, Verdict
from lab.checkers.warnings import WARNINGS
from lab.core.requests import LoadRequest
from lab.experiments.links import METASTABLE_LINK
from lab.history.experiment import StoredExperiment
from lab.history.history import History


class _Details(NamedTuple):
    """Holds the parts of a verdict that describe the run, but do not decide its answer."""

    evidence: Evidence
    metastable: Metastable
    backlog: Backlog | None
    shippers: list[ShipperResult]
    quota: QuotaResult | None
    requests: RequestSummary | None
    warnings: list[str]
    missed_link_reasons: list[str]


def judge(history: History, requests: Sequence[LoadRequest] | None) -> Verdict:
    """Return the verdict on a stored run. `requests` is None if that file is missing or damaged.

    Raises:
        Refused: the history has no opening event.
    """
    expected = ExpectedVerdict.model_validate(history.experiment.expected.model_dump())
    crashes = Crashes()

    measured = _measure_run(history, requests, crashes)
    run, doubts = _apply_doubts(measured, crashes)
    details = _collect_details(run, crashes)

    # Each step above adds to `crashes`, so only now can they become doubts.
    crash_doubts = _crash_doubts(measured.links, crashes)
    doubts = crash_doubts + doubts
    answer = _without_held(run.answer) if crash_doubts else run.answer

    # A result that matches the expectation confirms it only if nothing is in doubt or unknown.
    neighbour = details.evidence.neighbour
    is_contradicted = contradicts_expectation(run, neighbour, expected)
    is_uncertain = bool(doubts) or has_unknown_expected_result(run, neighbour, expected)
    matches_expectation = answer == expected.verdict and not is_contradicted
    return Verdict(
        experiment=history.experiment.name,
        status=read_end_status(history).status,
        verdict=answer,
        expected=expected,
        as_expected=matches_expectation and not is_uncertain,
        expectation_unknown=matches_expectation and is_uncertain,
        reasons=_list_reasons(run, doubts, details, expected),
        doubts=doubts,
        warnings=details.warnings,
        links=list(run.links),
        limits=list(run.limits),
        metastable=details.metastable,
        recovery=run.recovery,
        backlog=details.backlog,
        quota=details.quota,
        logs=read_log_accounting(history),
        shippers=details.shippers,
        requests=details.requests,
        fidelity=history.header.get("fidelity"),
        lab=measure_lab_cost(history),
        evidence=details.evidence,
    )


# Measuring the links and limits


def _measure_run(
    history: History, requests: Sequence[LoadRequest] | None, crashes: Crashes
) -> MeasuredRun:
    times = RunTimes.from_history(history)  # It is None if the steady phase never ended.

    # The lab can end a run as soon as its links have recovered. The verdict must agree with that
    # decision, so the links are judged without the events that came after it.
    until_decision = events_until_early_end(history)
    links = check_all_links(until_decision, RunTimes.from_history(until_decision))

    logs = read_log_accounting(history)
    lost_lines = logs.lost if logs else None
    recovery = crashes.attempt(judge_recovery, history, links, requests, lost_lines)
    limits = crashes.collect(check_limits, history, times, requests)

    return MeasuredRun(
        history=history,
        times=times or RunTimes.without_steady_phase(history),
        has_steady_phase=times is not None,
        requests=requests,
        links=links,
        hypothesis=hypothesis_links(links, history.experiment),
        limits=limits,
        recovery=recovery,
        answer=_worst_answer(links, limits, history.experiment),
    )


def check_all_links(history: History, times: RunTimes | None) -> list[LinkResult]:
    """Judge every link, with its cause and lag. Without a steady phase, all are unknown."""
    if times is None:
        return [link.result("unknown", "the steady phase never ended") for link in LINKS.values()]

    results = [check_link(link, history, times) for link in LINKS.values() if link.check]
    # The metastable link has no check of its own, because it is judged from the other results.
    last = _unless_crashed(metastable.LINK, lambda: metastable.check(history, times, results))
    return with_causes_and_lags(sorted([*results, last], key=lambda result: result.link))


def check_link(link: Link, history: History, times: RunTimes) -> LinkResult:
    """Judge one link that has a check of its own, without its cause and lag."""
    check = link.check
    if check is None or not _has_probe(link, history):
        return link.result("unmeasured", "the run has no probe for it")

    series = link.needs_probe_for
    if series is not None and not history.targets(series):
        return link.result("unknown", f"its probe ran, but left no samples of {series}")

    return _unless_crashed(
        link, lambda: without_unseen_claims(link, check(history, times), history, times)
    )


def _has_probe(link: Link, history: History) -> bool:
    if link.number in history.experiment.unmeasured_links:
        return False
    return link.needs_probe_for is None or history.should_have(link.needs_probe_for)


def _unless_crashed(link: Link, check: Callable[[], LinkResult]) -> LinkResult:
    """Put a crash into the link's result, where the callers during a live run see it too."""
    try:
        return check()
    except Exception as error:  # noqa: BLE001  # The verdict is unknown, and names the cause.
        reason = f"its check crashed: {describe_crash(error)}"
        return link.result("unknown", reason, evidence={CRASHED: True})


def hypothesis_links(links: Sequence[LinkResult], experiment: StoredExperiment) -> list[LinkResult]:
    """Return the links that decide the verdict: none, those that the experiment names, or all."""
    if experiment.expected.limits_only:
        return []
    if not experiment.hypothesis_links:
        return list(links)
    return [result for result in links if result.link in experiment.hypothesis_links]


def _worst_answer(
    links: Sequence[LinkResult], limits: Sequence[LimitResult], experiment: StoredExperiment
) -> Answer:
    """Merge the deciding results: a failure outweighs an unknown one, which outweighs a pass."""
    statuses: set[str]
    if experiment.expected.limits_only:
        statuses = {result.status for result in limits}
    else:
        statuses = {result.status for result in hypothesis_links(links, experiment)}

    if "fired" in statuses or "broken" in statuses:
        return "deviated"
    if "unknown" in statuses:
        return "unknown"
    return "held"


# Applying the doubts


def _apply_doubts(run: MeasuredRun, crashes: Crashes) -> tuple[MeasuredRun, list[DoubtResult]]:
    """Return a copy of the run in which the doubted results are unknown, and the doubts."""
    raised = check_doubts(run, crashes)
    links = mark_doubted_links(run.links, raised.results)
    limits = mark_doubted_limits(run.limits, raised.results)
    answer = _worst_answer(links, limits, run.history.experiment)

    doubted_run = replace(
        run,
        links=links,
        hypothesis=hypothesis_links(links, run.history.experiment),
        limits=limits,
        answer=_without_held(answer) if raised.rules_out_held else answer,
        doubts={doubt.name for doubt in raised.results},
    )
    return doubted_run, raised.results


def _without_held(answer: Answer) -> Answer:
    return "unknown" if answer == "held" else answer


def _crash_doubts(links: Sequence[LinkResult], crashes: Crashes) -> list[DoubtResult]:
    crashed_links = [result for result in links if CRASHED in result.evidence]
    reasons = list(crashes.reasons)
    reasons += [f"link {result.link} is unknown: {result.reason}" for result in crashed_links]
    return [DoubtResult(name=CRASHED_CHECK, reason=reason) for reason in reasons]


# Describing the run


def _collect_details(run: MeasuredRun, crashes: Crashes) -> _Details:
    history = run.history
    measured_links = [result.as_measured() for result in run.links]  # Doubts remove their times.
    evidence = _collect_evidence(run, measured_links, crashes)
    outlasted = crashes.attempt(_metastable_verdict, history, run.links, measured_links)
    backlog = crashes.attempt(measure_backlog, history)

    shippers = []
    quota = None
    if run.has_steady_phase:
        shippers = crashes.collect(shipper_results, history, run.times)
        quota = crashes.attempt(measure_quota, history, run.times, measured_links)

    requests = None
    if run.requests is not None:
        times = run.times if run.has_steady_phase else None
        requests = crashes.attempt(summarize_requests, run.requests, history, times)

    return _Details(
        evidence=evidence,
        metastable=outlasted or Metastable(verdict=None, reason="its check crashed"),
        backlog=backlog,
        shippers=shippers,
        quota=quota,
        requests=requests,
        warnings=[warning for check in WARNINGS for warning in crashes.collect(check, run)],
        missed_link_reasons=crashes.collect(explain_missed_links, run),
    )


def _collect_evidence(run: MeasuredRun, links: Sequence[LinkResult], crashes: Crashes) -> Evidence:
    strict_order = fired_in_number_order(links)
    out_of_order = out_of_order_reasons(links)
    if not run.has_steady_phase:
        return Evidence(claims=None, strict_order=strict_order, out_of_order=out_of_order)

    has_consul = run.history.experiment.workload.consul_and_vault
    return Evidence(
        claims=crashes.attempt(compute_claims, run.history, run.times) if has_consul else None,
        strict_order=strict_order,
        out_of_order=out_of_order,
        pool=crashes.attempt(measure_pool_recovery, run.history, run.times),
        neighbour=crashes.attempt(judge_neighbour, run.history, run.times),
        blast_radius=crashes.attempt(measure_blast_radius, run.history, run.times),
    )


def _metastable_verdict(
    history: History, links: Sequence[LinkResult], measured_links: Sequence[LinkResult]
) -> Metastable:
    """Say whether the failure was *metastable*, which means that it outlasted its cause."""
    result = find_result(links, METASTABLE_LINK)
    fired = metastable.fired_platform_links(measured_links)

    outlasted = {"fired": True, "quiet": False}.get(result.status)  # Otherwise it is unknown.
    reason = result.reason

    # To rule out a lasting failure, the whole platform must have recovered, not just the links.
    needs_recovery = result.status == "quiet" and fired
    recovery = measure_recovery(history, measured_links) if needs_recovery else None
    if recovery and recovery.status != "recovered":
        outlasted = None
        reason += f", but {recovery.reason}"

    return Metastable(
        verdict=outlasted,
        reason=reason,
        judged_at_s=result.evidence.get("judged_at_s"),
        recovered_at_s=latest_time_s([failure.recovered_at_s for failure in fired]),
    )


def _list_reasons(
    run: MeasuredRun, doubts: Sequence[DoubtResult], details: _Details, expected: ExpectedVerdict
) -> list[str]:
    doubted_names = {name for doubt in doubts for name in doubt.limits}
    doubted_limits = [limit for limit in run.limits if limit.name in doubted_names]

    reasons = [doubt.reason for doubt in doubts]
    reasons += [f"the limit {limit.name} is unknown: {limit.reason}" for limit in doubted_limits]
    reasons += failure_reasons(run, expected)
    reasons += recovery_reasons(run, expected)
    reasons += missed_action_reasons(run.actions)
    if run.has_steady_phase:
        reasons += link_reasons(run.links, details.evidence.neighbour, expected)
        reasons += details.missed_link_reasons
    return reasons
