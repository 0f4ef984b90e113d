"""Runs the scenarios of a shipper test in rounds, one scenario on each node, and records what happens to their lines."""

import contextlib
import itertools
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from lab.core.cluster import Cluster
from lab.core.errors import Aborted, Unavailable
from lab.core.formatting import join_with_and
from lab.core.progress import Progress, Step
from lab.faults.line_writers import LineWriters
from lab.history.recorder import Recorder
from lab.logs.no_lines import FIRST_LINE_TIMEOUT_S
from lab.shippers import results
from lab.shippers.results import AddedRound, Proof, ScenarioResult
from lab.shippers.run.cost_meter import IdleCpu
from lab.shippers.run.faults import ShipperFaults
from lab.shippers.run.scenario_run import WAIT_MIN_S, Baselines, Counts, ScenarioRun
from lab.shippers.scenarios.context import HEARTBEATS_PER_S
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.search import Search
from lab.shippers.scenarios.table import CONTROL
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX
from lab.shippers.testbed import Order, Testbed

TICK_S = 0.5
READ_TIMEOUT_S = 1.0
"""A longer read of a destination would delay the scenarios' steps. The next tick continues it."""
START_TIMEOUT_S = 120.0
"""Pods start within 10 s on an idle machine."""
DRAIN_TIMEOUT_S = 10.0
TEST_S_MAX = 6 * 3600.0


@dataclass(slots=True)
class Rounds:
    """Runs the rounds of one shipper test.

    Args:
        cluster: has the nodes and the clock.
        testbed: acts on the cluster.
        progress: shows the steps.
        recorder: writes the history.
        faults: injects the faults that must be healed.
        check_for_abort: raises an error if the test must stop.
        wait_s: how long to wait for late lines, or None to follow the shippers' configs.
    """

    cluster: Cluster
    testbed: Testbed
    progress: Progress
    recorder: Recorder
    faults: ShipperFaults
    check_for_abort: Callable[[], None]
    wait_s: float | None = None
    _rounds: list[list[ScenarioRun]] = field(default_factory=list)
    _idle: IdleCpu = field(default_factory=IdleCpu)
    _baselines: Baselines = field(default_factory=dict)
    _disturbed_nodes: set[str] = field(default_factory=set)
    _is_frozen: bool = False
    _tallies: Mapping[str, int] = field(default_factory=dict)

    def create_writers(self, rounds: Sequence[Sequence[Scenario]]) -> None:
        """Create the pods of all rounds. Do this before the shippers start, because some look for new files only once a minute."""
        self.faults.inject(LineWriters(fault="line-writers", namespace=self.testbed.writers.namespace), TEST_S_MAX)
        self.testbed.install_writer_script()
        for scenarios in rounds:
            self._create_round(scenarios)

    def run(self) -> None:
        """Run all rounds, and record the result of each scenario.

        Raises:
            LabError: a shipper delivers nothing at all, none delivers a line of the control, or the cluster does not answer.
        """
        for number, runs in enumerate(self._rounds, 1):
            counted = self._run_round(runs, f"Round {number} of {len(self._rounds)}")
            for control in (one for one in counted if one.scenario == CONTROL.name and number < len(self._rounds)):
                counts = [count for one in control.shippers.values() for count in (one.count, *one.outputs.values())]
                if not any(count.whole or count.cut for count in counts):
                    raise self.testbed.nothing_delivered_error(next(iter(control.shippers)), control.waited_s)

    def run_added(self, scenarios: Sequence[Scenario]) -> list[ScenarioResult]:
        """Add a round to the plan, and run it with new shippers, which find its pods when they start."""
        runs = self._create_round(scenarios)
        added = AddedRound(scenarios=tuple(scenario.planned(len(self._rounds)) for scenario in scenarios))
        self.recorder.record(results.ROUND_EVENT, **added.model_dump(mode="json"))
        self._disturbed_nodes |= {run.context.node for run in runs}
        return self._run_round(runs, f"Round {len(self._rounds)}")

    def _create_round(self, scenarios: Sequence[Scenario]) -> list[ScenarioRun]:
        placed = zip(scenarios, self.cluster.app_nodes, strict=False)
        self._rounds.append(runs := [ScenarioRun(scenario, node, self.testbed, self.faults) for scenario, node in placed])
        for run in runs:
            for pod in run.context.pods:
                self.testbed.create_writer(run.context.node, pod)
        return runs

    def _run_round(self, runs: Sequence[ScenarioRun], title: str) -> list[ScenarioResult]:
        streams = {pod + HEARTBEAT_SUFFIX: run for run in runs for pod in run.context.pods}
        if not self._wait_for(lambda: streams.keys() <= self._tallies.keys(), START_TIMEOUT_S):
            raise Aborted("start the pods that write lines", f"not all run after {START_TIMEOUT_S:g} s", "lab status; then run again")
        self._replace_disturbed_shippers(runs, title)
        self._await_first_lines(streams, title)
        with self._stage(f"{title}: {', '.join(run.scenario.name for run in runs)}") as step:
            if runs[0].scenario.frozen:
                self._run_frozen(runs, step)
            else:
                self._run_scenarios(runs, step, dict.fromkeys(runs, 0.0))
        counted = self._count(runs, title)
        for run in runs:
            run.remove_pods()
        return counted

    @contextlib.contextmanager
    def _stage(self, title: str) -> Iterator[Step]:
        """Show a step, and record its title for the live page."""
        self.faults.cause = self.recorder.record(results.STAGE_EVENT, title=title)
        with self.progress.step(title) as step:
            yield step

    def _replace_disturbed_shippers(self, runs: Sequence[ScenarioRun], title: str) -> None:
        """Give a node new shippers without stored state if an earlier scenario cost lines there, so that none is charged twice."""
        if not (nodes := sorted(self._disturbed_nodes & {run.context.node for run in runs})):
            return
        with self._stage(f"{title}: replacing the shippers on {len(nodes)} of the nodes"):
            old = {uid for node in nodes for uid in self.testbed.discard_shippers(node)}

            def are_new() -> bool:
                pods = [self.testbed.shipper_pods(node).values() for node in nodes]
                return all(len(own) == 1 and own[0].container_id and own[0].uid not in old for own in itertools.chain(*pods))

            if not self._wait_for(are_new, START_TIMEOUT_S):
                raise Aborted("replace the shippers", f"no new pods within {START_TIMEOUT_S:g} s", "lab status; then run again")
        self._disturbed_nodes -= set(nodes)

    def _await_first_lines(self, streams: Mapping[str, ScenarioRun], title: str) -> None:
        """Wait until each shipper delivers new heartbeats of each pod, so that no scenario begins with a shipper that is not working."""
        testbed, runs = self.testbed, list(dict.fromkeys(streams.values()))
        with self._stage(f"{title}: waiting for the first lines") as step:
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
            if self._wait_for(lambda: not silent(), timeout_s) and runs == self._rounds[0]:
                # A shipper's other outputs get a little longer, before they are taken to be meant for other pods.
                self._wait_for(lambda: self._all_outputs_deliver() and not silent(), DRAIN_TIMEOUT_S + self._flush_s())
            for name, stream in silent():
                if not testbed.arrivals[name].delivering:
                    raise testbed.nothing_delivered_error(name, timeout_s)
                streams[stream].fail_proof(name, f"It delivered no line from this node in the {timeout_s:g} s before the scenario.")

    def _all_outputs_deliver(self) -> bool:
        return all(len(lines.delivering) == len(lines.by_output) for lines in self.testbed.arrivals.values())

    def _run_frozen(self, runs: Sequence[ScenarioRun], step: Step) -> None:
        """Freeze the destinations until all scenarios are over. These end together, and no shipper holds a line before its own begins."""
        for run in runs:
            run.order_all(Order())
        self._wait_for(lambda: False, WAIT_MIN_S / 2)
        self._wait_for(lambda: all(run.is_drained(self._tallies) for run in runs), DRAIN_TIMEOUT_S + self._flush_s())
        duration_s = max(run.scenario.duration_s for run in runs)
        destinations, names = self.testbed.destinations, [run.scenario.name for run in runs]
        servers = join_with_and([one.title for one in destinations])
        self._is_frozen = True
        outage = self.faults.begin_outage(f"{servers} away", [one.freeze() for one in destinations], names, duration_s)
        self._run_scenarios(runs, step, {run: duration_s - run.scenario.duration_s for run in runs})
        answering = [one.title for one in destinations if one.answers()]
        for run in runs:
            run.expect_return()
        self.faults.end_outage(outage)
        self._is_frozen = False
        for run in runs:
            away = f"{servers} did not answer for the {self.recorder.now_s() - run.began_s:.0f} s from the scenario's start."
            run.add_proof(Proof(happened=not answering, evidence=f"{answering[0]} answered before the end." if answering else away))
            run.begin_wait(duration_s, self.wait_s)

    def _run_scenarios(self, runs: Sequence[ScenarioRun], step: Step, delays_s: Mapping[ScenarioRun, float]) -> None:
        begun_s = self.cluster.clock.now_s()
        duration_s = max(run.scenario.duration_s for run in runs)
        while unfinished := [run for run in runs if not run.is_over]:
            elapsed_s = self.cluster.clock.now_s() - begun_s
            for run in unfinished:
                if elapsed_s >= delays_s[run]:
                    run.advance()
                if run.is_over and not self._is_frozen:
                    run.begin_wait(run.scenario.outage_s, self.wait_s)
            state = "the destination is away; " if self._is_frozen else ""
            left = f"about {duration_s - elapsed_s:.0f} s left" if elapsed_s < duration_s else f"waiting for {unfinished[0].scenario.name}"
            step.set_detail(state + left)
            self._tick()
        step.set_detail(f"{sum(run.written for run in runs):,} lines written")

    def _count(self, runs: Sequence[ScenarioRun], title: str) -> list[ScenarioResult]:
        """Wait until the result of each scenario is known, or its wait is over. Then record the results."""
        clock, wait_s = self.cluster.clock, max(wait.at_most_s for run in runs for wait in run.waits.values())
        begun_s = clock.now_s()
        with self._stage(f"{title}: waiting for late lines") as step:
            while True:
                is_read = self._tick()
                if not is_read and all(run.is_overdue() for run in runs):
                    self._read(START_TIMEOUT_S)
                    is_read = True
                counts = self._counts(runs)
                missing = sum(count.missing for by_shipper in counts.values() for own in by_shipper.values() for count in own.values())
                step.set_detail(f"{missing:,} lines are missing; the planned wait is {wait_s:.0f} s" if missing else "none is missing")
                if is_read and all(run.is_overdue() or run.is_decided(counts[run]) for run in runs):
                    break
        waited_s, counted = clock.now_s() - begun_s, []
        for run, by_shipper in counts.items():
            counted.append(run.finish(by_shipper, waited_s, self._idle))
            self.recorder.record(results.SCENARIO_EVENT, **counted[-1].model_dump(mode="json"))
            rows = [count for own in by_shipper.values() for count in own.values()]
            if any(count.missing or count.excused or count.stuck or count.still_arriving for count in rows):
                self._disturbed_nodes.add(run.context.node)
        return counted

    def _counts(self, runs: Sequence[ScenarioRun]) -> dict[ScenarioRun, Counts]:
        """Return the counts as they stand. For a config with a sampler, the control shows how much it leaves out."""
        for run in runs:
            if CONTROL.name in (run.scenario.name, run.scenario.copy_of):
                self._baselines = run.sampled_out_by_output()
        return {run: run.count(self._baselines) for run in runs}

    def _wait_for(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        deadline_s = self.cluster.clock.now_s() + timeout_s
        while not (holds := condition()) and self.cluster.clock.now_s() < deadline_s:
            self._tick()
        return holds

    def _tick(self) -> bool:
        """Let a moment pass, then read the tallies and the destinations. Return whether these were read to their end."""
        self.check_for_abort()
        self.cluster.clock.sleep(TICK_S)
        self._tallies = self.testbed.written()
        is_read = False
        with contextlib.suppress(Unavailable):
            self._idle.add(self.recorder.now_s(), self.cluster.nodes.machine_cpu())
        if not self._is_frozen:
            with contextlib.suppress(Unavailable):  # The final count reports a lasting error.
                self._read(READ_TIMEOUT_S)
                is_read = True
        for run in itertools.chain(*self._rounds):
            run.observe(self._tallies)
        return is_read

    def _read(self, timeout_s: float) -> None:
        for destination in self.testbed.destinations:
            destination.read(self._tallies, timeout_s)

    def _flush_s(self) -> float:
        return max(deployment.flush_s for deployment in self.testbed.deployments.values())


def explore(rounds: Rounds, search: Search, limit_s: float) -> None:
    """Run what the search proposes, each round with new shippers, and record its state after each round."""
    clock = rounds.cluster.clock
    deadline_s = clock.now_s() + limit_s
    while scenarios := search.next_round(deadline_s - clock.now_s()):
        search.report(
            {
                result.scenario: [name for name, outcome in result.shippers.items() if outcome.count.is_certain_loss]
                for result in rounds.run_added(scenarios)
            }
        )
        rounds.recorder.record(results.EXPLORATION_EVENT, **search.result().model_dump(mode="json"))
