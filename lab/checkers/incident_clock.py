"""Defines the clock on which people read the times of a run.

Files keep the *run clock*, which starts when the history is opened. Messages and charts use the
*incident clock* instead, whose zero is the event that matters most, usually Kafka's return.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Self

from lab.checkers.links.broker_away import silences_s
from lab.checkers.links.log_flood import broker_heal_events, broker_release_s
from lab.checkers.periods import length_s
from lab.checkers.run_times import RunTimes
from lab.core.formatting import offset
from lab.faults.effects import Effect
from lab.history.history import History

# These are the names of the events that can be the clock's zero.
KAFKA_RETURN = "Kafka's return"
LAST_KAFKA_RETURN = "Kafka's last return"
NODE_FAILURE = "the node failure"
LEADER_LOSS = "the loss of Consul's leader"
FIRST_FAULT = "the first fault"
FLOOD_START = "the start of the flood phase"
STEADY_START = "the start of the steady phase"
STEADY_END = "the end of the steady phase"

FLOOD_PHASE_S_MIN = 1
"""A shorter flood phase counts as none."""


def name_first_fault(effects: Collection[str]) -> str:
    """Return the label of the first fault, which has these effects."""
    if Effect.NODES_STOPPED in effects:
        return NODE_FAILURE
    if Effect.LEADER_KILLED in effects:
        return LEADER_LOSS
    return FIRST_FAULT


@dataclass(frozen=True, slots=True)
class IncidentClock:
    """Counts seconds from one `event`, such as "Kafka's return", at `zero_s` on the run clock."""

    zero_s: float
    event: str

    @classmethod
    def from_history(cls, history: History) -> Self:
        """Prefer Kafka's last return, then the first fault, then the change of a phase."""
        times = RunTimes.from_history(history)
        if times is None:  # The steady phase never ended.
            return cls(history.origin_s, STEADY_START)

        returned_s = broker_release_s(history, times)  # Kafka returns when its fault is healed.
        if returned_s is not None and returned_s <= times.end_s:
            outages = [period for period in silences_s(history, times) if period[0] < returned_s]
            returned_once = len(broker_heal_events(history)) == 1 and len(outages) <= 1
            return cls(returned_s, KAFKA_RETURN if returned_once else LAST_KAFKA_RETURN)

        for fault in history.faults:
            if "injected" in fault.changes:
                return cls(fault.injected_s, name_first_fault(fault.effects))

        # A run without a fault is the control for one with an outage. Its flood phase begins at
        # the time at which Kafka returns in that other run.
        flood_period = history.phase_span_s("flood")
        if flood_period and length_s(flood_period) >= FLOOD_PHASE_S_MIN:
            begin_s, _ = flood_period
            return cls(begin_s, FLOOD_START)
        return cls(times.steady_end_s, STEADY_END)

    def describe(self, at_s: float) -> str:
        """Format a time of the run clock, as in "+21 s from Kafka's return"."""
        return f"{offset(at_s - self.zero_s)} from {self.event}"

    @property
    def axis_label(self) -> str:
        return f"seconds from {self.event}"

    @property
    def note(self) -> str:
        return f"Times count from {self.event}."
