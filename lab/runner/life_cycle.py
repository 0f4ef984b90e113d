"""Gives experiments and shipper tests one life cycle: lock the lab, heal leftovers, run under a watchdog, heal, and end the history."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from copy import copy
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, TypeVar

from lab.core.clock import Clock
from lab.core.cluster import Cluster
from lab.core.errors import Aborted, LabError, NotHealed
from lab.core.ledger import Ledger
from lab.core.paths import FAULT_LEDGER_FILE, LOCK
from lab.core.progress import Progress
from lab.history.history import HISTORY_FILE, HistoryWriter, Observer
from lab.history.recorder import Recorder
from lab.runner.folder import choose_folder, require_free_space
from lab.runner.heal import HealFailure, claim_and_heal, not_healed_error
from lab.runner.injector import FaultInjector
from lab.runner.interrupts import Interrupted, Interrupts
from lab.runner.lock import RunLock, run_lock
from lab.runner.watchdog_client import Watchdog

Status = Literal["completed", "aborted", "interrupted"]
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """Describes how a run ended. The folder always contains the history, and the caller raises `error` after judging the run."""

    folder: Path
    status: Status
    reason: str
    error: LabError | None


class LifeCycle:
    """Takes one run from the lock to its last event. Call `open_history` and then `run_and_heal` inside the block of `claim_lab`.

    Args:
        state: folder of ledger and lock.
    """

    folder: Path
    lock: RunLock
    recorder: Recorder
    _history: HistoryWriter

    def __init__(self, cluster: Cluster, clock: Clock, progress: Progress, watchdog: Watchdog, state: Path) -> None:
        self._cluster = cluster
        self._clock = clock
        self._progress = progress
        self._watchdog = watchdog
        self._state = state
        self._interrupts = Interrupts()
        self._exit: BaseException | None = None
        self.ledger = Ledger(state / FAULT_LEDGER_FILE.name)

    @contextmanager
    def claim_lab(self, noun: str, name: str, out: Path | None) -> Iterator[None]:
        """Hold the lock and handle signals inside this block. Before it, choose the run's folder and heal leftover faults.

        Args:
            noun: what messages call the run.
            name: ends the name of the default folder, `runs/UTC-name`.
            out: another folder.

        Raises:
            Refused: another run is active, the folder is not empty, or the disk is nearly full; nothing was changed.
            NotHealed: a fault left by an earlier run cannot be healed.
            Aborted: interrupted before `run_and_heal`.
        """
        with run_lock(self._state / LOCK.name, self._clock) as self.lock, self._interrupts.installed():
            try:
                self.folder = choose_folder(name, out, Path("runs"), self._clock)
                require_free_space(self._state)
                with self._progress.step("Healing faults of earlier runs") as step:
                    step.set_detail(", ".join(claim_and_heal(self.ledger, self._cluster)))
                yield
            except Interrupted as interrupted:
                raise Aborted(f"start the {noun}", f"interrupted by {interrupted}", "run it again") from interrupted

    def open_history(self, observers: Sequence[Observer] = ()) -> FaultInjector:
        """Start the history in the run's folder, which must exist, and return the injector that records into it."""
        self._history = HistoryWriter(self.folder / HISTORY_FILE, self._clock, observers)
        self.recorder = Recorder(self._history, self._interrupts.shielded)
        return FaultInjector(
            self.folder.name,
            self._cluster,
            self.ledger,
            self.recorder,
            self._watchdog,
            shield=self._interrupts.shielded,
        )

    def check_for_abort(self) -> None:
        """Raise an error if the run must stop. The run calls this regularly while it waits."""
        self._interrupts.raise_if_interrupted()
        self.recorder.raise_if_write_failed()
        self._watchdog.ensure_ready()

    def run_and_heal(
        self, run: Callable[[], None], heal: Callable[[], list[HealFailure]], finish: Callable[[Status], Sequence[str] | None]
    ) -> RunOutcome:
        """Call the three functions in order, whatever signal or error ends the first, and write the last event.

        Args:
            run: injects the faults.
            heal: returns the faults that are not confirmed as healed.
            finish: cleans up, and returns any problems that do not fail the run.

        Raises:
            BaseException: one that ends the program or a test, such as `SystemExit`. It is raised again after the last event.
        """
        status, error = self._run_until_end(run)
        failure, problems = _as_lab_error(status, error), None
        with self._progress.step("Healing") as step:
            failed = self._call_to_the_end(heal)
            step.set_detail("not healed" if failed else "all faults healed")
        try:
            problems = self._call_to_the_end(lambda: finish("interrupted" if self._exit else status))
        except Exception as unfinished:  # noqa: BLE001  # The history must end after any error.
            failure = _both(failure, unfinished if isinstance(unfinished, NotHealed) else _as_lab_error("aborted", unfinished))
        if self._exit and not failure:
            status, failure = "interrupted", _as_lab_error("interrupted", self._exit)
        failure = _both(failure, not_healed_error(failed) if failed else None)
        status = "aborted" if failure and status == "completed" else status
        reason = "; ".join([*([_describe_failure(failure)] if failure else []), *(problems or ())])
        try:
            with closing(self._history):
                self.recorder.record("end", sync=True, status=status, reason=reason)
        except (Aborted, OSError) as full:
            failure = failure or _as_lab_error("aborted", full)
        self._watchdog.end()
        if self._exit:
            self._exit.add_note(str(failure) if failed else f"All faults are healed, and the history is in {self.folder}.")
            raise self._exit
        return RunOutcome(self.folder, status, reason, failure)

    def _run_until_end(self, run: Callable[[], None]) -> tuple[Status, BaseException | None]:
        """Return how `run` ended. Signals are ignored from then on, so that nothing interrupts the healing."""
        ended: tuple[Status, BaseException | None] = "completed", None
        try:
            try:
                run()
            except Exception as error:  # noqa: BLE001  # The run heals after any error, and reports it afterwards.
                ended = "aborted", error
            self._interrupts.stop_raising()
        except BaseException as interruption:  # noqa: BLE001  # `run_and_heal` raises it again, unless it is the lab's own.
            ended = "interrupted", interruption
            self._exit = None if isinstance(interruption, Interrupted) else interruption
        self._interrupts.stop_raising()
        return ended

    def _call_to_the_end(self, clean_up: Callable[[], T]) -> T:
        """Call an idempotent function, and once more if something like a test's time-out cuts it short."""
        try:
            return clean_up()
        except Exception:
            raise
        except BaseException as interruption:  # noqa: BLE001  # `run_and_heal` raises it again.
            self._exit = self._exit or interruption
            return clean_up()


def _as_lab_error(status: Status, error: BaseException | None) -> LabError | None:
    """Return the error, if any, of a run that ended with all faults healed."""
    if isinstance(error, NotHealed):
        aborted = Aborted("heal a fault on time", f"{error.cause}; it was healed late", "run it again")
    elif error is None or isinstance(error, LabError):
        return error
    elif status == "interrupted":
        by = error if isinstance(error, Interrupted) else type(error).__name__
        aborted = Aborted("finish the run", f"interrupted by {by}; all faults are healed", "run it again")
    else:
        aborted = Aborted("finish the run", f"{type(error).__name__}: {error}", "lab doctor; then run again")
    aborted.__cause__ = error
    return aborted


def _both(earlier: LabError | None, later: LabError | None) -> LabError | None:
    """Return one error that names both. Something that is not healed decides the exit code and the advice."""
    if earlier is None or later is None:
        return earlier or later
    if isinstance(later, NotHealed):
        return NotHealed(later.tried, f"{later.cause}; before that, {_describe_failure(earlier)}", later.next_step)
    joined = copy(earlier)
    joined.cause = f"{earlier.cause}; afterwards, {_describe_failure(later)}"
    return joined


def _describe_failure(error: LabError) -> str:
    """Return the failure and its cause in one line, for the history."""
    return f"{error.failure}: {error.cause}" if error.cause else error.failure
