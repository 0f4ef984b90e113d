"""Concludes from a sweep's runs which variants hold more often than others, and names a winner only if the runs support it."""

import math
from dataclasses import dataclass

from lab.core.formatting import join_with_and
from lab.report.chain_figures import has_growing_backlog
from lab.report.sweep.link_table import VerdictsByVariant, conclusive_verdicts
from lab.report.sweep.proportions import ERROR_RATE, compare_outcomes


@dataclass(frozen=True, slots=True)
class Conclusion:
    """Compares how often the hypothesis held in each variant. All its statements together are wrong with at most `ERROR_RATE`.

    Args:
        first: the name of the first variant.
        against_first: for each other variant, 1 if it held more often than the first, -1 if less often, and 0 if the runs cannot tell.
        winner: the variant that held more often than every other, if there is one.
        falling_behind: the variants with a run that held while its backlog of logs kept growing.
    """

    first: str
    against_first: dict[str, int]
    winner: str | None
    falling_behind: tuple[str, ...] = ()

    @classmethod
    def from_runs(cls, runs: VerdictsByVariant) -> "Conclusion":
        """Compare the variants, whose runs are in the order of the rounds."""
        held = {", ".join(values): [run.verdict == "held" for run in conclusive_verdicts(arm)] for values, arm in runs.items()}
        first, *others = held
        error_rate = ERROR_RATE / max(1, math.comb(len(held), 2))
        best = max(held, key=lambda name: sum(held[name]) / max(1, len(held[name])))
        wins = others and all(compare_outcomes(held[best], held[name], error_rate) > 0 for name in held if name != best)
        against_first = {name: compare_outcomes(held[name], held[first], error_rate) for name in others}
        behind = (values for values, arm in runs.items() if any(run.verdict == "held" and has_growing_backlog(run) for run in arm))
        return cls(first, against_first, best if wins else None, tuple(", ".join(values) for values in behind))

    @property
    def is_decided(self) -> bool:
        """Return whether there is a winner, or every variant differs from the first."""
        return self.winner is not None or (bool(self.against_first) and all(self.against_first.values()))

    def describe(self) -> str:
        """Return the conclusion in sentences. It is empty if there is only one variant."""
        if not self.against_first:
            return ""
        if not self.falling_behind:
            return self._describe_comparison()
        names = join_with_and([f'"{name}"' for name in self.falling_behind])
        return f"{self._describe_comparison()} With {names}, the backlog of logs kept growing in at least one run that held."

    def _describe_comparison(self) -> str:
        if self.winner is not None:
            return f'The winner is "{self.winner}": the hypothesis held more often with it than with any other variant.'
        wordings = {
            1: 'The hypothesis held more often with {names} than with "{first}".',
            -1: 'The hypothesis held less often with {names} than with "{first}".',
            0: 'The runs do not show whether the hypothesis holds more or less often with {names} than with "{first}".',
        }
        groups = {result: [f'"{name}"' for name, found in self.against_first.items() if found == result] for result in wordings}
        sentences = [wordings[result].format(names=join_with_and(names), first=self.first) for result, names in groups.items() if names]
        return " ".join(["There is no winner.", *sentences])
