"""Reads from a history the times that the checkers need."""

from dataclasses import dataclass

from lab.history.history import Event, History

WARM_UP_S_MAX = 15.0
WARM_UP_SHARE = 1 / 3
"""The steady range leaves out this share of the steady phase, at most `WARM_UP_S_MAX` seconds, because on a busy host the load generator
needs 12 s until its first request."""


@dataclass(frozen=True, slots=True)
class RunTimes:
    """Holds the main moments of a run, in seconds on the run clock.

    Args:
        begin_s: start of the steady phase.
        settled_s: the load has settled and the nodes are sized; the steady range is measured from here.
        steady_end_s: end of the steady phase; no link fires before.
        release_s: heal of the last fault; None without one.
        flood_end_s: planned end of the flood phase; None without one. `log_flood.flood_period_s` has the measured end.
        end_s: end of the recovery phase; later events are not judged.
    """

    begin_s: float
    settled_s: float
    steady_end_s: float
    release_s: float | None
    flood_end_s: float | None
    end_s: float

    @classmethod
    def from_history(cls, history: History) -> "RunTimes | None":
        """Return the times of `history`, or None if it has no complete steady phase."""
        steady = history.phase_span_s("steady")
        if steady is None or history.first_event("phase", phase="steady", state="end") is None:
            return None
        settled_s = max(settled_at_s(*steady), history.sized_at_s(steady[1]))
        return cls(steady[0], settled_s, steady[1], _last_heal_s(history), _flood_end_s(history), max(_judged_until_s(history), steady[1]))

    @classmethod
    def without_steady_phase(cls, history: History) -> "RunTimes":
        """Return times by which nothing is judged, for a run whose steady phase never ended."""
        return cls(history.end_s, history.end_s, history.end_s, None, None, history.end_s)

    def is_judged(self, at_s: float) -> bool:
        """Return whether this moment is judged, which means that it lies between the end of the steady phase and the end of the run."""
        return self.steady_end_s <= at_s <= self.end_s

    def judged_events(self, history: History, kind: str) -> list[Event]:
        """Return the events of one kind between the end of the steady phase and the end of the run."""
        return [event for event in history.events_of(kind) if self.is_judged(event.at_s)]

    @property
    def from_release_s(self) -> float:
        """Return the time at which the last fault was healed, or the end of the steady phase if there was no fault."""
        return self.steady_end_s if self.release_s is None else self.release_s


def settled_at_s(begin_s: float, end_s: float) -> float:
    """Return the time at which the load has settled in a steady phase with this start and end."""
    return begin_s + min(WARM_UP_S_MAX, WARM_UP_SHARE * (end_s - begin_s))


def _last_heal_s(history: History) -> float | None:
    steps = [e.at_s for e in history.events_of("step") if e.get("step") == "release" and e.get("state") != "end"]
    healed = [fault.healed_s for fault in history.faults if "healed" in fault.changes and not fault.is_remedy]
    return max(steps) if steps else max(healed, default=None)


def _flood_end_s(history: History) -> float | None:
    flood = history.phase_span_s("flood")
    if flood is not None and flood[1] > flood[0]:
        return flood[1]
    return max((e.at_s for e in history.events_of("locust") if e.get("profile") == "flood" and e.get("change") == "stop"), default=None)


def _judged_until_s(history: History) -> float:
    heal = history.phase_span_s("heal")
    if heal is not None:
        return heal[0]
    recovery = history.phase_span_s("recovery")
    return history.end_s if recovery is None else recovery[1]
