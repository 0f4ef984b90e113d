"""Runs the scenarios of a shipper test in rounds, one scenario on each node, and records what happens to their lines."""

import contextlib
import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from pydantic import BaseModel

from lab.core.cluster import Cluster
from lab.core.errors import Aborted, Unavailable
from lab.core.progress import Progress, Step
from lab.faults.fault import Fault
from lab.faults.line_writers import LineWriters
from lab.history.recorder import Recorder
from lab.runner.heal import not_healed_error
from lab.runner.injector import FaultInjector
from lab.runner.scenario_run import Baselines, Counts, ScenarioRun
from lab.shippers import results
from lab.shippers.deployment import Deployment
from lab.shippers.no_lines import FIRST_LINE_TIMEOUT_S
from lab.shippers.results import Mark, Proof
from lab.shippers.saturation import IdleCpu
from lab.shippers.scenarios.control import CONTROL
from lab.shippers.scenarios.scenario import HEARTBEATS_PER_S, Scenario
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX
from lab.shippers.testbed import Order, Testbed

TICK_S = 0.5
POLL_TIMEOUT_S = 1.0
"""A longer read of the topics would delay the scenarios' steps. The next tick continues it."""
WAIT_S_BY_KAFKA = {"up": 30.0, "away": 100.0, "changed": 60.0}
"""Missing lines are waited for this long, unless a shipper's config pauses longer between its retries."""
RETRY_MARGIN_S = 15.0
"""After its pause, a shipper gets this long to reconnect and to deliver its first line."""
WAIT_MIN_S = 2.0
"""The writers read their orders five times a second, so their tallies are final after this time."""
WAIT_EXTENSION_S = 180.0
"""The wait is extended by up to this time while lines are still coming."""
START_TIMEOUT_S = 120.0
"""Pods start within 10 s on an idle machine."""
DRAIN_TIMEOUT_S = 10.0
OVERRUN_S = 300.0
"""A scenario can take this much longer than usual, such as with a long grace period, before the watchdog ends the outage."""
TEST_S_MAX = 4 * 3600.0


def late_lines_wait_s(scenarios: Sequence[Scenario], deployments: Iterable[Deployment]) -> float:
    """Return the default wait for the late lines of a round. Pauses between retries grow with the outage, so a short one needs less."""
    kafka, duration_s = scenarios[0].kafka, max(scenario.duration_s for scenario in scenarios)
    if kafka != "away":
        return WAIT_S_BY_KAFKA[kafka]
    pause_s = max(_retry_pause_s(scenarios, deployment) for deployment in deployments)
    return max(min(WAIT_S_BY_KAFKA[kafka], duration_s + RETRY_MARGIN_S), pause_s + RETRY_MARGIN_S)


def _retry_pause_s(scenarios: Sequence[Scenario], deployment: Deployment) -> float:
    """Return how long a shipper may pause after a round. A pause that doubles with each retry reaches about twice the outage."""
    outage_s = max(scenario.duration_s for scenario in scenarios) if scenarios[0].kafka == "away" else 0.0
    return min(deployment.retry_pause_s, 2 * outage_s)


@dataclass(slots=True)
class Rounds:
    """Runs the rounds of one shipper test.

    Args:
        cluster: has the nodes and the clock.
        testbed: acts on the cluster.
        progress: shows the steps.
        recorder: writes the history.
        injector: injects the faults that must be healed.
        check_for_abort: raises an error if the test must stop.
        wait_s: how long to wait for late lines, or None for each round's default.
    """

    cluster: Cluster
    testbed: Testbed
    progress: Progress
    recorder: Recorder
    injector: FaultInjector
    check_for_abort: Callable[[], None]
    wait_s: float | None = None
    _rounds: list[list[ScenarioRun]] = field(default_factory=list)
    _idle: IdleCpu = field(default_factory=IdleCpu)
    _baselines: Baselines = field(default_factory=dict)
    _disturbed_nodes: set[str] = field(default_factory=set)
    _fault_numbers: Iterator[int] = field(default_factory=itertools.count)
    _stage_event: int = 0
    _kafka_is_away: bool = False
    _tallies: Mapping[str, int] = field(default_factory=dict)

    def create_writers(self, rounds: Sequence[Sequence[Scenario]]) -> None:
        """Create the pods of all rounds. Do this before the shippers start, because some look for new files only once a minute."""
        self._inject(LineWriters(fault="line-writers", namespace=self.testbed.writers.namespace), TEST_S_MAX)
        self.testbed.install_writer_script()
        for scenarios in rounds:
            placed = zip(scenarios, self.cluster.app_nodes, strict=False)
            self._rounds.append([ScenarioRun(scenario, node, self.testbed, self.cluster.clock, self.recorder) for scenario, node in placed])
        for run in itertools.chain(*self._rounds):
            for pod in run.context.pods:
                self.testbed.create_writer(run.context.node, pod)

    def run(self) -> None:
        """Run all rounds, and record the result of each scenario.

        Raises:
            LabError: a shipper delivers nothing at all, or the cluster does not answer.
        """
        for number, runs in enumerate(self._rounds, 1):
            title = f"Round {number} of {len(self._rounds)}"
            self._replace_disturbed_shippers(runs, title)
            node_faults = [self._inject(fault, TEST_S_MAX) for run in runs for fault in run.scenario.node_faults(run.context.node)]
            self._await_first_lines(runs, title)
            with self._stage(f"{title}: {', '.join(run.scenario.name for run in runs)}") as step:
                if runs[0].scenario.kafka == "away":
                    self._run_in_outage(runs, step)
                else:
                    self._run_scenarios(runs, step, dict.fromkeys(runs, 0.0))
            self._count(runs, title)
            for run in runs:
                run.remove_pods()
            for fault_number in node_faults:
                self._heal(fault_number)

    @contextlib.contextmanager
    def _stage(self, title: str) -> Iterator[Step]:
        """Show a step, and record its title for the live page."""
        self._stage_event = self.recorder.record(results.STAGE_EVENT, title=title)
        with self.progress.step(title) as step:
            yield step

    def _replace_disturbed_shippers(self, runs: Sequence[ScenarioRun], title: str) -> None:
        """Give a node new shippers without stored state if an earlier scenario cost lines there, so that none is charged twice."""
        if not (nodes := sorted(self._disturbed_nodes & {run.context.node for run in runs})):
            return
        with self._stage(f"{title}: replacing the shippers on {len(nodes)} of the nodes, after their losses"):
            old = {uid for node in nodes for uid in self.testbed.discard_shippers(node)}

            def are_new() -> bool:
                pods = [self.testbed.shipper_pods(node).values() for node in nodes]
                return all(len(own) == 1 and own[0].container_id and own[0].uid not in old for own in itertools.chain(*pods))

            if not self._wait_for(are_new, START_TIMEOUT_S):
                raise Aborted("replace the shippers", f"no new pods within {START_TIMEOUT_S:g} s", "lab status; then run again")
        self._disturbed_nodes -= set(nodes)

    def _await_first_lines(self, runs: Sequence[ScenarioRun], title: str) -> None:
        """Wait until each shipper delivers new heartbeats of each pod, so that no scenario begins with a shipper that is not working."""
        testbed = self.testbed
        streams = {pod + HEARTBEAT_SUFFIX: run for run in runs for pod in run.context.pods}
        with self._stage(f"{title}: waiting for the first lines") as step:
            if not self._wait_for(lambda: streams.keys() <= self._tallies.keys(), START_TIMEOUT_S):
                raise Aborted("start the pods that write lines", f"not all run after {START_TIMEOUT_S:g} s", "lab status; then run again")
            before = self._tallies
            for run in runs:
                run.order_all(Order(heartbeats_per_s=HEARTBEATS_PER_S))

            def silent() -> list[tuple[str, str]]:
                arrivals = testbed.arrivals.items()
                pairs = [(name, stream) for name, lines in arrivals for stream in streams if lines.highest_number(stream) <= before[stream]]
                step.set_detail(", ".join(dict(pairs)))
                return pairs

            timeout_s = self._flush_s() + max(
                FIRST_LINE_TIMEOUT_S, *(one.discovery_s + DRAIN_TIMEOUT_S for one in testbed.deployments.values())
            )
            if self._wait_for(lambda: not silent(), timeout_s) and runs is self._rounds[0]:
                # A shipper's other outputs get a little longer, before they are taken to be meant for other pods.
                self._wait_for(lambda: self._all_outputs_deliver() and not silent(), DRAIN_TIMEOUT_S + self._flush_s())
            for name, stream in silent():
                if not testbed.arrivals[name].delivering:
                    raise testbed.nothing_delivered_error(name, timeout_s)
                streams[stream].fail_proof(name, f"It delivered no line from this node in the {timeout_s:g} s before the scenario.")

    def _all_outputs_deliver(self) -> bool:
        return all(len(lines.delivering) == len(lines.by_output) for lines in self.testbed.arrivals.values())

    def _run_in_outage(self, runs: Sequence[ScenarioRun], step: Step) -> None:
        """Freeze Kafka until all scenarios are over. They end together, and no shipper holds a line before its scenario begins."""
        for run in runs:
            run.order_all(Order())
        self._wait_for(lambda: False, WAIT_MIN_S / 2)
        self._wait_for(lambda: all(run.is_drained(self._tallies) for run in runs), DRAIN_TIMEOUT_S + self._flush_s())
        duration_s = max(run.scenario.duration_s for run in runs)
        mark = Mark(at_s=self.recorder.now_s(), label="Kafka away", scenarios=tuple(run.scenario.name for run in runs), lasts=True)
        self._kafka_is_away = True
        freezes = [self._inject(one.freeze(), duration_s + OVERRUN_S) for one in self.testbed.destinations]
        self._record(results.MARK_EVENT, mark)
        self._run_scenarios(runs, step, {run: duration_s - run.scenario.duration_s for run in runs})
        was_away = not any(one.answers() for one in self.testbed.destinations)
        for freeze in freezes:
            self._heal(freeze)
        self._kafka_is_away = False
        until_s = self.recorder.now_s()
        self._record(results.MARK_EVENT, mark.model_copy(update={"until_s": until_s}))
        for run in runs:
            evidence = f"Kafka was away for the {until_s - run.began_s:.0f} s from the scenario's start."
            run.add_proof(Proof(happened=was_away, evidence=evidence if was_away else "Kafka answered before the scenario was over."))

    def _run_scenarios(self, runs: Sequence[ScenarioRun], step: Step, delays_s: Mapping[ScenarioRun, float]) -> None:
        begun_s = self.cluster.clock.now_s()
        duration_s = max(run.scenario.duration_s for run in runs)
        while unfinished := [run for run in runs if not run.is_over]:
            elapsed_s = self.cluster.clock.now_s() - begun_s
            for run in unfinished:
                if elapsed_s >= delays_s[run]:
                    run.advance()
            state = "Kafka is away; " if self._kafka_is_away else ""
            left = f"about {duration_s - elapsed_s:.0f} s left" if elapsed_s < duration_s else f"waiting for {unfinished[0].scenario.name}"
            step.set_detail(state + left)
            self._tick()
        step.set_detail(f"{sum(run.written for run in runs):,} lines written")

    def _count(self, runs: Sequence[ScenarioRun], title: str) -> None:
        """Wait until all lines are there, or the wait is over and none is still coming. Then record the results."""
        clock, scenarios, deployments = self.cluster.clock, [run.scenario for run in runs], self.testbed.deployments
        wait_s = self._flush_s() + (late_lines_wait_s(scenarios, deployments.values()) if self.wait_s is None else self.wait_s)
        begun_s = clock.now_s()
        for run in runs:
            run.begin_wait(self.testbed.written(), {name: _retry_pause_s(scenarios, one) for name, one in deployments.items()})
        with self._stage(f"{title}: waiting for late lines") as step:
            while True:
                is_read = self._tick()
                waited_s = clock.now_s() - begun_s
                is_overdue = waited_s >= wait_s + WAIT_EXTENSION_S
                if is_overdue and not is_read:
                    self._read(START_TIMEOUT_S)
                counts = self._counts(runs, wait_s)
                rows = [count for by_shipper in counts.values() for own in by_shipper.values() for count in own.values()]
                missing = sum(count.missing for count in rows)
                step.set_detail(f"{missing:,} lines are missing; the wait is {wait_s:.0f} s" if missing else "none is missing")
                is_settled = is_read and not any(count.still_arriving for count in rows)
                if is_overdue or (is_settled and waited_s >= (wait_s if missing else WAIT_MIN_S)):
                    break
        for run, by_shipper in counts.items():
            saturation = self._idle.describe_saturation(run.began_s, self.recorder.now_s())
            self._record(results.SCENARIO_EVENT, run.finish(by_shipper, waited_s, saturation))
            rows = [count for own in by_shipper.values() for count in own.values()]
            if any(count.missing or count.excused or count.stuck or count.still_arriving for count in rows):
                self._disturbed_nodes.add(run.context.node)

    def _counts(self, runs: Sequence[ScenarioRun], wait_s: float) -> dict[ScenarioRun, Counts]:
        """Return the counts as they stand. For a config with a sampler, the control shows how much it leaves out."""
        for run in runs:
            if run.scenario is CONTROL:
                self._baselines = run.baselines()
        return {run: run.count(self._baselines, wait_s) for run in runs}

    def _wait_for(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        deadline_s = self.cluster.clock.now_s() + timeout_s
        while not (holds := condition()) and self.cluster.clock.now_s() < deadline_s:
            self._tick()
        return holds

    def _tick(self) -> bool:
        """Let a moment pass, then read the tallies and the topics. Return whether the topics were read to their end."""
        self.check_for_abort()
        self.cluster.clock.sleep(TICK_S)
        self._tallies = self.testbed.written()
        is_read = False
        with contextlib.suppress(Unavailable):
            self._idle.add(self.recorder.now_s(), self.cluster.nodes.machine_cpu())
        if not self._kafka_is_away:
            with contextlib.suppress(Unavailable):  # The final count reports a lasting error.
                self._read(POLL_TIMEOUT_S)
                is_read = True
        for run in itertools.chain(*self._rounds):
            run.observe(self._tallies)
        return is_read

    def _read(self, timeout_s: float) -> None:
        for destination in self.testbed.destinations:
            destination.read(self._tallies, timeout_s)

    def _flush_s(self) -> float:
        return max(deployment.flush_s for deployment in self.testbed.deployments.values())

    def _inject(self, fault: Fault, at_most_s: float) -> int:
        number = next(self._fault_numbers)
        self.injector.inject(number, fault, self.cluster.clock.now_s() + at_most_s, self._stage_event)
        return number

    def _heal(self, number: int) -> None:
        if failure := self.injector.heal(number, None):
            raise not_healed_error([failure])

    def _record(self, kind: str, event: BaseModel) -> None:
        self.recorder.record(kind, **event.model_dump(mode="json"))
