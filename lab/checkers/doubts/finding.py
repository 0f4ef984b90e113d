"""Defines what a doubt finds: a reason, and the results that cannot be trusted because of it.

A *doubt* checks whether something other than the experiment could explain a run's results. These
come from *links*, the numbered steps of the cascade, and from *limits*, the SLOs. A link that fired
or a broken limit is a *failure*. A link that stayed quiet or a kept limit is a *pass*.

For example, this finding makes the failures between 120 and 180 s unknown, but no pass:

    Finding("the machine was slow", failure_scope=Scope(periods_s=[(120, 180)]))
"""

import math
from collections.abc import Collection, Sequence
from dataclasses import KW_ONLY, dataclass

from lab.checkers.links.link_numbers import LINKS_BEFORE_GOSSIP, TRIGGER_LINKS
from lab.checkers.periods import Period


@dataclass(frozen=True, slots=True, kw_only=True)
class Scope:
    """Selects the results that match all three fields. `explained.py` applies it to a run.

    Args:
        periods_s: when the problem existed. The default is the whole run.
        except_links: these links are left out, along with the limits that read their series.
        series: a result must read one of these series. None allows any series.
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
FROM_LINK_2_ON = Scope(except_links=TRIGGER_LINKS)  # All but Kafka's outage and its flood of logs.
FROM_LINK_5_ON = Scope(except_links=LINKS_BEFORE_GOSSIP)  # The links that involve Consul.


@dataclass(frozen=True, slots=True)
class Finding:
    """Holds one problem of a run, which is reported even if it has no scope."""

    reason: str  # What happened, and what to try.
    _: KW_ONLY
    failure_scope: Scope | None = None  # The failures that it could have caused, if any.
    pass_scope: Scope | None = None  # The passes in which it could have hidden a failure, if any.


def since(begin_s: float) -> list[Period]:
    """Return the time from `begin_s` on, as the periods of a scope."""
    return [(begin_s, math.inf)]
