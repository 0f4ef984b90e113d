"""Writes the end of a run's summary: what an operator did, and whether the system recovered."""

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.link_numbers import is_platform_link
from lab.checkers.links.metastable import first_failure_s, had_fault
from lab.checkers.recovery import measure_recovery, platform_requirements, was_stopped_early
from lab.checkers.run_times import RunTimes
from lab.checkers.sight import UNSEEN_AT_END
from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP, join_with_and
from lab.history.history import History
from lab.report.run.actions import describe_actions, describe_pool_after
from lab.report.run.response import describe_outcome

SUBJECT_BY_LINK = {
    3: "the nodes",
    4: "the pods",
    5: "gossip",
    6: "Consul",
    7: "Vault",
    8: "the load balancer",
    9: "deploys",
}


def response_sentence(history: History, verdict: Verdict) -> str:
    """Say what an operator did and what followed, or return nothing if nobody acted."""
    recovery = verdict.recovery
    if recovery is None or not recovery.has_acted:
        return ""

    actions = describe_actions(recovery, IncidentClock.from_history(history).zero_s)
    outcome = f"the system {describe_outcome(recovery)}"
    if pool := describe_pool_after(verdict.links, recovery.counted_from_s):
        return f"{actions}; {pool}, and {outcome}."
    return f"{actions}; {outcome}."


def recovery_clause(history: History, verdict: Verdict) -> str:
    """Return a clause such as "; the system recovered 42 s after Kafka's return".

    The clause is empty if nothing failed, or if the run gave the system no chance to recover. It is
    also empty after an operator's action, because `response_sentence` then has the outcome.
    """
    recovery = verdict.recovery or measure_recovery(history, verdict.links)
    if (
        recovery is None
        or recovery.has_acted
        or first_failure_s(verdict.links) is None
        or not _had_time_to_recover(history)
    ):
        return ""

    if recovery.after_s is not None:
        clock = IncidentClock.from_history(history)
        at_s = recovery.counted_from_s + recovery.after_s - clock.zero_s
        relation = "before" if at_s < 0 else "after"
        return f"; the system recovered {abs(at_s):.0f}{NBSP}s {relation} {clock.event}"

    if was_stopped_early(history):
        return ""
    if recovery.status == "unknown":
        return "; the system may have recovered"
    return _no_recovery_clause(history, verdict)


def _no_recovery_clause(history: History, verdict: Verdict) -> str:
    problems = _describe_remaining_problems(history, verdict)
    if verdict.metastable.verdict:
        return f"; the system did not recover: at the end, {problems}"
    return f"; the system had not recovered by the end: {problems}"


def _had_time_to_recover(history: History) -> bool:
    """Return whether the run had a recovery phase, and healed its faults before its end."""
    times = RunTimes.from_history(history)
    begin_s, end_s = history.phase_span_s("recovery") or (0.0, 0.0)
    if times is None or end_s <= begin_s:
        return False
    return not had_fault(history) or (times.release_s is not None and times.release_s < times.end_s)


def _describe_remaining_problems(history: History, verdict: Verdict) -> str:
    """Name the links that had not recovered, or else the unmet conditions of a recovery."""
    subjects = []
    for result in verdict.links:
        had_to_recover = result.status == "fired" and is_platform_link(result.link)
        was_seen_down = result.recovered_at_s is None and UNSEEN_AT_END not in result.evidence
        if had_to_recover and was_seen_down:
            subjects.append(SUBJECT_BY_LINK.get(result.link, f"link {result.link}"))
    if subjects:
        return f"{join_with_and(subjects)} had not returned to normal"

    times = RunTimes.from_history(history)
    requirements = platform_requirements(history, times) if times else []
    unmet = [requirement for requirement in requirements if requirement.met_since_s is None]
    return join_with_and([requirement.problem for requirement in unmet if not requirement.is_gap])
