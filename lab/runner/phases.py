"""Takes an experiment through its phases:

1. prepare: start the workload's pods.
2. steady: start the probes and the load, limit the nodes' CPU, and wait for a steady state.
3. outage, flood and recovery: inject and heal the faults as `lab.runner.timeline` schedules them.
   The flood is the time after an outage of Kafka in which the log shippers catch up.
4. heal: undo whatever is still in place.

One thread drives all of this. Whenever it waits, it calls `Phases._tick`, which notices a reason to
abort, and keeps the faults and the operator's actions going.

Times are on the *run clock*, `recorder.now_s()`, unless their name says `monotonic`.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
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
from lab.runner.response import IncidentResponder
from lab.runner.sampling import Sampling
from lab.runner.sidecar_limit import SidecarLimit
from lab.runner.steady import SETTLE_TIMEOUT_S, STEADY_PERIODS_MAX, SteadyStateCheck
from lab.runner.timeline import TimelineStep, next_step, timeline, timeline_end_s
from lab.runner.world import World
from lab.sizing.node_sizing import SIZING_S_MAX, NodeSizing

POLL_S = 0.5
"""The runner checks for a reason to stop at this interval. A signal ends the sleep at once."""

EFFECT_POLL_S = 0.05
"""The interval is this short while a fault is injected or healed, or its effect is awaited."""

CAPS_POLL_S = 5.0
"""After the steady phase, the runner checks this often that its CPU caps and faults remain."""


@dataclass(slots=True)
class Phases:
    """Runs one experiment. After `run`, call `heal` and `stop_sampling`, even if it failed."""

    experiment: Experiment
    world: World  # the system under test, whose `sizing` may cap the nodes' CPU
    clock: Clock
    progress: Progress
    recorder: Recorder
    steady_check: SteadyStateCheck  # tells whether the platform is healthy before the faults
    injector: FaultInjector
    responder: IncidentResponder  # takes the operator's actions, and may end the recovery early
    load: RecordedLoad  # the users' requests
    check_for_abort: Callable[[], None]  # raises if there is a reason to stop, such as a signal
    record_correction: Callable[[Experiment], None]  # stores an experiment that was adapted
    quota: QuotaRunner | None = None  # a fix under test, which limits the traffic to Kafka
    sidecar_limit: SidecarLimit | None = None  # a fix that limits the CPU of the logging sidecars

    # The services' logs are worth saving from this time on.
    logs_since_s: float = field(init=False, default=0.0)
    _phase: str | None = field(init=False, default=None)
    _sampling: Sampling | None = field(init=False, default=None)
    _timeline_origin_s: float = field(init=False, default=0.0)
    _burst_event: int | None = field(init=False, default=None)
    _next_caps_check_monotonic_s: float | None = field(init=False, default=None)

    def run(self) -> None:
        """Run the preparation, the steady phase, the timeline and the recovery.

        Raises:
            Aborted: there is no steady state, or a fault is not active.
            NotHealed: a fault was not healed on time.
        """
        self.responder.prepare()
        self._run_prepare_phase()
        self._run_steady_phase()

        self._next_caps_check_monotonic_s = self.clock.now_s() + CAPS_POLL_S
        self._timeline_origin_s = self.recorder.now_s()
        self.responder.begin(self._timeline_origin_s)

        self._run_timeline()
        self._run_recovery_phase()
        self._require_caps_and_faults()
        self._end_phase()

    def heal(self) -> list[HealFailure]:
        """Heal every fault, undo every action and stop the load. Return what is not healed."""
        self.record_if_possible("phase", sync=True, phase="heal", state="begin")
        failures = [*self.injector.heal_all(), *self.responder.finish()]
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
            if self.sidecar_limit:
                is_lifted = self.sidecar_limit.lift()
                if not is_lifted:  # The user has chosen another limit, which stays.
                    self.sidecar_limit = None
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
        steady_since_s = self._apply_limits(run_s_max)

        self._wait_until(steady_since_s + self.experiment.steady_s)
        self._await_steady_state()
        if self.world.sizing:
            self.world.sizing.guard.verify()
        self._end_phase(settings=self.world.facts().get("settings"))

    def _apply_limits(self, run_s_max: float) -> float:
        """Once logs arrive, set the quota and the CPU limits. Return when the steady period began.

        The nodes' caps come last, because measuring for the quota loads the broker, and because
        cgroup v1 refuses a node's cap below a sidecar's raised limit.
        """
        load_started_s = self.recorder.now_s()
        while not self.world.logs_arrive(waited_s=self.recorder.now_s() - load_started_s):
            self._wait_for(POLL_S)

        if self.quota:
            with self.progress.step("Measuring the producers, and setting Kafka's quota"):
                self.quota.set(self._wait_for, run_s_max)
        if self.sidecar_limit:
            self._limit_sidecars(self.sidecar_limit)

        # Both fixes restart the steady period. The sizing does not, as it measures that period.
        has_fix = self.quota or self.sidecar_limit
        steady_since_s = self.recorder.now_s() if has_fix else load_started_s
        if self.world.sizing:
            self._size_nodes(self.world.sizing)
        return steady_since_s

    def _longest_run_s(self) -> float:
        """Return an upper bound for the rest of the run, without the set-up of Kafka's quota."""
        steady_s_max = STEADY_PERIODS_MAX * self.experiment.steady_s + SIZING_S_MAX
        run_s_max = steady_s_max + SETTLE_TIMEOUT_S + timeline_end_s(self.experiment)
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
            self.responder.experiment = corrected
            self.record_correction(corrected)

    def _await_steady_state(self) -> None:
        now_s = self.recorder.now_s()
        deadline_s = now_s + SETTLE_TIMEOUT_S
        while self.steady_check.violations(now_s):
            if now_s >= deadline_s:
                raise self.steady_check.failure(now_s)
            self._tick(POLL_S)
            now_s = self.recorder.now_s()

    # From the first fault on

    def _run_timeline(self) -> None:
        backlog_writer = self._create_backlog_writer()
        remaining_steps = timeline(self.experiment)
        while remaining_steps:
            step = next_step(remaining_steps, self.injector.has_pending_change)
            if step is None:  # The next step waits for an injection or a heal to end.
                self._tick(POLL_S)
                continue

            due_in_s = self._timeline_origin_s + step.at_s - self.recorder.now_s()
            if due_in_s > 0:
                self._tick(min(due_in_s, POLL_S))
                continue

            self.check_for_abort()
            remaining_steps.remove(step)
            self._take_step(step, backlog_writer)

    def _create_backlog_writer(self) -> BacklogWriter | None:
        """Return a writer if a short outage is to get the logs of a long one (a *time-lapse*)."""
        plan = self.experiment.time_lapse
        if not plan:
            return None

        world = self.world
        load = self.load.generator
        origin_s = self._timeline_origin_s
        return BacklogWriter(plan, world.cluster, world.sizing, load, self.recorder, origin_s)

    def _take_step(self, step: TimelineStep, backlog_writer: BacklogWriter | None) -> None:
        match step.kind:
            case "begin-phase":
                self._end_phase()
                self._begin_phase(step.name)
            case "inject" | "heal":
                self._begin_fault_step(step)
            case "start-burst":
                self._burst_event = self.recorder.record("step", step=step.name, state="begin")
                self.load.start("flood", self.experiment.flood_s, cause=self._burst_event)
            case "end-burst":
                remaining_s = timeline_end_s(self.experiment) - step.at_s
                self.load.start("steady", remaining_s, cause=self._burst_event)
                self.recorder.record("step", cause=self._burst_event, step=step.name, state="end")
            case "count-lines-before" | "start-backlog" | "stop-backlog" | "count-lines-after":
                assert backlog_writer is not None  # Only a time-lapse has these steps.
                backlog_writer.take_step(step.kind)

    def _begin_fault_step(self, step: TimelineStep) -> None:
        """Start an injection or a heal in the background, which records the step's end itself."""
        index = step.fault_index
        assert index is not None
        event = self.recorder.record("step", step=step.name, state="begin")
        record_end = partial(self.recorder.record, "step", cause=event, step=step.name, state="end")

        if step.kind == "heal":
            self.injector.begin_heal(index, event, record_end)
        else:
            fault = self.experiment.faults[index].with_seed(self.experiment.seed + index)
            heal_by_monotonic_s = self._timeline_to_monotonic_s(fault.heal_at_s)
            self.injector.begin_inject(index, fault, heal_by_monotonic_s, event, record_end)

    def _timeline_to_monotonic_s(self, at_s: float) -> float:
        """Convert a time of the timeline to the system's clock, which other processes share."""
        run_start_monotonic_s = self.clock.now_s() - self.recorder.now_s()
        return run_start_monotonic_s + self._timeline_origin_s + at_s

    def _run_recovery_phase(self) -> None:
        until_s = self._timeline_origin_s + timeline_end_s(self.experiment)
        while self.recorder.now_s() < until_s and not self.responder.is_over:
            self._tick(min(POLL_S, until_s - self.recorder.now_s()))

    # Waiting

    def _wait_for(self, seconds: float) -> None:
        self._wait_until(self.recorder.now_s() + seconds)

    def _wait_until(self, at_s: float) -> None:
        while (remaining_s := at_s - self.recorder.now_s()) > 0:
            self._tick(min(remaining_s, POLL_S))
        self.check_for_abort()

    def _tick(self, duration_s: float) -> None:
        """Raise if the run must stop, do the work that is due, and sleep for the time left."""
        self.check_for_abort()
        if load_problem := self.load.generator.problem():
            advice = "read locust.log in the run's folder, then run again"
            raise Aborted("keep the load running", load_problem, advice)

        started_monotonic_s = self.clock.now_s()
        was_polling_fast = self.injector.needs_fast_polling
        self._do_due_work(started_monotonic_s)

        # The tick is also short if an injection or heal has just ended, so that a step which
        # waited for it follows at once.
        if was_polling_fast or self.injector.needs_fast_polling:
            duration_s = min(duration_s, EFFECT_POLL_S)
        elapsed_s = self.clock.now_s() - started_monotonic_s
        self.clock.sleep(max(duration_s - elapsed_s, 0.0))

    def _do_due_work(self, now_monotonic_s: float) -> None:
        self.injector.advance()
        self.responder.advance(in_recovery_phase=self._phase == "recovery")

        next_check_s = self._next_caps_check_monotonic_s  # This is None until the timeline begins.
        if next_check_s is not None and now_monotonic_s >= next_check_s:
            self._require_caps_and_faults()

    def _require_caps_and_faults(self) -> None:
        """Abort the run if another process has removed its caps or healed its faults."""
        if self.world.sizing:
            self.world.sizing.guard.require_caps()
        self.injector.abort_if_healed_elsewhere()
        self._next_caps_check_monotonic_s = self.clock.now_s() + CAPS_POLL_S
