"""Judges a history: first every link, then the run as a whole."""

from collections.abc import Mapping, Sequence
from typing import Any

from lab.checkers import actions, blast_radius, clock_jumps, coverage, cpu_weights, limits, quota, sight, speed, time_lapse, trust
from lab.checkers.claims import compute_claims
from lab.checkers.doubts import Answer, Doubt, could_explain_any_result, could_hide_failure, merge_verdicts
from lab.checkers.links import log_flood, metastable
from lab.checkers.links.table import LINKS
from lab.checkers.missed_links import explain_missed_links
from lab.checkers.neighbour import NeighbourVerdict, judge_neighbour
from lab.checkers.order import fired_in_number_order, out_of_order_reasons, simulated_order_warnings, with_causes_and_lags
from lab.checkers.pool import measure_pool_recovery
from lab.checkers.recovery import events_until_early_end, judge_recovery, measure_recovery
from lab.checkers.requests import summarize_requests
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes, has_consul, has_kafka
from lab.checkers.series import latest_time_s
from lab.checkers.services import service_warnings
from lab.checkers.shippers import read_log_accounting, shipper_results
from lab.checkers.verdict import Evidence, ExpectedVerdict, Metastable, Verdict
from lab.core.formatting import number
from lab.core.requests import LoadRequest
from lab.history.history import History

CONSUL_LINKS = (5, 6)


def judge(history: History, requests: Sequence[LoadRequest] | None) -> Verdict:
    """Return the verdict on a stored run.

    Args:
        history: the events of the run.
        requests: the users' requests; None if they are missing or unreadable.

    Raises:
        Refused: the history has no opening event.
    """
    header = history.header
    expected = ExpectedVerdict.model_validate(header["experiment"]["expected"])
    times = RunTimes.from_history(history)
    judged = events_until_early_end(history)
    links = check_all_links(judged, RunTimes.from_history(judged))
    logs = read_log_accounting(history)
    recovery = judge_recovery(history, links, requests, logs.lost if logs else None)
    taken = recovery.actions if recovery else []
    limited = limits.check_limits(history, times, requests)
    backlog_doubts, backlog_failures = _backlog_reasons(links, expected) if has_kafka(history) else ([], [])
    broke_limit = expected.limits_only and any(limit.status == "broken" for limit in limited)
    hypothesis = hypothesis_links(links, header["experiment"])
    undoubted = merge_verdicts(hypothesis, [], broke_limit=broke_limit)
    speed_doubts, speed_warnings = speed.check_speed(history, times, links, undoubted) if times else ([], [])
    doubts = [
        *trust.find_doubts(history, times, requests),
        *could_hide_failure(limits.unknown_reasons(limited)),
        *(_fault_doubts(history, times, links) if times else ()),
        *could_explain_any_result(actions.inconclusive_reasons(taken)),
        *could_hide_failure(backlog_doubts),
        *could_hide_failure(coverage.unknown_reasons(history, times, links, hypothesis) if times and undoubted == "held" else ()),
        *speed_doubts,
    ]
    broken = [*limits.broken_reasons(limited), *backlog_failures]
    wrong_order = out_of_order_reasons(links)
    answer = merge_verdicts(hypothesis, doubts, broke_limit=broke_limit)
    cost = trust.measure_lab_cost(history)
    status, _ = trust.read_end_status(history)
    neighbour = judge_neighbour(history, times) if times else None
    sound = not doubts and not broken and neighbour_as_expected(neighbour, expected)
    findings = (
        [*_link_reasons(links), *_neighbour_reasons(neighbour, expected), *wrong_order, *explain_missed_links(history, times, links)]
        if times
        else []
    )
    return Verdict.model_validate(
        {
            "experiment": header["experiment"]["name"],
            "status": status,
            "verdict": answer,
            "expected": expected,
            "as_expected": sound and as_expected(answer, links, expected),
            "reasons": [*(doubt.reason for doubt in doubts), *broken, *actions.other_reasons(taken), *findings],
            "warnings": [*_warnings(history, times, links, cost), *speed_warnings],
            "links": links,
            "limits": limited,
            "metastable": _metastable_verdict(history, links),
            "recovery": recovery,
            "backlog": time_lapse.measure_backlog(history),
            "quota": quota.measure_quota(history, times, links) if times else None,
            "logs": logs,
            "shippers": shipper_results(history, times),
            "requests": None if requests is None else summarize_requests(requests, history, times),
            "fidelity": header.get("fidelity"),
            "lab": cost,
            "evidence": _collect_evidence(history, times, links, neighbour),
        }
    )


def _collect_evidence(
    history: History, times: RunTimes | None, links: Sequence[LinkResult], neighbour: NeighbourVerdict | None
) -> Evidence:
    return Evidence(
        claims=compute_claims(history, times) if times and has_consul(history) else None,
        strict_order=fired_in_number_order(links),
        out_of_order=out_of_order_reasons(links),
        pool=measure_pool_recovery(history, times) if times else None,
        neighbour=neighbour,
        blast_radius=blast_radius.measure_blast_radius(history, times) if times else None,
    )


def check_all_links(history: History, times: RunTimes | None) -> list[LinkResult]:
    """Judge every link, with lags; all are unknown without a steady phase."""
    if times is None:
        return [link.result("unknown", "the steady phase never ended") for link in LINKS.values()]
    results = [check_link(link, history, times) for link in LINKS.values() if link.check]
    results.append(metastable.check(history, times, results))
    return with_causes_and_lags(sorted(results, key=lambda result: result.link))


def check_link(link: Link, history: History, times: RunTimes) -> LinkResult:
    """Judge one link that has a check of its own, without its cause and lag."""
    is_measured = (history.targets(link.series) or not link.series) and (has_consul(history) or link.number not in CONSUL_LINKS)
    if not (link.check and is_measured):
        return link.result("unmeasured", "the run has no probe for it")
    return sight.require_sight(link, link.check(history, times), history, times)


def hypothesis_links(links: Sequence[LinkResult], experiment: Mapping[str, Any]) -> list[LinkResult]:
    """Return the links that the hypothesis names, or all if it names none. No link counts if the limits alone decide."""
    if experiment.get("expected", {}).get("limits_only"):
        return []
    named = experiment.get("hypothesis_links") or [result.link for result in links]
    return [result for result in links if result.link in named]


def as_expected(answer: Answer, links: Sequence[LinkResult], expected: ExpectedVerdict) -> bool:
    """Return whether the verdict is as expected and every expected link fired in order of cause."""
    fired = {result.link for result in links if result.status == "fired"}
    chain = [result for result in links if result.link in expected.links]
    return answer == expected.verdict and set(expected.links) <= fired and not out_of_order_reasons(chain)


def neighbour_as_expected(neighbour: NeighbourVerdict | None, expected: ExpectedVerdict) -> bool:
    """Return whether the neighbour's verdict is as expected, or True if none was expected."""
    return expected.neighbour == "unasked" or (neighbour is not None and neighbour.condition == expected.neighbour)


def _fault_doubts(history: History, times: RunTimes, links: Sequence[LinkResult]) -> list[Doubt]:
    reasons = [
        *sight.unknown_reasons(history, times),
        *cpu_weights.unknown_reasons(history),
        *time_lapse.unknown_reasons(history, times),
        *blast_radius.unknown_reasons(history, times),
        *quota.unknown_reasons(history),
        *trust.why_chain_unfinished(history, times, links),
    ]
    return could_explain_any_result(reasons)


def _warnings(history: History, times: RunTimes | None, links: Sequence[LinkResult], cost: trust.LabCost) -> list[str]:
    return [
        *service_warnings(history, times),
        *trust.collect_warnings(history, times, cost),
        *cpu_weights.restored_warnings(history),
        *clock_jumps.jump_warnings(history),
        *_model_warnings(history, links),
    ]


def _model_warnings(history: History, links: Sequence[LinkResult]) -> list[str]:
    """Return how a time-lapse or a simulation differs from a run on containers in real time."""
    return simulated_order_warnings(links) if history.header.get("world") == "simulated" else time_lapse.real_time_warnings(history)


def _backlog_reasons(links: Sequence[LinkResult], expected: ExpectedVerdict) -> tuple[list[str], list[str]]:
    """Return the doubts and the failures of a run whose backlog must not keep growing."""
    logs = next(result for result in links if result.link == log_flood.LINK.number)
    if expected.backlog_may_grow or logs.status == "unmeasured":
        return [], []
    if (growth := logs.evidence.get("backlog_growth_bytes_per_s")) is None:
        return ["it is unknown whether the backlog keeps growing: it has too few samples after the last fault; raise recovery_s"], []
    return [], [f"the backlog of logs kept growing by {number(growth, 'B/s')}, so the shippers do not catch up"] if growth > 0 else []


def _neighbour_reasons(neighbour: NeighbourVerdict | None, expected: ExpectedVerdict) -> list[str]:
    if neighbour is None:
        return []
    missed = "" if neighbour_as_expected(neighbour, expected) else f", but was expected to be {expected.neighbour}"
    word = "is unknown" if neighbour.condition == "unknown" else f"was {neighbour.condition}"
    return [f"the neighbour {word}{missed}: {neighbour.reason}"]


def _link_reasons(links: Sequence[LinkResult]) -> list[str]:
    words = {"fired": "fired", "unknown": "is unknown"}
    return [f"link {r.link} ({r.title}) {words[r.status]}: {r.reason}" for r in links if r.status in words] or ["no link fired"]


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
