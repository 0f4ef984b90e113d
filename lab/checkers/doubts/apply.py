"""Raises the doubts of a run, and makes the links and limits that they could explain unknown."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from lab.checkers.crashes import Crashes
from lab.checkers.doubts.explained import Explained, find_explained
from lab.checkers.doubts.finding import Finding, Period, Scope
from lab.checkers.doubts.run import Run
from lab.checkers.doubts.table import DOUBTS, Doubt
from lab.checkers.limits import LimitResult
from lab.checkers.result import LinkResult
from lab.checkers.verdict import DoubtResult
from lab.core.formatting import join_with_and


@dataclass(slots=True)
class Doubts:
    """Holds the doubts that were raised, and whether one of them rules out the verdict held."""

    raised: list[DoubtResult] = field(default_factory=list)
    rules_out_held: bool = False


def raise_doubts(run: Run, crashes: Crashes, *, has_steady_phase: bool) -> Doubts:
    """Check every doubt of the table."""
    found: list[tuple[Doubt, Finding]] = []
    for doubt in DOUBTS:
        if has_steady_phase or not doubt.needs_steady_phase:
            findings = crashes.attempt(doubt.findings, run, name=doubt.find.__name__) or []
            found += [(doubt, finding) for finding in findings]
    all_findings = [finding for _, finding in found]
    doubts = Doubts()
    for doubt, finding in found:
        explained = crashes.attempt(find_explained, finding, all_findings, run) or Explained([], [])
        if not doubt.is_conditional:
            doubts.rules_out_held = True
        elif not _matters(explained, run) or _is_repeated(doubt, explained, doubts.raised):
            continue
        doubts.raised.append(_result(doubt, finding, explained, run))
    return doubts


def _is_repeated(doubt: Doubt, explained: Explained, raised: Sequence[DoubtResult]) -> bool:
    """Return whether an earlier finding of this doubt explains the same links. A limit can need the periods of several findings."""
    if explained.limits:
        return False
    return any(earlier.name == doubt.name and set(explained.links) <= set(earlier.links) for earlier in raised)


def _matters(explained: Explained, run: Run) -> bool:
    """Return whether the verdict or the expectation rests on one of these results."""
    expected = run.history.experiment.expected
    if explained.limits or set(explained.links).intersection(expected.links):
        return True
    statuses = {result.status for result in run.hypothesis if result.link in explained.links}
    if run.answer == "deviated" and expected.verdict == "deviated":
        return "fired" in statuses
    return bool(statuses)


def _result(doubt: Doubt, finding: Finding, explained: Explained, run: Run) -> DoubtResult:
    return DoubtResult(
        name=doubt.name,
        reason=finding.reason,
        failure_periods_s=_judged_periods_s(finding.failures, run),
        quiet_periods_s=_judged_periods_s(finding.quiet, run),
        links=explained.links,
        limits=explained.limits,
    )


def _judged_periods_s(scope: Scope | None, run: Run) -> list[Period]:
    """Return the parts of the scope's periods that lie between the end of the steady phase and the end of the run."""
    periods_s = []
    for begin_s, end_s in scope.periods_s if scope else ():
        first_s = max(begin_s, run.times.steady_end_s)
        last_s = min(end_s, run.times.end_s)
        if first_s <= last_s:
            periods_s.append((round(first_s, 1), round(last_s, 1)))
    return periods_s


def doubt_links(links: Sequence[LinkResult], doubts: Sequence[DoubtResult]) -> list[LinkResult]:
    """Return the links, of which those that a doubt could explain are unknown, and are no other link's cause."""
    doubted = {link for doubt in doubts for link in doubt.links}
    results = []
    for result in links:
        if result.link in doubted:
            names = [doubt.name for doubt in doubts if result.link in doubt.links]
            measured = "it fired" if result.status == "fired" else "it stayed quiet"
            results.append(result.as_doubted(_describe_doubted(measured, result.reason, names)))
        elif result.after in doubted:
            results.append(result.model_copy(update={"after": None, "lag_s": None}))
        else:
            results.append(result)
    return results


def doubt_limits(limits: Sequence[LimitResult], doubts: Sequence[DoubtResult]) -> list[LimitResult]:
    """Return the limits, of which those that a doubt could explain are unknown."""
    results = []
    for result in limits:
        names = [doubt.name for doubt in doubts if result.name in doubt.limits]
        if names:
            reason = _describe_doubted(f"it was {result.status}", result.reason, names)
            results.append(result.model_copy(update={"status": "unknown", "reason": reason}))
        else:
            results.append(result)
    return results


def _describe_doubted(measured: str, reason: str, names: Sequence[str]) -> str:
    distinct = list(dict.fromkeys(names))
    noun = "doubt" if len(distinct) == 1 else "doubts"
    return f"{measured}, but the {noun} {join_with_and(distinct)} could explain that: {reason}"
