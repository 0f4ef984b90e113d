"""Follows one scenario of a shipper test on its node: its steps, its lines, and the shippers' restarts and metrics."""

from collections.abc import Mapping

from lab.core.clock import Clock
from lab.history.recorder import Recorder
from lab.shippers import results
from lab.shippers.deployment import Output
from lab.shippers.filtering import Baseline
from lab.shippers.results import Count, Proof, ScenarioResult, ShipperOutcome
from lab.shippers.scenario_count import ScenarioCount
from lab.shippers.scenarios.scenario import HEARTBEATS_PER_S, Scenario, ScenarioContext, Steps
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX
from lab.shippers.testbed import Order, ShipperPod, Testbed

SAMPLE_INTERVAL_S = 2.0
SCRAPE_INTERVAL_S = 30.0
"""There are also scrapes at the start, before a restart and at the end, so this only limits what a crash takes with it."""
Baselines = Mapping[tuple[str, Output], Baseline]
"""This has the share that a sampler leaves out, by shipper and output."""
Counts = Mapping[str, Mapping[Output, Count]]
"""This has the count of each counted output, by shipper."""


class ScenarioRun:
    """Runs one scenario.

    Attributes:
        context: what the scenario acts through.
        counts: follows the lines of each output, by shipper.
        began_s: when it began, on the run clock.
        is_over: whether its steps have ended. Its pod then writes only heartbeats.
    """

    def __init__(self, scenario: Scenario, node: str, testbed: Testbed, clock: Clock, recorder: Recorder) -> None:
        pods = [f"app-{scenario.name}", *(f"app-{scenario.name}-{number + 1}" for number in range(scenario.extra_pods))]
        self.scenario = scenario
        self.context = context = ScenarioContext(testbed, clock, node, pods, self._mark, self._scrape)
        self.counts = {
            name: {
                output: ScenarioCount(lines, context.pods, context.oversized, one.flush_s, one.samples, one.rate_limit)
                for output, lines in testbed.arrivals[name].by_output.items()
            }
            for name, one in testbed.deployments.items()
        }
        self.began_s = 0.0
        self.is_over = False
        self._testbed = testbed
        self._recorder = recorder
        self._steps: Steps | None = None
        self._is_counted = False
        self._proofs: dict[str, list[Proof]] = {name: [] for name in testbed.deployments}
        self._pods_seen: dict[str, list[ShipperPod]] = {name: [] for name in testbed.deployments}
        self._sampled_s = self._scraped_s = 0.0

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
            self._scrape()
            self.began_s = self._recorder.now_s()
            self._steps = self.scenario.run(self.context)
        try:
            next(self._steps)
        except StopIteration as end:
            self.add_proof(end.value)
            self.order_all(Order(heartbeats_per_s=HEARTBEATS_PER_S))
            self.is_over = True

    def add_proof(self, proof: Proof | Mapping[str, Proof]) -> None:
        """Add a proof for all shippers, or one for each. The scenario has happened if all its proofs say so."""
        for name, proofs in self._proofs.items():
            proofs.append(proof if isinstance(proof, Proof) else proof[name])

    def fail_proof(self, shipper: str, evidence: str) -> None:
        """Note why the scenario says nothing about this shipper."""
        self._proofs[shipper].append(Proof(happened=False, evidence=evidence))

    def observe(self, tallies: Mapping[str, int]) -> None:
        """Update the counts, and record a sample and a scrape when they are due. This does nothing before the start or after the count."""
        if self._steps is None or self._is_counted:
            return
        for lines in (lines for own in self.counts.values() for lines in own.values()):
            lines.update(tallies, self.context.clock.now_s())
        if self._recorder.now_s() - self._sampled_s >= SAMPLE_INTERVAL_S:
            self._sample()
        if self._recorder.now_s() - self._scraped_s >= SCRAPE_INTERVAL_S:
            self._scrape()

    def begin_wait(self, tallies: Mapping[str, int], retry_pauses_s: Mapping[str, float]) -> None:
        """Note that the round's faults are over, and how long each shipper may now pause before its next retry."""
        for name, own in self.counts.items():
            for lines in own.values():
                lines.begin_wait(tallies, self.context.clock.now_s(), retry_pauses_s[name])

    def baselines(self) -> Baselines:
        """Return what the samplers have left out in this scenario."""
        return {(name, output): lines.baseline() for name, own in self.counts.items() for output, lines in own.items()}

    def count(self, baselines: Baselines, wait_s: float) -> Counts:
        """Return the counts as they stand. `wait_s` is the planned wait for late lines."""
        now_s = self.context.clock.now_s()
        return {
            name: {
                output: own[output].count(baselines.get((name, output), Baseline()), now_s, wait_s)
                for output in self._testbed.arrivals[name].counted
            }
            for name, own in self.counts.items()
        }

    def finish(self, counts: Counts, waited_s: float, saturation: str) -> ScenarioResult:
        """Record a last sample and scrape, and return the result with these counts."""
        self._sample()
        self._scrape()
        self._is_counted = True
        return ScenarioResult(
            at_s=self._recorder.now_s(),
            scenario=self.scenario.name,
            node=self.context.node,
            began_s=round(self.began_s, 1),
            waited_s=round(waited_s, 1),
            saturation=saturation,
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
        before = seen[0].restarts if seen else 0
        restarts = sum({pod.uid: pod.restarts for pod in seen}.values()) - before
        return ShipperOutcome(
            count=count,
            proof=Proof(
                happened=all(proof.happened for proof in proofs), evidence=" ".join(dict.fromkeys(proof.evidence for proof in proofs))
            ),
            restarts=max(0, restarts - self.context.restarts),
            oom_killed=any(pod.oom_killed and (pod.uid != seen[0].uid or pod.restarts > before) for pod in seen),
            log_tail=self._testbed.log_tail(name, seen[-1]) if seen and (count.missing or count.stuck) else "",
            outputs={output.title: one for output, one in by_output.items() if len(outputs) > 1},
            silent_outputs=tuple(output.title for output in outputs if output not in by_output),
        )

    def _mark(self, label: str) -> None:
        self._recorder.record(results.MARK_EVENT, label=label, scenarios=[self.scenario.name])

    def _sample(self) -> None:
        self._sampled_s = self._recorder.now_s()
        arrived = {
            name: min(self.written, *(own[output].arrived for output in self._testbed.arrivals[name].counted))
            for name, own in self.counts.items()
        }
        self._recorder.record(results.LINES_EVENT, scenario=self.scenario.name, written=self.written, arrived=arrived)

    def _scrape(self) -> None:
        self._scraped_s = self._recorder.now_s()
        for name, pods in self._testbed.shipper_pods(self.context.node).items():
            self._pods_seen[name] += pods
            for pod in pods:
                if values := self._testbed.scrape(name, self.context.node, pod):
                    process = f"{pod.name}/{pod.restarts}"
                    self._recorder.record(results.SCRAPE_EVENT, scenario=self.scenario.name, shipper=name, process=process, values=values)


def _severity(count: Count) -> tuple[int, ...]:
    """Rank the count of an output. A certain loss is worse than lines that may only be late."""
    is_certain = bool(count.cut or count.stuck or (count.missing and not count.still_arriving))
    return is_certain, count.missing, count.stuck, count.duplicates, count.joined, count.filtered
