"""Injects the faults of a shipper test, and marks its outages in the charts."""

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
"""A scenario can take this much longer than usual, such as with a long grace period, before the watchdog ends its outage."""


@dataclass(frozen=True, slots=True)
class Outage:
    """Holds an outage that has begun."""

    mark: Mark
    fault_numbers: Sequence[int]


@dataclass(slots=True)
class ShipperFaults:
    """Numbers the faults of one test. `cause` is the event of the present stage."""

    injector: FaultInjector
    recorder: Recorder
    clock: Clock
    cause: int = 0
    _numbers: Iterator[int] = field(default_factory=itertools.count)

    def inject(self, fault: Fault, at_most_s: float) -> int:
        """Inject a fault, wait for its effect, and return its number."""
        number = next(self._numbers)
        self.injector.inject(number, fault, self.clock.now_s() + at_most_s, self.cause)
        self.injector.await_effects()
        return number

    def heal(self, number: int) -> None:
        """Heal a fault.

        Raises:
            NotHealed: it remains.
        """
        if failure := self.injector.heal(number, None):
            raise not_healed_error([failure])

    def begin_outage(self, label: str, faults: Sequence[Fault], scenarios: Sequence[str], usual_s: float) -> Outage:
        """Inject the faults of an outage, and label it in the charts of these scenarios."""
        mark = Mark(at_s=self.recorder.now_s(), label=label, scenarios=tuple(scenarios), lasts=True)
        outage = Outage(mark, [self.inject(fault, usual_s + OVERRUN_S) for fault in faults])
        self.recorder.record(MARK_EVENT, **mark.model_dump(mode="json"))
        return outage

    def end_outage(self, outage: Outage) -> None:
        """Heal the faults of an outage."""
        for number in outage.fault_numbers:
            self.heal(number)
        self.recorder.record(MARK_EVENT, **outage.mark.model_dump(mode="json") | {"until_s": self.recorder.now_s()})
