"""Concludes from a sweep's attempts which variants hold more often, and whether one wins.

Variants are compared in pairs with `compare_outcomes`, and the pairs share `ERROR_RATE`. So all
statements together are wrong with at most that probability. A difference is stated only if it
remains when every attempt without a clear result is counted against it.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.formatting import join_with_and, pluralize
from lab.report.chain_figures import has_growing_backlog
from lab.report.lost_lines import describe_extra_loss, worst_lost_share
from lab.report.recovery_count import format_recoveries
from lab.report.sweep.attempts import (
    Attempt,
    AttemptsByVariant,
    completed_verdicts,
    counted_verdicts,
    has_broken_limit,
)
from lab.report.sweep.proportions import ERROR_RATE, compare_outcomes
from lab.report.sweep.range_table import recovery_times_s

_SENTENCES_BY_RESULT = {
    1: 'The hypothesis held more often with {names} than with "{first}".',
    -1: 'The hypothesis held less often with {names} than with "{first}".',
    0: (
        "The runs do not show whether the hypothesis holds more or less often "
        'with {names} than with "{first}".'
    ),
}


@dataclass(frozen=True, slots=True)
class Conclusion:
    """Holds how the variants compare in how often the hypothesis held.

    Args:
        first: the name of the first variant.
        against_first: for each other variant, 1 if it held more often than the first, -1 if less
            often, and 0 if the runs cannot tell.
        winner: the variant that held more often than every other, if there is one.
        remarks: sentences about attempts that were left out, and variants that held at a cost.
        recoveries: how often each variant ended a collapse, if all runs timed their recovery.
    """

    first: str
    against_first: dict[str, int]
    winner: str | None
    remarks: tuple[str, ...] = ()
    recoveries: tuple[str, ...] = ()

    @classmethod
    def from_attempts(cls, attempts: AttemptsByVariant) -> "Conclusion":
        """Compare the variants, of which there must be at least one."""
        variants = {", ".join(values): variant for values, variant in attempts.items()}
        first, *later_names = variants
        pair_count = math.comb(len(variants), 2)
        error_rate = ERROR_RATE / max(1, pair_count)

        def beats(name: str, rival: str) -> bool:
            return _holds_more_often(variants[name], variants[rival], error_rate)

        winner = None
        for name in variants:
            rivals = [rival for rival in variants if rival != name]
            if rivals and all(beats(name, rival) for rival in rivals):
                winner = name
                break

        against_first = {}
        for name in later_names:
            if beats(name, first):
                against_first[name] = 1
            elif beats(first, name):
                against_first[name] = -1
            else:
                against_first[name] = 0

        times_s = recovery_times_s(completed_verdicts(attempts))
        recoveries = tuple(f"{name}: {format_recoveries(times_s[name])}" for name in times_s)
        return cls(first, against_first, winner, tuple(_remarks(variants)), recoveries)

    @property
    def is_decided(self) -> bool:
        """Return whether there is a winner, or every variant differs from the first."""
        if self.winner is not None:
            return True
        return bool(self.against_first) and all(self.against_first.values())

    def describe(self) -> str:
        """Return the conclusion in sentences, or "" if there is only one variant."""
        if not self.against_first:
            return ""

        recovered = [f"Recovered with {'; '.join(self.recoveries)}."] if self.recoveries else []
        return " ".join([*recovered, self._describe_comparison(), *self.remarks])

    def _describe_comparison(self) -> str:
        if self.winner is not None:
            return (
                f'The winner is "{self.winner}": '
                "the hypothesis held more often with it than with any other variant."
            )

        sentences = ["There is no winner."]
        for result, sentence in _SENTENCES_BY_RESULT.items():
            names = [name for name in self.against_first if self.against_first[name] == result]
            if names:
                sentences.append(sentence.format(names=_quote(names), first=self.first))
        return " ".join(sentences)


def _holds_more_often(
    variant: Sequence[Attempt], rival: Sequence[Attempt], error_rate: float
) -> bool:
    """Return whether `variant` holds more often, even if each left-out attempt favoured `rival`."""
    at_worst = [all(outcomes) for outcomes in _held_by_round(variant, if_left_out=False)]
    at_best = [any(outcomes) for outcomes in _held_by_round(rival, if_left_out=True)]
    return compare_outcomes(at_worst, at_best, error_rate) > 0


def _held_by_round(attempts: Sequence[Attempt], *, if_left_out: bool) -> list[list[bool]]:
    """Return for each round whether its attempts held. A left-out one is given `if_left_out`."""
    rounds: dict[int, list[bool]] = {}
    for attempt in attempts:
        if attempt.is_left_out:
            rounds.setdefault(attempt.round, []).append(if_left_out)
        elif attempt.counted_verdict:
            rounds.setdefault(attempt.round, []).append(attempt.outcome == "held")
    return list(rounds.values())


def _remarks(variants: Mapping[str, Sequence[Attempt]]) -> list[str]:
    left_out_count = 0
    with_growing_backlog = []
    with_breach = []
    with_doubted_breach = []
    for name, attempts in variants.items():
        left_out_count += sum(attempt.is_left_out for attempt in attempts)

        held = [attempt for attempt in attempts if attempt.outcome == "held"]
        verdicts = counted_verdicts(held)
        if any(has_growing_backlog(verdict) for verdict in verdicts):
            with_growing_backlog.append(name)
        if any(has_broken_limit(verdict) for verdict in verdicts):
            with_breach.append(name)
        if any(_has_doubted_breach(attempt) for attempt in held):
            with_doubted_breach.append(name)

    remarks = _describe_extra_losses(variants)
    if left_out_count:
        left_out = pluralize(left_out_count, "attempt")
        remarks.append(f"The comparison assumes the worst of {left_out} without a clear result.")
    if with_growing_backlog:
        remarks.append(
            f"With {_quote(with_growing_backlog)}, "
            "the backlog of logs kept growing in at least one run that held."
        )
    if with_breach:
        names = _quote(with_breach)
        remarks.append(f"With {names}, a limit was broken in at least one run that held.")
    if with_doubted_breach:
        remarks.append(
            f"With {_quote(with_doubted_breach)}, a limit was broken in at least one run "
            "that held, but a doubt could explain that."
        )
    return remarks


def _describe_extra_losses(variants: Mapping[str, Sequence[Attempt]]) -> list[str]:
    """Name each variant that lost clearly more log lines than the one that lost the fewest."""
    runs = {name: counted_verdicts(attempts) for name, attempts in variants.items()}
    names = sorted(
        (name for name in runs if runs[name]), key=lambda name: worst_lost_share(runs[name])
    )

    return [
        f'"{name}" lost up to {loss} with "{names[0]}".'
        for name in names[1:]
        if (loss := describe_extra_loss(runs[name], runs[names[0]]))
    ]


def _has_doubted_breach(attempt: Attempt) -> bool:
    return any(limit.status == "unknown" for limit in attempt.limits_seen_broken)


def _quote(names: Sequence[str]) -> str:
    return join_with_and([f'"{name}"' for name in names])
