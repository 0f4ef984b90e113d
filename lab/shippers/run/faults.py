"""Injects the faults of a shipper test, and marks its outages in the charts.

An *outage* is a period in which the shippers cannot deliver, made of one or more faults. Each fault
gets a deadline, at which the watchdog heals it if the test has not.
"""

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from lab.core.clock import Clock
from lab.faults.fault import Fault
from lab.history.recorder import Recorder
from lab.runner.heal import not_healed_error
from lab.runner.injector import FaultInjector
from lab.shippers.results import MARK_EVENT, Mark

OVERRUN_S = 300.0
"""An outage may overrun by this time, as with a long grace period, before the watchdog ends it."""


@dataclass(frozen=True, slots=True)
class Outage:
    """Holds what is needed to end an outage: its label in the charts, and its faults."""

    mark: Mark
    fault_numbers: Sequence[int]


@dataclass(slots=True)
class ShipperFaults:
    """Injects and heals the faults of one test, each under its own number.

    In the history, each fault cites the event `stage_event_id` as its cause. Set it at each stage.
    """

    injector: FaultInjector
    recorder: Recorder
    clock: Clock
    stage_event_id: int = 0
    _numbers: Iterator[int] = field(default_factory=itertools.count)

    def inject(self, fault: Fault, at_most_s: float) -> int:
        """Inject a fault, wait for its effect, and return its number."""
        number = next(self._numbers)
        deadline_s = self.clock.now_s() + at_most_s
        self.injector.inject(number, fault, deadline_s, self.stage_event_id)
        self.injector.await_effects()
        return number

    def heal(self, number: int) -> None:
        """Heal a fault, or raise `NotHealed` if it remains."""
        failure = self.injector.heal(number)
        if failure:
            raise not_healed_error([failure])

    def begin_outage(
        self, label: str, faults: Sequence[Fault], scenarios: Sequence[str], planned_s: float
    ) -> Outage:
        """Inject the faults of an outage of up to `planned_s`, and label it in these scenarios."""
        mark = Mark(at_s=self.recorder.now_s(), label=label, scenarios=tuple(scenarios), lasts=True)
        fault_numbers = [self.inject(fault, planned_s + OVERRUN_S) for fault in faults]
        self._record(mark)
        return Outage(mark, fault_numbers)

    def end_outage(self, outage: Outage) -> None:
        for number in outage.fault_numbers:
            self.heal(number)
        # A reader of the history keeps this second copy of the mark, which has the end.
        self._record(outage.mark.model_copy(update={"until_s": self.recorder.now_s()}))

    def _record(self, mark: Mark) -> None:
        self.recorder.record(MARK_EVENT, **mark.model_dump(mode="json"))
