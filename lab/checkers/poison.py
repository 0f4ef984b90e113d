"""Finds out whether, and for how long, a gossip pool with a stand-in was poisoned.

The *stand-in* plays the rest of a large pool, whose members come and go. That alone is an input of
the run, and no failure. The pool is *poisoned* if Consul's servers list *phantoms*, which are gone
members that count as alive. That begins when they drop the messages about deaths, but dropped
messages alone are no poison, because gossip repeats them.
"""

from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Self

from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    first_crossing,
    latest_time_s,
    peak_value,
    present_values,
    recovery_time_s,
    samples_after_steady,
    steady_peak,
    timed_values,
)
from lab.core.formatting import pluralize
from lab.core.reasons import ReasonCode
from lab.history.history import Event, History, Sample

PHANTOMS_MIN = 100
"""Chosen: this many phantoms are eight times the lab's real members, so they get most gossip."""
PHANTOMS_DURATION_S_MIN = 10.0
"""A server that is only behind with its queue catches up within this time."""
DROPPED_DEATHS_MIN = PHANTOMS_MIN
"""Each dropped death can leave one phantom."""


@dataclass(frozen=True, slots=True)
class Poison:
    """Holds the samples after the steady phase of a run whose stand-in has announced members."""

    first_arrival_s: float
    arrivals: Series
    stand_in_alive: Series
    phantoms: Series
    dropped_deaths: Series

    @classmethod
    def from_history(cls, history: History, times: RunTimes) -> Self | None:
        """Return the samples, or None if no member of a stand-in came."""

        def later(series: str) -> Series:
            return samples_after_steady(history.samples(series, "pool"), times)

        first_arrival_s = first_arrival_at_s(history)
        if first_arrival_s is None:
            return None
        return cls(
            first_arrival_s,
            arrivals=later("stand_in_members_total"),
            stand_in_alive=later("stand_in_members_alive"),
            phantoms=later("gossip_phantoms"),
            dropped_deaths=_deaths_dropped_since_steady(history, times),
        )

    def began_at_s(self) -> float | None:
        """Return when the pool became poisoned, or None if it never did."""
        listed = first_crossing(self.phantoms, PHANTOMS_MIN, PHANTOMS_DURATION_S_MIN)
        if listed is None:
            return None

        dropped = first_crossing(self.dropped_deaths, DROPPED_DEATHS_MIN, sustained_s=0)
        return min(listed.at_s, dropped.at_s) if dropped else listed.at_s

    def ended_at_s(self, began_at_s: float) -> float | None:
        """Return the time from which the pool stayed clean, or None if it was not at the end.

        While members of the stand-in are alive, the count of phantoms is only a lower bound. A
        server that is too slow to give a count has not recovered.
        """
        drops = pairwise(timed_values(self.dropped_deaths))
        drop_times_s = [at_s for (_, before), (at_s, count) in drops if count > before]
        return latest_time_s(
            [
                recovery_time_s(self.phantoms, PHANTOMS_MIN / 2, began_at_s),
                recovery_time_s(self.stand_in_alive, 0, began_at_s),
                max(drop_times_s, default=began_at_s),
            ]
        )

    def as_evidence(self) -> dict[str, Any]:
        counts = present_values(self.phantoms)
        slow = [sample for sample in self.phantoms if sample.reason_code == ReasonCode.TOO_SLOW]
        return {
            "poisoned_at_s": self.began_at_s(),
            "stand_in_members": round(peak_value(self.arrivals) or 0),
            "phantoms_peak": round(max(counts, default=0)),
            "phantoms_at_end": round(counts[-1]) if counts else None,
            "deaths_dropped": round(peak_value(self.dropped_deaths) or 0),
            "counts_too_slow": len(slow),
        }


def _deaths_dropped_since_steady(history: History, times: RunTimes) -> Series:
    """Return the servers' counter without what their logs had from before the fault."""
    counts = history.samples("gossip_deaths_dropped", "servers")
    earlier = steady_peak(counts, times)
    later = timed_values(samples_after_steady(counts, times))
    return [Sample(at_s, count - earlier) for at_s, count in later]


def first_arrival_at_s(history: History) -> float | None:
    """Return when the stand-in's first member had come, or None if none did."""
    first = first_crossing(history.samples("stand_in_members_total"), 1, sustained_s=0)
    return first.at_s if first else None


def was_poisoned(result: LinkResult) -> bool:
    """Return whether a result of link 5 reports a poisoned pool."""
    return result.evidence.get("poisoned_at_s") is not None


def describe_poison(evidence: dict[str, Any]) -> str:
    """Say what the servers made of the stand-in's members, from `Poison.as_evidence`."""
    text = (
        f"a server listed up to {pluralize(evidence['phantoms_peak'], 'stale member')} as alive; "
        f"{pluralize(evidence['stand_in_members'], 'simulated member')} came and went, and "
        f"the servers dropped {pluralize(evidence['deaths_dropped'], 'message')} about their deaths"
    )
    if evidence["counts_too_slow"]:
        requests = pluralize(evidence["counts_too_slow"], "request")
        text += f"; they were too slow to answer {requests} for that count"
    return text


def shows_phantoms(event: Event, _: LinkResult) -> bool:
    """Return whether a sample has enough phantoms. The signature fits `Link.shown_if`."""
    return bool((event["value"] or 0) >= PHANTOMS_MIN)


def shows_dropped_deaths(event: Event, _: LinkResult) -> bool:
    """Return whether a sample has enough dropped deaths. The signature fits `Link.shown_if`."""
    return bool(event["target"] == "servers" and (event["value"] or 0) >= DROPPED_DEATHS_MIN)
