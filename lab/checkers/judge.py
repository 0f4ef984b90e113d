"""Judges the history of a run, and returns its verdict.

A *link* is a step of the cascade, which fires or stays quiet. A *limit* is an SLO, which is broken
or kept. They give the *answer*: the platform *held* its steady state, it *deviated* from it, or
that is unknown. A *doubt* is something other than the experiment, such as a busy machine, that
could explain a result. A check that crashes costs only its own result, and counts as a doubt.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.checkers.actions import missed_action_reasons
from lab.checkers.blast_radius import measure_blast_radius
from lab.checkers.claims import compute_claims
from lab.checkers.crashes import CRASHED, Crashes, describe_crash
from lab.checkers.doubts.apply import (
    RaisedDoubts,
    check_doubts,
    mark_doubted_limits,
    mark_doubted_links,
)
from lab.checkers.doubts.completion import read_end_status
from lab.checkers.doubts.run import Answer, MeasuredRun
from lab.checkers.doubts.table import CRASHED_CHECK
from lab.checkers.expectation import contradicts_expectation, failure_reasons, link_reasons
from lab.checkers.lab_cost import measure_lab_cost
from lab.checkers.limits import LimitResult, check_limits
from lab.checkers.links import metastable
from lab.checkers.links.table import LINKS
from lab.checkers.missed_links import explain_missed_links
from lab.checkers.neighbour import judge_neighbour
from lab.checkers.order import fired_in_number_order, out_of_order_reasons, with_causes_and_lags
from lab.checkers.pool import measure_pool_recovery
from lab.checkers.quota import QuotaResult, measure_quota
from lab.checkers.recovery import Recovery, events_until_early_end, judge_recovery, measure_recovery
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


class _Figures(NamedTuple):
    """Holds the parts of a verdict that only describe the run."""

    metastable: Metastable
    backlog: Backlog | None
    shippers: list[ShipperResult]
    quota: QuotaResult | None
    requests: RequestSummary | None


def judge(history: History, requests: Sequence[LoadRequest] | None) -> Verdict:
    """Return the verdict on a stored run. `requests` is None if that file is missing or damaged.

    Raises:
        Refused: the history has no opening event.
    """
    expected = ExpectedVerdict.model_validate(history.experiment.expected.model_dump())
    crashes = Crashes()

    # Measure the results, and make those unknown that a doubt could explain.
    before_doubts, recovery = _measure_run(history, requests, crashes)
    raised = check_doubts(before_doubts, crashes)
    run = _after_doubts(before_doubts, raised)

    # Describe the run. The evidence has the order of the links, whose times a doubt would remove.
    evidence = _collect_evidence(before_doubts, crashes)
    figures = _collect_figures(run, crashes)
    warnings = [warning for check in WARNINGS for warning in crashes.collect(check, run)]
    missed_link_reasons = crashes.collect(explain_missed_links, run)

    # All checks have run, so all crashes are known, and the answer is final.
    crash_doubts = _crash_doubts(before_doubts.links, crashes)
    doubts = crash_doubts + raised.results
    answer = _without_held(run.answer) if crash_doubts else run.answer

    reasons = _doubt_reasons(run.limits, doubts)
    reasons += failure_reasons(run, expected) + missed_action_reasons(run.actions)
    if run.has_steady_phase:
        reasons += link_reasons(run.links, evidence.neighbour, expected) + missed_link_reasons

    is_contradicted = contradicts_expectation(run, evidence.neighbour, expected)
    looks_as_expected = answer == expected.verdict and not is_contradicted
    return Verdict(
        experiment=history.experiment.name,
        status=read_end_status(history).status,
        verdict=answer,
        expected=expected,
        as_expected=looks_as_expected and not doubts,
        expectation_unknown=looks_as_expected and bool(doubts),
        reasons=reasons,
        doubts=doubts,
        warnings=warnings,
        links=list(run.links),
        limits=list(run.limits),
        metastable=figures.metastable,
        recovery=recovery,
        backlog=figures.backlog,
        quota=figures.quota,
        logs=read_log_accounting(history),
        shippers=figures.shippers,
        requests=figures.requests,
        fidelity=history.header.get("fidelity"),
        lab=measure_lab_cost(history),
        evidence=evidence,
    )


def _measure_run(
    history: History, requests: Sequence[LoadRequest] | None, crashes: Crashes
) -> tuple[MeasuredRun, Recovery | None]:
    times = RunTimes.from_history(history)  # It is None if the steady phase never ended.

    # If the runner ended the run because the links had recovered, the verdict must agree with it.
    seen_by_runner = events_until_early_end(history)
    links = check_all_links(seen_by_runner, RunTimes.from_history(seen_by_runner))

    logs = read_log_accounting(history)
    lost_lines = logs.lost if logs else None
    recovery = crashes.attempt(judge_recovery, history, links, requests, lost_lines)
    limits = crashes.collect(check_limits, history, times, requests)

    run = MeasuredRun(
        history=history,
        times=times or RunTimes.without_steady_phase(history),
        has_steady_phase=times is not None,
        requests=requests,
        links=links,
        hypothesis=hypothesis_links(links, history.experiment),
        limits=limits,
        actions=recovery.actions if recovery else [],
        answer=_worst_answer(links, limits, history.experiment),
    )
    return run, recovery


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
    """Put a crash into the link's result, because the runner checks links without a `Crashes`."""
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


def _without_held(answer: Answer) -> Answer:
    return "unknown" if answer == "held" else answer


def _after_doubts(run: MeasuredRun, doubts: RaisedDoubts) -> MeasuredRun:
    experiment = run.history.experiment
    links = mark_doubted_links(run.links, doubts.results)
    limits = mark_doubted_limits(run.limits, doubts.results)
    answer = _worst_answer(links, limits, experiment)
    return replace(
        run,
        links=links,
        hypothesis=hypothesis_links(links, experiment),
        limits=limits,
        answer=_without_held(answer) if doubts.rules_out_held else answer,
        doubts={doubt.name for doubt in doubts.results},
    )


def _crash_doubts(links: Sequence[LinkResult], crashes: Crashes) -> list[DoubtResult]:
    crashed_links = [result for result in links if CRASHED in result.evidence]
    reasons = list(crashes.reasons)
    reasons += [f"link {result.link} is unknown: {result.reason}" for result in crashed_links]
    return [DoubtResult(name=CRASHED_CHECK, reason=reason) for reason in reasons]


def _doubt_reasons(limits: Sequence[LimitResult], doubts: Sequence[DoubtResult]) -> list[str]:
    doubted_names = {name for doubt in doubts for name in doubt.limits}
    doubted_limits = [limit for limit in limits if limit.name in doubted_names]

    reasons = [doubt.reason for doubt in doubts]
    reasons += [f"the limit {limit.name} is unknown: {limit.reason}" for limit in doubted_limits]
    return reasons


def _collect_evidence(run: MeasuredRun, crashes: Crashes) -> Evidence:
    strict_order = fired_in_number_order(run.links)
    out_of_order = out_of_order_reasons(run.links)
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


def _collect_figures(run: MeasuredRun, crashes: Crashes) -> _Figures:
    history = run.history
    times = run.times if run.has_steady_phase else None

    lasting_failure = crashes.attempt(_metastable_verdict, history, run.links)
    if lasting_failure is None:
        lasting_failure = Metastable(verdict=None, reason="its check crashed")
    backlog = crashes.attempt(measure_backlog, history)
    shippers = crashes.collect(shipper_results, history, times)

    quota = None
    if times:
        measured_links = [result.as_measured() for result in run.links]
        quota = crashes.attempt(measure_quota, history, times, measured_links)

    requests = None
    if run.requests is not None:
        requests = crashes.attempt(summarize_requests, run.requests, history, times)
    return _Figures(lasting_failure, backlog, shippers, quota, requests)


def _metastable_verdict(history: History, links: Sequence[LinkResult]) -> Metastable:
    """Say whether the failure outlasted its cause, mostly by following the metastable link."""
    result = find_result(links, METASTABLE_LINK)
    is_known = result.status in ("fired", "quiet")
    reason = result.reason

    # To rule out a lasting failure, the whole platform must have recovered, not just the links.
    measured_links = [link.as_measured() for link in links]
    fired = metastable.fired_platform_links(measured_links)
    if result.status == "quiet" and fired:
        recovery = measure_recovery(history, measured_links)
        if recovery and recovery.status != "recovered":
            is_known = False
            reason += f", but {recovery.reason}"

    return Metastable(
        verdict=(result.status == "fired") if is_known else None,
        reason=reason,
        judged_at_s=result.evidence.get("judged_at_s"),
        recovered_at_s=latest_time_s([link.recovered_at_s for link in fired]),
    )
