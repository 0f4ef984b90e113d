"""Follows one scenario of a shipper test on its node: its steps, its lines, and the shippers' restarts, metrics and cost."""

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
"""There are also scrapes at the start, before a restart and at the end, so this only limits what a crash takes with it."""
WAIT_MIN_S = 2.0
"""The writers read their orders five times a second, so their tallies are final after this time."""
WAIT_EXTENSION_S = 180.0
"""The wait is extended by up to this time while lines are still coming, or by the length of the node's own outage if that is more."""
Baselines = Mapping[tuple[str, Output], Baseline]
"""This has the share that a sampler leaves out, by shipper and output."""
Counts = Mapping[str, Mapping[Output, Count]]
"""This has the count of each counted output, by shipper."""


class ScenarioRun:
    """Runs one scenario, and is the `Observer` of its steps.

    Attributes:
        context: what the scenario acts through.
        counts: follows the lines of each output, by shipper.
        began_s: when it began, on the run clock.
        is_over: whether its steps have ended. Its pod then writes only heartbeats.
        waits: the wait for each shipper's late lines, once it has begun.
    """

    def __init__(self, scenario: Scenario, node: str, testbed: Testbed, faults: ShipperFaults) -> None:
        extra_pods = sum(step.extra_pods for step in scenario.steps)
        pods = [f"app-{scenario.name}", *(f"app-{scenario.name}-{number + 1}" for number in range(extra_pods))]
        self.scenario = scenario
        self.context = context = ScenarioContext(testbed, faults.clock, node, pods, self)
        self.counts = {
            name: {
                output: ScenarioCount(
                    lines,
                    pods,
                    context.line_bytes,
                    one.flush_s,
                    one.samples,
                    one.rate_limit,
                    SERVERS[output.kind].line_bytes_max,
                    context.rejected_lines,
                )
                for output, lines in testbed.arrivals[name].by_output.items()
            }
            for name, one in testbed.deployments.items()
        }
        self.waits: dict[str, Wait] = {}
        self.began_s = 0.0
        self.is_over = False
        self._testbed = testbed
        self._faults = faults
        self._recorder = faults.recorder
        self._steps: Waiting | None = None
        self._outage: Outage | None = None
        self._meters = {name: CostMeter() for name in testbed.deployments}
        self._returned_s: float | None = None
        self._is_counted = False
        self._proofs: dict[str, list[Proof]] = {name: [] for name in testbed.deployments}
        self._pods_seen: dict[str, list[ShipperPod]] = {name: [] for name in testbed.deployments}
        self._sampled_s = self._scraped_s = self._usage_read_s = self._ended_s = self._wait_began_s = 0.0

    @property
    def written(self) -> int:
        """Return the lines that its pods have written."""
        return max(lines.written for own in self.counts.values() for lines in own.values())

    def order_all(self, order: Order) -> None:
        """Give all its pods the same order."""
        for pod in self.context.pods:
            self._testbed.order(self.context.node, pod, order)

    def is_drained(self, tallies: Mapping[str, int]) -> bool:
        """Return whether the last heartbeat of each pod has arrived from each shipper that does not filter."""
        arrivals = [lines for name, lines in self._testbed.arrivals.items() if not self._testbed.deployments[name].filters]
        streams = [pod + HEARTBEAT_SUFFIX for pod in self.context.pods]
        return all(lines.highest_number(stream) >= tallies[stream] for lines in arrivals for stream in streams)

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
            self.is_over, self._ended_s = True, self._recorder.now_s()

    def mark(self, label: str) -> None:
        """Label the present moment in the charts."""
        self._recorder.record(results.MARK_EVENT, label=label, scenarios=[self.scenario.name])

    def inject(self, fault: Fault) -> Callable[[], None]:
        """Inject a fault, and return the function that heals it."""
        return partial(self._faults.heal, self._faults.inject(fault, OVERRUN_S))

    def begin_outage(self, label: str, faults: Sequence[Fault]) -> None:
        """Inject the faults of an outage of this node."""
        self._outage = self._faults.begin_outage(label, faults, [self.scenario.name], 2 * self.scenario.duration_s)

    def end_outage(self) -> None:
        """End the outage of this node."""
        self.expect_return()
        if self._outage is not None:
            self._faults.end_outage(self._outage)
        self._outage = None

    def expect_return(self) -> None:
        """Note that the destination is about to return. The buffers are now at their fullest."""
        self._read_disk()
        self._returned_s = self._returned_s or self._recorder.now_s()

    def scrape(self) -> None:
        """Store the shippers' own metrics, and read what they have on the disk."""
        self._scraped_s = self._recorder.now_s()
        for name, pods in self._testbed.shipper_pods(self.context.node).items():
            self._pods_seen[name] += pods
            for pod in pods:
                if values := self._testbed.scrape(name, self.context.node, pod):
                    process = f"{pod.name}/{pod.restarts}"
                    self._recorder.record(results.SCRAPE_EVENT, scenario=self.scenario.name, shipper=name, process=process, values=values)
        self._read_disk()

    def add_proof(self, proof: Proofs) -> None:
        """Add a proof for all shippers, or one for each. The scenario has happened if all its proofs say so."""
        for name, proofs in self._proofs.items():
            proofs.append(proof if isinstance(proof, Proof) else proof[name])

    def fail_proof(self, shipper: str, evidence: str) -> None:
        """Note why the scenario says nothing about this shipper."""
        self._proofs[shipper].append(Proof(happened=False, evidence=evidence))

    def observe(self, tallies: Mapping[str, int]) -> None:
        """Update the counts, and take the readings that are due. This does nothing before the start or after the count."""
        if self._steps is None or self._is_counted:
            return
        for lines in (lines for own in self.counts.values() for lines in own.values()):
            lines.update(tallies, self.context.clock.now_s())
        if self._recorder.now_s() - self._sampled_s >= SAMPLE_INTERVAL_S:
            self._sample()
        if self._recorder.now_s() - self._usage_read_s >= USAGE_INTERVAL_S:
            self._read_usage()
        if self._recorder.now_s() - self._scraped_s >= SCRAPE_INTERVAL_S:
            self.scrape()

    def begin_wait(self, outage_s: float, asked_s: float | None) -> None:
        """Note that its steps and its outage are over. `asked_s` is the wait that the user has chosen."""
        tallies, self._wait_began_s = self._testbed.written(), self.context.clock.now_s()
        for name, own in self.counts.items():
            self.waits[name] = plan_wait(self.scenario, outage_s, self._testbed.deployments[name], asked_s)
            for lines in own.values():
                lines.begin_wait(tallies, self._wait_began_s, self.waits[name].pause_s)

    def is_decided(self, counts: Counts) -> bool:
        """Return whether a longer wait would not change these counts."""
        name = self.scenario.decided_by if self.context.clock.now_s() - self._wait_began_s >= OUTAGE_WAIT_S else ""
        if name and self._is_final(name, counts[name]) and not any(count.missing or count.stuck for count in counts[name].values()):
            return True
        return all(self._is_final(name, own) for name, own in counts.items())

    def _is_final(self, name: str, by_output: Mapping[Output, Count]) -> bool:
        now_s = self.context.clock.now_s()
        waited_s = now_s - self._wait_began_s

        def is_final(lines: ScenarioCount, count: Count) -> bool:
            if count.still_arriving or lines.is_repeating(now_s):
                return False
            wait = self.waits[name]
            if count.lost and lines.since_last_line_s(now_s) < wait.next_retry_s:
                return False
            return waited_s >= (wait.at_most_s if count.stuck else wait.retries_over_s if count.missing else WAIT_MIN_S)

        return all(is_final(self.counts[name][output], count) for output, count in by_output.items())

    def is_overdue(self) -> bool:
        """Return whether the wait must end, although lines may still be coming."""
        extension_s = max(WAIT_EXTENSION_S, 0.0 if self.scenario.frozen else self.scenario.outage_s)
        return self.context.clock.now_s() - self._wait_began_s >= max(wait.at_most_s for wait in self.waits.values()) + extension_s

    def sampled_out_by_output(self) -> Baselines:
        """Return what the samplers have left out in this scenario."""
        return {(name, output): lines.baseline() for name, own in self.counts.items() for output, lines in own.items()}

    def count(self, baselines: Baselines) -> Counts:
        """Return the counts as they stand."""
        now_s = self.context.clock.now_s()
        return {
            name: {
                output: own[output].count(baselines.get((name, output), Baseline()), now_s, self.waits[name].at_most_s)
                for output in self._testbed.arrivals[name].counted
            }
            for name, own in self.counts.items()
        }

    def finish(self, counts: Counts, waited_s: float, idle: IdleCpu) -> ScenarioResult:
        """Record a last sample and scrape, and return the result with these counts."""
        if self.scenario.decided_by and not self.is_overdue():
            late = {"still_arriving": True, "stuck": False}
            counts = {
                name: own if self._is_final(name, own) else {output: count.model_copy(update=late) for output, count in own.items()}
                for name, own in counts.items()
            }
        self._sample()
        self.scrape()
        self._is_counted = True
        for name, arrivals in self._testbed.arrivals.items():
            if others := arrivals.describe_other_senders(self.context.pods, self.context.node):
                self.fail_proof(name, f"{others}, which can hide a loss here. Let each shipper read only the pods of its own node.")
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
        """Delete its pods and their logs."""
        for pod in self.context.pods:
            self._testbed.delete_writer(pod)
        self._testbed.remove_logs(self.context.node, self.context.pods)

    def _outcome(self, name: str, by_output: Mapping[Output, Count]) -> ShipperOutcome:
        count, outputs = max(by_output.values(), key=_severity), self.counts[name]
        proofs, seen = self._proofs[name], self._pods_seen[name]
        pause_s = self.waits[name].unlikely_pause_s  # The other scenarios of the round can make the wait longer than planned.
        before = seen[0].restarts if seen else 0
        restarts = sum({pod.uid: pod.restarts for pod in seen}.values()) - before
        return ShipperOutcome(
            count=count,
            proof=Proof.of_steps(proofs),
            restarts=max(0, restarts - self.context.restarts),
            oom_killed=any(pod.oom_killed and (pod.uid != seen[0].uid or pod.restarts > before) for pod in seen),
            log_tail=self._testbed.log_tail(name, seen[-1]) if seen and (count.missing or count.stuck) else "",
            outputs={output.title: one for output, one in by_output.items() if len(outputs) > 1},
            silent_outputs=tuple(output.title for output in outputs if output not in by_output),
            cost=self._meters[name].cost(self._ended_s, self._returned_s),
            longer_pause_s=pause_s if self.context.clock.now_s() - self._wait_began_s < pause_s else 0.0,
        )

    def _sample(self) -> None:
        self._sampled_s = self._recorder.now_s()
        arrived = {
            name: min(self.written, *(own[output].arrived for output in self._testbed.arrivals[name].counted))
            for name, own in self.counts.items()
        }
        self._recorder.record(results.LINES_EVENT, scenario=self.scenario.name, written=self.written, arrived=arrived)

    def _read_usage(self) -> None:
        self._usage_read_s = self._recorder.now_s()
        with contextlib.suppress(LabError):  # A missing reading only makes the figures coarser.
            for name, usage in self._testbed.usage(self.context.node).items():
                self._meters[name].add(self._recorder.now_s(), usage)

    def _read_disk(self) -> None:
        with contextlib.suppress(LabError):
            for name, size_bytes in self._testbed.disk_bytes(self.context.node).items():
                self._meters[name].add_disk(size_bytes)


def _severity(count: Count) -> tuple[int, ...]:
    """Rank the count of an output. A certain loss is worse than lines that may only be late."""
    return count.is_certain_loss, count.missing, count.stuck, count.duplicates, count.joined, count.filtered
