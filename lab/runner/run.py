"""One run: heals what earlier runs left, runs the experiment, heals everything, and leaves a complete history in the run's folder."""

import json
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, Protocol

from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError, NotHealed
from lab.core.ledger import Ledger
from lab.core.paths import LEDGER, LOCK, STATE
from lab.core.progress import Progress
from lab.core.requests import to_record
from lab.experiments.experiment import Experiment
from lab.history.history import HISTORY_FILE, HistoryWriter, Observer
from lab.history.recorder import Recorder
from lab.runner.folder import EXPERIMENT_FILE, choose_folder, make_folder, need_space, write_experiment
from lab.runner.heal import not_healed, take_over
from lab.runner.injector import FaultInjector
from lab.runner.interrupts import Interrupted, Interrupts
from lab.runner.lock import run_lock
from lab.runner.phases import Phases, World
from lab.runner.steady import WINDOW_S, Gate
from lab.runner.watchdog_client import Watchdog

Status = Literal["completed", "aborted", "interrupted"]


class Onlooker(Protocol):
    """Shows the run on a terminal; implemented by `lab.live.view.LiveView`."""

    def opened(self, folder: Path) -> None:
        """The run's folder exists and has a history."""
        ...


@dataclass(frozen=True, slots=True)
class Request:
    """What to run, and where to keep it.

    Args:
        experiment: validated, with every default filled in.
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
    """The parts that a run uses.

    Args:
        observers: get each event as it is written.
        around: entered when the run has the lock, and left when it is over. Nothing may ask the node agent before that.
    """

    world: World
    clock: Clock
    progress: Progress
    guard: Watchdog
    observers: Sequence[Observer] = ()
    onlooker: Onlooker | None = None
    around: AbstractContextManager[object] = field(default_factory=nullcontext)


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """How a run ended. The folder has the history, whatever the status. The caller raises `error` after judging the run."""

    folder: Path
    status: Status
    reason: str
    error: LabError | None


def run_experiment(request: Request, parts: RunContext) -> RunOutcome:
    """Heal leftover faults, run the experiment, heal again, and return how it ended.

    Raises:
        Refused: another run is active, the folder is not empty, or the disk is nearly full; nothing was changed.
        NotHealed: a fault left by an earlier run cannot be healed.
        Aborted: interrupted before the run's folder existed.
    """
    interrupts = Interrupts()
    with run_lock(request.state / LOCK.name, parts.clock) as held, parts.around, interrupts.installed():
        try:
            folder = choose_folder(request.experiment.name, request.out, Path("runs"), parts.clock)
            need_space(request.state)
            with parts.progress.step("Healing faults of earlier runs") as step:
                step.say(", ".join(take_over(Ledger(request.state / LEDGER.name), parts.world.cluster)) or "nothing to heal")
            parts.world.provide()
            facts = parts.world.facts()
            make_folder(folder)
            held.note_run(folder)
            run = _Run(request, parts, folder, interrupts)
            if parts.onlooker is not None:
                parts.onlooker.opened(folder)
        except Interrupted as interrupted:
            raise Aborted("start the run", f"interrupted by {interrupted}", "run it again") from interrupted
        return run.go(facts)


class _Run:
    def __init__(self, request: Request, parts: RunContext, folder: Path, interrupts: Interrupts) -> None:
        self._request = request
        self._parts = parts
        self._folder = folder
        self._interrupts = interrupts
        experiment = request.experiment
        gate = Gate(experiment.workload.pods, min(WINDOW_S, experiment.steady_s / 2))
        self._history = HistoryWriter(folder / HISTORY_FILE, parts.clock, (gate.see, *parts.observers))
        self._recorder = Recorder(self._history, interrupts.shielded)
        ledger = Ledger(request.state / LEDGER.name)
        injector = FaultInjector(folder.name, parts.world.cluster, ledger, self._recorder, parts.guard)
        load = parts.world.load(folder)
        self._phases = Phases(experiment, parts.world, parts.clock, parts.progress, self._recorder, gate, injector, load, self._alive)

    def go(self, facts: Mapping[str, Any]) -> RunOutcome:
        """Run the experiment. After any signal or error, heal."""
        status: Status = "completed"
        error: BaseException | None = None
        try:
            try:
                self._begin(facts)
                self._phases.run()
            except Exception as caught:  # noqa: BLE001  # heal after any error, then report it
                status, error = "aborted", caught
            self._interrupts.no_more()
        except Interrupted as interrupted:
            status, error = "interrupted", interrupted
        self._interrupts.no_more()
        return self._finish(status, error)

    def _begin(self, facts: Mapping[str, Any]) -> None:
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
                "started_utc": self._parts.clock.utc().isoformat(timespec="seconds"),
            },
        )
        self._parts.guard.start()

    def _alive(self) -> None:
        """Check for a reason to stop; called twice a second while the run waits."""
        self._interrupts.check()
        self._recorder.check()
        self._parts.guard.ensure()

    def _finish(self, status: Status, error: BaseException | None) -> RunOutcome:
        with self._parts.progress.step("Healing") as step:
            failed = self._phases.heal()
            step.say("not healed" if failed else "all faults healed")
        troubles = self._phases.end(completed=status == "completed")
        failure = not_healed(failed) if failed else _as_lab_error(status, error)
        if failed and status == "completed":
            status = "aborted"
        reason = "; ".join([*([_reason(failure)] if failure else []), *troubles])
        if (requests := to_record(self._folder)) is not None:
            self._phases.note("requests", rows=requests)
        self._phases.note("end", sync=True, status=status, reason=reason)
        try:
            self._history.close()
        except OSError as full:
            failure = failure or _as_lab_error("aborted", full)
        self._parts.guard.end()
        return RunOutcome(self._folder, status, reason, failure)


def _as_lab_error(status: Status, error: BaseException | None) -> LabError | None:
    """The error of a run that ended with all faults healed."""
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


def _reason(error: LabError) -> str:
    return f"{error.failure}: {error.cause}" if error.cause else error.failure
