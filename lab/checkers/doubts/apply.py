"""Looks for reasons to distrust a run, and changes the affected results to "unknown".

A run has one result for each *link* (a step of the cascade, which fired or stayed quiet) and for
each *limit* (an SLO). A *doubt* is a check for an outside problem that could explain such a result.

For example, the doubt "saturation" *finds* that the machine was overloaded from 120 to 180 s. If
link 3 (lost nodes) fired at 150 s, the verdict reports the doubt, and link 3 becomes unknown.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.checkers.crashes import Crashes
from lab.checkers.doubts.explained import Explained, find_explained
from lab.checkers.doubts.finding import Finding, Scope
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.doubts.table import DOUBTS, Doubt
from lab.checkers.limits import LimitResult
from lab.checkers.periods import Period
from lab.checkers.result import LinkResult
from lab.checkers.verdict import DoubtResult
from lab.core.formatting import join_with_and


@dataclass(frozen=True, slots=True)
class RaisedDoubts:
    """Holds the doubts that the verdict reports."""

    results: list[DoubtResult]
    rules_out_held: bool  # The verdict must not say that the platform stayed healthy ("held").


def check_doubts(run: MeasuredRun, crashes: Crashes) -> RaisedDoubts:
    """Return the doubts to report. A check that crashes is noted in `crashes`, and skipped."""
    candidates = _find_candidates(run, crashes)
    all_findings = [finding for _, finding in candidates]

    reported: list[DoubtResult] = []
    rules_out_held = False
    for doubt, finding in candidates:
        explained = crashes.attempt(find_explained, finding, all_findings, run) or Explained([], [])
        result = _as_result(doubt, finding, explained, run)
        if not doubt.is_conditional:
            reported.append(result)
            rules_out_held = True
        elif _is_worth_reporting(result, reported, run):
            reported.append(result)
    return RaisedDoubts(reported, rules_out_held)


def _find_candidates(run: MeasuredRun, crashes: Crashes) -> list[tuple[Doubt, Finding]]:
    candidates = []
    for doubt in DOUBTS:
        if run.has_steady_phase or not doubt.needs_steady_phase:
            candidates += [(doubt, finding) for finding in crashes.collect(doubt.find, run)]
    return candidates


def _is_worth_reporting(
    result: DoubtResult, reported: Sequence[DoubtResult], run: MeasuredRun
) -> bool:
    """Return whether a finding affects the verdict, and adds to its doubt's earlier findings."""
    if result.limits:
        return True  # It can take several findings to explain one limit, so all are reported.

    link_numbers = set(result.links)
    same_doubt = [earlier for earlier in reported if earlier.name == result.name]
    is_repetition = any(link_numbers.issubset(earlier.links) for earlier in same_doubt)
    return bool(link_numbers & _decisive_link_numbers(run)) and not is_repetition


def _decisive_link_numbers(run: MeasuredRun) -> set[int]:
    """Return the links that are expected to fire, and those on which the run's answer rests."""
    expected = run.history.experiment.expected

    # If the platform failed ("deviated") as expected, more fired links would not change the answer.
    has_failed_as_expected = run.answer == "deviated" and expected.verdict == "deviated"
    if has_failed_as_expected:
        behind_answer = {result.link for result in run.hypothesis if result.status == "fired"}
    else:
        behind_answer = {result.link for result in run.hypothesis}
    return behind_answer.union(expected.links)


def _as_result(
    doubt: Doubt, finding: Finding, explained: Explained, run: MeasuredRun
) -> DoubtResult:
    return DoubtResult(
        name=doubt.name,
        reason=finding.reason,
        failure_periods_s=_judged_periods_s(finding.failure_scope, run),
        quiet_periods_s=_judged_periods_s(finding.pass_scope, run),
        links=explained.links,
        limits=explained.limits,
    )


def _judged_periods_s(scope: Scope | None, run: MeasuredRun) -> list[Period]:
    """Return the periods of a scope, clipped to the time after the steady phase."""
    if scope is None:
        return []

    periods_s = []
    for begin_s, end_s in scope.periods_s:
        first_s = max(begin_s, run.times.steady_end_s)
        last_s = min(end_s, run.times.end_s)
        if first_s <= last_s:
            periods_s.append((round(first_s, 1), round(last_s, 1)))
    return periods_s


def mark_doubted_links(
    links: Sequence[LinkResult], raised: Sequence[DoubtResult]
) -> list[LinkResult]:
    """Return the links, with each doubted one made unknown, and removed as another link's cause."""
    doubted = {number for doubt in raised for number in doubt.links}

    marked = []
    for result in links:
        if result.link in doubted:
            names = [doubt.name for doubt in raised if result.link in doubt.links]
            outcome = "it fired" if result.status == "fired" else "it stayed quiet"
            marked.append(result.as_doubted(_describe_doubted(outcome, result.reason, names)))
        elif result.after in doubted:  # `after` is the link that caused this one.
            marked.append(result.model_copy(update={"after": None, "lag_s": None}))
        else:
            marked.append(result)
    return marked


def mark_doubted_limits(
    limits: Sequence[LimitResult], raised: Sequence[DoubtResult]
) -> list[LimitResult]:
    """Return the limits, with each doubted one made unknown."""
    marked = []
    for limit in limits:
        names = [doubt.name for doubt in raised if limit.name in doubt.limits]
        if names:
            reason = _describe_doubted(f"it was {limit.status}", limit.reason, names)
            marked.append(limit.model_copy(update={"status": "unknown", "reason": reason}))
        else:
            marked.append(limit)
    return marked


def _describe_doubted(outcome: str, reason: str, doubt_names: Sequence[str]) -> str:
    names = list(dict.fromkeys(doubt_names))
    noun = "doubt" if len(names) == 1 else "doubts"
    return f"{outcome}, but the {noun} {join_with_and(names)} could explain that: {reason}"
