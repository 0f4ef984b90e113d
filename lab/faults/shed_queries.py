"""Defines the action `shed-queries`, which disconnects the clients that watch Consul.

The clients keep *blocking queries* open, which Consul answers whenever a service changes. They are
processes of the lab and exit with the run, so nothing needs to be undone if the run dies.
Consul 1.2 holds a closed query until its service changes, so the query is reopened only then.
"""

from typing import Literal

from pydantic import Field

from lab.faults.operator_action import Baseline, LoadShedding, Targets, floor_share


class ShedQueries(LoadShedding):
    """Close the blocking queries of workload.watches, and then let them back in steps."""

    action: Literal["shed-queries"]
    title = "Shed the blocking queries"
    needs = "workload.watches"

    keep_share: float = Field(
        0, ge=0, lt=1, description="share of the queries that remain, rounded down"
    )

    def read_baseline(self, targets: Targets) -> Baseline:
        return {"open": _count_open_queries(targets)}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        _limit_queries(targets, self._queries_to_keep(targets))

    def readmit(self, targets: Targets, baseline: Baseline, share: float) -> None:
        kept = self._queries_to_keep(targets)
        shed = targets.queries_total - kept
        _limit_queries(targets, kept + round(share * shed))

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        _limit_queries(targets, targets.queries_total)

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        # The limit ends with `undo`. Open connections would not show that, as Consul may be down.
        return False

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        still_open = _count_open_queries(targets)
        if targets.queries is None or still_open > self._queries_to_keep(targets):
            return None
        return f"{still_open} queries are open instead of {baseline['open']}"

    def _queries_to_keep(self, targets: Targets) -> int:
        return floor_share(self.keep_share, targets.queries_total)


def _limit_queries(targets: Targets, number: int) -> None:
    if targets.queries:
        targets.queries.limit_queries(number)


def _count_open_queries(targets: Targets) -> int:
    return targets.queries.count_open_queries() if targets.queries else 0
