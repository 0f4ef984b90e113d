"""Decides where each run of a sweep gets its nodes' CPU limits, which are called *caps*.

A run normally sizes its own nodes: it measures their CPU use at rest, and sets caps that are a
fixed multiple of it. To be comparable with the first variant, a *follower* takes that multiple from
a run of the first variant instead, or even the caps themselves. `shared_caps.py` says why.
"""

from pathlib import Path

from lab.live.console import LabConsole
from lab.studies.attempts import has_conclusive_run
from lab.studies.shared_caps import must_keep_caps, shares_sizing
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun, Variant


class SweepSizing:
    """Sorts the variants of a sweep by what they take from the first one."""

    def __init__(self, study: Study) -> None:
        self._study = study
        self._first, *others = study.experiments
        self._followers: list[Variant] = []
        self._followers_with_same_caps: list[Variant] = []

        # If the outages leave different amounts of logs, all runs need equal caps.
        experiments = study.experiments
        backlogs = {(each.workload.backlog_s, each.outage_s) for each in experiments.values()}
        varies_backlog = len(backlogs) > 1

        for other in others:
            if shares_sizing(experiments[self._first], experiments[other]):
                self._followers.append(other)
                if varies_backlog or must_keep_caps(experiments[self._first], experiments[other]):
                    self._followers_with_same_caps.append(other)

    def reference_runs(self, run: PlannedRun) -> list[Path] | None:
        """Return the runs to take the sizing from, best first, or None if the run sizes itself.

        The first variant runs first in an odd round, and last in an even round. So it sizes the
        nodes in each odd round, and the other runs of that round and of the next one follow it.
        """
        first = self._first
        if not self._followers or run.variant not in (first, *self._followers):
            return None

        same_caps = [first, *self._followers_with_same_caps]
        this_round = [self._study.folder_of(variant, run.round) for variant in same_caps]
        if run.variant == first and not any(map(has_conclusive_run, this_round)):
            return None

        earlier_rounds = reversed(range(1, run.round))
        return this_round + [self._study.folder_of(first, number) for number in earlier_rounds]

    def keeps_caps(self, variant: Variant) -> bool:
        """Return whether the variant copies the caps themselves, and not only their multiple."""
        if variant == self._first:
            return bool(self._followers_with_same_caps)
        return variant in self._followers_with_same_caps

    def warn_of_larger_variant(self, console: LabConsole) -> None:
        """Warn if a variant has more Consul agents than the one for which the caps are sized."""
        if not self._study.plan.is_on_kind or not self._followers:
            return

        largest = max(self._study.experiments, key=self._count_agents)
        if largest != self._first:
            console.text(
                f"warning: {largest.title} has more pods or agents than {self._first.title}, "
                "whose caps it keeps; if it cannot start, put it first"
            )

    def _count_agents(self, variant: Variant) -> int:
        workload = self._study.experiments[variant].workload
        return workload.pods * workload.agents_per_pod
