"""Defines the clock on which people read the times of a run. Its zero is Kafka's return. Files keep the run clock."""

from collections.abc import Collection
from dataclasses import dataclass

from lab.checkers.links.log_flood import broker_heal_events, broker_release_s
from lab.checkers.run_times import RunTimes
from lab.core.formatting import offset
from lab.faults.effects import Effect
from lab.history.history import History

KAFKA_RETURN, LAST_KAFKA_RETURN = "Kafka's return", "Kafka's last return"
FIRST_FAULT, FLOOD_START = "the first fault", "the start of the flood phase"
STEADY_START, STEADY_END = "the start of the steady phase", "the end of the steady phase"
_FAULT_EVENTS = {Effect.NODES_STOPPED: "the node failure", Effect.LEADER_KILLED: "the loss of Consul's leader"}


def name_first_fault(effects: Collection[str]) -> str:
    """Return what the clock calls its zero if a fault with these effects is injected first."""
    return next((name for effect, name in _FAULT_EVENTS.items() if effect in effects), FIRST_FAULT)


@dataclass(frozen=True, slots=True)
class IncidentClock:
    """Counts seconds from one event of a run.

    Args:
        zero_s: the time of that event on the run clock.
        event: its name, such as `Kafka's return`.
    """

    zero_s: float
    event: str

    @classmethod
    def from_history(cls, history: History) -> "IncidentClock":
        """Count from Kafka's last return, or else from the first fault.

        A run without a fault counts from its flood phase, which begins when Kafka returns in the run that it is the control of.
        """
        if (times := RunTimes.from_history(history)) is None:
            return cls(history.origin_s, STEADY_START)
        if (returned_s := broker_release_s(history, times)) is not None and returned_s <= times.end_s:
            return cls(returned_s, KAFKA_RETURN if len(broker_heal_events(history)) == 1 else LAST_KAFKA_RETURN)
        if fault := next((fault for fault in history.faults if "injected" in fault.changes), None):
            return cls(fault.injected_s, name_first_fault(fault.effects))
        flood = history.phase_span_s("flood")
        return cls(flood[0], FLOOD_START) if flood and flood[1] - flood[0] >= 1 else cls(times.steady_end_s, STEADY_END)

    def describe(self, at_s: float) -> str:
        """Format a time of the run clock, as `+21 s from Kafka's return`."""
        return f"{offset(at_s - self.zero_s)} from {self.event}"

    @property
    def axis_label(self) -> str:
        """Return the label of a time axis."""
        return f"seconds from {self.event}"

    @property
    def note(self) -> str:
        """Return the sentence that stands next to a list of times."""
        return f"Times count from {self.event}."
