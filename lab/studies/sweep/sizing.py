"""Decides where each run of a sweep gets its nodes' CPU limits, which are called *caps*.

A run normally sizes its own nodes: it measures their CPU use at rest, and sets caps that are a
fixed multiple of it. To be comparable with the first variant, a *follower* takes that multiple from
a run of the first variant instead, or even the caps themselves. `shared_caps.py` says why.
"""

from lab.history.sizing import Inheritance
from lab.live.console import LabConsole
from lab.studies.attempts import has_conclusive_run
from lab.studies.shared_caps import SizingSource, inheritance_between
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun, Variant


class SweepSizing:
    """Sorts the variants of a sweep by what they take from the first one."""

    def __init__(self, study: Study) -> None:
        self._study = study
        self._first, *others = study.experiments
        backlogs = {
            (each.workload.backlog_s, each.workload.backlog_nodes_share, each.outage_s)
            for each in study.experiments.values()
        }
        self._varies_backlog = len(backlogs) > 1

        self._inheritance_by_follower: dict[Variant, Inheritance] = {}
        for variant in others:
            inheritance = self._inheritance_from_first(variant)
            if inheritance is not Inheritance.NOTHING:
                self._inheritance_by_follower[variant] = inheritance

    def source_for(self, run: PlannedRun) -> SizingSource | None:
        """Return where the run takes its sizing from, or None if it sizes its own nodes.

        A run prefers the caps of its own round to those of earlier ones. For example, let B keep
        the caps of the first variant A, and the order be A1 B1 B2 A2. A1 sizes the nodes, B1 and B2
        follow A1, and A2 follows B2. A3 starts a new round, and sizes the nodes again.
        """
        followers = self._inheritance_by_follower
        cap_keepers = [variant for variant in followers if followers[variant] is Inheritance.CAPS]
        this_round = [
            self._study.folder_of(variant, run.round) for variant in (self._first, *cap_keepers)
        ]
        earlier_rounds = [
            self._study.folder_of(self._first, number) for number in reversed(range(1, run.round))
        ]
        candidates = this_round + earlier_rounds

        if run.variant in followers:
            return SizingSource(candidates, followers[run.variant])

        if run.variant == self._first and followers and any(map(has_conclusive_run, this_round)):
            return SizingSource(
                candidates, Inheritance.CAPS if cap_keepers else Inheritance.MULTIPLE
            )
        return None

    def warn_of_larger_variant(self, console: LabConsole) -> None:
        """Warn if a variant has more Consul agents than the one for which the caps are sized."""
        if not self._study.plan.is_on_kind or not self._inheritance_by_follower:
            return

        # More agents change the load at rest, so such a variant keeps the caps if it has any.
        largest = max(self._study.experiments, key=self._count_agents)
        if largest != self._first:
            console.text(
                f"warning: {largest.title} has more pods or agents than {self._first.title}, "
                "whose caps it keeps; if it cannot start, put it first"
            )

    def _inheritance_from_first(self, variant: Variant) -> Inheritance:
        experiments = self._study.experiments
        inheritance = inheritance_between(experiments[self._first], experiments[variant])

        # If the outages leave different amounts of logs, all runs need equal caps.
        if inheritance is Inheritance.MULTIPLE and self._varies_backlog:
            return Inheritance.CAPS
        return inheritance

    def _count_agents(self, variant: Variant) -> int:
        workload = self._study.experiments[variant].workload
        return workload.pods * workload.agents_per_pod
