"""Runs the phases of an experiment in order. Signals and folders are handled in `lab.runner.run`."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from lab.core.clock import Clock
from lab.core.cluster import Cluster
from lab.core.errors import Aborted, LabError
from lab.core.formatting import pluralize
from lab.core.progress import Progress
from lab.core.protocols import LoadGenerator, Probe, Watch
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
from lab.sizing.loop import SIZING_S_MAX
from lab.sizing.node_sizing import NodeSizing

POLL_S = 0.5
"""The runner checks for a reason to stop at this interval. A signal ends the sleep at once."""
EFFECT_POLL_S = 0.05
"""While a fault is being injected or healed, or its effect has not been seen, the runner looks at this interval."""
CAPS_POLL_S = 5.0
"""The caps and the ledger are read back at this interval after the steady phase."""


class World(Protocol):
    """Defines what the runner needs from the system under test."""

    @property
    def cluster(self) -> Cluster:
        """Return the cluster into which the faults are injected."""

    @property
    def sizing(self) -> NodeSizing | None:
        """Return the owner of the nodes' caps, or None if they get none."""

    def prepare_machine(self) -> Experiment | None:
        """Prepare the images. Return the experiment if it was corrected for this machine. The lock is held and all
        faults are healed.

        Raises:
            Refused: it is not possible; the run has not started.
            Aborted: it took too long.
        """

    def reset(self, pods: int) -> None:
        """Reset to a clean, steady system with this many workload pods: one pool, one leader and an empty topic.

        Raises:
            Aborted: there was no steady state in time; the message has the last state.
        """

    def probes(self) -> Sequence[Probe]: ...
    def watches(self) -> Sequence[Watch]: ...
    def load_generator(self, folder: Path) -> LoadGenerator:
        """Return the load generator, which writes its log into the run's `folder`.

        The runner calls this when it opens the history, so that both start their clocks at the same time.
        """

    def facts(self) -> dict[str, Any]:
        """Return the facts for the start of the history: host, versions, CPU caps and fidelity."""

    def logs_arrive(self, waited_s: float) -> bool:
        """Return whether each shipper has delivered a line, `waited_s` after the load began.

        Raises:
            Aborted: a shipper has had enough time; the message has a sample of its records or the end of its log.
        """

    def save_logs(self, folder: Path, last_s: float) -> list[dict[str, Any]]:
        """Store what the services logged in the last `last_s` seconds in the run's `folder`. Return the fields of `log_file` events."""

    def count_log_lines(self) -> dict[str, Any]:
        """Count where every log line went. The runner calls this once, after the run."""


@dataclass(slots=True)
class Phases:
    """Runs the experiment. Call `heal` and then `finish_recording`, even if `run` failed."""

    experiment: Experiment
    world: World
    clock: Clock
    progress: Progress
    recorder: Recorder
    gate: SteadyStateCheck
    injector: FaultInjector
    response: Response
    load: LoadGenerator
    raise_if_stopped: Callable[[], None]
    """This function raises if there is a reason to stop."""
    record_correction: Callable[[Experiment], None]
    quota: QuotaRunner | None = None
    sidecar_limit: SidecarLimit | None = None
    _phase: str | None = None
    _profile: tuple[str, int] | None = None
    _sampling: Sampling | None = None
    _logs_since_s: float = 0.0
    """The logs include the preparation only if it fails, because it restarts the services."""
    _flood_step: int | None = None
    _backlog: BacklogWriter | None = None
    _check_caps_at_s: float = math.inf

    def run(self) -> None:
        """Run the preparation, the steady phase, the timeline and the recovery.

        Raises:
            Aborted: there is no steady state, or a fault is not active.
            NotHealed: a fault was not healed on time.
        """
        self.response.prepare()
        self._run_prepare_phase()
        self._run_steady_phase()
        self._check_caps_at_s = self.clock.now_s() + CAPS_POLL_S
        origin_s = self.recorder.now_s()
        self.response.begin(origin_s)
        if lapse := self.experiment.time_lapse:
            self._backlog = BacklogWriter(lapse, self.world.cluster, self.world.sizing, self.load, self.recorder)
        self._run_timeline(origin_s)
        self._run_recovery_phase(origin_s + timeline_end_s(self.experiment))
        self._check_caps()
        self._end_phase()

    def heal(self) -> list[HealFailure]:
        """Heal every fault, undo every action, stop the load, and return the faults that are not confirmed as healed."""
        self.record_if_possible("phase", sync=True, phase="heal", state="begin")
        failed = [*self.injector.heal_all(), *self.response.finish()]
        self._stop_load()
        self.record_if_possible("phase", sync=True, phase="heal", state="end")
        return failed

    def finish_recording(self, folder: Path, *, completed: bool) -> list[str]:
        """Stop sampling, save the services' logs, count the samples and the log lines, and return any problems."""
        problems: list[str] = []
        if self._sampling is not None:
            problems += [f"{name} did not end" for name in self._sampling.stop()]
            self.record_if_possible("lab", samples=self._sampling.samples, samples_late=self._sampling.samples_late)
        self._save_logs(folder)
        if completed:
            with self.progress.step("Counting log lines") as step:
                try:
                    self.record_if_possible("accounting", **self.world.count_log_lines())
                except Exception as error:  # noqa: BLE001  # The run is over and healed, so a missing count is not fatal.
                    problems.append(f"log lines were not counted: {error}")
                    step.set_detail(str(error))
        return problems

    def record_if_possible(self, kind: str, *, cause: int | None = None, sync: bool = False, **fields: Any) -> int | None:
        """Record an event at the end of a run; a history that cannot be written must not stop the healing."""
        try:
            return self.recorder.record(kind, cause=cause, sync=sync, **fields)
        except LabError:
            return None

    def _save_logs(self, folder: Path) -> None:
        with self.progress.step("Saving the services' logs") as step:
            try:
                files = self.world.save_logs(folder, self.recorder.now_s() - self._logs_since_s)
            except Exception as error:  # noqa: BLE001  # Missing logs must not cost the run its result.
                files = [{"name": "all logs", "problem": f"{type(error).__name__}: {error}"[:300]}]
            for file in files:
                self.record_if_possible("log_file", **file)
            if missing := [file["name"] for file in files if "problem" in file]:
                step.set_detail(f"not saved: {', '.join(missing)}")

    def _run_prepare_phase(self) -> None:
        self._begin_phase("prepare")
        with self.progress.step(f"Preparing the platform with {pluralize(self.experiment.workload.pods, 'pod')}"):
            self.world.reset(self.experiment.workload.pods)
            if self.sidecar_limit and not self.sidecar_limit.lift():
                self.sidecar_limit = None
        self.raise_if_stopped()
        probes = [*self.world.probes(), *([self.quota.probe] if self.quota else [])]
        self._sampling = Sampling(probes, self.world.watches(), self.recorder, self.clock)
        self._end_phase(settings=self.world.facts().get("settings"))

    def _run_steady_phase(self) -> None:
        phase = self._begin_phase("steady")
        self._logs_since_s = self.recorder.now_s()
        if self._sampling is not None:
            self._sampling.start()
        run_s_max = 3 * self.experiment.steady_s + SIZING_S_MAX + SETTLE_TIMEOUT_S + timeline_end_s(self.experiment)
        run_s_max += self.sidecar_limit.setup_s if self.sidecar_limit else 0
        self._start_load("steady", run_s_max + (self.quota.setup_s if self.quota else 0), phase)
        begun_s = self.recorder.now_s()
        while not self.world.logs_arrive(self.recorder.now_s() - begun_s):
            self._wait_until(self.recorder.now_s() + 0.5)
        if self.quota:  # This comes before the sizing, so that the steady range does not include the measurement's load on the broker.
            with self.progress.step("Measuring the producers, and setting Kafka's quota"):
                self.quota.set(self._wait_for, run_s_max)
            begun_s = self.recorder.now_s()
        if self.sidecar_limit:  # This comes before the sizing, because cgroup v1 refuses a node's cap below the lifted limit.
            self._limit_sidecars(self.sidecar_limit)
            begun_s = self.recorder.now_s()
        if self.world.sizing:
            self._size_nodes(self.world.sizing)
        self._wait_until(begun_s + self.experiment.steady_s)
        deadline_s = self.recorder.now_s() + SETTLE_TIMEOUT_S
        while self.gate.violations(now_s := self.recorder.now_s()):
            if now_s >= deadline_s:
                raise self.gate.failure(now_s)
            self._check_and_sleep(POLL_S)
        if self.world.sizing:
            self.world.sizing.verify()
        self._end_phase(settings=self.world.facts().get("settings"))

    def _size_nodes(self, sizing: NodeSizing) -> None:
        sized = sizing.settle(self.load, self._wait_for, partial(self.recorder.record, "sizing"))
        if sized != self.experiment:
            self.experiment = self.response.experiment = sized
            self.record_correction(sized)

    def _limit_sidecars(self, limit: SidecarLimit) -> None:
        with self.progress.step("Measuring the sidecars, and limiting their CPU") as step:
            use_cores, limit_cores = limit.set(self._wait_for)
            self.recorder.record("sidecar_limit", sync=True, use_cores=use_cores, limit_cores=limit_cores)
            step.set_detail(f"each uses {1000 * use_cores:.1f} millicores, and gets {1000 * limit_cores:.0f}")

    def _run_timeline(self, origin_s: float) -> None:
        steps = timeline(self.experiment)
        while steps:
            step = next_step(steps, self.injector.is_changing)
            left_s = origin_s + step.at_s - self.recorder.now_s() if step else POLL_S
            if step is None or left_s > 0:
                self._check_and_sleep(min(left_s, POLL_S))
                continue
            self.raise_if_stopped()
            steps.remove(step)
            self._execute_step(step, origin_s)

    def _execute_step(self, step: TimelineStep, origin_s: float) -> None:
        if step.action == "begin-phase":
            self._end_phase()
            self._begin_phase(step.name)
            return
        if step.action == "backlog" and self._backlog:
            self._backlog.advance(step.name, origin_s)
            return
        if step.action == "steady-load":
            self._start_load("steady", timeline_end_s(self.experiment) - step.at_s, self._flood_step)
            self.recorder.record("step", cause=self._flood_step, step=step.name, state="end")
            return
        seq = self.recorder.record("step", step=step.name, state="begin")
        if step.action == "flood":
            self._flood_step = seq
            self._start_load("flood", self.experiment.flood_s, seq)
            return
        record_end = partial(self.recorder.record, "step", cause=seq, step=step.name, state="end")
        if step.action == "inject" and step.fault is not None:
            spec = self.experiment.actions[step.fault].with_seed(self.experiment.seed + step.fault)
            planned_s = self.clock.now_s() + origin_s + spec.heal_at_s - self.recorder.now_s()
            self.injector.begin_inject(step.fault, spec, planned_s, seq, record_end)
        elif step.fault is not None:
            self.injector.begin_heal(step.fault, seq, record_end)

    def _run_recovery_phase(self, until_s: float) -> None:
        while self.recorder.now_s() < until_s and not self.response.is_over:
            self._check_and_sleep(min(POLL_S, until_s - self.recorder.now_s()))

    def _wait_for(self, seconds: float) -> None:
        self._wait_until(self.recorder.now_s() + seconds)

    def _wait_until(self, at_s: float) -> None:
        while (left_s := at_s - self.recorder.now_s()) > 0:
            self._check_and_sleep(min(left_s, POLL_S))
        self.raise_if_stopped()

    def _check_and_sleep(self, seconds: float) -> None:
        self.raise_if_stopped()
        if problem := self.load.problem():
            raise Aborted("keep the load running", problem, "read locust.log in the run's folder, then run again")
        started_s = self.clock.now_s()
        was_waiting = self.injector.is_waiting  # The step that waited for a change follows it at once.
        self.injector.advance()
        self.response.advance(in_recovery_phase=self._phase == "recovery")
        if started_s >= self._check_caps_at_s:
            self._check_caps()
        seconds = min(seconds, EFFECT_POLL_S) if was_waiting or self.injector.is_waiting else seconds
        self.clock.sleep(seconds - (self.clock.now_s() - started_s))

    def _check_caps(self) -> None:
        if self.world.sizing:
            self.world.sizing.require_caps()
        self.injector.require_open_faults()
        self._check_caps_at_s = self.clock.now_s() + CAPS_POLL_S

    def _begin_phase(self, name: str) -> int:
        self._phase = name
        return self.recorder.record("phase", sync=True, phase=name, state="begin")

    def _end_phase(self, **fields: Any) -> None:
        if self._phase is not None:
            self.recorder.record("phase", sync=True, phase=self._phase, state="end", **fields)
            self._phase = None

    def _start_load(self, profile: str, duration_s: float, cause: int | None) -> None:
        self._record_load_stop(cause)
        self.load.start(profile, duration_s)
        seq = self.recorder.record("locust", cause=cause, change="start", profile=profile)
        self._profile = (profile, seq)

    def _stop_load(self) -> None:
        try:
            self.load.stop()
        except Exception as error:  # noqa: BLE001  # Healing continues. Locust ends after its time or when the lab exits.
            self.record_if_possible("locust", change="stop", profile="", reason=f"{type(error).__name__}: {error}"[:300])
            return
        self._record_load_stop(None)

    def _record_load_stop(self, cause: int | None) -> None:
        if self._profile is not None:
            profile, seq = self._profile
            self.record_if_possible("locust", cause=seq if cause is None else cause, change="stop", profile=profile)
            self._profile = None
