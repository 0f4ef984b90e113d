"""Takes an experiment through its phases:

1. prepare: start the workload's pods.
2. steady: start the probes and the load, limit the nodes' CPU, and wait for a steady state.
3. outage, flood and recovery: inject and heal the faults as `lab.runner.timeline` schedules them.
   The flood is the time after an outage of Kafka in which the log shippers catch up.
4. heal: undo whatever is still in place.

One thread drives all of this. Whenever it waits, it does so in `Phases._check_and_sleep`, which
notices a reason to abort, and keeps the faults and the operator's actions going.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError
from lab.core.formatting import pluralize
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.history.recorder import Recorder
from lab.runner.backlog_writer import BacklogWriter
from lab.runner.heal import HealFailure
from lab.runner.injector import FaultInjector
from lab.runner.quota import QuotaRunner
from lab.runner.recorded_load import RecordedLoad
from lab.runner.response import Response
from lab.runner.sampling import Sampling
from lab.runner.sidecar_limit import SidecarLimit
from lab.runner.steady import SETTLE_TIMEOUT_S, SteadyStateCheck
from lab.runner.timeline import TimelineStep, next_step, timeline, timeline_end_s
from lab.runner.world import World
from lab.sizing.loop import SIZING_S_MAX
from lab.sizing.node_sizing import NodeSizing

POLL_S = 0.5
"""The runner checks for a reason to stop at this interval. A signal ends the sleep at once."""

EFFECT_POLL_S = 0.05
"""The interval is this short while a fault is injected or healed, or its effect is awaited."""

CAPS_POLL_S = 5.0
"""After the steady phase, the runner checks this often that its CPU caps and faults remain."""


@dataclass(slots=True)
class Phases:
    """Runs one experiment. After `run`, call `heal` and `stop_sampling`, even if it failed.

    Args:
        response: takes the operator's actions, and may end the recovery phase early.
        check_for_abort: raises if there is a reason to stop, such as a signal.
        record_correction: stores the experiment again if it had to be adapted to this machine.
        logs_since_s: from when on the services' logs are worth saving, on the run clock.
    """

    experiment: Experiment
    world: World
    clock: Clock
    progress: Progress
    recorder: Recorder
    steady_check: SteadyStateCheck
    injector: FaultInjector
    response: Response
    load: RecordedLoad
    check_for_abort: Callable[[], None]
    record_correction: Callable[[Experiment], None]
    quota: QuotaRunner | None = None
    sidecar_limit: SidecarLimit | None = None
    logs_since_s: float = 0.0

    _phase: str | None = None
    _sampling: Sampling | None = None
    _backlog: BacklogWriter | None = None
    _flood_event: int | None = None
    _next_caps_check_s: float | None = None  # The checks begin after the steady phase.

    def run(self) -> None:
        """Run the preparation, the steady phase, the timeline and the recovery.

        Raises:
            Aborted: there is no steady state, or a fault is not active.
            NotHealed: a fault was not healed on time.
        """
        self.response.prepare()
        self._run_prepare_phase()
        self._run_steady_phase()

        self._next_caps_check_s = self.clock.now_s() + CAPS_POLL_S
        origin_s = self.recorder.now_s()  # The times of the timeline count from here.
        self.response.begin(origin_s)
        if plan := self.experiment.time_lapse:  # A short outage gets the logs of a long one.
            world = self.world
            load = self.load.generator
            self._backlog = BacklogWriter(plan, world.cluster, world.sizing, load, self.recorder)

        self._run_timeline(origin_s)
        self._run_recovery_phase(until_s=origin_s + timeline_end_s(self.experiment))
        self._require_caps_and_faults()
        self._end_phase()

    def heal(self) -> list[HealFailure]:
        """Heal every fault, undo every action and stop the load. Return what is not healed."""
        self.record_if_possible("phase", sync=True, phase="heal", state="begin")
        failures = [*self.injector.heal_all(), *self.response.finish()]
        self.load.stop()
        self.record_if_possible("phase", sync=True, phase="heal", state="end")
        return failures

    def stop_sampling(self) -> list[str]:
        """Stop the probes, and return a problem for each of their threads that is stuck."""
        sampling = self._sampling
        if sampling is None:
            return []

        stuck_threads = sampling.stop()
        self.record_if_possible("lab", samples=sampling.samples, samples_late=sampling.samples_late)
        return [f"{name} did not end" for name in stuck_threads]

    def record_if_possible(self, kind: str, **fields: Any) -> None:
        """Record an event at the end of a run, where a full disk must not stop the healing."""
        with suppress(LabError):
            self.recorder.record(kind, **fields)

    def _begin_phase(self, name: str) -> int:
        self._phase = name
        return self.recorder.record("phase", sync=True, phase=name, state="begin")

    def _end_phase(self, **fields: Any) -> None:
        if self._phase is not None:
            self.recorder.record("phase", sync=True, phase=self._phase, state="end", **fields)
            self._phase = None

    # Before the faults

    def _run_prepare_phase(self) -> None:
        self._begin_phase("prepare")

        pods = self.experiment.workload.pods
        with self.progress.step(f"Preparing the platform with {pluralize(pods, 'pod')}"):
            self.world.reset(pods)
            if self.sidecar_limit and not self.sidecar_limit.lift():
                self.sidecar_limit = None  # The user has chosen another limit, which stays.
        self.check_for_abort()

        probes = list(self.world.probes())
        if self.quota:
            probes.append(self.quota.probe)
        self._sampling = Sampling(probes, self.world.watches(), self.recorder, self.clock)

        self._end_phase(settings=self.world.facts().get("settings"))

    def _run_steady_phase(self) -> None:
        phase_event = self._begin_phase("steady")
        # The preparation restarts the services, so their saved logs include it only if it fails.
        self.logs_since_s = self.recorder.now_s()
        if self._sampling is not None:
            self._sampling.start()

        run_s_max = self._longest_run_s()
        quota_setup_s = self.quota.setup_s if self.quota else 0
        self.load.start("steady", run_s_max + quota_setup_s, cause=phase_event)
        steady_since_s = self.recorder.now_s()
        while not self.world.logs_arrive(waited_s=self.recorder.now_s() - steady_since_s):
            self._wait_for(POLL_S)

        # Measuring for the quota loads the broker. So it comes before the nodes' CPU is measured
        # and capped, and the steady period starts again afterwards.
        if self.quota:
            with self.progress.step("Measuring the producers, and setting Kafka's quota"):
                self.quota.set(self._wait_for, run_s_max)
            steady_since_s = self.recorder.now_s()

        # This too must come first: cgroup v1 refuses a node's cap below a sidecar's raised limit.
        if self.sidecar_limit:
            self._limit_sidecars(self.sidecar_limit)
            steady_since_s = self.recorder.now_s()

        if self.world.sizing:
            self._size_nodes(self.world.sizing)

        self._wait_until(steady_since_s + self.experiment.steady_s)
        self._await_steady_state()
        if self.world.sizing:
            self.world.sizing.verify()
        self._end_phase(settings=self.world.facts().get("settings"))

    def _longest_run_s(self) -> float:
        """Return an upper bound for the rest of the run, without the set-up of Kafka's quota."""
        steady_s_max = 3 * self.experiment.steady_s + SIZING_S_MAX + SETTLE_TIMEOUT_S
        run_s_max = steady_s_max + timeline_end_s(self.experiment)
        if self.sidecar_limit:
            run_s_max += self.sidecar_limit.setup_s
        return run_s_max

    def _limit_sidecars(self, limit: SidecarLimit) -> None:
        with self.progress.step("Measuring the sidecars, and limiting their CPU") as step:
            use_cores, limit_cores = limit.set(self._wait_for)
            self.recorder.record(
                "sidecar_limit", sync=True, use_cores=use_cores, limit_cores=limit_cores
            )
            step.set_detail(
                f"each uses {1000 * use_cores:.1f} millicores, and gets {1000 * limit_cores:.0f}"
            )

    def _size_nodes(self, sizing: NodeSizing) -> None:
        """Cap the nodes' CPU, which may also adapt the experiment to the speed of this machine."""
        record_sizing = partial(self.recorder.record, "sizing")
        corrected = sizing.settle(self.load.generator, self._wait_for, record_sizing)

        if corrected != self.experiment:
            self.experiment = corrected
            self.response.experiment = corrected
            self.record_correction(corrected)

    def _await_steady_state(self) -> None:
        now_s = self.recorder.now_s()
        deadline_s = now_s + SETTLE_TIMEOUT_S
        while self.steady_check.violations(now_s):
            if now_s >= deadline_s:
                raise self.steady_check.failure(now_s)
            self._check_and_sleep(POLL_S)
            now_s = self.recorder.now_s()

    # From the first fault on

    def _run_timeline(self, origin_s: float) -> None:
        remaining_steps = timeline(self.experiment)
        while remaining_steps:
            step = next_step(remaining_steps, self.injector.is_changing)
            if step is None:  # The next step waits for an injection or a heal to end.
                self._check_and_sleep(POLL_S)
                continue

            due_in_s = origin_s + step.at_s - self.recorder.now_s()
            if due_in_s > 0:
                self._check_and_sleep(min(due_in_s, POLL_S))
                continue

            self.check_for_abort()
            remaining_steps.remove(step)
            self._take_step(step, origin_s)

    def _take_step(self, step: TimelineStep, origin_s: float) -> None:
        if step.action == "begin-phase":
            self._end_phase()
            self._begin_phase(step.name)
        elif step.action == "backlog" and self._backlog:
            self._backlog.advance(step.name, origin_s)
        elif step.action == "flood":
            self._flood_event = self.recorder.record("step", step=step.name, state="begin")
            self.load.start("flood", self.experiment.flood_s, cause=self._flood_event)
        elif step.action == "steady-load":
            remaining_s = timeline_end_s(self.experiment) - step.at_s
            self.load.start("steady", remaining_s, cause=self._flood_event)
            self.recorder.record("step", cause=self._flood_event, step=step.name, state="end")
        else:
            self._begin_fault_step(step, origin_s)

    def _begin_fault_step(self, step: TimelineStep, origin_s: float) -> None:
        """Start an injection or a heal in the background, which records the step's end itself."""
        number = step.fault
        assert number is not None
        event = self.recorder.record("step", step=step.name, state="begin")
        record_end = partial(self.recorder.record, "step", cause=event, step=step.name, state="end")

        if step.action == "heal":
            self.injector.begin_heal(number, event, record_end)
            return

        fault = self.experiment.actions[number].with_seed(self.experiment.seed + number)
        # The watchdog is another process, so it needs the system's clock and not the run's.
        run_start_s = self.clock.now_s() - self.recorder.now_s()
        heal_by_s = run_start_s + origin_s + fault.heal_at_s
        self.injector.begin_inject(number, fault, heal_by_s, event, record_end)

    def _run_recovery_phase(self, until_s: float) -> None:
        while self.recorder.now_s() < until_s and not self.response.is_over:
            self._check_and_sleep(min(POLL_S, until_s - self.recorder.now_s()))

    # Waiting

    def _wait_for(self, seconds: float) -> None:
        self._wait_until(self.recorder.now_s() + seconds)

    def _wait_until(self, at_s: float) -> None:
        while (remaining_s := at_s - self.recorder.now_s()) > 0:
            self._check_and_sleep(min(remaining_s, POLL_S))
        self.check_for_abort()

    def _check_and_sleep(self, seconds: float) -> None:
        """Raise if the run must stop, do the work that is due, and sleep for the time left."""
        self.check_for_abort()
        load_problem = self.load.generator.problem()
        if load_problem:
            advice = "read locust.log in the run's folder, then run again"
            raise Aborted("keep the load running", load_problem, advice)

        started_s = self.clock.now_s()
        was_waiting = self.injector.is_waiting
        self.injector.advance()
        self.response.advance(in_recovery_phase=self._phase == "recovery")
        if self._next_caps_check_s is not None and started_s >= self._next_caps_check_s:
            self._require_caps_and_faults()

        # The sleep is also short if a change has just ended, so that a step which waited for that
        # change follows at once.
        if was_waiting or self.injector.is_waiting:
            seconds = min(seconds, EFFECT_POLL_S)
        elapsed_s = self.clock.now_s() - started_s
        self.clock.sleep(seconds - elapsed_s)

    def _require_caps_and_faults(self) -> None:
        """Abort the run if another process has removed its caps or healed its faults."""
        if self.world.sizing:
            self.world.sizing.require_caps()
        self.injector.require_open_faults()
        self._next_caps_check_s = self.clock.now_s() + CAPS_POLL_S
