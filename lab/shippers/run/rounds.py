"""Runs the scenarios of a shipper test in rounds, and records what happens to their log lines.

A *round* runs one scenario on each node, at the same time. It prepares the nodes, takes the
scenarios' steps, waits for late lines, and records the counts. In a *frozen* round, the shippers'
destinations answer nobody until all steps are over. The *control* is the scenario without a fault.

All waiting is done in *ticks*: `Ticker.tick` sleeps for half a second, reads the written and the
arrived lines, and passes them to the scenarios.
"""

import contextlib
from collections.abc import Iterator, Sequence

from lab.core.formatting import join_with_and
from lab.core.progress import Progress, ProgressStep
from lab.faults.line_writers import LineWriters
from lab.shippers import results
from lab.shippers.results import AddedRound, Count, Proof, ScenarioResult
from lab.shippers.run import round_start
from lab.shippers.run.faults import ShipperFaults
from lab.shippers.run.scenario_run import ScenarioRun
from lab.shippers.run.shipper_tracker import Baselines
from lab.shippers.run.ticker import Ticker
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.search import Search
from lab.shippers.scenarios.table import CONTROL

FINAL_READ_TIMEOUT_S = 120.0
"""The last read of a destination gets this long, if the short reads of the ticks keep failing."""
TEST_S_MAX = 6 * 3600.0
"""After this time, the lab's watchdog process removes the pods of a test that has not ended."""


class Rounds:
    """Runs the rounds of one shipper test.

    `wait_s` is how long to wait for late lines, or None to follow the shippers' configs.
    """

    def __init__(
        self, ticker: Ticker, faults: ShipperFaults, progress: Progress, wait_s: float | None
    ) -> None:
        self._ticker = ticker
        self._testbed = ticker.testbed
        self._clock = ticker.cluster.clock
        self._recorder = ticker.recorder
        self._faults = faults
        self._progress = progress
        self._wait_s = wait_s

        self._rounds: list[list[ScenarioRun]] = []
        self._baselines: Baselines = {}
        self._nodes_to_reset: set[str] = set()

    def create_writers(self, rounds: Sequence[Sequence[Scenario]]) -> None:
        """Set up the rounds for `run_all`, and create the pods that write their lines.

        Call this before the shippers start, because some look for new files only once a minute.
        """
        # As a fault, the pods are removed by the healing, even if the lab is killed.
        writers = LineWriters(fault="line-writers", namespace=self._testbed.writers.namespace)
        self._faults.inject(writers, TEST_S_MAX)
        self._testbed.install_writer_script()
        for scenarios in rounds:
            self._create_round(scenarios)

    def run_all(self) -> None:
        """Run all rounds, and record the result of each scenario.

        Raises:
            LabError: a shipper delivers nothing at all, none delivers a line of the control, or the
                cluster does not answer.
        """
        for number, runs in enumerate(self._rounds, 1):
            round_results = self._run_round(runs, f"Round {number} of {len(self._rounds)}")
            if number < len(self._rounds):  # After the last round, stopping saves no time.
                self._require_lines_of_control(round_results)

    def explore(self, search: Search, limit_s: float) -> None:
        """Run the further rounds that a search proposes, and record its state after each."""
        deadline_s = self._clock.now_s() + limit_s
        while scenarios := search.next_round(deadline_s - self._clock.now_s()):
            runs = self._create_round(scenarios)
            number = len(self._rounds)
            added = AddedRound(scenarios=tuple(scenario.planned(number) for scenario in scenarios))
            self._recorder.record(results.ROUND_EVENT, **added.model_dump(mode="json"))

            # A running shipper may need a minute to find the new pods, so it is replaced.
            self._nodes_to_reset |= {run.context.node for run in runs}
            round_results = self._run_round(runs, f"Round {number}")

            search.report({result.scenario: _losing_shippers(result) for result in round_results})
            state = search.result().model_dump(mode="json")
            self._recorder.record(results.EXPLORATION_EVENT, **state)

    def _create_round(self, scenarios: Sequence[Scenario]) -> list[ScenarioRun]:
        runs = []
        for scenario, node in zip(scenarios, self._ticker.cluster.app_nodes, strict=False):
            run = ScenarioRun(scenario, node, self._testbed, self._faults)
            run.create_pods()
            runs.append(run)

        self._rounds.append(runs)
        self._ticker.watch(runs)
        return runs

    def _run_round(self, runs: Sequence[ScenarioRun], title: str) -> list[ScenarioResult]:
        self._prepare_nodes(runs, title)

        names = ", ".join(run.scenario.name for run in runs)
        with self._stage(f"{title}: {names}") as progress_line:
            if runs[0].scenario.destination_frozen:
                self._take_steps_frozen(runs, progress_line)
            else:
                self._take_steps(runs, progress_line, is_frozen=False)

        wait_began_s = self._clock.now_s()
        with self._stage(f"{title}: waiting for late lines") as progress_line:
            self._await_late_lines(runs, progress_line)
        waited_s = self._clock.now_s() - wait_began_s

        # A shipper with a problem is replaced, or it could fail the node's next scenario too.
        troubled = [run for run in runs if any(map(_shows_problem, run.counts))]
        self._nodes_to_reset |= {run.context.node for run in troubled}

        round_results = [self._record_result(run, waited_s) for run in runs]
        for run in runs:
            run.remove_pods()
        return round_results

    def _prepare_nodes(self, runs: Sequence[ScenarioRun], title: str) -> None:
        round_start.await_writers(self._ticker, runs)

        nodes = sorted(self._nodes_to_reset & {run.context.node for run in runs})
        if nodes:
            with self._stage(f"{title}: replacing the shippers on {len(nodes)} of the nodes"):
                round_start.replace_shippers(self._ticker, nodes)
            self._nodes_to_reset -= set(nodes)

        is_first = runs is self._rounds[0]
        with self._stage(f"{title}: waiting for the first lines") as progress_line:
            round_start.await_first_lines(
                self._ticker, runs, progress_line, is_first_round=is_first
            )

    def _take_steps_frozen(self, runs: Sequence[ScenarioRun], progress_line: ProgressStep) -> None:
        round_start.drain_shippers(self._ticker, runs)

        duration_s = max(run.scenario.duration_s for run in runs)
        destinations = self._testbed.destinations
        servers = join_with_and([destination.title for destination in destinations])
        names = [run.scenario.name for run in runs]
        with self._ticker.without_reading_destinations():
            freezes = [destination.freeze() for destination in destinations]
            outage = self._faults.begin_outage(f"{servers} away", freezes, names, duration_s)
            self._take_steps(runs, progress_line, is_frozen=True)

            # The proof and the readings need the destinations to be still frozen.
            answering = [destination.title for destination in destinations if destination.answers()]
            for run in runs:
                run.note_end_of_outage()
            self._faults.end_outage(outage)

        for run in runs:
            run.add_proof(_prove_freeze(servers, answering, self._recorder.now_s() - run.began_s))
            run.begin_wait(duration_s, self._wait_s)

    def _take_steps(
        self, runs: Sequence[ScenarioRun], progress_line: ProgressStep, *, is_frozen: bool
    ) -> None:
        """Take the steps of all scenarios, until all have ended.

        In a frozen round, shorter scenarios begin later, so that all end with the shared outage.
        In any other, all begin at once, and each starts its wait for late lines when it ends.
        """
        begun_s = self._clock.now_s()
        duration_s = max(run.scenario.duration_s for run in runs)

        while not all(run.steps_have_ended for run in runs):
            unfinished = [run for run in runs if not run.steps_have_ended]
            elapsed_s = self._clock.now_s() - begun_s
            for run in unfinished:
                delay_s = duration_s - run.scenario.duration_s if is_frozen else 0.0
                if elapsed_s >= delay_s:
                    run.advance()
                if run.steps_have_ended and not is_frozen:
                    run.begin_wait(run.scenario.outage_s, self._wait_s)

            if elapsed_s < duration_s:
                detail = f"about {duration_s - elapsed_s:.0f} s left"
            else:
                detail = f"waiting for {unfinished[0].scenario.name}"
            progress_line.set_detail(f"the destination is away; {detail}" if is_frozen else detail)
            self._ticker.tick()

        written = sum(run.written for run in runs)
        progress_line.set_detail(f"{written:,} lines written")

    def _await_late_lines(self, runs: Sequence[ScenarioRun], progress_line: ProgressStep) -> None:
        while True:
            has_fresh_read = self._ticker.tick()  # The tick's read of the destinations may fail.
            if not has_fresh_read and all(run.wait_is_overdue() for run in runs):
                # Only a complete read gives a final count. If this one fails too, the test ends.
                self._ticker.read_destinations(FINAL_READ_TIMEOUT_S)
                has_fresh_read = True

            self._recount(runs)
            progress_line.set_detail(_describe_wait(runs))
            are_done = all(run.wait_is_overdue() or run.counts_are_final() for run in runs)
            if are_done and has_fresh_read:
                return

    def _recount(self, runs: Sequence[ScenarioRun]) -> None:
        # The control has no fault, so it shows how many lines a config's sampler drops on purpose.
        for run in runs:
            if run.scenario.base_name == CONTROL.name:
                self._baselines = run.baselines()
        for run in runs:
            run.recount(self._baselines)

    def _record_result(self, run: ScenarioRun, waited_s: float) -> ScenarioResult:
        result = run.finish(waited_s, self._ticker.saturation)
        self._recorder.record(results.SCENARIO_EVENT, **result.model_dump(mode="json"))
        return result

    def _require_lines_of_control(self, round_results: Sequence[ScenarioResult]) -> None:
        """End the test if no shipper has delivered a line even without a fault."""
        for result in round_results:
            counts = [count for outcome in result.shippers.values() for count in outcome.all_counts]
            has_lines = any(count.whole or count.cut for count in counts)
            if result.scenario == CONTROL.name and not has_lines:
                first_shipper = next(iter(result.shippers))
                raise self._testbed.nothing_delivered_error(first_shipper, result.waited_s)

    @contextlib.contextmanager
    def _stage(self, title: str) -> Iterator[ProgressStep]:
        """Show a line of progress, and record its title for the live page."""
        self._faults.stage_event_id = self._recorder.record(results.STAGE_EVENT, title=title)
        with self._progress.step(title) as progress_line:
            yield progress_line


def _prove_freeze(servers: str, answering: Sequence[str], away_s: float) -> Proof:
    if answering:
        return Proof(happened=False, evidence=f"{answering[0]} answered before the end.")
    evidence = f"{servers} did not answer for the {away_s:.0f} s from the scenario's start."
    return Proof(happened=True, evidence=evidence)


def _describe_wait(runs: Sequence[ScenarioRun]) -> str:
    missing = sum(count.missing for run in runs for count in run.counts)
    if not missing:
        return "none is missing"
    planned_s = max(run.planned_wait_s for run in runs)
    return f"{missing:,} lines are missing; the planned wait is {planned_s:.0f} s"


def _shows_problem(count: Count) -> bool:
    return any((count.missing, count.excused, count.stuck, count.still_arriving))


def _losing_shippers(result: ScenarioResult) -> list[str]:
    return [name for name, outcome in result.shippers.items() if outcome.count.is_certain_loss]
