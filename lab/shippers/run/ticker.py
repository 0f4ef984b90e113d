"""Lets time pass in a shipper test, while it keeps all readings up to date.

One thread runs all scenarios, so nothing may simply sleep. Every wait is made of *ticks* of half a
second, each of which reads what the pods have written and what has arrived at the destinations.
"""

import contextlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.history.recorder import Recorder
from lab.shippers.run.cost_meter import IdleCpu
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
        runs: the scenarios that get the readings.
        is_frozen: whether the lab has frozen the destinations, so that they cannot be read.
        written: the lines written by the last tick, by stream. A pod has one stream for its
            counted lines, and one for its heartbeats.
        idle: the history of the machine's spare CPU.
    """

    cluster: Cluster
    testbed: Testbed
    recorder: Recorder
    check_for_abort: Callable[[], None]
    runs: list[ScenarioRun] = field(default_factory=list)
    is_frozen: bool = False
    written: Mapping[str, int] = field(default_factory=dict)
    idle: IdleCpu = field(default_factory=IdleCpu)

    def tick(self) -> bool:
        """Let a moment pass and take all readings. Return whether the destinations were read."""
        self.check_for_abort()
        self.cluster.clock.sleep(TICK_S)
        self.written = self.testbed.written()
        with contextlib.suppress(Unavailable):
            self.idle.add(self.recorder.now_s(), self.cluster.nodes.machine_cpu())

        has_fresh_read = False
        if not self.is_frozen:
            with contextlib.suppress(Unavailable):  # The final count reports a lasting error.
                self.read_destinations(READ_TIMEOUT_S)
                has_fresh_read = True

        for run in self.runs:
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
