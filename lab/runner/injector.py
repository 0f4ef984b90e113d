"""Injects and heals the faults of a run.

Before a fault is injected, it is in the ledger on disk, so that any process can heal it, and the node agent has stored its undo commands.

An experiment injects, repeats and heals each fault in the background, so that a slow one delays no other. The changes of one fault run in
their order. While one is under way, the runner's thread leaves that fault alone.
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
from lab.core.ledger import Entry, Ledger
from lab.core.polling import poll
from lab.faults.fault import Action, Fault
from lab.history.recorder import Recorder
from lab.runner.background import in_background
from lab.runner.effect_check import EffectCheck
from lab.runner.heal import HealFailure, close_ledger_entry, heal_entry, not_healed_error
from lab.runner.watchdog_client import Watchdog

WATCHDOG_GRACE_S = 30.0
"""The watchdog heals a fault this long after its planned end, because a busy Docker daemon needs seconds to answer the runner."""

ACTIVE_TIMEOUT_S = 5.0
"""A fault must become active within this time. Even on a busy machine, a signal reaches its process in milliseconds."""

EFFECT_TIMEOUT_S = 30.0
"""The verdict is unknown unless a fault shows its effect within this time and before it is healed. On two busy cores, Kubernetes can
take more than 10 s to create the first pod of a redeployment.
"""

CHANGE_TIMEOUT_S = 60.0
"""A run that is ending waits this long for an injection or a heal that is under way. Chosen: twice the time-out of a heal."""

POLL_INTERVAL_S = 0.05
FIRST_LOOK_S = 2.0
"""The planned heal of a very short fault waits this long for the first look at its effect."""


def undo_commands(fault: Fault, cluster: Cluster) -> list[dict[str, Any]]:
    """Return the commands that undo a fault, by running its `heal` on a copy of the cluster that only records commands."""
    commands: list[dict[str, Any]] = []
    recording = copy(cluster)
    recording.nodes = cluster.nodes.recording_copy(commands)
    fault.heal(recording)
    return commands


@dataclass(slots=True, eq=False)
class _OpenFault:
    entry: Entry
    fault: Action
    event: int
    number: int
    effect: EffectCheck | None = None
    hits_due_s: list[tuple[int, float]] = field(default_factory=list)
    changes: list[Future[None]] = field(default_factory=list)
    """These changes run in the background, or `advance` has yet to see their results."""
    lock: threading.Lock = field(default_factory=threading.Lock)
    """A change in the background holds this lock."""
    is_heal_due: bool = False
    is_closed: bool = False
    is_given_up: bool = False

    @property
    def is_idle(self) -> bool:
        return all(change.done() for change in self.changes)


def _await_first_idle(faults: Sequence[_OpenFault]) -> _OpenFault:
    """Return the first fault that has no change under way, or the first of all if none has finished after `CHANGE_TIMEOUT_S`."""
    if not any(opened.is_idle for opened in faults):
        wait([opened.changes[-1] for opened in faults], CHANGE_TIMEOUT_S, FIRST_COMPLETED)
    return next((opened for opened in faults if opened.is_idle), faults[0])


class FaultInjector:
    """Injects and heals the faults of one run. Only the run's own thread may call it.

    Args:
        run: name of the run.
        cluster: the cluster to inject the faults into.
        ledger: gets each fault before it is injected.
        recorder: records each state change of a fault.
        watchdog: heals the faults if this process dies.
        shield: delays signals while a change begins in the background.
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
        self._cluster = cluster
        self._ledger = ledger
        self._recorder = recorder
        self._watchdog = watchdog
        self._shield = shield
        self._run = run
        self._open: dict[int, _OpenFault] = {}
        self._injected: dict[int, Entry] = {}
        self._is_ending = False

    def inject(self, number: int, fault: Action, heal_by_s: float, cause: int) -> None:
        """Record the fault in the ledger and at the node agent, inject it, and check that it is active.

        Call `advance` afterwards, which looks for its effect.

        Args:
            number: index of the fault or remedy in the experiment's actions.
            fault: the fault or remedy.
            heal_by_s: planned heal, on the system's monotonic clock.
            cause: the step of the timeline.

        Raises:
            Aborted: the ledger or the agent cannot store the undo step (nothing was injected), or the fault does not become active.
        """
        self._inject(self._open_in_ledger(number, fault, heal_by_s, cause), heal_by_s)

    def begin_inject(self, number: int, fault: Action, heal_by_s: float, cause: int, when_done: Callable[[], object]) -> None:
        """Do the same as `inject` in the background, and then call `when_done` there. `advance` raises any error.

        The injection waits only for the heals of earlier faults that use the same resource, because those would undo it.
        """
        healing = [other for other in self._open.values() if other.is_heal_due and other.fault.resources & fault.resources]
        opened = self._open_in_ledger(number, fault, heal_by_s, cause)

        def inject() -> None:
            self._require_in_ledger([opened])  # The watchdog may have closed the entry while the injection waited.
            self._inject(opened, heal_by_s)
            when_done()

        self._begin_change(opened, inject, after=[change for other in healing for change in other.changes])

    def begin_heal(self, number: int, cause: int, when_done: Callable[[], object]) -> None:
        """Heal an open fault in the background, and then call `when_done` there. `advance` raises `NotHealed` if that fails."""
        opened = self._open[number]
        opened.is_heal_due = True

        def heal() -> None:
            if failure := self._heal(opened, cause):
                raise not_healed_error([failure])
            when_done()

        self._begin_change(opened, heal)

    def is_changing(self, number: int) -> bool:
        """Return whether an injection, hit or heal of this fault has begun in the background, and `advance` has not seen its end."""
        return number in self._open and bool(self._open[number].changes)

    @property
    def is_waiting(self) -> bool:
        """Return whether a change is under way, or the effect of a fault is still being looked for."""
        return any(opened.changes or opened.effect for opened in self._open.values())

    def advance(self) -> None:
        """Begin the hits that are due, and record visible effects. It waits for nothing.

        Raises:
            LabError: a change in the background has failed.
        """
        for opened in list(self._open.values()):
            while opened.changes and opened.changes[0].done():
                opened.changes.pop(0).result()
            if opened.changes:
                continue
            if opened.is_closed:
                self._forget(opened)
                continue
            self._look_for_effect(opened, 0.0)
            if self._is_hit_due(opened):
                self._begin_change(opened, partial(self._hit, opened))

    def require_open_faults(self) -> None:
        """Check that no other process has healed a fault, as the watchdog does with all of them once one is overdue.

        Raises:
            Aborted: one has.
        """
        self._require_in_ledger([opened for opened in self._open.values() if not opened.is_heal_due])

    def await_effects(self) -> None:
        """After `inject`, wait until each open fault has shown its effect, or its time for that is over."""
        for opened in self._open.values():
            while opened.effect:
                self._look_for_effect(opened, FIRST_LOOK_S)
                self._cluster.clock.sleep(POLL_INTERVAL_S if opened.effect else 0)

    def heal(self, number: int, cause: int | None) -> HealFailure | None:
        """Heal one fault if it is open, confirm that, and close it in the ledger. Return the failure, if any."""
        opened = self._open.get(number)
        if opened is None:
            return None
        if not opened.lock.acquire(blocking=False):
            return self._give_up(opened)
        try:
            failure = None if opened.is_closed else self._heal(opened, cause)
        finally:
            opened.lock.release()
        if failure is None:
            self._forget(opened)
        return failure

    def heal_all(self) -> list[HealFailure]:
        """Heal every open fault, check all faults of this run again, and return the failures. No further change begins.

        The newest fault goes first. Those with a change under way go last, because their heals must wait for it.
        """
        self._is_ending = True
        failed: list[HealFailure] = []
        remaining = list(reversed(self._open.values()))
        while remaining:
            opened = _await_first_idle(remaining)
            remaining.remove(opened)
            if failure := self.heal(opened.number, None):
                failed.append(failure)
        again = [entry for number, entry in list(self._injected.items()) if number not in self._open]
        return failed + [HealFailure(entry, why) for entry in again if (why := heal_entry(entry, self._cluster))]

    def _require_in_ledger(self, faults: Sequence[_OpenFault]) -> None:
        still_open = {entry.id for entry in self._ledger.open_entries()} if faults else set()
        if healed := [opened.fault.name for opened in faults if opened.entry.id not in still_open]:
            raise Aborted(f"keep {', '.join(healed)} in place", "another process healed it before its time", "run it again")

    def _begin_change(self, opened: _OpenFault, change: Callable[[], None], after: Sequence[Future[None]] = ()) -> None:
        """Make a change once the fault's earlier ones and those in `after` have succeeded, unless the run is ending by then."""
        earlier_changes = [*opened.changes, *after]

        def change_in_turn() -> None:
            for earlier in earlier_changes:
                earlier.result()
            with opened.lock:
                if self._is_ending:
                    return
                try:
                    change()
                finally:
                    if opened.is_given_up:
                        heal_entry(opened.entry, self._cluster)

        # A signal between the start of the thread and `append` would hide a running change from
        # `heal_all`, which would then give the fault up instead of waiting.
        with self._shield():
            opened.changes.append(in_background(f"fault-{opened.number}", change_in_turn))

    def _give_up(self, opened: _OpenFault) -> HealFailure:
        """Undo what a change that does not end has done so far, and keep its undo for later."""
        opened.is_given_up = True
        self._keep_undo_for_later(opened)
        with suppress(Exception):
            opened.fault.heal(self._cluster)
        return HealFailure(opened.entry, f"its injection or heal was still under way after {CHANGE_TIMEOUT_S:g} s")

    def _keep_undo_for_later(self, opened: _OpenFault) -> None:
        """Store the fault a second time, because its change may still take effect after the run.

        The watchdog closes the first entry when the run ends, and leaves this one to `lab heal`.
        Errors are ignored, since the run already fails with the advice to heal.
        """
        entry = opened.entry.as_given_up(self._cluster.clock.now_s() + WATCHDOG_GRACE_S)
        with suppress(OSError):
            self._ledger.open(entry)
        if isinstance(opened.fault, Fault):
            with suppress(Aborted):
                self._register_undo(entry, opened.fault)

    def _forget(self, opened: _OpenFault) -> None:
        del self._open[opened.number]
        self._watchdog.ledger_changed()

    def _open_in_ledger(self, number: int, fault: Action, heal_by_s: float, cause: int) -> _OpenFault:
        self._watchdog.ensure_ready()
        entry = Entry(f"{self._run}/{number}", fault.name, fault.model_dump(mode="json"), heal_by_s + WATCHDOG_GRACE_S)
        try:
            self._ledger.open(entry)
        except OSError as error:
            raise Aborted(
                f"write the ledger before {fault.name}", f"{error.strerror or error}; nothing was injected", "free disk space"
            ) from error
        opened = _OpenFault(entry, fault, cause, number)
        self._open[number] = opened
        self._watchdog.ledger_changed()
        return opened

    def _inject(self, opened: _OpenFault, heal_by_s: float) -> None:
        fault = opened.fault
        if isinstance(fault, Fault):
            self._register_undo(opened.entry, fault)
        self._injected[opened.number] = opened.entry
        self._record_fault_change(opened, "open", blast_radius=fault.blast_radius, **fault.history_fields(self._cluster.app_nodes))
        fault.inject(self._cluster)
        if problem := self._await_condition(fault.is_active, ACTIVE_TIMEOUT_S):
            raise Aborted(
                f"inject {fault.name} on {fault.target}",
                f"the fault was applied but is not active: {problem}",
                "lab doctor; then run again",
            )
        self._record_fault_change(opened, "injected")
        opened.hits_due_s = [(place, self._cluster.clock.now_s() + after_s) for place, after_s in enumerate(fault.hit_times_s)]
        if self._is_hit_due(opened):
            self._hit(opened)
        until_s = min(self._cluster.clock.now_s() + EFFECT_TIMEOUT_S, heal_by_s)
        opened.effect = EffectCheck(lambda: self._check(fault.has_effect, "") is None, until_s)
        self._look_for_effect(opened, 0.0)

    def _is_hit_due(self, opened: _OpenFault) -> bool:
        return bool(opened.hits_due_s) and opened.hits_due_s[0][1] <= self._cluster.clock.now_s()

    def _hit(self, opened: _OpenFault) -> None:
        """Make the next hit, and record it even if it found no pod."""
        place, _ = opened.hits_due_s.pop(0)
        began_s = self._recorder.now_s()
        pods = opened.fault.hit_pods(self._cluster, place)
        self._record_fault_change(opened, "hit", at_s=began_s, pods=list(pods))

    def _measure(self, fault: Action) -> dict[str, Any]:
        """Return the fields with what a fault has measured, or with the reason why it could not."""
        try:
            return {"measured": figures} if (figures := fault.measure(self._cluster)) else {}
        except Exception as error:  # noqa: BLE001  # Nothing may stop the heal.
            return {"problem": error.cause if isinstance(error, LabError) else f"{type(error).__name__}: {error}"}

    def _look_for_effect(self, opened: _OpenFault, wait_s: float) -> None:
        if opened.effect is None or (is_visible := opened.effect.poll(wait_s)) is None:
            return
        if is_visible or self._cluster.clock.now_s() >= opened.effect.until_s:
            opened.effect = None
        if is_visible:
            self._record_fault_change(opened, "witnessed")

    def _register_undo(self, entry: Entry, fault: Fault) -> None:
        """Make the node agent store the commands that undo the fault."""
        try:
            after_s = entry.heal_by_s - self._cluster.clock.now_s()
            self._cluster.nodes.register_undo(entry.id, undo_commands(fault, self._cluster), after_s)
        except LabError as error:
            why = f"{error.tried}: {error.cause}; nothing was injected"
            raise Aborted(f"register the undo commands of {fault.name} with the node agent", why, "lab doctor; then run again") from error

    def _heal(self, opened: _OpenFault, cause: int | None) -> HealFailure | None:
        was_injected = opened.number in self._injected
        why = self._undo(opened, cause) if was_injected else None
        why = why or close_ledger_entry(self._ledger, opened.entry)
        if why is not None:
            return HealFailure(opened.entry, why)
        if was_injected:
            self._record_fault_change(opened, "closed")
        opened.is_closed = True
        return None

    def _undo(self, opened: _OpenFault, cause: int | None) -> str | None:
        """Return None once the fault is confirmed as healed, and otherwise the reason."""
        if cause is not None and opened.effect and not opened.effect.looks:
            self._look_for_effect(opened, FIRST_LOOK_S)
        opened.effect = None
        opened.event = opened.event if cause is None else cause
        measured = self._measure(opened.fault)
        why = heal_entry(opened.entry, self._cluster)
        if why is None:
            self._record_fault_change(opened, "healed", **measured)
        return why

    def _await_condition(self, condition: Callable[[Cluster], bool], timeout_s: float) -> str | None:
        """Return None once `condition` holds, or the last problem after the timeout."""
        return poll(self._cluster.clock, partial(self._check, condition, f"timed out after {timeout_s:g} s"), timeout_s, POLL_INTERVAL_S)

    def _check(self, condition: Callable[[Cluster], bool], otherwise: str) -> str | None:
        """Return None if `condition` holds, and else the problem. An error is only a problem, because the fault may cause it."""
        try:
            return None if condition(self._cluster) else otherwise
        except LabError as error:
            return f"the last check failed: {error.tried}: {error.cause}"
        except ValueError as error:  # A busy Docker daemon can lose a program's output.
            return f"the last check had no usable answer: {error}"

    def _record_fault_change(self, opened: _OpenFault, change: str, **more: Any) -> None:
        """Record a change of a fault. A history that cannot be written must not stop the healing."""
        fields: dict[str, Any] = {
            "fault": opened.fault.name,
            "target": opened.fault.target,
            "change": change,
            "number": opened.number,
            **more,
        }
        try:
            opened.event = self._recorder.record("fault", cause=opened.event, sync=True, **fields)
        except LabError:
            if change not in {"healed", "closed"}:
                raise
