"""Reads from a run's history when its phases began and ended.

A run begins with a steady phase, which shows what is normal. Then a fault causes an outage. When
the fault is healed (*released*), a flood of delayed logs follows, and then the recovery. The
checkers *judge* the time from the end of the steady phase to the end of the recovery phase.
"""

from dataclasses import dataclass
from typing import Self

from lab.checkers.periods import Period
from lab.history.history import Event, History

WARM_UP_SHARE = 1 / 3
WARM_UP_S_MAX = 15.0
"""The steady range leaves out the first third of the steady phase, but at most this time. On a busy
host, the load generator needs 12 s until its first request."""


@dataclass(frozen=True, slots=True)
class RunTimes:
    """Holds the main moments of a run, in seconds since its history was opened.

    Args:
        begin_s: the start of the steady phase.
        settled_s: the load has settled and the nodes have their CPU limits. The steady range
            begins here.
        steady_end_s: the end of the steady phase. Earlier events are not judged.
        release_s: the heal of the last fault, if there was one.
        flood_end_s: the planned end of the flood phase, if there was one.
            `log_flood.flood_period_s` has the measured end.
        end_s: the end of the recovery phase. Later events are not judged.
    """

    begin_s: float
    settled_s: float
    steady_end_s: float
    release_s: float | None
    flood_end_s: float | None
    end_s: float

    @classmethod
    def from_history(cls, history: History) -> Self | None:
        """Read the times of a run, or return None if it has no complete steady phase."""
        steady_s = history.phase_span_s("steady")
        if steady_s is None or history.first_event("phase", phase="steady", state="end") is None:
            return None

        begin_s, steady_end_s = steady_s
        return cls(
            begin_s=begin_s,
            settled_s=max(settled_at_s(begin_s, steady_end_s), history.sized_at_s(steady_end_s)),
            steady_end_s=steady_end_s,
            release_s=_last_heal_s(history),
            flood_end_s=_flood_end_s(history),
            end_s=max(_judged_until_s(history), steady_end_s),
        )

    @classmethod
    def without_steady_phase(cls, history: History) -> Self:
        """Return times by which nothing is judged, for a run whose steady phase never ended."""
        end_s = history.end_s
        return cls(end_s, end_s, end_s, release_s=None, flood_end_s=None, end_s=end_s)

    @property
    def from_release_s(self) -> float:
        """Return the release, or the end of the steady phase if there was no fault."""
        return self.steady_end_s if self.release_s is None else self.release_s

    @property
    def judged_s(self) -> Period:
        """Return the period from the end of the steady phase to the end of the run."""
        return self.steady_end_s, self.end_s

    def is_judged(self, at_s: float) -> bool:
        """Return whether a moment lies between the end of the steady phase and that of the run."""
        return self.steady_end_s <= at_s <= self.end_s

    def judged_events(self, history: History, kind: str) -> list[Event]:
        """Return the events of one kind that happened in the judged time."""
        return [event for event in history.events_of(kind) if self.is_judged(event.at_s)]

    def firing_time_s(self, onset_s: float) -> float:
        """Return the time to report for a problem: its onset, but not within the steady phase."""
        return round(max(onset_s, self.steady_end_s), 4)


def settled_at_s(begin_s: float, end_s: float) -> float:
    """Return the time at which the load has settled in a steady phase with this start and end."""
    return begin_s + min(WARM_UP_S_MAX, WARM_UP_SHARE * (end_s - begin_s))


def _last_heal_s(history: History) -> float | None:
    """Return when the runner began its last release step, or else when the last fault healed."""
    releases = [step for step in history.events_of("step") if step.get("step") == "release"]
    releases_s = [step.at_s for step in releases if step.get("state") != "end"]
    if releases_s:
        return max(releases_s)

    healed = [fault for fault in history.faults if "healed" in fault.changes]
    return max((fault.healed_s for fault in healed if not fault.is_remedy), default=None)


def _flood_end_s(history: History) -> float | None:
    if flood_s := history.phase_span_s("flood"):
        begin_s, end_s = flood_s
        if end_s > begin_s:
            return end_s

    # Without a flood phase, the load generator may have caused a burst of logs instead.
    burst = [event for event in history.events_of("locust") if event.get("profile") == "flood"]
    return max((event.at_s for event in burst if event.get("change") == "stop"), default=None)


def _judged_until_s(history: History) -> float:
    """Return the start of the final clean-up, or else the end of the recovery or of the history."""
    if heal_s := history.phase_span_s("heal"):
        begin_s, _ = heal_s
        return begin_s
    if recovery_s := history.phase_span_s("recovery"):
        _, end_s = recovery_s
        return end_s
    return history.end_s
