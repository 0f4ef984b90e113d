"""Judges a history: first every link, then the run as a whole."""

from collections.abc import Callable, Sequence
from functools import partial

from lab.checkers import actions, blast_radius, limits, quota, sight, time_lapse
from lab.checkers.claims import compute_claims
from lab.checkers.crashes import Crashes, describe_crash
from lab.checkers.doubts.completion import read_end_status
from lab.checkers.doubts.run import Answer, Check, Run
from lab.checkers.doubts.table import ANY, CRASHED_CHECK, DOUBTS, DOUBTS_BY_NAME
from lab.checkers.links import log_flood, metastable
from lab.checkers.links.table import LINKS
from lab.checkers.machine import measure_lab_cost
from lab.checkers.missed_links import explain_missed_links
from lab.checkers.neighbour import NeighbourVerdict, judge_neighbour
from lab.checkers.order import fired_in_number_order, out_of_order_reasons, with_causes_and_lags
from lab.checkers.pool import measure_pool_recovery
from lab.checkers.recovery import events_until_early_end, judge_recovery, measure_recovery
from lab.checkers.requests import summarize_requests
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import latest_time_s
from lab.checkers.shippers import read_log_accounting, shipper_results
from lab.checkers.verdict import DoubtResult, Evidence, ExpectedVerdict, Metastable, Verdict
from lab.checkers.warnings import WARNINGS
from lab.core.formatting import number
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
    times, crashes = RunTimes.from_history(history), Crashes()
    judged = events_until_early_end(history)
    links = check_all_links(judged, RunTimes.from_history(judged))
    logs = read_log_accounting(history)
    recovery = crashes.attempt(judge_recovery, history, links, requests, logs.lost if logs else None)
    limited = crashes.attempt(limits.check_limits, history, times, requests) or []
    hypothesis = hypothesis_links(links, history.experiment)
    run = Run(
        history=history,
        times=times or RunTimes.without_steady_phase(history),
        requests=requests,
        links=links,
        hypothesis=hypothesis,
        limits=limited,
        actions=recovery.actions if recovery else [],
        answer=_worst_answer(hypothesis, limited if expected.limits_only else []),
    )
    evidence = _collect_evidence(history, times, links, crashes)
    figures = {
        "metastable": crashes.attempt(_metastable_verdict, history, links) or Metastable(verdict=None, reason="its check crashed"),
        "backlog": crashes.attempt(time_lapse.measure_backlog, history),
        "quota": crashes.attempt(quota.measure_quota, history, times, links) if times else None,
        "shippers": crashes.attempt(shipper_results, history, times) or [],
        "requests": None if requests is None else crashes.attempt(summarize_requests, requests, history, times),
    }
    warnings = [warning for check in WARNINGS for warning in _run_check(check, run, crashes)]
    broken = [f"the limit {limit.name} was broken: {limit.reason}" for limit in limited if limit.status == "broken"]
    broken += _growing_backlog(links, expected)
    findings = [*_link_reasons(links, expected), *_neighbour_reasons(evidence.neighbour, expected), *evidence.out_of_order]
    findings += _run_check(explain_missed_links, run, crashes)
    doubts = _find_doubts(run, crashes, has_steady_phase=times is not None)
    is_explained = any(run.answer in (DOUBTS_BY_NAME[one.name].explains if one.name in DOUBTS_BY_NAME else ANY) for one in doubts)
    answer = "unknown" if is_explained else run.answer
    is_sound = not doubts and not broken and neighbour_as_expected(evidence.neighbour, expected)
    return Verdict.model_validate(
        {
            "experiment": history.experiment.name,
            "status": read_end_status(history)[0],
            "verdict": answer,
            "expected": expected,
            "as_expected": is_sound and as_expected(answer, links, expected),
            "reasons": [*(doubt.reason for doubt in doubts), *broken, *actions.other_reasons(run.actions), *(findings if times else ())],
            "doubts": doubts,
            "warnings": warnings,
            "links": links,
            "limits": limited,
            "recovery": recovery,
            "logs": logs,
            "fidelity": history.header.get("fidelity"),
            "lab": measure_lab_cost(history),
            "evidence": evidence,
            **figures,
        }
    )


def _worst_answer(links: Sequence[LinkResult], deciding_limits: Sequence[limits.LimitResult]) -> Answer:
    """Return deviated, or else unknown, or else held."""
    statuses = {*(result.status for result in links), *(limit.status for limit in deciding_limits)}
    return "deviated" if statuses & {"fired", "broken"} else "unknown" if "unknown" in statuses else "held"


def _run_check(check: Check, run: Run, crashes: Crashes) -> list[str]:
    return crashes.attempt(lambda: list(check(run)), name=check.__name__) or []


def _find_doubts(run: Run, crashes: Crashes, *, has_steady_phase: bool) -> list[DoubtResult]:
    """Return the checks that have crashed so far, and the doubts of the table."""
    checked = (doubt for doubt in DOUBTS if has_steady_phase or not doubt.needs_steady_phase)
    found = [DoubtResult(name=doubt.name, reason=reason) for doubt in checked for reason in _run_check(doubt.find, run, crashes)]
    crashed = [*crashes.reasons, *(f"link {link.link} is unknown: {link.reason}" for link in run.links if CRASHED in link.evidence)]
    return [*(DoubtResult(name=CRASHED_CHECK, reason=reason) for reason in crashed), *found]


def _collect_evidence(history: History, times: RunTimes | None, links: Sequence[LinkResult], crashes: Crashes) -> Evidence:
    has_consul = history.experiment.workload.consul_and_vault
    return Evidence(
        claims=crashes.attempt(compute_claims, history, times) if times and has_consul else None,
        strict_order=fired_in_number_order(links),
        out_of_order=out_of_order_reasons(links),
        pool=crashes.attempt(measure_pool_recovery, history, times) if times else None,
        neighbour=crashes.attempt(judge_neighbour, history, times) if times else None,
        blast_radius=crashes.attempt(blast_radius.measure_blast_radius, history, times) if times else None,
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
    has_probe = link.number not in history.experiment.unmeasured_links and (not link.series or history.should_have(link.series))
    if not (has_probe and (check := link.check)):
        return link.result("unmeasured", "the run has no probe for it")
    if link.series and not history.targets(link.series):
        return link.result("unknown", f"its probe ran, but left no samples of {link.series}")
    return _unless_crashed(link, lambda: sight.require_sight(link, check(history, times), history, times))


def _unless_crashed(link: Link, check: Callable[[], LinkResult]) -> LinkResult:
    try:
        return check()
    except Exception as error:  # noqa: BLE001  # The verdict is unknown, and names the cause.
        return link.result("unknown", f"its check crashed: {describe_crash(error)}", evidence={CRASHED: True})


def hypothesis_links(links: Sequence[LinkResult], experiment: StoredExperiment) -> list[LinkResult]:
    """Return the links that the hypothesis names, or all if it names none. No link counts if the limits alone decide."""
    if experiment.expected.limits_only:
        return []
    return [result for result in links if result.link in experiment.hypothesis_links or not experiment.hypothesis_links]


def as_expected(answer: Answer, links: Sequence[LinkResult], expected: ExpectedVerdict) -> bool:
    """Return whether the verdict is as expected and every expected link fired in order of cause."""
    fired = {result.link for result in links if result.status == "fired"}
    chain = [result for result in links if result.link in expected.links]
    return answer == expected.verdict and set(expected.links) <= fired and not out_of_order_reasons(chain)


def neighbour_as_expected(neighbour: NeighbourVerdict | None, expected: ExpectedVerdict) -> bool:
    """Return whether the neighbour's verdict is as expected, or True if none was expected."""
    return expected.neighbour == "unasked" or (neighbour is not None and neighbour.condition == expected.neighbour)


def _growing_backlog(links: Sequence[LinkResult], expected: ExpectedVerdict) -> list[str]:
    if expected.backlog_may_grow or (growth := log_flood.growth_bytes_per_s(links) or 0) <= 0:
        return []
    return [f"the backlog of logs kept growing by {number(growth, 'B/s')}, so the shippers do not catch up"]


def _neighbour_reasons(neighbour: NeighbourVerdict | None, expected: ExpectedVerdict) -> list[str]:
    if neighbour is None:
        return []
    missed = "" if neighbour_as_expected(neighbour, expected) else f", but was expected to be {expected.neighbour}"
    word = "is unknown" if neighbour.condition == "unknown" else f"was {neighbour.condition}"
    return [f"the neighbour {word}{missed}: {neighbour.reason}"]


def _link_reasons(links: Sequence[LinkResult], expected: ExpectedVerdict) -> list[str]:
    """Name the links that fired or are unknown. A run that its limits decide need not last until link 10 can be judged."""
    words = {"fired": "fired", "unknown": "is unknown"}
    told = (r for r in links if r.status in words and CRASHED not in r.evidence)
    told = (r for r in told if not (expected.limits_only and (r.link, r.status) == (metastable.LINK_NUMBER, "unknown")))
    return [f"link {r.link} ({r.title}) {words[r.status]}: {r.reason}" for r in told] or ["no link fired"]


def _metastable_verdict(history: History, links: Sequence[LinkResult]) -> Metastable:
    """Follow link 10, but deny a lasting failure only if the whole platform has recovered, and not just the links."""
    last = next(result for result in links if result.link == metastable.LINK_NUMBER)
    out = [result for result in links if result.link in metastable.LINKS_THAT_MUST_RECOVER and result.status == "fired"]
    recovery = measure_recovery(history, links) if out and last.status == "quiet" else None
    doubt = f", but {recovery.reason}" if recovery and recovery.status != "recovered" else ""
    return Metastable(
        verdict=None if last.status == "unknown" or doubt else last.status == "fired",
        reason=f"{last.reason}{doubt}",
        judged_at_s=last.evidence.get("judged_at_s"),
        recovered_at_s=latest_time_s([result.recovered_at_s for result in out]),
    )
