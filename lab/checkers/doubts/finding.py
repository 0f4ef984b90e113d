"""Defines what a doubt finds: a reason, and the results that it could explain."""

import math
from collections.abc import Collection, Sequence
from dataclasses import KW_ONLY, dataclass

Period = tuple[float, float]
"""A period has a begin and an end on the run clock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Scope:
    """Selects links and limits. The default selects all of them, at any time.

    Args:
        periods_s: when the doubt applied.
        spared_links: the links that it cannot affect. Limits on their series are spared too.
        series: it affects only the links and limits that read one of these series; None if it can affect any.
    """

    periods_s: Sequence[Period] = ((-math.inf, math.inf),)
    spared_links: Collection[int] = ()
    series: Collection[str] | None = None


@dataclass(frozen=True, slots=True)
class Finding:
    """Holds one instance of a doubt.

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


def merge_periods(periods_s: Collection[Period], gap_s: float = 0.0) -> list[Period]:
    """Return the periods in order of time. Those that are at most `gap_s` apart are joined."""
    merged: list[Period] = []
    for begin_s, end_s in sorted(periods_s):
        if merged and begin_s <= merged[-1][1] + gap_s:
            merged[-1] = merged[-1][0], max(merged[-1][1], end_s)
        else:
            merged.append((begin_s, end_s))
    return merged
