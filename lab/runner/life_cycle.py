"""The life cycle of every experiment and shipper test, which leaves the lab clean however they end.

A run takes the lock, heals what earlier runs have left in the *ledger* of open faults, and injects
its own faults. Then it heals them, cleans up, and writes the last event of its history. Those three
steps also follow an error or a signal. If the run is killed, its *watchdog* process heals instead.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from copy import copy
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, TypeVar

from lab.core.clock import Clock
from lab.core.cluster import Cluster
from lab.core.errors import CHECK_MACHINE_ADVICE, Aborted, LabError, NotHealed
from lab.core.ledger import Ledger
from lab.core.paths import FAULT_LEDGER_FILE, LOCK
from lab.core.progress import Progress
from lab.history.history import HISTORY_FILE, HistoryWriter, Observer
from lab.history.recorder import Recorder
from lab.runner.folder import choose_folder, require_free_space
from lab.runner.heal import HealFailure, claim_and_heal, not_healed_error
from lab.runner.injector import FaultInjector
from lab.runner.interrupts import Interrupted, Interrupts
from lab.runner.lock import LockHolder, run_lock
from lab.runner.watchdog_client import Watchdog

Status = Literal["completed", "aborted", "interrupted"]
CleanUp = Callable[[Status], Sequence[str] | None]
T = TypeVar("T")

# An error gets one of these endings before the final heal, and loses it if that heal fails.
_ALL_HEALED = "; all faults are healed"
_HEALED_LATE = "; it was healed late"


@dataclass(frozen=True, slots=True)
class RunOutcome:
    """Describes how a run ended."""

    folder: Path  # contains the history, however the run ended
    status: Status
    reason: str  # the error and any lesser problems in one line, or "" if there were none
    error: LabError | None  # for the caller to raise, once it has judged the run


@dataclass(slots=True)
class _Ending:
    """Collects how a run has ended while it is healed and cleaned up, which can still fail.

    The first error keeps its place, and later ones are added to its cause. Only a failure to heal
    outranks it. An exception that ends the program is reported only if there is no other error.
    """

    status: Status
    error: LabError | None
    pending_exit: BaseException | None  # such as `SystemExit`, to raise after the last event
    problems: Sequence[str] = ()  # what went wrong in the clean-up without failing the run

    def retry_once_on_exit(self, function: Callable[[], T]) -> T:
        """Call an idempotent function, and call it again if `SystemExit` or the like stops it."""
        try:
            return function()
        except Exception:  # An ordinary error is not retried.
            raise
        except BaseException as program_exit:  # noqa: BLE001  # `run_and_heal` raises it again.
            if self.pending_exit is None:
                self.pending_exit = program_exit
            return function()

    def run_clean_up(self, clean_up: CleanUp) -> None:
        """Call `clean_up`, and keep its problems, its error, or an exit that has arrived."""

        def call_with_status() -> Sequence[str]:
            return clean_up("interrupted" if self.pending_exit else self.status) or ()

        try:
            self.problems = self.retry_once_on_exit(call_with_status)
        except NotHealed as error:  # No heal follows, so this must not be reported as healed late.
            self.add_error(error)
        except Exception as error:  # noqa: BLE001  # The history must end after any error.
            self.add_error(_as_lab_error(error))

        if self.pending_exit and not self.error:
            self.status = "interrupted"
            self.error = _as_lab_error(self.pending_exit)

    def add_error(self, later: LabError) -> None:
        """Fail the run. If it has failed already, merge both errors into one."""
        if self.status == "completed":
            self.status = "aborted"

        earlier = self.error
        if earlier is None:
            self.error = later
        elif isinstance(later, NotHealed):  # This error decides the exit code and the advice.
            before = _describe_error(earlier).replace(_ALL_HEALED, "").replace(_HEALED_LATE, "")
            cause = f"{later.cause}; before that, {before}"
            self.error = NotHealed(later.tried, cause, later.next_step)
        else:
            self.error = copy(earlier)
            self.error.cause = f"{earlier.cause}; afterwards, {_describe_error(later)}"


class LifeCycle:
    """Takes one run from the lock to its last event.

    Within `claim_lab`, create `folder`, and call `open_history` and then `run_and_heal`.
    """

    # `claim_lab` sets the first two attributes, and `open_history` the other two.
    folder: Path
    lock: LockHolder
    recorder: Recorder
    _history: HistoryWriter

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        progress: Progress,
        watchdog: Watchdog,
        state_folder: Path,
    ) -> None:
        self.ledger = Ledger(state_folder / FAULT_LEDGER_FILE.name)
        self._cluster = cluster
        self._clock = clock
        self._progress = progress
        self._watchdog = watchdog
        self._state_folder = state_folder
        self._interrupts = Interrupts()

    @contextmanager
    def claim_lab(self, noun: str, name: str, out: Path | None) -> Iterator[None]:
        """Lock the lab for the block, choose the run's folder, and heal earlier runs' faults.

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
        lock_file = self._state_folder / LOCK.name
        with run_lock(lock_file, self._clock) as self.lock, self._interrupts.installed():
            try:
                self.folder = choose_folder(name, out, Path("runs"), self._clock)
                require_free_space(self._state_folder)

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
        self, run: Callable[[], None], heal: Callable[[], list[HealFailure]], clean_up: CleanUp
    ) -> RunOutcome:
        """Call the three functions in order, however the first one ends, and write the last event.

        Args:
            run: injects the faults.
            heal: heals them, and returns those that are not confirmed as healed.
            clean_up: gets the status so far, and returns any problems that do not fail the run.

        Raises:
            BaseException: an exception that ends the program or a test, such as `SystemExit`, is
                raised again after the last event.
        """
        ending = self._run_until_end(run)

        with self._progress.step("Healing") as step:
            unhealed = ending.retry_once_on_exit(heal)
            step.set_detail("not healed" if unhealed else "all faults healed")

        ending.run_clean_up(clean_up)
        if unhealed:
            ending.add_error(not_healed_error(unhealed))

        outcome = self._end_history(ending)
        self._watchdog.end()

        if ending.pending_exit:
            all_healed = f"All faults are healed, and the history is in {self.folder}."
            ending.pending_exit.add_note(str(outcome.error) if unhealed else all_healed)
            raise ending.pending_exit
        return outcome

    def _run_until_end(self, run: Callable[[], None]) -> _Ending:
        """Return how `run` ended. From then on signals are ignored, so that none stops a heal."""
        error: Exception | None = None
        try:
            try:
                run()
            except Exception as failure:  # noqa: BLE001  # The run heals after any error.
                error = failure
            # A signal can raise until this call is done, so the outer `try` must still cover it.
            self._interrupts.stop_raising()
        except BaseException as interruption:  # noqa: BLE001  # `run_and_heal` reports or raises it.
            self._interrupts.stop_raising()  # The interruption has skipped the call above.
            pending_exit = None if isinstance(interruption, Interrupted) else interruption
            return _Ending("interrupted", _as_lab_error(interruption), pending_exit)

        if error is None:
            return _Ending("completed", error=None, pending_exit=None)
        return _Ending("aborted", _as_lab_error(error), pending_exit=None)

    def _end_history(self, ending: _Ending) -> RunOutcome:
        """Write the `end` event and close the history. A run's own error outranks a full disk."""
        error = ending.error
        problems = [_describe_error(error), *ending.problems] if error else ending.problems
        reason = "; ".join(problems)

        try:
            with closing(self._history):
                self.recorder.record("end", sync=True, status=ending.status, reason=reason)
        except (Aborted, OSError) as write_error:
            error = error or _as_lab_error(write_error)
        return RunOutcome(self.folder, ending.status, reason, error)


def _as_lab_error(error: BaseException) -> LabError:
    """Turn what ended a run into an error for the user, assuming that the final heal succeeds."""
    if isinstance(error, NotHealed):  # A heal failed during the run, and the final heal repeats it.
        cause = error.cause + _HEALED_LATE
        aborted = Aborted("heal a fault on time", cause, "run it again")
    elif isinstance(error, LabError):
        return error
    elif isinstance(error, Exception):
        cause = f"{type(error).__name__}: {error}"
        aborted = Aborted("finish the run", cause, CHECK_MACHINE_ADVICE)
    else:
        source = str(error) if isinstance(error, Interrupted) else type(error).__name__
        cause = f"interrupted by {source}{_ALL_HEALED}"
        aborted = Aborted("finish the run", cause, "run it again")

    aborted.__cause__ = error
    return aborted


def _describe_error(error: LabError) -> str:
    if error.cause:
        return f"{error.failure}: {error.cause}"
    return error.failure
