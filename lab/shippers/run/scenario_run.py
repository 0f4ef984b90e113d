"""Follows one scenario of a shipper test on its node.

`lab.shippers.run.rounds` drives a `ScenarioRun` through its phases: `advance` takes the steps,
`begin_wait` starts the wait for late lines, and `finish` gives the result. In each tick, `observe`
updates the counts and reads the shippers' metrics and cost. The steps add *proofs*, which say
whether the scenario really happened to each shipper. *Tallies* count the lines written by each pod.
"""

import contextlib
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from lab.core.errors import LabError
from lab.faults.fault import Fault
from lab.logs.deployment import Output
from lab.logs.destinations.servers import SERVERS
from lab.logs.filtering import Baseline
from lab.shippers import results
from lab.shippers.late_lines import OUTAGE_WAIT_S, Wait, plan_wait
from lab.shippers.results import Count, Proof, ScenarioResult, ShipperOutcome
from lab.shippers.run.cost_meter import CostMeter, IdleCpu
from lab.shippers.run.faults import OVERRUN_S, Outage, ShipperFaults
from lab.shippers.run.scenario_count import ScenarioCount
from lab.shippers.scenarios.context import HEARTBEATS_PER_S, Proofs, ScenarioContext, Waiting
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX
from lab.shippers.testbed import Order, ShipperPod, Testbed

SAMPLE_INTERVAL_S = 2.0
USAGE_INTERVAL_S = 1.0
SCRAPE_INTERVAL_S = 30.0
"""This only limits what a crash hides, as the start, each restart and the end are scraped too."""
WAIT_MIN_S = 2.0
"""The writers read their orders five times a second, so their tallies are final after this time."""
WAIT_EXTENSION_S = 180.0
"""While lines are still coming, the wait is extended by up to this time, or by the length of the
node's own outage if that is more."""

Baselines = Mapping[tuple[str, Output], Baseline]
"""This has the share of lines that a config's sampler drops, by shipper name and output."""
Counts = Mapping[str, Mapping[Output, Count]]
"""This has the count of each output that must deliver every line, by shipper name."""


class ScenarioRun:
    """Runs one scenario, and is the `Observer` of its steps.

    Attributes:
        context: the node, the pods and the state that the steps share.
        counts: follows the lines of each output, by shipper.
        began_s: when the scenario began, on the run clock.
        is_over: whether the steps have ended. The pods then write only heartbeats.
        waits: the wait for each shipper's late lines, once it has begun.
    """

    def __init__(
        self, scenario: Scenario, node: str, testbed: Testbed, faults: ShipperFaults
    ) -> None:
        extra_pods = sum(step.extra_pods for step in scenario.steps)
        pods = [f"app-{scenario.name}"]
        pods += [f"app-{scenario.name}-{number}" for number in range(1, extra_pods + 1)]

        self._testbed = testbed
        self._faults = faults
        self._recorder = faults.recorder
        self.scenario = scenario
        self.context = ScenarioContext(testbed, faults.clock, node, pods, self)
        self.counts = {name: self._counters_for(name) for name in testbed.deployments}
        self.waits: dict[str, Wait] = {}
        self.began_s = 0.0
        self.is_over = False

        self._steps: Waiting | None = None
        self._outage: Outage | None = None
        self._is_counted = False
        self._meters = {name: CostMeter() for name in testbed.deployments}
        self._proofs: dict[str, list[Proof]] = {name: [] for name in testbed.deployments}
        self._shipper_pods_seen: dict[str, list[ShipperPod]] = {
            name: [] for name in testbed.deployments
        }

        self._sampled_s = self._scraped_s = self._usage_read_s = self._ended_s = 0.0
        self._returned_s: float | None = None
        self._wait_began_s = 0.0

    @property
    def written(self) -> int:
        return max(counter.written for counter in self._all_counters())

    def order_all(self, order: Order) -> None:
        for pod in self.context.pods:
            self._testbed.order(self.context.node, pod, order)

    def is_drained(self, tallies: Mapping[str, int]) -> bool:
        """Return whether each shipper without filters has delivered each pod's last heartbeat."""
        streams = [pod + HEARTBEAT_SUFFIX for pod in self.context.pods]
        for name, arrivals in self._testbed.arrivals.items():
            if self._testbed.deployments[name].filters:
                continue
            if any(arrivals.highest_number(stream) < tallies[stream] for stream in streams):
                return False
        return True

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
            self._ended_s = self._recorder.now_s()

    def mark(self, label: str) -> None:
        self._recorder.record(results.MARK_EVENT, label=label, scenarios=[self.scenario.name])

    def inject(self, fault: Fault) -> Callable[[], None]:
        number = self._faults.inject(fault, OVERRUN_S)
        return partial(self._faults.heal, number)

    def begin_outage(self, label: str, faults: Sequence[Fault]) -> None:
        usual_s = 2 * self.scenario.duration_s
        self._outage = self._faults.begin_outage(label, faults, [self.scenario.name], usual_s)

    def end_outage(self) -> None:
        self.expect_return()
        if self._outage is not None:
            self._faults.end_outage(self._outage)
        self._outage = None

    def expect_return(self) -> None:
        """Read the disk while the buffers are fullest, and note when the first outage ends."""
        self._read_disk()
        self._returned_s = self._returned_s or self._recorder.now_s()

    def scrape(self) -> None:
        """Store the shippers' own metrics, and read what they have on the disk."""
        self._scraped_s = self._recorder.now_s()
        for name, pods in self._testbed.shipper_pods(self.context.node).items():
            self._shipper_pods_seen[name] += pods
            for pod in pods:
                self._record_metrics(name, pod)
        self._read_disk()

    def add_proof(self, proof: Proofs) -> None:
        """Add a proof for all shippers, or one for each. A scenario needs all its proofs."""
        for name, proofs in self._proofs.items():
            proofs.append(proof if isinstance(proof, Proof) else proof[name])

    def fail_proof(self, shipper: str, evidence: str) -> None:
        """Note why the scenario says nothing about this shipper."""
        self._proofs[shipper].append(Proof(happened=False, evidence=evidence))

    def observe(self, tallies: Mapping[str, int]) -> None:
        """Update the counts and take the readings that are due, from the start until the count."""
        if self._steps is None or self._is_counted:
            return

        for counter in self._all_counters():
            counter.update(tallies, self.context.clock.now_s())

        if self._recorder.now_s() - self._sampled_s >= SAMPLE_INTERVAL_S:
            self._record_sample()
        if self._recorder.now_s() - self._usage_read_s >= USAGE_INTERVAL_S:
            self._read_usage()
        if self._recorder.now_s() - self._scraped_s >= SCRAPE_INTERVAL_S:
            self.scrape()

    def begin_wait(self, outage_s: float, asked_s: float | None) -> None:
        """Note that the steps and the outage are over. `asked_s` is the user's choice of wait."""
        tallies = self._testbed.written()
        self._wait_began_s = self.context.clock.now_s()

        for name, counters in self.counts.items():
            wait = plan_wait(self.scenario, outage_s, self._testbed.deployments[name], asked_s)
            self.waits[name] = wait
            for counter in counters.values():
                counter.begin_wait(tallies, self._wait_began_s, wait.pause_s)

    def is_decided(self, counts: Counts) -> bool:
        """Return whether a longer wait would not change these counts."""
        # If one shipper decides the scenario and has all its lines, the others get no longer wait.
        decider = self.scenario.decided_by
        if decider and self._waited_s() >= OUTAGE_WAIT_S:
            has_problem = any(count.missing or count.stuck for count in counts[decider].values())
            if self._is_final(decider, counts[decider]) and not has_problem:
                return True
        return all(self._is_final(name, by_output) for name, by_output in counts.items())

    def is_overdue(self) -> bool:
        """Return whether the wait must end, although lines may still be coming."""
        own_outage_s = 0.0 if self.scenario.frozen else self.scenario.outage_s
        planned_s = max(wait.at_most_s for wait in self.waits.values())
        return self._waited_s() >= planned_s + max(WAIT_EXTENSION_S, own_outage_s)

    def sampled_out_by_output(self) -> Baselines:
        """Return what the samplers have left out in this scenario."""
        baselines = {}
        for name, counters in self.counts.items():
            for output, counter in counters.items():
                baselines[name, output] = counter.baseline()
        return baselines

    def count(self, baselines: Baselines) -> Counts:
        """Return the present counts. `begin_wait` must have been called."""
        now_s = self.context.clock.now_s()
        counts: dict[str, dict[Output, Count]] = {}
        for name, counters in self.counts.items():
            counts[name] = {}
            for output in self._testbed.arrivals[name].counted:
                baseline = baselines.get((name, output), Baseline())
                wait_s = self.waits[name].at_most_s
                counts[name][output] = counters[output].count(baseline, now_s, wait_s)
        return counts

    def finish(self, counts: Counts, waited_s: float, idle: IdleCpu) -> ScenarioResult:
        """Record a last sample and scrape, and return the result with these counts."""
        if self.scenario.decided_by and not self.is_overdue():
            counts = {name: self._late_unless_final(name, counts[name]) for name in counts}

        self._record_sample()
        self.scrape()
        self._is_counted = True

        for name, arrivals in self._testbed.arrivals.items():
            other_senders = arrivals.describe_other_senders(self.context.pods, self.context.node)
            if other_senders:
                self.fail_proof(
                    name,
                    f"{other_senders}, which can hide a loss here. "
                    "Let each shipper read only the pods of its own node.",
                )

        return ScenarioResult(
            at_s=self._recorder.now_s(),
            scenario=self.scenario.name,
            node=self.context.node,
            began_s=round(self.began_s, 1),
            waited_s=round(waited_s, 1),
            saturation=idle.describe_saturation(self.began_s, self._recorder.now_s()),
            steps_had_spare_cpu=idle.had_spare_cpu(self.began_s, self._ended_s),
            shippers={name: self._outcome(name, by_output) for name, by_output in counts.items()},
        )

    def remove_pods(self) -> None:
        for pod in self.context.pods:
            self._testbed.delete_writer(pod)
        self._testbed.remove_logs(self.context.node, self.context.pods)

    def _counters_for(self, name: str) -> dict[Output, ScenarioCount]:
        deployment = self._testbed.deployments[name]
        return {
            output: ScenarioCount(
                arrivals=arrivals,
                pods=self.context.pods,
                line_bytes=self.context.line_bytes,
                flush_s=deployment.flush_s,
                samples=deployment.samples,
                rate_limit=deployment.rate_limit,
                line_bytes_max=SERVERS[output.kind].line_bytes_max,
                rejected=self.context.rejected_lines,
            )
            for output, arrivals in self._testbed.arrivals[name].by_output.items()
        }

    def _all_counters(self) -> list[ScenarioCount]:
        return [counter for counters in self.counts.values() for counter in counters.values()]

    def _waited_s(self) -> float:
        return self.context.clock.now_s() - self._wait_began_s

    def _is_final(self, name: str, by_output: Mapping[Output, Count]) -> bool:
        """Return whether a longer wait would not change the counts of this shipper."""
        now_s = self.context.clock.now_s()
        wait = self.waits[name]
        for output, count in by_output.items():
            counter = self.counts[name][output]
            if count.still_arriving or counter.is_repeating(now_s):
                return False
            if count.lost and counter.since_last_line_s(now_s) < wait.next_retry_s:
                return False
            if now_s - self._wait_began_s < _wait_needed_s(count, wait):
                return False
        return True

    def _late_unless_final(
        self, name: str, by_output: Mapping[Output, Count]
    ) -> Mapping[Output, Count]:
        """Mark a shipper's lines as still arriving if the deciding shipper cut its wait short."""
        if self._is_final(name, by_output):
            return by_output
        late = {"still_arriving": True, "stuck": False}
        return {output: count.model_copy(update=late) for output, count in by_output.items()}

    def _outcome(self, name: str, by_output: Mapping[Output, Count]) -> ShipperOutcome:
        worst = max(by_output.values(), key=_severity)
        all_outputs = self.counts[name]
        counts_by_title = {}
        if len(all_outputs) > 1:
            counts_by_title = {output.title: count for output, count in by_output.items()}

        pods = self._shipper_pods_seen[name]
        log_tail = ""
        if pods and (worst.missing or worst.stuck):
            log_tail = self._testbed.log_tail(name, pods[-1])

        # The other scenarios of the round can make the wait longer than planned.
        pause_s = self.waits[name].unlikely_pause_s
        longer_pause_s = pause_s if self._waited_s() < pause_s else 0.0

        return ShipperOutcome(
            count=worst,
            proof=Proof.of_steps(self._proofs[name]),
            restarts=max(0, _restarts_since_first(pods) - self.context.restarts),
            oom_killed=_was_oom_killed_since_first(pods),
            log_tail=log_tail,
            outputs=counts_by_title,
            silent_outputs=tuple(output.title for output in all_outputs if output not in by_output),
            cost=self._meters[name].cost(self._ended_s, self._returned_s),
            longer_pause_s=longer_pause_s,
        )

    def _record_sample(self) -> None:
        """Record the written lines, and those that each shipper's slowest output has delivered."""
        self._sampled_s = self._recorder.now_s()
        arrived = {}
        for name, counters in self.counts.items():
            outputs = self._testbed.arrivals[name].counted
            arrived[name] = min(self.written, *(counters[output].arrived for output in outputs))
        self._recorder.record(
            results.LINES_EVENT, scenario=self.scenario.name, written=self.written, arrived=arrived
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
        self._usage_read_s = self._recorder.now_s()
        with contextlib.suppress(LabError):  # A missing reading only makes the figures coarser.
            for name, usage in self._testbed.usage(self.context.node).items():
                self._meters[name].add(self._recorder.now_s(), usage)

    def _read_disk(self) -> None:
        with contextlib.suppress(LabError):
            for name, size_bytes in self._testbed.disk_bytes(self.context.node).items():
                self._meters[name].add_disk(size_bytes)


def _wait_needed_s(count: Count, wait: Wait) -> float:
    """Return how long the wait must have lasted before this count is final."""
    if count.stuck:
        return wait.at_most_s
    if count.missing:
        return wait.retries_over_s
    return WAIT_MIN_S


def _restarts_since_first(sightings: Sequence[ShipperPod]) -> int:
    """Return how often a shipper's containers have restarted since its pod was first seen."""
    if not sightings:
        return 0
    latest_restarts_by_pod = {pod.uid: pod.restarts for pod in sightings}
    return sum(latest_restarts_by_pod.values()) - sightings[0].restarts


def _was_oom_killed_since_first(sightings: Sequence[ShipperPod]) -> bool:
    """Return whether a container ran out of memory after the shipper's pod was first seen."""
    for pod in sightings:
        is_new_process = pod.uid != sightings[0].uid or pod.restarts > sightings[0].restarts
        if pod.oom_killed and is_new_process:
            return True
    return False


def _severity(count: Count) -> tuple[int, ...]:
    """Rank the count of an output. A certain loss is worse than lines that may only be late."""
    return (
        count.is_certain_loss,
        count.missing,
        count.stuck,
        count.duplicates,
        count.joined,
        count.filtered,
    )
