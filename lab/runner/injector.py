"""Injects and heals the faults of a run, so that none outlives the run.

Before a fault is injected, it is written to the *ledger*, a file from which any process can heal
it, and the agent on the nodes stores its undo commands. `Injection` has the steps of one fault.

A *change* is a call that acts on the cluster for a fault, such as its injection or its heal. An
experiment makes its changes in background threads (`begin_inject`, `begin_heal`), so that a slow
fault delays no other. A test of a log shipper calls `inject` and `heal`, which block.

A fault is *open* from its entry in the ledger until its heal. Its changes run one at a time. When
the run ends, `heal_all` cancels those that have not begun, waits for the running one, and heals the
fault. If that change hangs, the fault is *abandoned*: the change heals it whenever it returns.
"""

import threading
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field

from lab.core.cluster import Cluster
from lab.core.errors import Aborted
from lab.core.ledger import Ledger, LedgerEntry
from lab.faults.fault import Fault
from lab.history.recorder import Recorder
from lab.runner.background import in_background
from lab.runner.heal import HealFailure, heal_entry, not_healed_error, open_ledger_entry
from lab.runner.injection import Injection
from lab.runner.watchdog_client import Watchdog

WATCHDOG_GRACE_S = 30.0
"""The watchdog process heals a fault this long after its planned end, because a busy Docker daemon
needs seconds to answer the runner."""

CHANGE_TIMEOUT_S = 60.0
"""An ending run waits this long for a running change, which is twice the time-out of a heal."""


@dataclass(slots=True, eq=False)
class _FaultQueue:
    """Holds the queue of one open fault. Only the run's thread writes its fields."""

    injection: Injection
    changes: list[Future[None]] = field(default_factory=list)  # in order, until collected
    lock: threading.Lock = field(default_factory=threading.Lock)  # held during a change
    is_heal_queued: bool = False  # The fault may leave the ledger at any moment.
    is_abandoned: bool = False  # The running change must heal the fault when it ends.

    @property
    def are_changes_done(self) -> bool:
        return all(change.done() for change in self.changes)

    def collect_ended_changes(self) -> None:
        """Remove the changes that have ended, and raise the error of one that has failed."""
        while self.changes and self.changes[0].done():
            self.changes.pop(0).result()


@dataclass(eq=False)
class FaultInjector:
    """Injects and heals the faults of one run. Only the run's own thread may call its methods.

    In all methods, `number` is the index of a fault in the experiment, `cause` is the history's
    event that led to the call, and `heal_by_s` is the planned heal on the monotonic clock.
    `shield` returns a context that delays signals such as Ctrl-C.
    """

    run_name: str
    cluster: Cluster
    ledger: Ledger
    recorder: Recorder
    watchdog: Watchdog
    shield: Callable[[], AbstractContextManager[None]] = nullcontext

    _open_faults: dict[int, _FaultQueue] = field(init=False, default_factory=dict)
    _ever_injected: list[Injection] = field(init=False, default_factory=list)
    _is_run_ending: bool = field(init=False, default=False)

    # Injecting

    def inject(self, number: int, fault: Fault, heal_by_s: float, cause: int) -> None:
        """Store the fault's undo, inject the fault, and check that it is active.

        Raises:
            Aborted: the undo cannot be stored, so nothing was injected; or the fault is not active.
        """
        open_fault = self._open_in_ledger(number, fault, heal_by_s, cause)
        self._register_and_apply(open_fault.injection)

    def await_effects(self) -> None:
        """After `inject`, wait until each fault visibly affects the cluster or its time is up."""
        for open_fault in self._open_faults.values():
            open_fault.injection.await_effect()

    def begin_inject(
        self,
        number: int,
        fault: Fault,
        heal_by_s: float,
        cause: int,
        when_done: Callable[[], object],
    ) -> None:
        """Open the fault, and queue its injection and `when_done`. `advance` raises any error."""
        # The heal of an earlier fault on the same resource would undo this injection.
        conflicting_changes: list[Future[None]] = []
        for earlier in self._open_faults.values():
            if earlier.is_heal_queued and earlier.injection.fault.resources & fault.resources:
                conflicting_changes += earlier.changes

        open_fault = self._open_in_ledger(number, fault, heal_by_s, cause)

        def apply_if_still_open() -> None:
            # The watchdog may have closed the entry while the injection waited.
            self._require_in_ledger([open_fault.injection.entry])
            self._register_and_apply(open_fault.injection)
            when_done()

        self._queue_change(open_fault, apply_if_still_open, after=conflicting_changes)

    def _open_in_ledger(
        self, number: int, fault: Fault, heal_by_s: float, cause: int
    ) -> _FaultQueue:
        self.watchdog.ensure_ready()

        entry_id = f"{self.run_name}/{number}"
        settings = fault.model_dump(mode="json")
        entry = LedgerEntry(entry_id, fault.name, settings, heal_by_s + WATCHDOG_GRACE_S)
        open_ledger_entry(self.ledger, entry, fault.name, on_failure="nothing was injected")

        injection = Injection(
            number,
            fault,
            entry,
            planned_heal_s=heal_by_s,
            last_event=cause,
            cluster=self.cluster,
            ledger=self.ledger,
            recorder=self.recorder,
        )
        self._open_faults[number] = _FaultQueue(injection)
        self.watchdog.ledger_changed()
        return self._open_faults[number]

    def _register_and_apply(self, injection: Injection) -> None:
        injection.register_undo(injection.entry)
        self._ever_injected.append(injection)
        injection.apply()

    # Changes in the background

    def _queue_change(
        self,
        open_fault: _FaultQueue,
        change: Callable[[], None],
        after: Sequence[Future[None]] = (),
    ) -> None:
        """Make a change once the fault's earlier changes and those in `after` have succeeded."""
        earlier_changes = [*open_fault.changes, *after]
        injection = open_fault.injection

        def change_in_turn() -> None:
            for earlier in earlier_changes:
                earlier.result()

            with open_fault.lock:
                if self._is_run_ending:
                    return
                try:
                    change()
                finally:
                    if open_fault.is_abandoned:
                        heal_entry(injection.entry, self.cluster)

        # A signal between the start of the thread and `append` would hide a running change from
        # `heal_all`, which would then abandon the fault instead of waiting.
        with self.shield():
            open_fault.changes.append(in_background(f"fault-{injection.number}", change_in_turn))

    def advance(self) -> None:
        """Collect ended changes, check whether the faults work, and repeat those that are due.

        Raises:
            LabError: a change in the background has failed. For a heal, this is `NotHealed`.
        """
        for number, open_fault in list(self._open_faults.items()):
            open_fault.collect_ended_changes()
            if open_fault.changes:  # Another thread is using the injection.
                continue

            injection = open_fault.injection
            if injection.is_closed:
                self._forget(number)
                continue

            injection.check_effect()
            if injection.is_hit_due:  # For example, `kill-pod` is to kill its next pod.
                self._queue_change(open_fault, injection.make_next_hit)

    def has_pending_change(self, number: int) -> bool:
        """Return whether the fault has a change that `advance` has not collected yet."""
        return number in self._open_faults and bool(self._open_faults[number].changes)

    @property
    def needs_fast_polling(self) -> bool:
        """Return whether a change is under way, or the effect of a fault has yet to be seen."""
        open_faults = self._open_faults.values()
        return any(each.changes or each.injection.is_effect_pending for each in open_faults)

    def abort_if_healed_elsewhere(self) -> None:
        """Raise `Aborted` if another process, such as the watchdog, has healed a fault early."""
        open_faults = self._open_faults.values()
        entries = [each.injection.entry for each in open_faults if not each.is_heal_queued]
        if entries:
            self._require_in_ledger(entries)

    def _require_in_ledger(self, entries: Sequence[LedgerEntry]) -> None:
        open_ids = {entry.id for entry in self.ledger.open_entries()}
        healed = [entry.fault for entry in entries if entry.id not in open_ids]
        if healed:
            what = f"keep {', '.join(healed)} in place"
            raise Aborted(what, "another process healed it before its time", "run it again")

    # Healing

    def begin_heal(self, number: int, cause: int, when_done: Callable[[], object]) -> None:
        """Queue the fault's heal and `when_done`. `advance` raises any error."""
        open_fault = self._open_faults[number]
        open_fault.is_heal_queued = True

        def undo_or_raise() -> None:
            failure = open_fault.injection.undo_as_planned(cause)
            if failure:
                raise not_healed_error([failure])
            when_done()

        self._queue_change(open_fault, undo_or_raise)

    def heal(self, number: int) -> HealFailure | None:
        """After `inject`, heal the fault if it is still open. Return the failure, if any."""
        open_fault = self._open_faults.get(number)
        return self._undo_or_abandon(open_fault) if open_fault else None

    def heal_all(self) -> list[HealFailure]:
        """Heal every open fault, and return the failures. No further change begins.

        The newest fault goes first, but a fault with a change under way lets the others go ahead.
        """
        self._is_run_ending = True
        failures: list[HealFailure] = []

        remaining = list(reversed(self._open_faults.values()))
        while remaining:
            open_fault = _await_idle_fault(remaining)
            remaining.remove(open_fault)
            failure = self._undo_or_abandon(open_fault)
            if failure:
                failures.append(failure)

        # The closed faults are healed once more, to confirm that the run leaves none active.
        for injection in list(self._ever_injected):
            if injection.number not in self._open_faults:
                failure = heal_entry(injection.entry, self.cluster)
                if failure:
                    failures.append(failure)
        return failures

    def _undo_or_abandon(self, open_fault: _FaultQueue) -> HealFailure | None:
        injection = open_fault.injection

        # Only a background change holds the lock. It hangs, since `heal_all` has waited for it.
        if not open_fault.lock.acquire(blocking=False):
            open_fault.is_abandoned = True
            injection.abandon(heal_by_s=self.cluster.clock.now_s() + WATCHDOG_GRACE_S)
            problem = f"its injection or heal was still under way after {CHANGE_TIMEOUT_S:g} s"
            return HealFailure(injection.entry, problem)

        try:
            failure = None if injection.is_closed else injection.undo()
        finally:
            open_fault.lock.release()

        if failure is None:
            self._forget(injection.number)
        return failure

    def _forget(self, number: int) -> None:
        del self._open_faults[number]
        self.watchdog.ledger_changed()


def _await_idle_fault(faults: Sequence[_FaultQueue]) -> _FaultQueue:
    """Wait until a fault has no change under way, and return it. On time-out, return the first."""
    if not any(fault.are_changes_done for fault in faults):
        last_changes = [fault.changes[-1] for fault in faults]
        wait(last_changes, timeout=CHANGE_TIMEOUT_S, return_when=FIRST_COMPLETED)
    return next((fault for fault in faults if fault.are_changes_done), faults[0])
