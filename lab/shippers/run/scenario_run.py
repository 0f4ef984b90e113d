"""Runs one scenario of a shipper test on its node, and records what the log shippers do in it.

The caller drives a `ScenarioRun` through three phases, and calls `observe` twice a second:

1. `advance` takes the scenario's steps, such as writing lines and killing the shippers.
2. After `begin_wait`, `recount` looks for late lines, until `is_decided` or `is_overdue`.
3. `finish` returns the result.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial

from lab.core.errors import LabError
from lab.faults.fault import Fault
from lab.shippers import results
from lab.shippers.late_lines import OUTAGE_WAIT_S, plan_wait
from lab.shippers.results import Count, Proof, ScenarioResult, ShipperOutcome
from lab.shippers.run.cost_meter import IdleCpu
from lab.shippers.run.faults import OVERRUN_S, Outage, ShipperFaults
from lab.shippers.run.scenario_count import ScenarioCount
from lab.shippers.run.shipper_tracker import Baselines, ShipperTracker
from lab.shippers.scenarios.context import HEARTBEATS_PER_S, Proofs, ScenarioContext, Waiting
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


class ScenarioRun:
    """Runs one scenario. Its steps report back through the methods of their `Observer` protocol.

    Attributes:
        context: the node, the pods and the state that the steps share.
        shippers: what each shipper has done, by name.
        began_s: when the scenario began, on the run clock.
        is_over: whether the steps have ended. The pods then write only heartbeats, which are
            uncounted lines that show whether a shipper still sends.
    """

    def __init__(
        self, scenario: Scenario, node: str, testbed: Testbed, faults: ShipperFaults
    ) -> None:
        self.scenario = scenario
        self.context = ScenarioContext(testbed, faults.clock, node, scenario.pod_names(), self)
        self.shippers = {name: ShipperTracker(name, self.context) for name in testbed.deployments}
        self.began_s = 0.0
        self.is_over = False

        self._testbed = testbed
        self._faults = faults
        self._recorder = faults.recorder
        self._steps: Waiting | None = None
        self._outage: Outage | None = None
        self._is_finished = False

        self._first_outage_ended_s: float | None = None
        self._steps_ended_s = 0.0
        self._wait_began_s = 0.0
        self._last_sample_s = 0.0
        self._last_usage_s = 0.0
        self._last_scrape_s = 0.0

    @property
    def heartbeat_streams(self) -> list[str]:
        return [pod + HEARTBEAT_SUFFIX for pod in self.context.pods]

    @property
    def written(self) -> int:
        return max(counter.written for counter in self._all_counters())

    @property
    def counts(self) -> list[Count]:
        """Return the latest counts of all shippers and their outputs."""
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
        """Note the lines written by each pod, and take the readings that are due."""
        if self._steps is None or self._is_finished:
            return

        for counter in self._all_counters():
            counter.update(written, self.context.clock.now_s())

        if self._recorder.now_s() - self._last_sample_s >= SAMPLE_INTERVAL_S:
            self._record_sample()
        if self._recorder.now_s() - self._last_usage_s >= USAGE_INTERVAL_S:
            self._read_usage()
        if self._recorder.now_s() - self._last_scrape_s >= SCRAPE_INTERVAL_S:
            self.scrape()

    def advance(self) -> None:
        """Take the scenario's steps up to its next wait."""
        if self._steps is None:
            self.scrape()
            self.began_s = self._recorder.now_s()
            self._steps = self.scenario.run(self.context)

        try:
            next(self._steps)
        except StopIteration:
            self.order_all(Order(heartbeats_per_s=HEARTBEATS_PER_S))
            self.is_over = True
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

    def is_decided(self) -> bool:
        """Return whether a longer wait would not change the result."""
        # If only one shipper matters and it has all its lines, the others get no longer wait.
        if self.scenario.decided_by and self._waited_s() >= OUTAGE_WAIT_S:
            decider = self.shippers[self.scenario.decided_by]
            has_loss = any(count.is_incomplete for count in decider.counts.values())
            if decider.is_final() and not has_loss:
                return True
        return all(shipper.is_final() for shipper in self.shippers.values())

    def is_overdue(self) -> bool:
        """Return whether the wait must end, although lines may still be coming."""
        own_outage_s = 0.0 if self.scenario.frozen else self.scenario.outage_s
        return self._waited_s() >= self.planned_wait_s + max(WAIT_EXTENSION_S, own_outage_s)

    def finish(self, waited_s: float, idle: IdleCpu) -> ScenarioResult:
        """Take the last readings, and return the result with the latest counts."""
        if self.scenario.decided_by and not self.is_overdue():
            for shipper in self.shippers.values():
                if not shipper.is_final():
                    shipper.cut_wait_short()

        self._record_sample()
        self.scrape()
        self._is_finished = True

        return ScenarioResult(
            at_s=self._recorder.now_s(),
            scenario=self.scenario.name,
            node=self.context.node,
            began_s=round(self.began_s, 1),
            waited_s=round(waited_s, 1),
            saturation=idle.describe_saturation(self.began_s, self._recorder.now_s()),
            steps_had_spare_cpu=idle.had_spare_cpu(self.began_s, self._steps_ended_s),
            shippers={name: self._outcome(shipper) for name, shipper in self.shippers.items()},
        )

    # The steps call the following methods.

    def mark(self, label: str) -> None:
        self._recorder.record(results.MARK_EVENT, label=label, scenarios=[self.scenario.name])

    def inject(self, fault: Fault) -> Callable[[], None]:
        number = self._faults.inject(fault, OVERRUN_S)
        return partial(self._faults.heal, number)

    def begin_outage(self, label: str, faults: Sequence[Fault]) -> None:
        usual_s = 2 * self.scenario.duration_s
        self._outage = self._faults.begin_outage(label, faults, [self.scenario.name], usual_s)

    def end_outage(self) -> None:
        self.note_end_of_outage()
        if self._outage is not None:
            self._faults.end_outage(self._outage)
        self._outage = None

    def note_end_of_outage(self) -> None:
        """Read the disk while the buffers are fullest, and note when the first outage ends."""
        self._read_disk()
        if self._first_outage_ended_s is None:
            self._first_outage_ended_s = self._recorder.now_s()

    def scrape(self) -> None:
        """Store the shippers' own metrics, and read what they have on the disk."""
        self._last_scrape_s = self._recorder.now_s()
        for name, pods in self._testbed.shipper_pods(self.context.node).items():
            self.shippers[name].sightings += pods
            for pod in pods:
                self._record_metrics(name, pod)
        self._read_disk()

    def add_proof(self, proof: Proofs) -> None:
        """Note whether a step has really happened, to all shippers or to each by name."""
        for name, shipper in self.shippers.items():
            shipper.proofs.append(proof if isinstance(proof, Proof) else proof[name])

    def _all_counters(self) -> Iterator[ScenarioCount]:
        for shipper in self.shippers.values():
            yield from shipper.counters.values()

    def _waited_s(self) -> float:
        return self.context.clock.now_s() - self._wait_began_s

    def _outcome(self, shipper: ShipperTracker) -> ShipperOutcome:
        senders = shipper.arrivals.describe_other_senders(self.context.pods, self.context.node)
        if senders:
            shipper.fail_proof(
                f"{senders}, which can hide a loss here. "
                "Let each shipper read only the pods of its own node."
            )
        return shipper.outcome(shipper.meter.cost(self._steps_ended_s, self._first_outage_ended_s))

    def _record_sample(self) -> None:
        """Record a point of the scenario's chart."""
        self._last_sample_s = self._recorder.now_s()
        written = self.written
        arrived = {name: min(written, shipper.arrived) for name, shipper in self.shippers.items()}
        self._recorder.record(
            results.LINES_EVENT, scenario=self.scenario.name, written=written, arrived=arrived
        )

    def _record_metrics(self, name: str, pod: ShipperPod) -> None:
        values = self._testbed.scrape(name, self.context.node, pod)
        if values:
            self._recorder.record(
                results.SCRAPE_EVENT,
                scenario=self.scenario.name,
                shipper=name,
                process=f"{pod.name}/{pod.restarts}",
                values=values,
            )

    def _read_usage(self) -> None:
        self._last_usage_s = self._recorder.now_s()
        with contextlib.suppress(LabError):  # A missing reading only makes the figures coarser.
            for name, usage in self._testbed.usage(self.context.node).items():
                self.shippers[name].meter.add(self._recorder.now_s(), usage)

    def _read_disk(self) -> None:
        with contextlib.suppress(LabError):
            for name, size_bytes in self._testbed.disk_bytes(self.context.node).items():
                self.shippers[name].meter.add_disk(size_bytes)
