"""Runs the scenarios of a shipper test in rounds, and records what happens to their lines.

A *round* has one scenario on each node. It waits until the shippers deliver the *heartbeats* of its
pods, takes the scenarios' steps, waits for late lines, and records the counts. In a *frozen* round,
the destinations answer nobody until all steps are over.

One thread does all of this in *ticks* of half a second. Each tick reads how many lines the pods
have written (their *tallies*) and what has arrived. Heartbeats are lines that only show whether a
shipper still sends. A node is *disturbed* if a scenario left lines missing or its shipper stuck.
"""

import contextlib
import itertools
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from lab.core.cluster import Cluster
from lab.core.errors import Aborted, Unavailable
from lab.core.formatting import join_with_and
from lab.core.progress import Progress, ProgressStep
from lab.faults.line_writers import LineWriters
from lab.history.recorder import Recorder
from lab.logs.no_lines import FIRST_LINE_TIMEOUT_S
from lab.shippers import results
from lab.shippers.results import AddedRound, Count, Proof, ScenarioResult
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
"""Lines that are on their way get this long to arrive."""
TEST_S_MAX = 6 * 3600.0
"""After this time, the watchdog removes the writers of a test that has not ended."""


@dataclass(slots=True)
class Rounds:
    """Runs the rounds of one shipper test.

    Args:
        testbed: controls the pods that write lines, and the shippers' pods.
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
        """Create the pods of all rounds.

        Call this before the shippers start, because some look for new files only once a minute.
        """
        writers = LineWriters(fault="line-writers", namespace=self.testbed.writers.namespace)
        self.faults.inject(writers, TEST_S_MAX)
        self.testbed.install_writer_script()
        for scenarios in rounds:
            self._create_round(scenarios)

    def run(self) -> None:
        """Run all rounds, and record the result of each scenario.

        Raises:
            LabError: a shipper delivers nothing at all, none delivers a line of the control, or the
                cluster does not answer.
        """
        for number, runs in enumerate(self._rounds, 1):
            round_results = self._run_round(runs, f"Round {number} of {len(self._rounds)}")
            if number < len(self._rounds):
                self._require_lines_of_control(round_results)

    def run_added(self, scenarios: Sequence[Scenario]) -> list[ScenarioResult]:
        """Add a round to the plan, and run it with new shippers, which find its pods at once."""
        runs = self._create_round(scenarios)
        added = AddedRound(
            scenarios=tuple(scenario.planned(len(self._rounds)) for scenario in scenarios)
        )
        self.recorder.record(results.ROUND_EVENT, **added.model_dump(mode="json"))

        self._disturbed_nodes |= {run.context.node for run in runs}
        return self._run_round(runs, f"Round {len(self._rounds)}")

    def _require_lines_of_control(self, round_results: Sequence[ScenarioResult]) -> None:
        """End the test if the control, which has no fault, got no line from any shipper."""
        for result in round_results:
            if result.scenario != CONTROL.name:
                continue

            counts = []
            for outcome in result.shippers.values():
                counts += [outcome.count, *outcome.outputs.values()]
            if not any(count.whole or count.cut for count in counts):
                first_shipper = next(iter(result.shippers))
                raise self.testbed.nothing_delivered_error(first_shipper, result.waited_s)

    def _create_round(self, scenarios: Sequence[Scenario]) -> list[ScenarioRun]:
        placed = zip(scenarios, self.cluster.app_nodes, strict=False)
        runs = [ScenarioRun(scenario, node, self.testbed, self.faults) for scenario, node in placed]
        self._rounds.append(runs)

        for run in runs:
            for pod in run.context.pods:
                self.testbed.create_writer(run.context.node, pod)
        return runs

    def _run_round(self, runs: Sequence[ScenarioRun], title: str) -> list[ScenarioResult]:
        runs_by_heartbeat = {
            pod + HEARTBEAT_SUFFIX: run for run in runs for pod in run.context.pods
        }
        self._await_writers(runs_by_heartbeat)
        self._replace_disturbed_shippers(runs, title)
        self._await_first_lines(runs_by_heartbeat, title)

        names = ", ".join(run.scenario.name for run in runs)
        with self._stage(f"{title}: {names}") as step:
            if runs[0].scenario.frozen:
                self._run_frozen(runs, step)
            else:
                self._run_scenarios(runs, step, dict.fromkeys(runs, 0.0))

        round_results = self._count_and_record(runs, title)
        for run in runs:
            run.remove_pods()
        return round_results

    @contextlib.contextmanager
    def _stage(self, title: str) -> Iterator[ProgressStep]:
        """Show a step, and record its title for the live page."""
        self.faults.cause = self.recorder.record(results.STAGE_EVENT, title=title)
        with self.progress.step(title) as step:
            yield step

    def _await_writers(self, heartbeats: Collection[str]) -> None:
        """Wait until each of these heartbeats has a tally, which shows that its pod runs."""
        if not self._tick_until(lambda: self._tallies.keys() >= set(heartbeats), START_TIMEOUT_S):
            cause = f"not all run after {START_TIMEOUT_S:g} s"
            raise Aborted("start the pods that write lines", cause, "lab status; then run again")

    def _replace_disturbed_shippers(self, runs: Sequence[ScenarioRun], title: str) -> None:
        """Give a node new shippers without stored state if an earlier scenario cost lines there.

        Otherwise one problem could be charged to two scenarios.
        """
        nodes = sorted(self._disturbed_nodes & {run.context.node for run in runs})
        if not nodes:
            return

        with self._stage(f"{title}: replacing the shippers on {len(nodes)} of the nodes"):
            old_uids = {uid for node in nodes for uid in self.testbed.discard_shippers(node)}
            if not self._tick_until(lambda: self._are_replaced(nodes, old_uids), START_TIMEOUT_S):
                cause = f"no new pods within {START_TIMEOUT_S:g} s"
                raise Aborted("replace the shippers", cause, "lab status; then run again")
        self._disturbed_nodes -= set(nodes)

    def _are_replaced(self, nodes: Sequence[str], old_uids: Collection[str]) -> bool:
        """Return whether each shipper has one pod on each node, which is new and has started."""
        pod_lists = [pods for node in nodes for pods in self.testbed.shipper_pods(node).values()]
        for pods in pod_lists:
            if len(pods) != 1 or not pods[0].container_id or pods[0].uid in old_uids:
                return False
        return True

    def _await_first_lines(self, runs_by_heartbeat: Mapping[str, ScenarioRun], title: str) -> None:
        """Wait for new heartbeats of each pod, so that no scenario begins with a broken shipper."""
        runs = list(dict.fromkeys(runs_by_heartbeat.values()))
        with self._stage(f"{title}: waiting for the first lines") as step:
            written_before = {stream: self._tallies[stream] for stream in runs_by_heartbeat}
            for run in runs:
                run.order_all(Order(heartbeats_per_s=HEARTBEATS_PER_S))

            def find_silent() -> dict[str, list[str]]:
                silent = self._silent_streams(written_before)
                step.set_detail(", ".join(silent))
                return silent

            discovery_s = max(
                deployment.discovery_s for deployment in self.testbed.deployments.values()
            )
            timeout_s = self._flush_s() + max(FIRST_LINE_TIMEOUT_S, discovery_s + DRAIN_TIMEOUT_S)
            all_deliver = self._tick_until(lambda: not find_silent(), timeout_s)
            if all_deliver and runs == self._rounds[0]:
                # A shipper's other outputs get a little longer, before they are taken to be meant
                # for other pods.
                self._tick_until(
                    lambda: self._all_outputs_deliver() and not find_silent(),
                    DRAIN_TIMEOUT_S + self._flush_s(),
                )

            evidence = (
                f"It delivered no line from this node in the {timeout_s:g} s before the scenario."
            )
            for name, streams in find_silent().items():
                if not self.testbed.arrivals[name].delivering:
                    raise self.testbed.nothing_delivered_error(name, timeout_s)
                for stream in streams:
                    runs_by_heartbeat[stream].fail_proof(name, evidence)

    def _silent_streams(self, written_before: Mapping[str, int]) -> dict[str, list[str]]:
        """Return, by shipper, the streams from which no line after `written_before` has arrived."""
        silent: dict[str, list[str]] = {}
        for name, arrivals in self.testbed.arrivals.items():
            for stream, written in written_before.items():
                if arrivals.highest_number(stream) <= written:
                    silent.setdefault(name, []).append(stream)
        return silent

    def _all_outputs_deliver(self) -> bool:
        return all(
            len(lines.delivering) == len(lines.by_output)
            for lines in self.testbed.arrivals.values()
        )

    def _run_frozen(self, runs: Sequence[ScenarioRun], step: ProgressStep) -> None:
        """Freeze the destinations, run the scenarios, and let the destinations return."""
        # No shipper may hold a line before its scenario begins, so stop the heartbeats first.
        for run in runs:
            run.order_all(Order())
        self._tick_until(lambda: False, WAIT_MIN_S / 2)  # Let the pods read that order.
        self._tick_until(
            lambda: all(run.is_drained(self._tallies) for run in runs),
            DRAIN_TIMEOUT_S + self._flush_s(),
        )

        duration_s = max(run.scenario.duration_s for run in runs)
        destinations = self.testbed.destinations
        servers = join_with_and([destination.title for destination in destinations])
        names = [run.scenario.name for run in runs]
        self._is_frozen = True
        freezes = [destination.freeze() for destination in destinations]
        outage = self.faults.begin_outage(f"{servers} away", freezes, names, duration_s)

        # The shorter scenarios begin later, so that all end together.
        self._run_scenarios(runs, step, {run: duration_s - run.scenario.duration_s for run in runs})

        answering = [destination.title for destination in destinations if destination.answers()]
        for run in runs:
            run.expect_return()
        self.faults.end_outage(outage)
        self._is_frozen = False

        for run in runs:
            if answering:
                evidence = f"{answering[0]} answered before the end."
            else:
                away_s = self.recorder.now_s() - run.began_s
                evidence = (
                    f"{servers} did not answer for the {away_s:.0f} s from the scenario's start."
                )
            run.add_proof(Proof(happened=not answering, evidence=evidence))
            run.begin_wait(duration_s, self.wait_s)

    def _run_scenarios(
        self, runs: Sequence[ScenarioRun], step: ProgressStep, delays_s: Mapping[ScenarioRun, float]
    ) -> None:
        """Take the steps of all scenarios, each after its delay, until all are over."""
        begun_s = self.cluster.clock.now_s()
        duration_s = max(run.scenario.duration_s for run in runs)

        while unfinished := [run for run in runs if not run.is_over]:
            elapsed_s = self.cluster.clock.now_s() - begun_s
            for run in unfinished:
                if elapsed_s >= delays_s[run]:
                    run.advance()
                if run.is_over and not self._is_frozen:
                    run.begin_wait(run.scenario.outage_s, self.wait_s)

            if elapsed_s < duration_s:
                detail = f"about {duration_s - elapsed_s:.0f} s left"
            else:
                detail = f"waiting for {unfinished[0].scenario.name}"
            step.set_detail(f"the destination is away; {detail}" if self._is_frozen else detail)
            self._tick()

        written = sum(run.written for run in runs)
        step.set_detail(f"{written:,} lines written")

    def _count_and_record(self, runs: Sequence[ScenarioRun], title: str) -> list[ScenarioResult]:
        """Wait for late lines, record the results, and note the nodes on which lines were lost."""
        begun_s = self.cluster.clock.now_s()
        with self._stage(f"{title}: waiting for late lines") as step:
            counts_by_run = self._await_late_lines(runs, step)
        waited_s = self.cluster.clock.now_s() - begun_s

        round_results = []
        for run, counts in counts_by_run.items():
            result = run.finish(counts, waited_s, self._idle)
            self.recorder.record(results.SCENARIO_EVENT, **result.model_dump(mode="json"))
            round_results.append(result)
            if any(map(_shows_disturbance, _of_all_outputs(counts))):
                self._disturbed_nodes.add(run.context.node)
        return round_results

    def _await_late_lines(
        self, runs: Sequence[ScenarioRun], step: ProgressStep
    ) -> dict[ScenarioRun, Counts]:
        """Return the counts once each scenario's result is known, or its wait is over."""
        planned_s = max(wait.at_most_s for run in runs for wait in run.waits.values())
        while True:
            has_fresh_read = self._tick()
            if not has_fresh_read and all(run.is_overdue() for run in runs):
                # Only a complete read gives a final count. If this one fails too, the test ends.
                self._read_destinations(START_TIMEOUT_S)
                has_fresh_read = True

            counts = self._update_baselines_and_count(runs)
            missing = sum(count.missing for run in runs for count in _of_all_outputs(counts[run]))
            if missing:
                step.set_detail(
                    f"{missing:,} lines are missing; the planned wait is {planned_s:.0f} s"
                )
            else:
                step.set_detail("none is missing")

            if not has_fresh_read:
                continue
            if all(run.is_overdue() or run.is_decided(counts[run]) for run in runs):
                return counts

    def _update_baselines_and_count(self, runs: Sequence[ScenarioRun]) -> dict[ScenarioRun, Counts]:
        # For a config with a sampler, the control shows how much it leaves out.
        for run in runs:
            if CONTROL.name in (run.scenario.name, run.scenario.copy_of):
                self._baselines = run.sampled_out_by_output()
        return {run: run.count(self._baselines) for run in runs}

    def _tick_until(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        """Tick until the condition holds or the time is up, and return whether it holds."""
        deadline_s = self.cluster.clock.now_s() + timeout_s
        while not condition():
            if self.cluster.clock.now_s() >= deadline_s:
                return False
            self._tick()
        return True

    def _tick(self) -> bool:
        """Let a moment pass and take all readings. Return whether the destinations were read."""
        self.check_for_abort()
        self.cluster.clock.sleep(TICK_S)
        self._tallies = self.testbed.written()
        with contextlib.suppress(Unavailable):
            self._idle.add(self.recorder.now_s(), self.cluster.nodes.machine_cpu())

        has_fresh_read = False
        if not self._is_frozen:
            with contextlib.suppress(Unavailable):  # The final count reports a lasting error.
                self._read_destinations(READ_TIMEOUT_S)
                has_fresh_read = True

        for run in itertools.chain(*self._rounds):
            run.observe(self._tallies)
        return has_fresh_read

    def _read_destinations(self, timeout_s: float) -> None:
        for destination in self.testbed.destinations:
            destination.read(self._tallies, timeout_s)

    def _flush_s(self) -> float:
        return max(deployment.flush_s for deployment in self.testbed.deployments.values())


def _of_all_outputs(counts: Counts) -> list[Count]:
    return [count for by_output in counts.values() for count in by_output.values()]


def _shows_disturbance(count: Count) -> bool:
    """Return whether the shipper may carry a problem into the next scenario on its node."""
    return any((count.missing, count.excused, count.stuck, count.still_arriving))


def explore(rounds: Rounds, search: Search, limit_s: float) -> None:
    """Run the rounds that the search proposes, and record its state after each of them."""
    clock = rounds.cluster.clock
    deadline_s = clock.now_s() + limit_s
    while scenarios := search.next_round(deadline_s - clock.now_s()):
        losing_shippers = {}
        for result in rounds.run_added(scenarios):
            losing_shippers[result.scenario] = [
                name for name, outcome in result.shippers.items() if outcome.count.is_certain_loss
            ]

        search.report(losing_shippers)
        rounds.recorder.record(results.EXPLORATION_EVENT, **search.result().model_dump(mode="json"))
