"""Describes the attempts of a sweep or an edge search, and decides which of them count.

An *attempt* is one execution of a run. Every attempt is shown, but only one that ended as held or
deviated counts. A *doubt* is a reason to distrust a result, such as a saturated machine. It turns
the links and limits that it could explain into unknown ones.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.checkers.limits import LimitResult
from lab.checkers.links.link_numbers import NODE_LOSS_LINK
from lab.checkers.verdict import Verdict

RunSizing = Mapping[str, Any]
"""The figures of `settings.sizing` in a run's history, and `steady_end_s`. A run of an older
version has only its caps."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """Holds one execution of a run.

    Args:
        name: the label of the attempt within its variant.
        verdict: the verdict, if one was stored. An aborted run can have one too.
        href: the relative URL of the report, if there is one.
        sizing: the conditions under which the attempt met its fault.
        round: the round of a sweep, or the number of a search's run.
        problem: the reason why there is no verdict.
        simulation: the seed and the digest of a simulated run, by CSV column.
    """

    name: str
    verdict: Verdict | None
    href: str | None = None
    sizing: RunSizing = field(default_factory=dict)
    round: int = 0
    problem: str = "no verdict was stored"
    simulation: Mapping[str, str] = field(default_factory=dict)

    @property
    def completed_verdict(self) -> Verdict | None:
        if self.verdict and self.verdict.status == "completed":
            return self.verdict
        return None

    @property
    def counted_verdict(self) -> Verdict | None:
        """Return the verdict if it counts in a sweep.

        A failure that no doubt explains counts, even if other results of the run are in doubt.
        """
        return self.completed_verdict if self.outcome in ("held", "deviated") else None

    @property
    def outcome(self) -> str:
        """Return held, deviated, unknown or unfinished."""
        return self.completed_verdict.verdict if self.completed_verdict else "unfinished"

    @property
    def is_left_out(self) -> bool:
        """Return whether the attempt met its fault, but does not count."""
        if self.outcome == "unfinished":
            # An attempt that ended before its fault cannot hide a result.
            return bool(self.sizing.get("steady_end_s"))
        return self.outcome == "unknown"

    @property
    def is_settled(self) -> bool:
        """Return whether the attempt ran to its end, and a sweep has no reason to repeat it."""
        verdict = self.completed_verdict
        return verdict is not None and not must_be_repeated(verdict)

    @property
    def saw_lost_nodes(self) -> bool:
        """Return whether nodes were lost, even if a doubt could explain that."""
        if self.verdict is None:
            return False
        return self.verdict.link(NODE_LOSS_LINK).as_measured().status == "fired"

    @property
    def limits_seen_broken(self) -> list[LimitResult]:
        """Return the limits that were broken, even if a doubt could explain that."""
        if self.verdict is None:
            return []

        doubted_names = {name for doubt in self.verdict.doubts for name in doubt.limits}
        broken = []
        for limit in self.verdict.limits:
            is_doubted_breach = limit.name in doubted_names and _is_out_of_bounds(limit)
            if limit.status == "broken" or is_doubted_breach:
                broken.append(limit)
        return broken

    def describe(self) -> str:
        """Return the outcome, the harm seen, and any doubt or reason not to count the attempt."""
        if self.verdict is None:
            return f"{self.outcome}; {self.problem}"

        parts = [self.outcome]
        if self.saw_lost_nodes:
            status = self.verdict.link(NODE_LOSS_LINK).status
            parts.append(_mark_if_doubted("nodes were lost", status))
        for limit in self.limits_seen_broken:
            breach = f'the limit "{limit.name}" was broken'
            parts.append(_mark_if_doubted(breach, limit.status))
        if self.verdict.doubts or not self.counted_verdict:
            parts += self.verdict.reasons[:1]
        return "; ".join(parts)

    def terminal_line(self, title: str = "") -> str:
        """Return the line that is printed when the attempt of the variant with this title ends."""
        mark = "✓" if self.is_settled else "✗"
        return f"{mark} {self.label(title)}: {self.describe()}"

    def label(self, title: str) -> str:
        """Return the name of the attempt, after the title of its variant if that has one."""
        return f"{title}, {self.name}" if title else self.name


AttemptsByVariant = Mapping[tuple[str, ...], Sequence[Attempt]]
"""The attempts in the order in which they ran, keyed by their variant's values, such as
`("40", "fluent-bit")` if two fields are varied."""


def completed_verdicts(attempts: AttemptsByVariant) -> dict[tuple[str, ...], list[Verdict]]:
    """Return the verdicts of each variant's completed attempts, including the unknown ones."""
    verdicts = {}
    for values, variant in attempts.items():
        candidates = [attempt.completed_verdict for attempt in variant]
        verdicts[values] = [verdict for verdict in candidates if verdict]
    return verdicts


def counted_verdicts(attempts: Sequence[Attempt]) -> list[Verdict]:
    """Return the verdicts of the attempts that count."""
    return [attempt.counted_verdict for attempt in attempts if attempt.counted_verdict]


def labelled_attempts(attempts: AttemptsByVariant) -> list[tuple[str, Attempt]]:
    """Return every attempt with a label that names its variant."""
    labelled = []
    for values, variant in attempts.items():
        title = ", ".join(values)
        labelled += [(attempt.label(title), attempt) for attempt in variant]
    return labelled


def must_be_repeated(verdict: Verdict) -> bool:
    """Return whether the verdict is unknown, or a doubt leaves a limit of a run that held open.

    A failure is never repeated, whatever doubts its run has, because a repeat could hide it.
    """
    if verdict.verdict != "held":
        return verdict.verdict == "unknown"

    statuses = {limit.status for limit in verdict.limits}
    return "unknown" in statuses and "broken" not in statuses


def has_broken_limit(verdict: Verdict) -> bool:
    """Return whether a limit was broken and no doubt explains that."""
    # Older versions left the limits of a doubted run as measured.
    if verdict.verdict == "unknown" and verdict.expected.limits_only:
        return False
    return any(limit.status == "broken" for limit in verdict.limits)


def _is_out_of_bounds(limit: LimitResult) -> bool:
    if limit.value is None:
        return False

    is_too_high = limit.max is not None and limit.value > limit.max
    is_too_low = limit.min is not None and limit.value < limit.min
    return is_too_high or is_too_low


def _mark_if_doubted(harm: str, status: str) -> str:
    return f"{harm} (in doubt)" if status == "unknown" else harm
