"""Reads from a run's history when its phases began and ended.

    phase:  | steady           | outage       | flood        | recovery     | heal
    time:   begin_s  settled_s steady_end_s   release_s      flood_end_s    end_s

The steady phase shows what is normal. Then a fault causes an outage, until it is healed at the
*release*. A flood of delayed logs follows. The phase that is called "heal" is only the final
clean-up. The checkers *judge* the time from `steady_end_s` to `end_s`.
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
    """Holds the main moments of a run, in seconds since its history was opened."""

    begin_s: float
    settled_s: float  # The load has settled, and the nodes have their CPU limits.
    steady_end_s: float
    release_s: float | None  # It is None if no fault was healed.
    flood_end_s: float | None  # It is the planned end, and None without a flood phase or a burst.
    end_s: float

    @classmethod
    def from_history(cls, history: History) -> Self | None:
        """Read the times of a run, or return None if it has no complete steady phase."""
        steady = history.phase_span_s("steady")
        if steady is None or history.first_event("phase", phase="steady", state="end") is None:
            return None

        begin_s, steady_end_s = steady
        warmed_up_s = settled_at_s(begin_s, steady_end_s)
        limits_set_s = history.sized_at_s(steady_end_s)
        return cls(
            begin_s=begin_s,
            settled_s=max(warmed_up_s, limits_set_s),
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
    def has_healed_fault(self) -> bool:
        return self.release_s is not None

    @property
    def from_release_s(self) -> float:
        """Return the moment of the release, or that of the steady phase's end without a fault."""
        return self.steady_end_s if self.release_s is None else self.release_s

    @property
    def steady_period_s(self) -> Period:
        return self.settled_s, self.steady_end_s

    @property
    def judged_s(self) -> Period:
        return self.steady_end_s, self.end_s

    def is_judged(self, at_s: float) -> bool:
        return self.steady_end_s <= at_s <= self.end_s

    def judged_events(self, history: History, kind: str) -> list[Event]:
        return [event for event in history.events_of(kind) if self.is_judged(event.at_s)]

    def firing_time_s(self, onset_s: float) -> float:
        """Return the time to report for a problem: its onset, but not within the steady phase."""
        return round(max(onset_s, self.steady_end_s), 4)


def settled_at_s(begin_s: float, end_s: float) -> float:
    """Return the time at which the load has settled in a steady phase with this start and end."""
    return begin_s + min(WARM_UP_S_MAX, WARM_UP_SHARE * (end_s - begin_s))


def _last_heal_s(history: History) -> float | None:
    """Return when the last release step began. Without such steps, the faults' events tell."""
    releases = [step for step in history.events_of("step") if step.get("step") == "release"]
    begins_s = [step.at_s for step in releases if step.get("state") != "end"]
    if begins_s:
        return max(begins_s)

    healed_s = [fault.healed_s for fault in history.faults if "healed" in fault.changes]
    return max(healed_s, default=None)


def _flood_end_s(history: History) -> float | None:
    if flood := history.phase_span_s("flood"):
        begin_s, end_s = flood
        if end_s > begin_s:
            return end_s

    # Without a flood phase, the load generator may have caused a burst of logs instead.
    burst = [event for event in history.events_of("locust") if event.get("profile") == "flood"]
    return max((event.at_s for event in burst if event.get("change") == "stop"), default=None)


def _judged_until_s(history: History) -> float:
    """Return the start of the final clean-up, or else the end of the recovery or of the history."""
    if clean_up := history.phase_span_s("heal"):
        begin_s, _ = clean_up
        return begin_s
    if recovery := history.phase_span_s("recovery"):
        _, end_s = recovery
        return end_s
    return history.end_s
