"""Judges a history: first every link, then the run as a whole."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from lab.checkers import actions, blast_radius, limits, quota, sight, time_lapse
from lab.checkers.claims import compute_claims
from lab.checkers.crashes import Crashes, describe_crash
from lab.checkers.doubts.apply import doubt_limits, doubt_links, raise_doubts
from lab.checkers.doubts.completion import read_end_status
from lab.checkers.doubts.run import Answer, Check, Run
from lab.checkers.doubts.table import CRASHED_CHECK
from lab.checkers.links import log_flood, metastable
from lab.checkers.links.table import LINKS
from lab.checkers.machine import measure_lab_cost
from lab.checkers.missed_links import explain_missed_links
from lab.checkers.neighbour import NeighbourVerdict, judge_neighbour
from lab.checkers.order import fired_in_number_order, out_of_order_reasons, with_causes_and_lags
from lab.checkers.pool import measure_pool_recovery
from lab.checkers.recovery import Recovery, events_until_early_end, judge_recovery, measure_recovery
from lab.checkers.requests import summarize_requests
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import latest_time_s
from lab.checkers.shippers import read_log_accounting, shipper_results
from lab.checkers.verdict import DoubtResult, Evidence, ExpectedVerdict, Metastable, Verdict
from lab.checkers.warnings import WARNINGS
from lab.core.formatting import format_links, number
from lab.core.requests import LoadRequest
from lab.history.experiment import StoredExperiment
from lab.history.history import History

CRASHED = "crashed"
"""The evidence of a link has this key if its check raised an error."""


def judge(history: History, requests: Sequence[LoadRequest] | None) -> Verdict:
    """Return the verdict on a stored run.

    Args:
        history: the events of the run.
        requests: the users' requests; None if they are missing or unreadable.

    Raises:
        Refused: the history has no opening event.
    """
    expected = ExpectedVerdict.model_validate(history.experiment.expected.model_dump())
    times = RunTimes.from_history(history)
    crashes = Crashes()
    measured, recovery = _measure_run(history, times, requests, crashes)
    found = raise_doubts(measured, crashes, has_steady_phase=times is not None)
    run = _after_doubts(measured, found.raised, rules_out_held=found.rules_out_held)
    evidence = _collect_evidence(history, times, measured.links, crashes)
    figures = _collect_figures(run, times, crashes)
    warnings = []
    for check in WARNINGS:
        warnings += _run_check(check, run, crashes)
    missed = _run_check(explain_missed_links, run, crashes)
    crashed = _crashed_checks(measured.links, crashes)
    doubts = crashed + found.raised
    answer = run.answer
    if crashed and answer == "held":
        answer = "unknown"

    broken = _broken_limits(run.limits) + _growing_backlog(run.links, expected)
    reasons = [doubt.reason for doubt in doubts]
    reasons += _doubted_limits(run.limits, doubts)
    reasons += broken
    reasons += actions.other_reasons(run.actions)
    if times:
        reasons += _link_reasons(run.links, expected)
        reasons += _neighbour_reasons(evidence.neighbour, expected)
        reasons += out_of_order_reasons(run.links)
        reasons += missed
    is_contradicted = bool(broken) or _contradicts(run.links, evidence.neighbour, expected)
    could_be_as_expected = answer == expected.verdict and not is_contradicted
    return Verdict.model_validate(
        {
            "experiment": history.experiment.name,
            "status": read_end_status(history)[0],
            "verdict": answer,
            "expected": expected,
            "as_expected": could_be_as_expected and not doubts,
            "expectation_unknown": could_be_as_expected and bool(doubts),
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
    history: History, times: RunTimes | None, requests: Sequence[LoadRequest] | None, crashes: Crashes
) -> tuple[Run, Recovery | None]:
    """Judge the links, the limits and the recovery, before any doubt."""
    judged = events_until_early_end(history)
    links = check_all_links(judged, RunTimes.from_history(judged))
    logs = read_log_accounting(history)
    recovery = crashes.attempt(judge_recovery, history, links, requests, logs.lost if logs else None)
    limit_results = crashes.attempt(limits.check_limits, history, times, requests) or []
    measured = Run(
        history=history,
        times=times or RunTimes.without_steady_phase(history),
        requests=requests,
        links=links,
        hypothesis=hypothesis_links(links, history.experiment),
        limits=limit_results,
        actions=recovery.actions if recovery else [],
        answer=_worst_answer(links, limit_results, history.experiment),
    )
    return measured, recovery


def _worst_answer(links: Sequence[LinkResult], limit_results: Sequence[limits.LimitResult], experiment: StoredExperiment) -> Answer:
    """Merge the results that decide the verdict: a failure outweighs an unknown result, which outweighs a pass."""
    statuses: set[str] = {result.status for result in hypothesis_links(links, experiment)}
    if experiment.expected.limits_only:
        statuses = {result.status for result in limit_results}
    if "fired" in statuses or "broken" in statuses:
        return "deviated"
    if "unknown" in statuses:
        return "unknown"
    return "held"


def _after_doubts(measured: Run, doubts: Sequence[DoubtResult], *, rules_out_held: bool) -> Run:
    """Return the run with the results that the doubts leave."""
    experiment = measured.history.experiment
    links = doubt_links(measured.links, doubts)
    limit_results = doubt_limits(measured.limits, doubts)
    answer = _worst_answer(links, limit_results, experiment)
    if rules_out_held and answer == "held":
        answer = "unknown"
    hypothesis = hypothesis_links(links, experiment)
    names = {doubt.name for doubt in doubts}
    return replace(measured, links=links, hypothesis=hypothesis, limits=limit_results, answer=answer, doubts=names)


def _run_check(check: Check, run: Run, crashes: Crashes) -> list[str]:
    return crashes.attempt(lambda: list(check(run)), name=check.__name__) or []


def _crashed_checks(links: Sequence[LinkResult], crashes: Crashes) -> list[DoubtResult]:
    crashed_links = [f"link {result.link} is unknown: {result.reason}" for result in links if CRASHED in result.evidence]
    return [DoubtResult(name=CRASHED_CHECK, reason=reason) for reason in crashes.reasons + crashed_links]


def _collect_figures(run: Run, times: RunTimes | None, crashes: Crashes) -> dict[str, object]:
    """Return the fields of the verdict that only describe the run."""
    history = run.history
    lasting = crashes.attempt(_metastable_verdict, history, run.links)
    figures: dict[str, object] = {
        "metastable": lasting or Metastable(verdict=None, reason="its check crashed"),
        "backlog": crashes.attempt(time_lapse.measure_backlog, history),
        "shippers": crashes.attempt(shipper_results, history, times) or [],
        "requests": None,
    }
    if times:
        measured = [result.as_measured() for result in run.links]
        figures["quota"] = crashes.attempt(quota.measure_quota, history, times, measured)
    if run.requests is not None:
        figures["requests"] = crashes.attempt(summarize_requests, run.requests, history, times)
    return figures


def _collect_evidence(history: History, times: RunTimes | None, links: Sequence[LinkResult], crashes: Crashes) -> Evidence:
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
        blast_radius=crashes.attempt(blast_radius.measure_blast_radius, history, times),
    )


def check_all_links(history: History, times: RunTimes | None) -> list[LinkResult]:
    """Judge every link, with lags; all are unknown without a steady phase."""
    if times is None:
        return [link.result("unknown", "the steady phase never ended") for link in LINKS.values()]
    results = [check_link(link, history, times) for link in LINKS.values() if link.check]
    results.append(_unless_crashed(metastable.LINK, partial(metastable.check, history, times, results)))
    return with_causes_and_lags(sorted(results, key=lambda result: result.link))


def check_link(link: Link, history: History, times: RunTimes) -> LinkResult:
    """Judge one link that has a check of its own, without its cause and lag."""
    check = link.check
    if check is None or not _has_probe(link, history):
        return link.result("unmeasured", "the run has no probe for it")
    if link.series and not history.targets(link.series):
        return link.result("unknown", f"its probe ran, but left no samples of {link.series}")
    return _unless_crashed(link, lambda: sight.require_sight(link, check(history, times), history, times))


def _has_probe(link: Link, history: History) -> bool:
    if link.number in history.experiment.unmeasured_links:
        return False
    return not link.series or history.should_have(link.series)


def _unless_crashed(link: Link, check: Callable[[], LinkResult]) -> LinkResult:
    try:
        return check()
    except Exception as error:  # noqa: BLE001  # The verdict is unknown, and names the cause.
        return link.result("unknown", f"its check crashed: {describe_crash(error)}", evidence={CRASHED: True})


def hypothesis_links(links: Sequence[LinkResult], experiment: StoredExperiment) -> list[LinkResult]:
    """Return the links that the hypothesis names, or all if it names none. No link counts if the limits alone decide."""
    if experiment.expected.limits_only:
        return []
    if not experiment.hypothesis_links:
        return list(links)
    return [result for result in links if result.link in experiment.hypothesis_links]


def _contradicts(links: Sequence[LinkResult], neighbour: NeighbourVerdict | None, expected: ExpectedVerdict) -> bool:
    """Return whether the expected links, their order or the neighbour differ from the expectation in a way that no doubt explains."""
    possible = {result.link for result in links if result.status == "fired" or result.is_doubted or CRASHED in result.evidence}
    if not possible.issuperset(expected.links):
        return True
    if out_of_order_reasons([result for result in links if result.link in expected.links]):
        return True
    return not neighbour_as_expected(neighbour, expected)


def neighbour_as_expected(neighbour: NeighbourVerdict | None, expected: ExpectedVerdict) -> bool:
    """Return whether the neighbour's verdict is as expected, or True if none was expected."""
    if expected.neighbour == "unasked":
        return True
    return neighbour is not None and neighbour.condition == expected.neighbour


def _broken_limits(results: Sequence[limits.LimitResult]) -> list[str]:
    return [f"the limit {result.name} was broken: {result.reason}" for result in results if result.status == "broken"]


def _doubted_limits(results: Sequence[limits.LimitResult], doubts: Sequence[DoubtResult]) -> list[str]:
    doubted = {name for doubt in doubts for name in doubt.limits}
    return [f"the limit {result.name} is unknown: {result.reason}" for result in results if result.name in doubted]


def _growing_backlog(links: Sequence[LinkResult], expected: ExpectedVerdict) -> list[str]:
    growth = log_flood.growth_bytes_per_s(links) or 0
    if expected.backlog_may_grow or growth <= 0:
        return []
    return [f"the backlog of logs kept growing by {number(growth, 'B/s')}, so the shippers do not catch up"]


def _neighbour_reasons(neighbour: NeighbourVerdict | None, expected: ExpectedVerdict) -> list[str]:
    if neighbour is None:
        return []
    state = "is unknown" if neighbour.condition == "unknown" else f"was {neighbour.condition}"
    if neighbour_as_expected(neighbour, expected):
        return [f"the neighbour {state}: {neighbour.reason}"]
    return [f"the neighbour {state}, but was expected to be {expected.neighbour}: {neighbour.reason}"]


def _link_reasons(links: Sequence[LinkResult], expected: ExpectedVerdict) -> list[str]:
    """Name the links that fired or are unknown."""
    reasons = []
    for result in links:
        if result.is_doubted or CRASHED in result.evidence:
            continue
        # A run that its limits decide need not last until link 10 can be judged.
        may_be_unknown = expected.limits_only and result.link == metastable.LINK_NUMBER
        if result.status == "fired":
            reasons.append(f"link {result.link} ({result.title}) fired: {result.reason}")
        elif result.status == "unknown" and not may_be_unknown:
            reasons.append(f"link {result.link} ({result.title}) is unknown: {result.reason}")
    doubted = [result.as_measured() for result in links if result.is_doubted]
    for status, verb in (("fired", "fired"), ("quiet", "stayed quiet")):
        numbers = [result.link for result in doubted if result.status == status]
        if numbers:
            reasons.append(f"{format_links(numbers)} {verb}, but a doubt could explain that")
    return reasons or ["no link fired"]


def _metastable_verdict(history: History, links: Sequence[LinkResult]) -> Metastable:
    """Follow link 10, but deny a lasting failure only if the whole platform has recovered, and not just the links."""
    last = next(result for result in links if result.link == metastable.LINK_NUMBER)
    measured = [result.as_measured() for result in links]
    fired = [result for result in measured if result.link in metastable.LINKS_THAT_MUST_RECOVER and result.status == "fired"]
    is_lasting = {"fired": True, "quiet": False}.get(last.status)
    reason = last.reason
    if fired and last.status == "quiet":
        recovery = measure_recovery(history, measured)
        if recovery and recovery.status != "recovered":
            is_lasting = None
            reason = f"{last.reason}, but {recovery.reason}"
    return Metastable(
        verdict=is_lasting,
        reason=reason,
        judged_at_s=last.evidence.get("judged_at_s"),
        recovered_at_s=latest_time_s([result.recovered_at_s for result in fired]),
    )
