"""Defines what a doubt finds: a reason, and the results that it could explain.

A *doubt* is something other than the experiment that could explain a run's results. The results
are those of its *links*, the steps of the cascade, and of its *limits*, the SLOs. A link that fired
or a broken limit is a *failure*. A link that stayed quiet or a kept limit is a *pass*.

A slow machine, for example, could explain the failures while it was slow, but no pass:

    Finding("the machine was slow", explains_failures=Scope(periods_s=[(120, 180)]))
"""

import math
from collections.abc import Collection, Sequence
from dataclasses import KW_ONLY, dataclass

from lab.checkers.periods import Period


@dataclass(frozen=True, slots=True, kw_only=True)
class Scope:
    """Selects links and limits. The default selects all of them, at any time.

    Args:
        periods_s: when the doubt applied.
        except_links: the numbers of the links that are not selected. Neither are the limits on
            the series of these links.
        series: if given, only the links and limits that read one of these series are selected.
    """

    periods_s: Sequence[Period] = ((-math.inf, math.inf),)
    except_links: Collection[int] = ()
    series: Collection[str] | None = None

    def overlaps(self, period_s: Period) -> bool:
        first_s, last_s = period_s
        return any(begin_s <= last_s and first_s <= end_s for begin_s, end_s in self.periods_s)

    def affects_any(self, series: Collection[str]) -> bool:
        return self.series is None or not set(series).isdisjoint(self.series)


ALL_RESULTS = Scope()


@dataclass(frozen=True, slots=True)
class Finding:
    """Holds one instance of a doubt. Without any scope, it explains no particular result."""

    reason: str  # It says what happened, and what to try.
    _: KW_ONLY
    explains_failures: Scope | None = None
    explains_passes: Scope | None = None


def since(begin_s: float) -> list[Period]:
    """Return the time from `begin_s` on, as the periods of a scope."""
    return [(begin_s, math.inf)]
