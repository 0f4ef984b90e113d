"""Disconnects the clients that keep blocking queries open at Consul. They exit with the run, so nothing remains if the run dies."""

import math
from typing import Literal

from pydantic import Field

from lab.faults.operator_action import Baseline, LoadShedding, Targets


class ShedQueries(LoadShedding):
    """Close the blocking queries of workload.watches, and then let them back in steps."""

    action: Literal["shed-queries"]
    title = "Shed the blocking queries"
    needs = "workload.watches"
    keep_share: float = Field(0, ge=0, lt=1, description="share of the queries that remain, rounded down")

    def read_baseline(self, targets: Targets) -> Baseline:
        return {"open": _count_open(targets)}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        _limit(targets, self._kept(targets))

    def readmit(self, targets: Targets, baseline: Baseline, share: float) -> None:
        kept = self._kept(targets)
        _limit(targets, kept + round(share * (targets.queries_total - kept)))

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        _limit(targets, targets.queries_total)

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        """Return False, because the limit ends with `undo`. Open connections would not show it: Consul may be down."""
        return False

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        still_open = _count_open(targets)
        is_shed = targets.queries is not None and still_open <= self._kept(targets)
        return f"{still_open} queries are open instead of {baseline['open']}" if is_shed else None

    def _kept(self, targets: Targets) -> int:
        return math.floor(round(self.keep_share * targets.queries_total, 6))


def _limit(targets: Targets, number: int) -> None:
    if targets.queries:
        targets.queries.limit_queries(number)


def _count_open(targets: Targets) -> int:
    return targets.queries.count_open_queries() if targets.queries else 0
