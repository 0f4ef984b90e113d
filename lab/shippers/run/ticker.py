"""Lets time pass in a shipper test, while it keeps all readings up to date.

One thread runs all scenarios, so nothing may simply sleep. Every wait is made of *ticks* of half a
second, each of which reads what the pods have written and what has arrived at the destinations.
"""

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.history.recorder import Recorder
from lab.shippers.run.cost_meter import SaturationMeter
from lab.shippers.run.scenario_run import ScenarioRun
from lab.shippers.testbed import Testbed

TICK_S = 0.5
READ_TIMEOUT_S = 1.0
"""A longer read of a destination would delay the scenarios' steps. The next tick continues it."""


@dataclass(slots=True)
class Ticker:
    """Takes the readings of each tick, and passes them to the scenarios.

    Attributes:
        check_for_abort: raises an error if the test must stop.
        written: the lines written by the last tick, by stream. A pod has one stream for its
            counted lines, and one for its heartbeats.
    """

    cluster: Cluster
    testbed: Testbed
    recorder: Recorder
    check_for_abort: Callable[[], None]
    written: Mapping[str, int] = field(default_factory=dict)
    saturation: SaturationMeter = field(default_factory=SaturationMeter)
    _runs: list[ScenarioRun] = field(default_factory=list)
    _reads_destinations: bool = True

    def watch(self, runs: Iterable[ScenarioRun]) -> None:
        self._runs += runs

    @contextlib.contextmanager
    def without_reading_destinations(self) -> Iterator[None]:
        """Leave the destinations alone, because a frozen one would not answer."""
        self._reads_destinations = False
        yield
        self._reads_destinations = True

    def tick(self) -> bool:
        """Let a moment pass and take all readings. Return whether the arrivals are up to date."""
        self.check_for_abort()
        self.cluster.clock.sleep(TICK_S)
        self.written = self.testbed.written()
        with contextlib.suppress(Unavailable):  # A missing reading only makes one window longer.
            cpu = self.cluster.nodes.machine_cpu()
            self.saturation.add(self.recorder.now_s(), cpu)

        has_fresh_read = False
        if self._reads_destinations:
            with contextlib.suppress(Unavailable):  # The final count reports a lasting error.
                self.read_destinations(READ_TIMEOUT_S)
                has_fresh_read = True

        for run in self._runs:
            run.observe(self.written)
        return has_fresh_read

    def read_destinations(self, timeout_s: float) -> None:
        for destination in self.testbed.destinations:
            destination.read(self.written, timeout_s)

    def wait_for(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        """Tick until the condition holds or the time is up, and return whether it holds."""
        deadline_s = self.cluster.clock.now_s() + timeout_s
        while not condition():
            if self.cluster.clock.now_s() >= deadline_s:
                return False
            self.tick()
        return True

    def sleep(self, seconds: float) -> None:
        self.wait_for(lambda: False, seconds)
