"""Checks the doubts of a run, and makes the links and limits that they could explain unknown.

A *doubt* is a check for something other than the experiment that could explain the result of a
*link* (a step of the cascade, which *fired* or stayed *quiet*) or a *limit* (an SLO). A *raised*
doubt appears in the verdict.

A *conditional* doubt is raised only if it explains a result that matters. Every other doubt is
always raised, and forbids the answer "held", which says that the platform stayed healthy.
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


def check_doubts(run: MeasuredRun, crashes: Crashes) -> RaisedDoubts:
    """Check every doubt, and work out what each finding could explain. Errors go to `crashes`."""
    candidates = []
    for doubt in DOUBTS:
        if run.has_steady_phase or not doubt.needs_steady_phase:
            candidates += [(doubt, finding) for finding in crashes.collect(doubt.find, run)]
    all_findings = [finding for _, finding in candidates]

    raised: list[DoubtResult] = []
    for doubt, finding in candidates:
        explained = crashes.attempt(find_explained, finding, all_findings, run)
        if explained is None:  # The search crashed.
            explained = Explained(links=[], limits=[])

        result = _as_result(doubt, finding, explained, run)
        if not doubt.is_conditional or (_matters(result, run) and not _is_repeated(result, raised)):
            raised.append(result)

    rules_out_held = any(not doubt.is_conditional for doubt, _ in candidates)
    return RaisedDoubts(raised, rules_out_held)


def _matters(result: DoubtResult, run: MeasuredRun) -> bool:
    """Return whether a doubt explains a limit, a link that must fire, or one that decides."""
    expected = run.history.experiment.expected
    if result.limits or set(result.links).intersection(expected.links):
        return True

    deciding = [link for link in run.hypothesis if link.link in result.links]
    has_failed_as_expected = run.answer == "deviated" and expected.verdict == "deviated"
    if has_failed_as_expected:  # That answer does not rest on the links that stayed quiet.
        return any(link.status == "fired" for link in deciding)
    return bool(deciding)


def _is_repeated(result: DoubtResult, raised: Sequence[DoubtResult]) -> bool:
    if result.limits:
        return False  # A limit can need the periods of several findings, so none is redundant.

    links = set(result.links)
    return any(earlier.name == result.name and links <= set(earlier.links) for earlier in raised)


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
    """Cut the periods in which a finding applied to the time after the steady phase."""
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
    doubted = {number for result in raised for number in result.links}

    marked = []
    for link in links:
        if link.link in doubted:
            names = [result.name for result in raised if link.link in result.links]
            outcome = "it fired" if link.status == "fired" else "it stayed quiet"
            marked.append(link.as_doubted(_describe_doubted(outcome, link.reason, names)))
        elif link.after in doubted:  # `after` is the link that caused this one.
            marked.append(link.model_copy(update={"after": None, "lag_s": None}))
        else:
            marked.append(link)
    return marked


def mark_doubted_limits(
    limits: Sequence[LimitResult], raised: Sequence[DoubtResult]
) -> list[LimitResult]:
    """Return the limits, with each doubted one made unknown."""
    marked = []
    for limit in limits:
        names = [result.name for result in raised if limit.name in result.limits]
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
