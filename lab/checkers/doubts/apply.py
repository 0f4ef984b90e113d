"""Raises the doubts of a run, and makes the links and limits that they could explain unknown.

A *doubt* is a check for something other than the experiment that could explain the result of a
*link* (a step of the cascade) or a *limit* (an SLO). What it finds is *raised*, which means that it
appears in the verdict. A *conditional* doubt is raised only if it explains a result that matters.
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
    """Holds the raised doubts, and whether one of them rules out that the platform held."""

    results: list[DoubtResult]
    rules_out_held: bool


def raise_doubts(run: MeasuredRun, crashes: Crashes, *, has_steady_phase: bool) -> RaisedDoubts:
    """Check every doubt, and work out what each finding could explain. Errors go to `crashes`."""
    candidates = []
    for doubt in DOUBTS:
        if has_steady_phase or not doubt.needs_steady_phase:
            candidates += [(doubt, finding) for finding in crashes.collect(doubt.find, run)]
    all_findings = [finding for _, finding in candidates]

    raised: list[DoubtResult] = []
    for doubt, finding in candidates:
        explained = crashes.attempt(find_explained, finding, all_findings, run)
        result = _as_result(doubt, finding, explained or Explained(links=[], limits=[]), run)
        is_needed = _matters(result, run) and not _is_repeated(result, raised)
        if is_needed or not doubt.is_conditional:
            raised.append(result)

    rules_out_held = any(not doubt.is_conditional for doubt, _ in candidates)
    return RaisedDoubts(raised, rules_out_held)


def _matters(doubt: DoubtResult, run: MeasuredRun) -> bool:
    """Return whether the verdict or the expectation rests on a result that the doubt explains."""
    expected = run.history.experiment.expected
    if doubt.limits or set(doubt.links).intersection(expected.links):
        return True

    explained = [result for result in run.hypothesis if result.link in doubt.links]
    if run.answer == "deviated" and expected.verdict == "deviated":
        # An expected failure does not rest on the links that stayed quiet.
        return any(result.status == "fired" for result in explained)
    return bool(explained)


def _is_repeated(doubt: DoubtResult, raised: Sequence[DoubtResult]) -> bool:
    """Return whether an earlier finding of the same doubt explains all of these links."""
    # A limit can need the periods of several findings, so none of them is redundant.
    if doubt.limits:
        return False

    links = set(doubt.links)
    return any(earlier.name == doubt.name and links <= set(earlier.links) for earlier in raised)


def _as_result(
    doubt: Doubt, finding: Finding, explained: Explained, run: MeasuredRun
) -> DoubtResult:
    return DoubtResult(
        name=doubt.name,
        reason=finding.reason,
        failure_periods_s=_judged_periods_s(finding.explains_failures, run),
        quiet_periods_s=_judged_periods_s(finding.explains_passes, run),
        links=explained.links,
        limits=explained.limits,
    )


def _judged_periods_s(scope: Scope | None, run: MeasuredRun) -> list[Period]:
    """Cut the scope's periods to the time between the steady phase and the end of the run."""
    if scope is None:
        return []

    periods_s = []
    for begin_s, end_s in scope.periods_s:
        first_s = max(begin_s, run.times.steady_end_s)
        last_s = min(end_s, run.times.end_s)
        if first_s <= last_s:
            periods_s.append((round(first_s, 1), round(last_s, 1)))
    return periods_s


def doubt_links(links: Sequence[LinkResult], doubts: Sequence[DoubtResult]) -> list[LinkResult]:
    """Return the links, with each doubted one made unknown, and removed as another link's cause."""
    doubted = {link for doubt in doubts for link in doubt.links}

    results = []
    for result in links:
        if result.link in doubted:
            names = [doubt.name for doubt in doubts if result.link in doubt.links]
            outcome = "it fired" if result.status == "fired" else "it stayed quiet"
            results.append(result.as_doubted(_describe_doubted(outcome, result.reason, names)))
        elif result.after in doubted:  # `after` is the link that caused this one.
            results.append(result.model_copy(update={"after": None, "lag_s": None}))
        else:
            results.append(result)
    return results


def doubt_limits(limits: Sequence[LimitResult], doubts: Sequence[DoubtResult]) -> list[LimitResult]:
    """Return the limits, with each doubted one made unknown."""
    results = []
    for result in limits:
        names = [doubt.name for doubt in doubts if result.name in doubt.limits]
        if names:
            reason = _describe_doubted(f"it was {result.status}", result.reason, names)
            results.append(result.model_copy(update={"status": "unknown", "reason": reason}))
        else:
            results.append(result)
    return results


def _describe_doubted(outcome: str, reason: str, doubt_names: Sequence[str]) -> str:
    names = list(dict.fromkeys(doubt_names))
    noun = "doubt" if len(names) == 1 else "doubts"
    return f"{outcome}, but the {noun} {join_with_and(names)} could explain that: {reason}"
