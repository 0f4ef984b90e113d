"""Defines what a doubt finds: a reason, and the results that it could explain.

A doubt seldom explains everything. A slow machine, for example, could explain failures while it was
slow, but no link that stayed quiet. So a finding has one *scope* for failures, and one for quiet
results:

    Finding("the machine was slow", failures=Scope(periods_s=[(120, 180)]))
"""

import math
from collections.abc import Collection, Sequence
from dataclasses import KW_ONLY, dataclass

from lab.checkers.periods import Period

LINKS_BEFORE_GOSSIP = range(5)
"""A scope that spares these links selects only those from link 5 on, which involve Consul."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Scope:
    """Selects links and limits. The default selects all of them, at any time.

    Args:
        periods_s: when the doubt applied.
        spared_links: the links that the doubt cannot affect. Limits on their series are spared too.
        series: if given, only the links and limits that read one of these series are selected.
    """

    periods_s: Sequence[Period] = ((-math.inf, math.inf),)
    spared_links: Collection[int] = ()
    series: Collection[str] | None = None

    def overlaps(self, period_s: Period) -> bool:
        """Return whether the doubt applied at any time in this period."""
        first_s, last_s = period_s
        return any(begin_s <= last_s and first_s <= end_s for begin_s, end_s in self.periods_s)

    def affects_any(self, series: Collection[str]) -> bool:
        """Return whether the doubt can affect a result that reads these series."""
        return self.series is None or not set(series).isdisjoint(self.series)


@dataclass(frozen=True, slots=True)
class Finding:
    """Holds one instance of a doubt. Without any scope, it explains no particular result.

    Args:
        reason: what happened, and what to try.
        failures: the fired links and broken limits that it could explain.
        quiet: the quiet links and kept limits that it could explain.
    """

    reason: str
    _: KW_ONLY
    failures: Scope | None = None
    quiet: Scope | None = None


def since(begin_s: float) -> list[Period]:
    """Return the time from `begin_s` on, as the periods of a scope."""
    return [(begin_s, math.inf)]
