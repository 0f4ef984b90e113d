"""Judges the history of a run, and returns its verdict.

Judging has four steps:

1. Measure: check each *link* (a step of the cascade, which fires or stays quiet), each *limit* (an
   SLO, which is broken or kept), and the recovery.
2. Doubt: ask whether something other than the experiment, such as a busy machine, could explain a
   result. Such a result becomes unknown.
3. Describe: add the figures and the warnings, which do not change the answer.
4. Compare the *answer* with what the experiment expects. The platform *held* its steady state, it
   *deviated* from it, or that is unknown.

A check that crashes costs only its own result, and counts as a doubt. Throughout this module,
`times` is None if the run's steady phase never ended.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from lab.checkers.actions import missed_action_reasons
from lab.checkers.blast_radius import measure_blast_radius
from lab.checkers.claims import compute_claims
from lab.checkers.crashes import CRASHED, Crashes, describe_crash
from lab.checkers.doubts.apply import RaisedDoubts, doubt_limits, doubt_links, raise_doubts
from lab.checkers.doubts.completion import read_end_status
from lab.checkers.doubts.run import Answer, Check, MeasuredRun
from lab.checkers.doubts.table import CRASHED_CHECK
from lab.checkers.expectation import chain_reasons, contradicts_expectation, failure_reasons
from lab.checkers.limits import LimitResult, check_limits
from lab.checkers.links import metastable
from lab.checkers.links.table import LINKS
from lab.checkers.machine import measure_lab_cost
from lab.checkers.missed_links import explain_missed_links
from lab.checkers.neighbour import judge_neighbour
from lab.checkers.order import fired_in_number_order, out_of_order_reasons, with_causes_and_lags
from lab.checkers.pool import measure_pool_recovery
from lab.checkers.quota import measure_quota
from lab.checkers.recovery import Recovery, events_until_early_end, judge_recovery, measure_recovery
from lab.checkers.requests import summarize_requests
from lab.checkers.result import Link, LinkResult, find_result
from lab.checkers.run_times import RunTimes
from lab.checkers.series import latest_time_s
from lab.checkers.shippers import read_log_accounting, shipper_results
from lab.checkers.sight import without_unseen_claims
from lab.checkers.time_lapse import measure_backlog
from lab.checkers.verdict import DoubtResult, Evidence, ExpectedVerdict, Metastable, Verdict
from lab.checkers.warnings import WARNINGS
from lab.core.requests import LoadRequest
from lab.experiments.links import METASTABLE_LINK
from lab.history.experiment import StoredExperiment
from lab.history.history import History


def judge(history: History, requests: Sequence[LoadRequest] | None) -> Verdict:
    """Return the verdict on a stored run. `requests` is None if that file is missing or damaged.

    Raises:
        Refused: the history has no opening event.
    """
    expected = ExpectedVerdict.model_validate(history.experiment.expected.model_dump())
    times = RunTimes.from_history(history)
    crashes = Crashes()

    measured, recovery = _measure_run(history, times, requests, crashes)
    raised = raise_doubts(measured, crashes, has_steady_phase=times is not None)
    run = _after_doubts(measured, raised)

    evidence = _collect_evidence(history, times, measured.links, crashes)
    figures = _collect_figures(run, times, crashes)
    warnings = _collect_sentences(WARNINGS, run, crashes)
    missed_links = _collect_sentences([explain_missed_links], run, crashes)

    # All checks have run, so all crashes are known.
    crash_doubts = _crash_doubts(measured.links, crashes)
    doubts = crash_doubts + raised.results
    answer = "unknown" if crash_doubts and run.answer == "held" else run.answer

    failures = failure_reasons(run, expected)
    reasons = _doubt_reasons(run.limits, doubts) + failures + missed_action_reasons(run.actions)
    if times:
        reasons += chain_reasons(run.links, evidence.neighbour, expected) + missed_links

    # A run that looks as expected only counts as such if no doubt was raised.
    is_contradicted = failures or contradicts_expectation(run.links, evidence.neighbour, expected)
    looks_as_expected = answer == expected.verdict and not is_contradicted
    return Verdict.model_validate(
        {
            "experiment": history.experiment.name,
            "status": read_end_status(history).status,
            "verdict": answer,
            "expected": expected,
            "as_expected": looks_as_expected and not doubts,
            "expectation_unknown": looks_as_expected and bool(doubts),
            "reasons": reasons,
            "doubts": doubts,
            "warnings": warnings,
            "links": run.links,
            "limits": run.limits,
            "recovery": recovery,
            "logs": read_log_accounting(history),
            "fidelity": history.header.get("fidelity"),
            "lab": measure_lab_cost(history),
            "evidence": evidence,
            **figures,
        }
    )


def _measure_run(
    history: History,
    times: RunTimes | None,
    requests: Sequence[LoadRequest] | None,
    crashes: Crashes,
) -> tuple[MeasuredRun, Recovery | None]:
    """Judge the links, the recovery and the limits, before any doubt."""
    judged_history = events_until_early_end(history)
    links = check_all_links(judged_history, RunTimes.from_history(judged_history))

    logs = read_log_accounting(history)
    lost_lines = logs.lost if logs else None
    recovery = crashes.attempt(judge_recovery, history, links, requests, lost_lines)
    limits = crashes.collect(check_limits, history, times, requests)

    run = MeasuredRun(
        history=history,
        times=times or RunTimes.without_steady_phase(history),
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
    try:
        return check()
    except Exception as error:  # noqa: BLE001  # The verdict is unknown, and names the cause.
        reason = f"its check crashed: {describe_crash(error)}"
        return link.result("unknown", reason, evidence={CRASHED: True})


def hypothesis_links(links: Sequence[LinkResult], experiment: StoredExperiment) -> list[LinkResult]:
    """Return the links that decide the verdict: those that the experiment names, or else all.

    No link counts if the limits alone decide.
    """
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


def _after_doubts(measured: MeasuredRun, doubts: RaisedDoubts) -> MeasuredRun:
    """Return the run with its doubted results made unknown, and the answer that follows."""
    experiment = measured.history.experiment
    links = doubt_links(measured.links, doubts.results)
    limits = doubt_limits(measured.limits, doubts.results)

    answer = _worst_answer(links, limits, experiment)
    if doubts.rules_out_held and answer == "held":
        answer = "unknown"

    return replace(
        measured,
        links=links,
        hypothesis=hypothesis_links(links, experiment),
        limits=limits,
        answer=answer,
        doubts={doubt.name for doubt in doubts.results},
    )


def _collect_sentences(checks: Sequence[Check], run: MeasuredRun, crashes: Crashes) -> list[str]:
    return [sentence for check in checks for sentence in crashes.collect(check, run)]


def _crash_doubts(links: Sequence[LinkResult], crashes: Crashes) -> list[DoubtResult]:
    crashed_links = [result for result in links if CRASHED in result.evidence]
    link_reasons = [f"link {result.link} is unknown: {result.reason}" for result in crashed_links]
    reasons = crashes.reasons + link_reasons
    return [DoubtResult(name=CRASHED_CHECK, reason=reason) for reason in reasons]


def _doubt_reasons(limits: Sequence[LimitResult], doubts: Sequence[DoubtResult]) -> list[str]:
    """Return the reason of each doubt, and then name the limits that the doubts made unknown."""
    doubted_names = {name for doubt in doubts for name in doubt.limits}
    doubted_limits = [limit for limit in limits if limit.name in doubted_names]

    reasons = [doubt.reason for doubt in doubts]
    reasons += [f"the limit {limit.name} is unknown: {limit.reason}" for limit in doubted_limits]
    return reasons


def _collect_evidence(
    history: History, times: RunTimes | None, links: Sequence[LinkResult], crashes: Crashes
) -> Evidence:
    strict_order = fired_in_number_order(links)
    out_of_order = out_of_order_reasons(links)
    if times is None:
        return Evidence(claims=None, strict_order=strict_order, out_of_order=out_of_order)

    claims = None
    if history.experiment.workload.consul_and_vault:
        claims = crashes.attempt(compute_claims, history, times)

    return Evidence(
        claims=claims,
        strict_order=strict_order,
        out_of_order=out_of_order,
        pool=crashes.attempt(measure_pool_recovery, history, times),
        neighbour=crashes.attempt(judge_neighbour, history, times),
        blast_radius=crashes.attempt(measure_blast_radius, history, times),
    )


def _collect_figures(
    run: MeasuredRun, times: RunTimes | None, crashes: Crashes
) -> dict[str, object]:
    """Return the fields of the verdict that only describe the run."""
    history = run.history
    lasting_failure = crashes.attempt(_metastable_verdict, history, run.links)
    figures: dict[str, object] = {
        "metastable": lasting_failure or Metastable(verdict=None, reason="its check crashed"),
        "backlog": crashes.attempt(measure_backlog, history),
        "shippers": crashes.collect(shipper_results, history, times),
        "requests": None,
    }

    if times:
        measured_links = [result.as_measured() for result in run.links]
        figures["quota"] = crashes.attempt(measure_quota, history, times, measured_links)
    if run.requests is not None:
        figures["requests"] = crashes.attempt(summarize_requests, run.requests, history, times)
    return figures


def _metastable_verdict(history: History, links: Sequence[LinkResult]) -> Metastable:
    """Say whether the failure outlasted its cause, mostly by following the metastable link."""
    link = find_result(links, METASTABLE_LINK)
    measured_links = [result.as_measured() for result in links]
    fired = metastable.fired_platform_links(measured_links)

    # To rule out a lasting failure, the whole platform must have recovered, not just the links.
    status = link.status
    reason = link.reason
    if status == "quiet" and fired:
        recovery = measure_recovery(history, measured_links)
        if recovery and recovery.status != "recovered":
            status = "unknown"
            reason += f", but {recovery.reason}"

    return Metastable(
        verdict={"fired": True, "quiet": False}.get(status),  # Null stands for unknown.
        reason=reason,
        judged_at_s=link.evidence.get("judged_at_s"),
        recovered_at_s=latest_time_s([result.recovered_at_s for result in fired]),
    )
