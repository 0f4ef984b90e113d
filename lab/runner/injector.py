"""Injects and heals the faults of a run.

Before a fault is injected, it is in the *ledger*, a file from which any process can heal it, and
the node agent has stored its undo commands. The history then records each state of the fault:

    open -> injected -> witnessed (its effect was seen) -> healed -> closed (in the ledger)

A *change* is the injection of a fault, its heal, or a *hit*: one of the times at which a fault such
as `kill-pod` acts on pods. An experiment makes its changes in background threads, so that a slow
fault delays no other; `_OpenFault` has the rules for these threads. A shipper test calls `inject`
and `heal`, which block.
"""

import threading
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import AbstractContextManager, nullcontext, suppress
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from lab.core.cluster import Cluster
from lab.core.errors import Aborted, LabError
from lab.core.ledger import Ledger, LedgerEntry
from lab.core.polling import poll
from lab.faults.fault import Action, Fault
from lab.history.recorder import Recorder
from lab.runner.background import in_background
from lab.runner.effect_check import EffectCheck
from lab.runner.heal import HealFailure, close_ledger_entry, heal_entry, not_healed_error
from lab.runner.watchdog_client import Watchdog

WATCHDOG_GRACE_S = 30.0
"""The watchdog heals a fault this long after its planned end, because a busy Docker daemon needs
seconds to answer the runner."""

ACTIVE_TIMEOUT_S = 5.0
"""A fault must become active within this time. Even on a busy machine, a signal reaches its process
in milliseconds."""

EFFECT_TIMEOUT_S = 30.0
"""The verdict is unknown unless a fault shows its effect within this time and before it is healed.
On two busy cores, Kubernetes can take more than 10 s to create the first pod of a redeployment."""

FIRST_LOOK_S = 2.0
"""The planned heal of a very short fault waits this long for the first check of its effect."""

CHANGE_TIMEOUT_S = 60.0
"""An ending run waits this long for a change under way. Chosen: twice the time-out of a heal."""

POLL_INTERVAL_S = 0.05


@dataclass(frozen=True, slots=True)
class _PlannedHit:
    index: int  # in `Action.hit_times_s`
    due_s: float  # on the monotonic clock


@dataclass(slots=True, eq=False)
class _OpenFault:
    """Tracks a fault from its entry in the ledger until it is healed.

    The run's thread shares this record with the threads of the fault's changes, under three rules:

    1. The changes run one at a time, in the order of `changes`, and each holds `lock`.
    2. Only the run's thread writes `changes`, `is_heal_due` and `is_given_up`. It needs no lock.
    3. The other fields belong to the running change, and to the run's thread while there is none.

    Args:
        last_event: is recorded as the cause of the fault's next event.
        effect_check: is set while the fault's effect has yet to be seen.
        changes: stay listed until `advance` has seen their results.
        is_heal_due: `begin_heal` was called, so the fault may leave the ledger at any moment.
        is_closed: the fault is healed and closed in the ledger, so it can be forgotten.
        is_given_up: the run no longer waits for the running change, which must then undo itself.
    """

    number: int
    fault: Action
    entry: LedgerEntry
    last_event: int
    effect_check: EffectCheck | None = None
    planned_hits: list[_PlannedHit] = field(default_factory=list)
    changes: list[Future[None]] = field(default_factory=list)
    lock: threading.Lock = field(default_factory=threading.Lock)
    is_heal_due: bool = False
    is_closed: bool = False
    is_given_up: bool = False

    @property
    def is_idle(self) -> bool:
        return all(change.done() for change in self.changes)


class FaultInjector:
    """Injects and heals the faults of one run. Only the run's own thread may call its methods.

    The methods share two parameters. `number` is the index of a fault or remedy in the experiment's
    actions, and `cause` is the history's event for the step of the timeline.

    Args:
        run: the name of the run.
        shield: delays signals while a change is started in the background.
    """

    def __init__(
        self,
        run: str,
        cluster: Cluster,
        ledger: Ledger,
        recorder: Recorder,
        watchdog: Watchdog,
        *,
        shield: Callable[[], AbstractContextManager[None]] = nullcontext,
    ) -> None:
        self._run_name = run
        self._cluster = cluster
        self._ledger = ledger
        self._recorder = recorder
        self._watchdog = watchdog
        self._shield = shield
        self._open_faults: dict[int, _OpenFault] = {}
        # Every fault whose injection has begun stays here, also after its heal.
        self._injected_entries: dict[int, LedgerEntry] = {}
        self._is_run_ending = False  # Once `heal_all` sets this, waiting changes are skipped.

    def inject(self, number: int, fault: Action, heal_by_s: float, cause: int) -> None:
        """Store the fault's undo, inject the fault, and check that it is active.

        `heal_by_s` is the planned heal, on the system's monotonic clock. Call `advance` or
        `await_effects` afterwards, which check for the fault's effect.

        Raises:
            Aborted: the ledger or the node agent cannot store the undo, so nothing was injected;
                or the fault does not become active.
        """
        open_fault = self._open_in_ledger(number, fault, heal_by_s, cause)
        self._inject(open_fault, heal_by_s)

    def begin_inject(
        self,
        number: int,
        fault: Action,
        heal_by_s: float,
        cause: int,
        when_done: Callable[[], object],
    ) -> None:
        """Do `inject` in the background, and call `when_done` there. `advance` raises any error."""
        # The heal of an earlier fault on the same resource would undo this injection.
        conflicting_changes: list[Future[None]] = []
        for earlier in self._open_faults.values():
            if earlier.is_heal_due and earlier.fault.resources & fault.resources:
                conflicting_changes += earlier.changes

        open_fault = self._open_in_ledger(number, fault, heal_by_s, cause)

        def inject() -> None:
            # The watchdog may have closed the entry while the injection waited.
            self._require_in_ledger([open_fault])
            self._inject(open_fault, heal_by_s)
            when_done()

        self._begin_change(open_fault, inject, after=conflicting_changes)

    def begin_heal(self, number: int, cause: int, when_done: Callable[[], object]) -> None:
        """Do `heal` in the background, and call `when_done` there. `advance` raises any error."""
        open_fault = self._open_faults[number]
        open_fault.is_heal_due = True

        def heal() -> None:
            failure = self._heal_and_close(open_fault, cause)
            if failure:
                raise not_healed_error([failure])
            when_done()

        self._begin_change(open_fault, heal)

    def is_changing(self, number: int) -> bool:
        """Return whether the fault has a change whose end `advance` has not seen yet."""
        return number in self._open_faults and bool(self._open_faults[number].changes)

    @property
    def is_waiting(self) -> bool:
        """Return whether a change is under way, or the effect of a fault has yet to be seen."""
        return any(fault.changes or fault.effect_check for fault in self._open_faults.values())

    def advance(self) -> None:
        """Collect finished changes, record visible effects and begin due hits, without waiting.

        Raises:
            LabError: a change in the background has failed. For a heal, this is `NotHealed`.
        """
        for open_fault in list(self._open_faults.values()):
            changes = open_fault.changes
            while changes and changes[0].done():
                changes.pop(0).result()  # This raises the error of a failed change.
            if changes:
                continue

            if open_fault.is_closed:
                self._forget(open_fault)
                continue

            self._check_effect(open_fault, wait_s=0.0)
            if self._is_hit_due(open_fault):
                self._begin_change(open_fault, partial(self._make_next_hit, open_fault))

    def require_open_faults(self) -> None:
        """Check that the ledger still has every fault that should be active.

        Raises:
            Aborted: another process has healed a fault. The watchdog heals all of them as soon as
                one is overdue.
        """
        active_faults = [fault for fault in self._open_faults.values() if not fault.is_heal_due]
        self._require_in_ledger(active_faults)

    def await_effects(self) -> None:
        """After `inject`, wait until each open fault shows its effect or misses its deadline."""
        for open_fault in self._open_faults.values():
            while open_fault.effect_check:
                self._check_effect(open_fault, wait_s=FIRST_LOOK_S)
                self._cluster.clock.sleep(POLL_INTERVAL_S if open_fault.effect_check else 0)

    def heal(self, number: int, cause: int | None) -> HealFailure | None:
        """Heal a fault if it is open, and close it in the ledger. Return the failure, if any.

        `cause` is None if no step has planned this heal, as in the clean-up at the end of a run.
        """
        open_fault = self._open_faults.get(number)
        if open_fault is None:
            return None

        # `heal_all` has already waited for a change that still holds the lock.
        if not open_fault.lock.acquire(blocking=False):
            return self._give_up(open_fault)
        try:
            failure = None if open_fault.is_closed else self._heal_and_close(open_fault, cause)
        finally:
            open_fault.lock.release()

        if failure is None:
            self._forget(open_fault)
        return failure

    def heal_all(self) -> list[HealFailure]:
        """Heal every open fault, and return the failures. No further change begins.

        The newest fault goes first. Faults with a change under way go last, because their heals
        must wait for that change.
        """
        self._is_run_ending = True
        failures: list[HealFailure] = []

        remaining = list(reversed(self._open_faults.values()))
        while remaining:
            open_fault = _await_idle_fault(remaining)
            remaining.remove(open_fault)
            failure = self.heal(open_fault.number, cause=None)
            if failure:
                failures.append(failure)

        return failures + self._recheck_closed_faults()

    def _recheck_closed_faults(self) -> list[HealFailure]:
        """Heal each closed fault once more, to confirm that the run leaves none of them active."""
        failures = []
        for number, entry in list(self._injected_entries.items()):
            if number in self._open_faults:
                continue
            problem = heal_entry(entry, self._cluster)
            if problem:
                failures.append(HealFailure(entry, problem))
        return failures

    def _begin_change(
        self, open_fault: _OpenFault, change: Callable[[], None], after: Sequence[Future[None]] = ()
    ) -> None:
        """Make a change once the fault's earlier changes and those in `after` have succeeded."""
        earlier_changes = [*open_fault.changes, *after]

        def change_in_turn() -> None:
            for earlier in earlier_changes:
                earlier.result()

            with open_fault.lock:
                if self._is_run_ending:
                    return
                try:
                    change()
                finally:
                    # The run has stopped waiting, so this thread must undo its own change.
                    if open_fault.is_given_up:
                        heal_entry(open_fault.entry, self._cluster)

        # A signal between the start of the thread and `append` would hide a running change from
        # `heal_all`, which would then give the fault up instead of waiting.
        with self._shield():
            open_fault.changes.append(in_background(f"fault-{open_fault.number}", change_in_turn))

    # Storing the undo

    def _open_in_ledger(
        self, number: int, fault: Action, heal_by_s: float, cause: int
    ) -> _OpenFault:
        self._watchdog.ensure_ready()

        entry_id = f"{self._run_name}/{number}"
        settings = fault.model_dump(mode="json")
        entry = LedgerEntry(entry_id, fault.name, settings, heal_by_s + WATCHDOG_GRACE_S)
        try:
            self._ledger.open(entry)
        except OSError as error:
            reason = error.strerror or error
            what = f"write the ledger before {fault.name}"
            raise Aborted(what, f"{reason}; nothing was injected", "free disk space") from error

        open_fault = _OpenFault(number, fault, entry, last_event=cause)
        self._open_faults[number] = open_fault
        self._watchdog.ledger_changed()
        return open_fault

    def _register_undo(self, entry: LedgerEntry, fault: Fault) -> None:
        try:
            undo_after_s = entry.heal_by_s - self._cluster.clock.now_s()
            commands = undo_commands(fault, self._cluster)
            self._cluster.nodes.register_undo(entry.id, commands, undo_after_s)
        except LabError as error:
            raise Aborted(
                f"register the undo commands of {fault.name} with the node agent",
                f"{error.tried}: {error.cause}; nothing was injected",
                "lab doctor; then run again",
            ) from error

    def _require_in_ledger(self, faults: Sequence[_OpenFault]) -> None:
        if not faults:
            return

        open_ids = {entry.id for entry in self._ledger.open_entries()}
        healed = [each.fault.name for each in faults if each.entry.id not in open_ids]
        if healed:
            what = f"keep {', '.join(healed)} in place"
            raise Aborted(what, "another process healed it before its time", "run it again")

    # Injecting

    def _inject(self, open_fault: _OpenFault, heal_by_s: float) -> None:
        fault = open_fault.fault
        clock = self._cluster.clock

        if isinstance(fault, Fault):  # The node agent does not undo a remedy.
            self._register_undo(open_fault.entry, fault)
        self._injected_entries[open_fault.number] = open_fault.entry
        fields = fault.history_fields(self._cluster.app_nodes)
        self._record(open_fault, "open", blast_radius=fault.blast_radius, **fields)

        fault.inject(self._cluster)
        self._await_active(fault)
        self._record(open_fault, "injected")

        open_fault.planned_hits = [
            _PlannedHit(index, due_s=clock.now_s() + after_s)
            for index, after_s in enumerate(fault.hit_times_s)
        ]
        if self._is_hit_due(open_fault):
            self._make_next_hit(open_fault)

        deadline_s = min(clock.now_s() + EFFECT_TIMEOUT_S, heal_by_s)
        open_fault.effect_check = EffectCheck(partial(self._has_effect, fault), deadline_s)
        self._check_effect(open_fault, wait_s=0.0)

    def _await_active(self, fault: Action) -> None:
        timed_out = f"timed out after {ACTIVE_TIMEOUT_S:g} s"
        check = partial(self._why_not_met, fault.is_active, timed_out)

        problem = poll(self._cluster.clock, check, ACTIVE_TIMEOUT_S, POLL_INTERVAL_S)
        if problem:
            raise Aborted(
                f"inject {fault.name} on {fault.target}",
                f"the fault was applied but is not active: {problem}",
                "lab doctor; then run again",
            )

    def _has_effect(self, fault: Action) -> bool:
        return self._why_not_met(fault.has_effect, "no effect") is None

    def _why_not_met(self, condition: Callable[[Cluster], bool], if_false: str) -> str | None:
        """Return None if the condition holds, and otherwise `if_false` or the check's error.

        An error is not raised, because the fault itself may cause it.
        """
        try:
            return None if condition(self._cluster) else if_false
        except LabError as error:
            return f"the last check failed: {error.tried}: {error.cause}"
        except ValueError as error:  # A busy Docker daemon can lose a program's output.
            return f"the last check had no usable answer: {error}"

    def _check_effect(self, open_fault: _OpenFault, wait_s: float) -> None:
        """Poll the fault's effect check, which ends once it passes or its deadline is over."""
        effect_check = open_fault.effect_check
        if effect_check is None:
            return

        is_visible = effect_check.poll(wait_s)
        if is_visible is None:
            return

        if is_visible:
            open_fault.effect_check = None
            self._record(open_fault, "witnessed")
        elif self._cluster.clock.now_s() >= effect_check.deadline_s:
            open_fault.effect_check = None

    def _is_hit_due(self, open_fault: _OpenFault) -> bool:
        hits = open_fault.planned_hits
        return bool(hits) and hits[0].due_s <= self._cluster.clock.now_s()

    def _make_next_hit(self, open_fault: _OpenFault) -> None:
        hit = open_fault.planned_hits.pop(0)
        began_s = self._recorder.now_s()
        pods = open_fault.fault.hit_pods(self._cluster, hit.index)
        # The hit is recorded even if it has found no pod.
        self._record(open_fault, "hit", at_s=began_s, pods=list(pods))

    # Healing

    def _heal_and_close(self, open_fault: _OpenFault, planned_by: int | None) -> HealFailure | None:
        # A fault that was never injected has only its entry in the ledger.
        was_injected = open_fault.number in self._injected_entries
        if was_injected:
            problem = self._undo(open_fault, planned_by)
            if problem is not None:
                return HealFailure(open_fault.entry, problem)

        problem = close_ledger_entry(self._ledger, open_fault.entry)
        if problem is not None:
            return HealFailure(open_fault.entry, problem)

        if was_injected:
            self._record(open_fault, "closed")
        open_fault.is_closed = True
        return None

    def _undo(self, open_fault: _OpenFault, planned_by: int | None) -> str | None:
        """Heal an injected fault. Return None once that is confirmed, and otherwise the reason."""
        # A step's heal first lets a short fault show its effect. The clean-up waits for nothing.
        if planned_by is not None:
            effect_check = open_fault.effect_check
            if effect_check and effect_check.finished_attempts == 0:
                self._check_effect(open_fault, wait_s=FIRST_LOOK_S)
            open_fault.last_event = planned_by
        open_fault.effect_check = None

        measurement = self._measure(open_fault.fault)
        problem = heal_entry(open_fault.entry, self._cluster)
        if problem is None:
            self._record(open_fault, "healed", **measurement)
        return problem

    def _measure(self, fault: Action) -> dict[str, Any]:
        """Return fields for the `healed` event: what the fault measured, or why it could not."""
        try:
            figures = fault.measure(self._cluster)
        except LabError as error:
            return {"problem": error.cause}
        except Exception as error:  # noqa: BLE001  # Nothing may stop the heal.
            return {"problem": f"{type(error).__name__}: {error}"}
        return {"measured": figures} if figures else {}

    def _give_up(self, open_fault: _OpenFault) -> HealFailure:
        """Stop waiting for a change that does not end, and undo what it has done so far."""
        open_fault.is_given_up = True
        self._keep_undo_for_later(open_fault)
        with suppress(Exception):
            open_fault.fault.heal(self._cluster)

        problem = f"its injection or heal was still under way after {CHANGE_TIMEOUT_S:g} s"
        return HealFailure(open_fault.entry, problem)

    def _keep_undo_for_later(self, open_fault: _OpenFault) -> None:
        """Store the fault a second time, because its change may still take effect after the run.

        The watchdog closes the first entry when the run ends, and leaves this one to `lab heal`.
        Errors are ignored, since the run already fails with the advice to heal.
        """
        entry = open_fault.entry.as_given_up(self._cluster.clock.now_s() + WATCHDOG_GRACE_S)
        with suppress(OSError):
            self._ledger.open(entry)
        if isinstance(open_fault.fault, Fault):
            with suppress(Aborted):
                self._register_undo(entry, open_fault.fault)

    def _forget(self, open_fault: _OpenFault) -> None:
        del self._open_faults[open_fault.number]
        self._watchdog.ledger_changed()

    def _record(self, open_fault: _OpenFault, change: str, **details: Any) -> None:
        """Record a `fault` event, with the fault's previous event as its cause."""
        fields: dict[str, Any] = {
            "fault": open_fault.fault.name,
            "target": open_fault.fault.target,
            "change": change,
            "number": open_fault.number,
            **details,
        }
        cause = open_fault.last_event
        try:
            open_fault.last_event = self._recorder.record("fault", cause=cause, sync=True, **fields)
        except LabError:
            # A history that cannot be written must not stop the healing.
            if change not in {"healed", "closed"}:
                raise


def _await_idle_fault(faults: Sequence[_OpenFault]) -> _OpenFault:
    """Wait until a fault has no change under way, and return it. On time-out, return the first."""
    if not any(fault.is_idle for fault in faults):
        last_changes = [fault.changes[-1] for fault in faults]
        wait(last_changes, timeout=CHANGE_TIMEOUT_S, return_when=FIRST_COMPLETED)

    for fault in faults:
        if fault.is_idle:
            return fault
    return faults[0]


def undo_commands(fault: Fault, cluster: Cluster) -> list[dict[str, Any]]:
    """Return the node agent's commands that undo a fault.

    They are found by running the fault's `heal` on a copy of the cluster that only records them.
    """
    commands: list[dict[str, Any]] = []
    recording_cluster = copy(cluster)
    recording_cluster.nodes = cluster.nodes.recording_copy(commands)

    fault.heal(recording_cluster)
    return commands
