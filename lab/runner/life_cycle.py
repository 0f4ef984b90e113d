"""The life cycle of every experiment and shipper test, which leaves the lab clean however they end.

A run takes the lock, heals what earlier runs have left in the *ledger* of open faults, and injects
its own faults. Then it heals them, cleans up, and writes the last event of its history. Those three
steps also follow an error or a signal. If the run is killed, its *watchdog* process heals instead.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from copy import copy
from dataclasses import dataclass
from functools import partial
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
Finish = Callable[[Status], Sequence[str] | None]
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """Describes how a run ended.

    Args:
        folder: contains the history, however the run ended.
        reason: the error and any lesser problems in one line, or "" if there were none.
        error: is for the caller to raise, once it has judged the run.
    """

    folder: Path
    status: Status
    reason: str
    error: LabError | None


class LifeCycle:
    """Takes one run from the lock to its last event.

    Inside the block of `claim_lab`, create `folder`, and call `open_history` and `run_and_heal`.
    `state` is the folder of the ledger and the lock.
    """

    # `claim_lab` sets the first two attributes, and `open_history` the other two.
    folder: Path
    lock: RunLock
    recorder: Recorder
    _history: HistoryWriter

    def __init__(
        self, cluster: Cluster, clock: Clock, progress: Progress, watchdog: Watchdog, state: Path
    ) -> None:
        self.ledger = Ledger(state / FAULT_LEDGER_FILE.name)
        self._cluster = cluster
        self._clock = clock
        self._progress = progress
        self._watchdog = watchdog
        self._state = state
        self._interrupts = Interrupts()
        # An exception that ends the program, such as `SystemExit`, waits here during the clean-up.
        self._pending_exit: BaseException | None = None

    @contextmanager
    def claim_lab(self, noun: str, name: str, out: Path | None) -> Iterator[None]:
        """Choose the run's folder and heal leftovers. The block holds the lock and handles signals.

        Args:
            noun: what messages call the run, such as "test".
            name: ends the name of the default folder, `runs/UTC-name`.
            out: a folder to use instead of the default.

        Raises:
            Refused: another run is active, the folder is not empty, or the disk is nearly full.
                Nothing was changed.
            NotHealed: a fault of an earlier run cannot be healed.
            Aborted: a signal arrived before `run_and_heal`.
        """
        lock_file = self._state / LOCK.name
        with run_lock(lock_file, self._clock) as self.lock, self._interrupts.installed():
            try:
                self.folder = choose_folder(name, out, Path("runs"), self._clock)
                require_free_space(self._state)

                with self._progress.step("Healing faults of earlier runs") as step:
                    healed = claim_and_heal(self.ledger, self._cluster)
                    step.set_detail(", ".join(healed))
                yield
            except Interrupted as interrupted:
                cause = f"interrupted by {interrupted}"
                raise Aborted(f"start the {noun}", cause, "run it again") from interrupted

    def open_history(self, observers: Sequence[Observer] = ()) -> FaultInjector:
        """Start the history in `folder`, which must exist. Return an injector that writes to it."""
        shield = self._interrupts.shielded
        self._history = HistoryWriter(self.folder / HISTORY_FILE, self._clock, observers)
        self.recorder = Recorder(self._history, shield)

        run_name = self.folder.name
        return FaultInjector(
            run_name, self._cluster, self.ledger, self.recorder, self._watchdog, shield=shield
        )

    def check_for_abort(self) -> None:
        """Raise if the run must stop. The run calls this method regularly while it waits."""
        self._interrupts.raise_if_interrupted()
        self.recorder.raise_if_write_failed()
        self._watchdog.ensure_ready()

    def run_and_heal(
        self, run: Callable[[], None], heal: Callable[[], list[HealFailure]], finish: Finish
    ) -> RunOutcome:
        """Call the three functions in order, however the first one ends, and write the last event.

        Args:
            run: injects the faults.
            heal: heals them, and returns those that are not confirmed as healed.
            finish: cleans up, and returns any problems that do not fail the run.

        Raises:
            BaseException: an exception that ends the program or a test, such as `SystemExit`, is
                raised again after the last event.
        """
        status, run_error = self._run_until_end(run)
        error = _as_lab_error(status, run_error)

        with self._progress.step("Healing") as step:
            unhealed = self._retry_if_interrupted(heal)
            step.set_detail("not healed" if unhealed else "all faults healed")

        problems = None
        try:
            problems = self._retry_if_interrupted(partial(self._call_finish, finish, status))
        except NotHealed as finish_error:
            error = _join_errors(error, finish_error)
        except Exception as finish_error:  # noqa: BLE001  # The history must end after any error.
            error = _join_errors(error, _as_lab_error("aborted", finish_error))

        # Even a run that reached its end fails if something went wrong during the clean-up.
        if self._pending_exit and not error:
            status = "interrupted"
            error = _as_lab_error(status, self._pending_exit)
        if unhealed:
            error = _join_errors(error, not_healed_error(unhealed))
        if error and status == "completed":
            status = "aborted"

        outcome = self._end_history(status, error, problems or ())
        self._watchdog.end()

        if self._pending_exit:
            all_healed = f"All faults are healed, and the history is in {self.folder}."
            self._pending_exit.add_note(str(outcome.error) if unhealed else all_healed)
            raise self._pending_exit
        return outcome

    def _run_until_end(self, run: Callable[[], None]) -> tuple[Status, BaseException | None]:
        """Return how `run` ended. From then on signals are ignored, so that none stops a heal."""
        status: Status = "completed"
        error: BaseException | None = None

        # The outer `try` also catches a signal that arrives just after `run` has ended.
        try:
            try:
                run()
            except Exception as failure:  # noqa: BLE001  # The run heals after any error.
                status = "aborted"
                error = failure
            self._interrupts.stop_raising()
        except BaseException as interruption:  # noqa: BLE001  # `run_and_heal` reports or raises it.
            status = "interrupted"
            error = interruption
            if not isinstance(interruption, Interrupted):
                self._pending_exit = interruption

        self._interrupts.stop_raising()
        return status, error

    def _retry_if_interrupted(self, clean_up: Callable[[], T]) -> T:
        """Call an idempotent function. An exit or a test's time-out is kept in `_pending_exit`."""
        try:
            return clean_up()
        except Exception:
            raise
        except BaseException as interruption:  # noqa: BLE001  # `run_and_heal` raises it again.
            if self._pending_exit is None:
                self._pending_exit = interruption
            return clean_up()

    def _call_finish(self, finish: Finish, status: Status) -> Sequence[str] | None:
        if self._pending_exit:
            return finish("interrupted")
        return finish(status)

    def _end_history(
        self, status: Status, error: LabError | None, problems: Sequence[str]
    ) -> RunOutcome:
        """Write the `end` event and close the history. A run's own error outranks a full disk."""
        if error:
            problems = [_describe_error(error), *problems]
        reason = "; ".join(problems)

        try:
            with closing(self._history):
                self.recorder.record("end", sync=True, status=status, reason=reason)
        except (Aborted, OSError) as write_error:
            error = error or _as_lab_error("aborted", write_error)
        return RunOutcome(self.folder, status, reason, error)


def _as_lab_error(status: Status, error: BaseException | None) -> LabError | None:
    """Turn what ended a run into an error for the user, assuming that the final heal succeeds."""
    if isinstance(error, NotHealed):
        cause = f"{error.cause}; it was healed late"
        aborted = Aborted("heal a fault on time", cause, "run it again")
    elif error is None or isinstance(error, LabError):
        return error
    elif status == "interrupted":
        source = str(error) if isinstance(error, Interrupted) else type(error).__name__
        cause = f"interrupted by {source}; all faults are healed"
        aborted = Aborted("finish the run", cause, "run it again")
    else:
        cause = f"{type(error).__name__}: {error}"
        aborted = Aborted("finish the run", cause, "lab doctor; then run again")

    aborted.__cause__ = error
    return aborted


def _join_errors(earlier: LabError | None, later: LabError | None) -> LabError | None:
    if earlier is None or later is None:
        return earlier or later

    # Something that is not healed decides the exit code and the advice.
    if isinstance(later, NotHealed):
        cause = f"{later.cause}; before that, {_describe_error(earlier)}"
        return NotHealed(later.tried, cause, later.next_step)

    joined = copy(earlier)
    joined.cause = f"{earlier.cause}; afterwards, {_describe_error(later)}"
    return joined


def _describe_error(error: LabError) -> str:
    """Return what failed and why in one line, for the history."""
    if error.cause:
        return f"{error.failure}: {error.cause}"
    return error.failure
