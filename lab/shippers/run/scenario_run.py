"""Runs one scenario of a shipper test on its node, and records what the log shippers do in it.

The caller drives a `ScenarioRun` through three phases, and calls `observe` twice a second:

1. `advance` takes the scenario's steps, such as writing lines and killing the shippers.
2. After `begin_wait`, `recount` finds late lines until `counts_are_final` or `wait_is_overdue`.
3. `finish` returns the result.

The pods also write *heartbeats*, which are uncounted lines that show whether a shipper still sends.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import Enum, auto
from functools import partial

from lab.core.errors import LabError
from lab.faults.fault import Fault
from lab.history.recorder import Recorder
from lab.probes.snapshots import take_snapshot
from lab.shippers import results
from lab.shippers.late_lines import USUAL_WAIT_S_MAX, plan_wait
from lab.shippers.results import Count, Proof, ScenarioResult, ShipperOutcome
from lab.shippers.run.cost_meter import SaturationMeter
from lab.shippers.run.faults import OVERRUN_S, Outage, ShipperFaults
from lab.shippers.run.scenario_count import ScenarioCount
from lab.shippers.run.shipper_tracker import Baselines, ShipperTracker
from lab.shippers.scenarios.context import HEARTBEATS_PER_S, Proofs, ScenarioContext
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX
from lab.shippers.shipper_pods import ShipperPod
from lab.shippers.testbed import Order, Testbed

SAMPLE_INTERVAL_S = 2.0
USAGE_INTERVAL_S = 1.0
SCRAPE_INTERVAL_S = 30.0
"""This only limits what a crash hides, as the start, each restart and the end are scraped too."""
WAIT_EXTENSION_S = 180.0
"""While lines are still coming, the wait is extended by up to this time, or by the length of the
node's own outage if that is more."""


class _Phase(Enum):
    NOT_BEGUN = auto()
    STEPS = auto()
    WAITING = auto()
    FINISHED = auto()


class ScenarioRun:
    """Runs one scenario. It is also the `Observer` to which the scenario's steps report."""

    def __init__(
        self, scenario: Scenario, node: str, testbed: Testbed, faults: ShipperFaults
    ) -> None:
        self.scenario = scenario
        self.context = ScenarioContext(testbed, faults.clock, node, scenario.pod_names(), self)
        self.shippers = {name: ShipperTracker(name, self.context) for name in testbed.deployments}

        self._testbed = testbed
        self._faults = faults
        self._recorder = faults.recorder
        self._readings = _Readings(self, faults.recorder)
        self._phase = _Phase.NOT_BEGUN
        self._steps = scenario.run(self.context)
        self._outage: Outage | None = None

        # These times go into the history, so they are on the recorder's clock.
        self.began_s = 0.0
        self._steps_ended_s = 0.0
        self._first_outage_ended_s: float | None = None

        self._wait_began_s = 0.0  # This one is on `context.clock`, like the steps' waits.

    @property
    def steps_have_ended(self) -> bool:
        return self._phase in (_Phase.WAITING, _Phase.FINISHED)

    @property
    def heartbeat_streams(self) -> list[str]:
        return [pod + HEARTBEAT_SUFFIX for pod in self.context.pods]

    @property
    def written(self) -> int:
        return max(counter.written for counter in self._all_counters())

    @property
    def counts(self) -> list[Count]:
        return [count for shipper in self.shippers.values() for count in shipper.counts.values()]

    @property
    def planned_wait_s(self) -> float:
        return max(shipper.wait.at_most_s for shipper in self.shippers.values())

    def create_pods(self) -> None:
        for pod in self.context.pods:
            self._testbed.create_writer(self.context.node, pod)

    def order_all(self, order: Order) -> None:
        for pod in self.context.pods:
            self._testbed.order(self.context.node, pod, order)

    def remove_pods(self) -> None:
        for pod in self.context.pods:
            self._testbed.delete_writer(pod)
        self._testbed.remove_logs(self.context.node, self.context.pods)

    def is_drained(self, written: Mapping[str, int]) -> bool:
        """Return whether each shipper without filters has delivered each pod's last heartbeat."""
        for shipper in self.shippers.values():
            for stream in self.heartbeat_streams:
                is_behind = shipper.arrivals.highest_number(stream) < written[stream]
                if is_behind and not shipper.deployment.filters:
                    return False
        return True

    def observe(self, written: Mapping[str, int]) -> None:
        if self._phase in (_Phase.STEPS, _Phase.WAITING):
            for counter in self._all_counters():
                counter.update(written, self.context.clock.now_s())
            self._readings.take_those_due()

    def advance(self) -> None:
        """Take the scenario's steps up to its next wait."""
        if self._phase is _Phase.NOT_BEGUN:
            self.scrape()
            self.began_s = self._recorder.now_s()
            self._phase = _Phase.STEPS

        try:
            next(self._steps)
        except StopIteration:
            self.order_all(Order(heartbeats_per_s=HEARTBEATS_PER_S))
            self._phase = _Phase.WAITING
            self._steps_ended_s = self._recorder.now_s()

    def begin_wait(self, outage_s: float, asked_s: float | None) -> None:
        """Note that the steps and the outage are over. `asked_s` is the user's choice of wait."""
        written = self._testbed.written()
        self._wait_began_s = self.context.clock.now_s()
        for shipper in self.shippers.values():
            wait = plan_wait(self.scenario, outage_s, shipper.deployment, asked_s)
            shipper.begin_wait(wait, written, self._wait_began_s)

    def baselines(self) -> Baselines:
        """Return what the configs' samplers have dropped in this scenario."""
        baselines = {}
        for name, shipper in self.shippers.items():
            for output, counter in shipper.counters.items():
                baselines[name, output] = counter.baseline()
        return baselines

    def recount(self, baselines: Baselines) -> None:
        now_s = self.context.clock.now_s()
        for shipper in self.shippers.values():
            shipper.recount(baselines, now_s)

    def counts_are_final(self) -> bool:
        # If only one shipper matters and it has all its lines, the others get only a usual wait.
        if self.scenario.decided_by and self._waited_s() >= USUAL_WAIT_S_MAX:
            decider = self.shippers[self.scenario.decided_by]
            has_loss = any(count.is_incomplete for count in decider.counts.values())
            if decider.is_final() and not has_loss:
                return True
        return all(shipper.is_final() for shipper in self.shippers.values())

    def wait_is_overdue(self) -> bool:
        """Return whether the wait must end, although lines may still be coming."""
        # A frozen destination is an outage of the whole round, and not the node's own.
        own_outage_s = 0.0 if self.scenario.destination_frozen else self.scenario.outage_s
        return self._waited_s() >= self.planned_wait_s + max(WAIT_EXTENSION_S, own_outage_s)

    def finish(self, round_waited_s: float, machine: SaturationMeter) -> ScenarioResult:
        """Take the last readings, and return the result with the latest counts."""
        # If one shipper has ended the wait early, the lines of the others may only be late.
        may_have_ended_early = self.scenario.decided_by and not self.wait_is_overdue()
        for shipper in self.shippers.values():
            if may_have_ended_early and not shipper.is_final():
                shipper.cut_wait_short()

        self._readings.record_chart_point()
        self.scrape()
        self._phase = _Phase.FINISHED
        for shipper in self.shippers.values():
            shipper.check_senders()

        return ScenarioResult(
            at_s=self._recorder.now_s(),
            scenario=self.scenario.name,
            node=self.context.node,
            began_s=round(self.began_s, 1),
            waited_s=round(round_waited_s, 1),
            saturation=machine.describe_saturation(self.began_s, self._recorder.now_s()),
            steps_had_spare_cpu=machine.had_spare_cpu(self.began_s, self._steps_ended_s),
            shippers={name: self._outcome(shipper) for name, shipper in self.shippers.items()},
        )

    # The steps call the following methods.

    def mark(self, label: str) -> None:
        self._recorder.record(results.MARK_EVENT, label=label, scenarios=[self.scenario.name])

    def inject(self, fault: Fault) -> Callable[[], None]:
        fault_number = self._faults.inject(fault, at_most_s=OVERRUN_S)
        return partial(self._faults.heal, fault_number)

    def begin_outage(self, label: str, faults: Sequence[Fault]) -> None:
        at_most_s = 2 * self.scenario.duration_s  # The duration is only an estimate.
        self._outage = self._faults.begin_outage(label, faults, [self.scenario.name], at_most_s)

    def end_outage(self) -> None:
        self.note_end_of_outage()
        if self._outage is not None:
            self._faults.end_outage(self._outage)
        self._outage = None

    def note_end_of_outage(self) -> None:
        """Read the disk while the buffers are fullest, and note when the first outage ends."""
        self._readings.read_disk()
        if self._first_outage_ended_s is None:
            self._first_outage_ended_s = self._recorder.now_s()

    def scrape(self) -> None:
        self._readings.inspect_shippers()

    def add_proof(self, proof: Proofs) -> None:
        for name, shipper in self.shippers.items():
            shipper.proofs.append(proof if isinstance(proof, Proof) else proof[name])

    def _all_counters(self) -> Iterator[ScenarioCount]:
        for shipper in self.shippers.values():
            yield from shipper.counters.values()

    def _waited_s(self) -> float:
        return self.context.clock.now_s() - self._wait_began_s

    def _outcome(self, shipper: ShipperTracker) -> ShipperOutcome:
        return shipper.outcome(shipper.meter.cost(self._steps_ended_s, self._first_outage_ended_s))


class _Readings:
    """Takes the periodic readings of a scenario. Its times are on the recorder's clock."""

    def __init__(self, run: ScenarioRun, recorder: Recorder) -> None:
        self._run = run
        self._testbed = run.context.testbed
        self._node = run.context.node
        self._recorder = recorder

        self._last_point_s = 0.0
        self._last_usage_s = 0.0
        self._last_scrape_s = 0.0

    def take_those_due(self) -> None:
        if self._recorder.now_s() - self._last_point_s >= SAMPLE_INTERVAL_S:
            self.record_chart_point()
        if self._recorder.now_s() - self._last_usage_s >= USAGE_INTERVAL_S:
            self._read_usage()
        if self._recorder.now_s() - self._last_scrape_s >= SCRAPE_INTERVAL_S:
            self.inspect_shippers()

    def record_chart_point(self) -> None:
        self._last_point_s = self._recorder.now_s()
        run = self._run
        written = run.written
        arrived = {name: min(written, shipper.arrived) for name, shipper in run.shippers.items()}
        self._recorder.record(
            results.LINES_EVENT, scenario=run.scenario.name, written=written, arrived=arrived
        )

    def inspect_shippers(self) -> None:
        """Note the shippers' pods, store their own metrics, and read their use of the disk."""
        self._last_scrape_s = self._recorder.now_s()
        for name, pods in self._testbed.shipper_pods(self._node).items():
            self._run.shippers[name].sightings += pods
            for pod in pods:
                self._record_metrics(name, pod)
        self.read_disk()

    def read_disk(self) -> None:
        with contextlib.suppress(LabError):  # A missing reading only makes the figures coarser.
            for name, size_bytes in self._testbed.disk_bytes(self._node).items():
                self._run.shippers[name].meter.add_disk(size_bytes)

    def _read_usage(self) -> None:
        self._last_usage_s = self._recorder.now_s()
        with contextlib.suppress(LabError):
            snapshot = take_snapshot(self._recorder.now_s, lambda: self._testbed.usage(self._node))
            for name, usage in snapshot.counters.items():
                self._run.shippers[name].meter.add(snapshot.at_s, usage)

    def _record_metrics(self, name: str, pod: ShipperPod) -> None:
        if values := self._testbed.scrape(name, self._node, pod):
            self._recorder.record(
                results.SCRAPE_EVENT,
                scenario=self._run.scenario.name,
                shipper=name,
                process=f"{pod.name}/{pod.restarts}",
                values=values,
            )
