"""Executes one run: it heals leftover faults, runs the experiment, heals again, and leaves a complete history in the run's folder."""

import json
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Literal, Protocol

from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError, NotHealed
from lab.core.ledger import Ledger
from lab.core.paths import FAULT_LEDGER_FILE, LOCK, STATE
from lab.core.progress import Progress
from lab.core.requests import requests_for_history
from lab.experiments.experiment import Experiment
from lab.faults.operator_action import BlockingQueries, Targets
from lab.history.history import HISTORY_FILE, HistoryWriter, Observer
from lab.history.recorder import Recorder
from lab.runner.actions import ActionRunner
from lab.runner.control import ControlServer
from lab.runner.folder import EXPERIMENT_FILE, choose_folder, make_folder, require_free_space, write_experiment
from lab.runner.heal import claim_and_heal, not_healed_error
from lab.runner.injector import FaultInjector
from lab.runner.interrupts import Interrupted, Interrupts
from lab.runner.link_judge import LinkJudge
from lab.runner.lock import run_lock
from lab.runner.phases import Phases, World
from lab.runner.response import Response
from lab.runner.steady import WINDOW_S, SteadyStateCheck
from lab.runner.watchdog_client import Watchdog

Status = Literal["completed", "aborted", "interrupted"]


class RunView(Protocol):
    """Shows the run on a terminal. `lab.live.view.LiveView` implements this protocol."""

    def opened(self, folder: Path) -> None:
        """Start showing the run, whose folder now contains a history."""


@dataclass(frozen=True, slots=True)
class Request:
    """Describes what to run and where to store the results.

    Args:
        experiment: the validated experiment, with every default filled in.
        command: the command line, for the history.
        git: commit, and whether the checkout has changes.
        out: folder of the run; None for `runs/UTC-name`.
        state: folder of ledger and lock.
    """

    experiment: Experiment
    command: str = ""
    git: Mapping[str, Any] | None = None
    out: Path | None = None
    state: Path = STATE


@dataclass(frozen=True, slots=True)
class RunContext:
    """Holds the components that a run uses.

    Args:
        observers: get each event as it is written.
        around: a context manager that is active while the run holds the lock. Nothing may call the node agent before it is entered.
    """

    world: World
    clock: Clock
    progress: Progress
    watchdog: Watchdog
    observers: Sequence[Observer] = ()
    view: RunView | None = None
    around: AbstractContextManager[object] = field(default_factory=nullcontext)


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """Describes how a run ended. The folder always contains the history, and the caller raises `error` after judging the run."""

    folder: Path
    status: Status
    reason: str
    error: LabError | None


def run_experiment(request: Request, context: RunContext) -> RunOutcome:
    """Heal leftover faults, run the experiment, heal again, and return how it ended.

    Raises:
        Refused: another run is active, the folder is not empty, or the disk is nearly full; nothing was changed.
        NotHealed: a fault left by an earlier run cannot be healed.
        Aborted: interrupted before the run's folder existed.
    """
    interrupts = Interrupts()
    with run_lock(request.state / LOCK.name, context.clock) as lock, context.around, interrupts.installed():
        try:
            folder = choose_folder(request.experiment.name, request.out, Path("runs"), context.clock)
            require_free_space(request.state)
            with context.progress.step("Healing faults of earlier runs") as step:
                step.set_detail(
                    ", ".join(claim_and_heal(Ledger(request.state / FAULT_LEDGER_FILE.name), context.world.cluster)) or "nothing to heal"
                )
            request = replace(request, experiment=context.world.prepare_machine() or request.experiment)
            facts = context.world.facts()
            make_folder(folder)
            ControlServer(request.state).reset(is_held=request.experiment.hold)
            lock.record_run_folder(folder)
            run = _Run(request, context, folder, interrupts)
            if context.view is not None:
                context.view.opened(folder)
        except Interrupted as interrupted:
            raise Aborted("start the run", f"interrupted by {interrupted}", "run it again") from interrupted
        return run.execute(facts)


class _Run:
    def __init__(self, request: Request, context: RunContext, folder: Path, interrupts: Interrupts) -> None:
        self._request = request
        self._context = context
        self._folder = folder
        self._interrupts = interrupts
        experiment = request.experiment
        gate = SteadyStateCheck(
            experiment.workload.pods, min(WINDOW_S, experiment.steady_s / 2), consul=experiment.workload.consul_and_vault
        )
        self._history = HistoryWriter(folder / HISTORY_FILE, context.clock, (gate.observe, *context.observers))
        self._recorder = Recorder(self._history, interrupts.shielded)
        ledger = Ledger(request.state / FAULT_LEDGER_FILE.name)
        injector = FaultInjector(folder.name, context.world.cluster, ledger, self._recorder, context.watchdog)
        load = context.world.load_generator(folder)
        targets = Targets(context.world.cluster, load if isinstance(load, BlockingQueries) else None, experiment.workload.watches)
        actions = ActionRunner(folder.name, targets, ledger, self._recorder, context.watchdog)
        response = Response(
            experiment, context.clock, self._recorder, actions, LinkJudge(folder, context.clock), ControlServer(request.state)
        )
        self._phases = Phases(
            experiment,
            context.world,
            context.clock,
            context.progress,
            self._recorder,
            gate,
            injector,
            response,
            load,
            self._check_for_abort,
        )

    def execute(self, facts: Mapping[str, Any]) -> RunOutcome:
        """Run the experiment. After any signal or error, heal."""
        status: Status = "completed"
        error: BaseException | None = None
        try:
            try:
                self._record_start(facts)
                self._phases.run()
            except Exception as caught:  # noqa: BLE001  # The run heals after any error, and reports it afterwards.
                status, error = "aborted", caught
            self._interrupts.stop_raising()
        except Interrupted as interrupted:
            status, error = "interrupted", interrupted
        self._interrupts.stop_raising()
        return self._heal_and_finish(status, error)

    def _record_start(self, facts: Mapping[str, Any]) -> None:
        experiment = self._request.experiment
        try:
            write_experiment(self._folder, experiment)
        except OSError as error:
            raise Aborted(f"write {self._folder / EXPERIMENT_FILE}", error.strerror or str(error), "free disk space") from error
        self._recorder.record(
            "run",
            sync=True,
            **{
                **json.loads(json.dumps(dict(facts), default=str)),
                "experiment": experiment.model_dump(mode="json"),
                "seed": experiment.seed,
                "command": self._request.command,
                "git": dict(self._request.git or {}),
                "started_utc": self._context.clock.utc().isoformat(timespec="seconds"),
            },
        )
        self._context.watchdog.start()

    def _check_for_abort(self) -> None:
        """Raise an error if the run must stop. The run calls this twice a second while it waits."""
        self._interrupts.raise_if_interrupted()
        self._recorder.raise_if_write_failed()
        self._context.watchdog.ensure_ready()

    def _heal_and_finish(self, status: Status, error: BaseException | None) -> RunOutcome:
        with self._context.progress.step("Healing") as step:
            failed = self._phases.heal()
            step.set_detail("not healed" if failed else "all faults healed")
        problems = self._phases.finish_recording(completed=status == "completed")
        failure = not_healed_error(failed) if failed else as_lab_error(status, error)
        if failed and status == "completed":
            status = "aborted"
        reason = "; ".join([*([describe_failure(failure)] if failure else []), *problems])
        if (requests := requests_for_history(self._folder)) is not None:
            self._phases.record_if_possible("requests", rows=requests)
        self._phases.record_if_possible("end", sync=True, status=status, reason=reason)
        try:
            self._history.close()
        except OSError as full:
            failure = failure or as_lab_error("aborted", full)
        self._context.watchdog.end()
        return RunOutcome(self._folder, status, reason, failure)


def as_lab_error(status: Status, error: BaseException | None) -> LabError | None:
    """Return the error, if any, of a run that ended with all faults healed."""
    if isinstance(error, NotHealed):
        aborted = Aborted("heal a fault on time", f"{error.cause}; it was healed late", "run it again")
    elif error is None or isinstance(error, LabError):
        return error
    elif status == "interrupted":
        aborted = Aborted("finish the run", f"interrupted by {error}; all faults are healed", "run it again")
    else:
        aborted = Aborted("finish the run", f"{type(error).__name__}: {error}", "lab doctor; then run again")
    aborted.__cause__ = error
    return aborted


def describe_failure(error: LabError) -> str:
    """Return the failure and its cause in one line, for the history."""
    return f"{error.failure}: {error.cause}" if error.cause else error.failure
