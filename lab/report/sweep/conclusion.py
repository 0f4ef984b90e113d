"""Concludes from a sweep's attempts which variants hold more often than others, and names a winner only if they support it."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.formatting import join_with_and, pluralize
from lab.report.chain_figures import has_growing_backlog
from lab.report.sweep.attempts import Attempt, AttemptsByVariant
from lab.report.sweep.proportions import ERROR_RATE, compare_outcomes


@dataclass(frozen=True, slots=True)
class Conclusion:
    """Compares how often the hypothesis held in each variant. All its statements together are wrong with at most `ERROR_RATE`.

    A difference is stated only if it remains when every attempt that was left out is counted against it.

    Args:
        first: the name of the first variant.
        against_first: for each other variant, 1 if it held more often than the first, -1 if less often, and 0 if the runs cannot tell.
        winner: the variant that held more often than every other, if there is one.
        remarks: sentences about attempts that were left out, and about variants that held at a cost.
    """

    first: str
    against_first: dict[str, int]
    winner: str | None
    remarks: tuple[str, ...] = ()

    @classmethod
    def from_attempts(cls, attempts: AttemptsByVariant) -> "Conclusion":
        """Compare the variants."""
        arms = {", ".join(values): arm for values, arm in attempts.items()}
        first, *others = arms
        error_rate = ERROR_RATE / max(1, math.comb(len(arms), 2))

        def beats(name: str, other: str) -> bool:
            return _holds_more_often(arms[name], arms[other], error_rate)

        winners = [name for name in arms if others and all(beats(name, other) for other in arms if other != name)]
        against_first = {name: beats(name, first) - beats(first, name) for name in others}
        return cls(first, against_first, winners[0] if winners else None, tuple(_remarks(arms)))

    @property
    def is_decided(self) -> bool:
        """Return whether there is a winner, or every variant differs from the first."""
        return self.winner is not None or (bool(self.against_first) and all(self.against_first.values()))

    def describe(self) -> str:
        """Return the conclusion in sentences. It is empty if there is only one variant."""
        return " ".join([self._describe_comparison(), *self.remarks]) if self.against_first else ""

    def _describe_comparison(self) -> str:
        if self.winner is not None:
            return f'The winner is "{self.winner}": the hypothesis held more often with it than with any other variant.'
        wordings = {
            1: 'The hypothesis held more often with {names} than with "{first}".',
            -1: 'The hypothesis held less often with {names} than with "{first}".',
            0: 'The runs do not show whether the hypothesis holds more or less often with {names} than with "{first}".',
        }
        groups = {result: [name for name, found in self.against_first.items() if found == result] for result in wordings}
        sentences = [wordings[result].format(names=_quote(names), first=self.first) for result, names in groups.items() if names]
        return " ".join(["There is no winner.", *sentences])


def _holds_more_often(arm: Sequence[Attempt], other: Sequence[Attempt], error_rate: float) -> bool:
    """Return whether `arm` holds more often, even if all its left-out attempts had failed and those of `other` had held."""
    at_worst = [all(outcomes) for outcomes in _held_by_round(arm, if_left_out=False)]
    at_best = [any(outcomes) for outcomes in _held_by_round(other, if_left_out=True)]
    return compare_outcomes(at_worst, at_best, error_rate) > 0


def _held_by_round(arm: Sequence[Attempt], *, if_left_out: bool) -> list[list[bool]]:
    rounds: dict[int, list[bool]] = {}
    for attempt in arm:
        if attempt.is_left_out:
            rounds.setdefault(attempt.round, []).append(if_left_out)
        elif attempt.counted:
            rounds.setdefault(attempt.round, []).append(attempt.outcome == "held")
    return list(rounds.values())


def _remarks(arms: dict[str, Sequence[Attempt]]) -> list[str]:
    remarks = []
    if left_out := sum(attempt.is_left_out for arm in arms.values() for attempt in arm):
        remarks.append(f"The comparison assumes the worst of {pluralize(left_out, 'attempt')} without a clear result.")
    held = {name: [run.counted for run in arm if run.counted and run.outcome == "held"] for name, arm in arms.items()}
    if names := [name for name, runs in held.items() if any(map(has_growing_backlog, runs))]:
        remarks.append(f"With {_quote(names)}, the backlog of logs kept growing in at least one run that held.")
    if names := [name for name, runs in held.items() if any(limit.status == "broken" for run in runs for limit in run.limits)]:
        remarks.append(f"With {_quote(names)}, a limit was broken in at least one run that held.")
    doubted = [name for name, arm in arms.items() if _has_doubted_breach(arm)]
    if doubted:
        remarks.append(f"With {_quote(doubted)}, a limit was broken in at least one run that held, but a doubt could explain that.")
    return remarks


def _has_doubted_breach(arm: Sequence[Attempt]) -> bool:
    """Return whether an attempt that held has broken a limit, and a doubt could explain that."""
    for attempt in arm:
        statuses = {limit.status for limit in attempt.limits_seen_broken}
        if attempt.outcome == "held" and "unknown" in statuses:
            return True
    return False


def _quote(names: Sequence[str]) -> str:
    return join_with_and([f'"{name}"' for name in names])
