"""Takes an experiment through its phases: prepare, steady, outage, flood, recovery and heal.

The steady phase starts the probes and the load, *sizes* the nodes by giving each a *cap* (a CPU
quota), and lasts until the platform is steady. Its end is the *origin*, from which the steps of
`lab.runner.timeline` count. The *flood* follows Kafka's outage, when the shippers catch up.

One thread drives all of this. Between its steps it waits in `Phases._check_and_sleep`, which also
advances the faults and the operator's response. `lab.runner.life_cycle` handles the signals.
"""

import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError
from lab.core.formatting import pluralize
from lab.core.progress import Progress
from lab.core.protocols import LoadGenerator
from lab.experiments.experiment import Experiment
from lab.history.recorder import Recorder
from lab.runner.backlog_writer import BacklogWriter
from lab.runner.heal import HealFailure
from lab.runner.injector import FaultInjector
from lab.runner.quota import QuotaRunner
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
"""After the steady phase, the runner checks this often that its caps and faults are in place."""


@dataclass(frozen=True, slots=True)
class _RunningLoad:
    profile: str
    start_event: int


@dataclass(slots=True)
class Phases:
    """Runs one experiment. After `run`, call `heal` and `finish_recording`, even if it failed.

    Args:
        response: takes the operator's actions, and may end the recovery phase early.
        check_for_abort: raises if there is a reason to stop, such as a signal.
        record_correction: stores the experiment again if the sizing has changed it.
    """

    experiment: Experiment
    world: World
    clock: Clock
    progress: Progress
    recorder: Recorder
    steady_check: SteadyStateCheck
    injector: FaultInjector
    response: Response
    load: LoadGenerator
    check_for_abort: Callable[[], None]
    record_correction: Callable[[Experiment], None]
    quota: QuotaRunner | None = None
    sidecar_limit: SidecarLimit | None = None

    _phase: str | None = None
    _running_load: _RunningLoad | None = None
    _sampling: Sampling | None = None
    _backlog: BacklogWriter | None = None
    _flood_event: int | None = None
    _logs_since_s: float = 0.0
    _next_caps_check_s: float = math.inf  # No check is due before the origin.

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
        origin_s = self.recorder.now_s()
        self.response.begin(origin_s)
        time_lapse = self.experiment.time_lapse
        if time_lapse:  # The pods write the logs of a long outage during a short one.
            self._backlog = BacklogWriter(
                time_lapse, self.world.cluster, self.world.sizing, self.load, self.recorder
            )

        self._run_timeline(origin_s)
        self._run_recovery_phase(until_s=origin_s + timeline_end_s(self.experiment))
        self._require_caps_and_faults()
        self._end_phase()

    def heal(self) -> list[HealFailure]:
        """Heal every fault, undo every action and stop the load. Return what is not healed."""
        self.record_if_possible("phase", sync=True, phase="heal", state="begin")
        failures = [*self.injector.heal_all(), *self.response.finish()]
        self._stop_load()
        self.record_if_possible("phase", sync=True, phase="heal", state="end")
        return failures

    def finish_recording(self, folder: Path, *, completed: bool) -> list[str]:
        """Stop the probes, save the services' logs and count the log lines. Return any problems."""
        problems: list[str] = []

        sampling = self._sampling
        if sampling is not None:
            stuck_threads = sampling.stop()
            problems += [f"{name} did not end" for name in stuck_threads]
            self.record_if_possible(
                "lab", samples=sampling.samples, samples_late=sampling.samples_late
            )

        self._save_logs(folder)

        if completed:
            with self.progress.step("Counting log lines") as step:
                try:
                    self.record_if_possible("accounting", **self.world.count_log_lines())
                except Exception as error:  # noqa: BLE001  # A healed run can do without the count.
                    problems.append(f"log lines were not counted: {error}")
                    step.set_detail(str(error))
        return problems

    def record_if_possible(self, kind: str, **fields: Any) -> None:
        """Record an event at the end of a run, where a full disk must not stop the healing."""
        with suppress(LabError):
            self.recorder.record(kind, **fields)

    def _save_logs(self, folder: Path) -> None:
        with self.progress.step("Saving the services' logs") as step:
            try:
                logs = self.world.save_logs(folder, self.recorder.now_s() - self._logs_since_s)
            except Exception as error:  # noqa: BLE001  # Missing logs must not cost the result.
                problem = f"{type(error).__name__}: {error}"
                logs = [{"name": "all logs", "problem": problem[:300]}]

            for log in logs:
                self.record_if_possible("log_file", **log)

            missing = [log["name"] for log in logs if "problem" in log]
            if missing:
                step.set_detail(f"not saved: {', '.join(missing)}")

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
        self._logs_since_s = self.recorder.now_s()
        if self._sampling is not None:
            self._sampling.start()

        run_s_max = self._longest_run_s()
        quota_setup_s = self.quota.setup_s if self.quota else 0
        self._start_load("steady", run_s_max + quota_setup_s, cause=phase_event)
        steady_since_s = self.recorder.now_s()
        while not self.world.logs_arrive(waited_s=self.recorder.now_s() - steady_since_s):
            self._wait_for(POLL_S)

        # The quota precedes the sizing, so that the steady range does not include the load that
        # its measurement puts on the broker.
        if self.quota:
            with self.progress.step("Measuring the producers, and setting Kafka's quota"):
                self.quota.set(self._wait_for, run_s_max)
            steady_since_s = self.recorder.now_s()

        # The sidecars' limit precedes it too, as cgroup v1 refuses a cap below their lifted limit.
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
        """Cap the nodes' CPU. The sizing may correct the experiment for this machine."""
        record_sizing = partial(self.recorder.record, "sizing")
        corrected = sizing.settle(self.load, self._wait_for, record_sizing)

        if corrected != self.experiment:
            self.experiment = corrected
            self.response.experiment = corrected
            self.record_correction(corrected)

    def _await_steady_state(self) -> None:
        deadline_s = self.recorder.now_s() + SETTLE_TIMEOUT_S
        while True:
            now_s = self.recorder.now_s()
            if not self.steady_check.violations(now_s):
                return
            if now_s >= deadline_s:
                raise self.steady_check.failure(now_s)
            self._check_and_sleep(POLL_S)

    # From the first fault on

    def _run_timeline(self, origin_s: float) -> None:
        remaining_steps = timeline(self.experiment)
        while remaining_steps:
            step = next_step(remaining_steps, self.injector.is_changing)
            if step is None:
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
            self._start_load("flood", self.experiment.flood_s, cause=self._flood_event)
        elif step.action == "steady-load":
            remaining_s = timeline_end_s(self.experiment) - step.at_s
            self._start_load("steady", remaining_s, cause=self._flood_event)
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
        heal_by_s = self.clock.now_s() + origin_s + fault.heal_at_s - self.recorder.now_s()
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
        load_problem = self.load.problem()
        if load_problem:
            advice = "read locust.log in the run's folder, then run again"
            raise Aborted("keep the load running", load_problem, advice)

        started_s = self.clock.now_s()
        was_waiting = self.injector.is_waiting
        self.injector.advance()
        self.response.advance(in_recovery_phase=self._phase == "recovery")
        if started_s >= self._next_caps_check_s:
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

    # Recording the phases and the load

    def _begin_phase(self, name: str) -> int:
        self._phase = name
        return self.recorder.record("phase", sync=True, phase=name, state="begin")

    def _end_phase(self, **fields: Any) -> None:
        if self._phase is not None:
            self.recorder.record("phase", sync=True, phase=self._phase, state="end", **fields)
            self._phase = None

    def _start_load(self, profile: str, duration_s: float, cause: int | None) -> None:
        """Replace the running load with the profile "steady" or "flood"."""
        self._record_load_stop(cause)
        self.load.start(profile, duration_s)
        event = self.recorder.record("locust", cause=cause, change="start", profile=profile)
        self._running_load = _RunningLoad(profile, event)

    def _stop_load(self) -> None:
        try:
            self.load.stop()
        except Exception as error:  # noqa: BLE001
            # The healing goes on. Locust ends by itself after its time, or when the lab exits.
            reason = f"{type(error).__name__}: {error}"
            self.record_if_possible("locust", change="stop", profile="", reason=reason[:300])
        else:
            self._record_load_stop(cause=None)

    def _record_load_stop(self, cause: int | None) -> None:
        load = self._running_load
        if load is None:
            return

        if cause is None:
            cause = load.start_event
        self.record_if_possible("locust", cause=cause, change="stop", profile=load.profile)
        self._running_load = None
