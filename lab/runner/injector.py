"""Injects and heals the faults of a run.

Before a fault is injected, it is in the ledger on disk, so that any process can heal it, and the node agent has stored its undo commands.
"""

from collections.abc import Callable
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
from lab.runner.effect_check import EffectCheck
from lab.runner.heal import HealFailure, close_ledger_entry, heal_entry
from lab.runner.watchdog_client import Watchdog

WATCHDOG_GRACE_S = 30.0
"""The watchdog heals a fault this long after its planned end, because a busy Docker daemon needs seconds to answer the runner."""

ACTIVE_TIMEOUT_S = 5.0
"""A fault must become active within this time. Even on a busy machine, a signal reaches its process in milliseconds."""

EFFECT_TIMEOUT_S = 30.0
"""The verdict is unknown unless a fault shows its effect within this time and before it is healed. On two busy cores, Kubernetes can
take more than 10 s to create the first pod of a redeployment.
"""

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


@dataclass(slots=True)
class _OpenFault:
    entry: Entry
    fault: Action
    event: int
    number: int
    effect: EffectCheck | None = None
    hits_due_s: list[tuple[int, float]] = field(default_factory=list)


class FaultInjector:
    """Injects and heals the faults of one run.

    Args:
        run: name of the run.
        cluster: the cluster to inject the faults into.
        ledger: gets each fault before it is injected.
        recorder: records each state change of a fault.
        watchdog: heals the faults if this process dies.
    """

    def __init__(self, run: str, cluster: Cluster, ledger: Ledger, recorder: Recorder, watchdog: Watchdog) -> None:
        self._cluster = cluster
        self._ledger = ledger
        self._recorder = recorder
        self._watchdog = watchdog
        self._run = run
        self._open: dict[int, _OpenFault] = {}
        self._injected: dict[int, Entry] = {}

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
        if isinstance(fault, Fault):
            self._register_undo(number, entry, fault)
        self._injected[number] = entry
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
        self._hit_if_due(opened)
        until_s = min(self._cluster.clock.now_s() + EFFECT_TIMEOUT_S, heal_by_s)
        opened.effect = EffectCheck(lambda: self._check(fault.has_effect, "") is None, until_s)
        self._look_for_effect(opened, 0.0)

    @property
    def awaits_effect(self) -> bool:
        """Return whether the effect of a fault is still being looked for."""
        return any(opened.effect for opened in self._open.values())

    def advance(self) -> None:
        """Make the hits that are due, and record visible effects. It waits for no effect, so that one fault never delays another."""
        for opened in self._open.values():
            self._hit_if_due(opened)
            self._look_for_effect(opened, 0.0)

    def require_open_faults(self) -> None:
        """Check that no other process has healed a fault, as the watchdog does with all of them once one is overdue.

        Raises:
            Aborted: one has.
        """
        still_open = {entry.id for entry in self._ledger.open_entries()} if self._open else set()
        if healed := [opened.fault.name for opened in self._open.values() if opened.entry.id not in still_open]:
            raise Aborted(f"keep {', '.join(healed)} in place", "another process healed it before its time", "run it again")

    def await_effects(self) -> None:
        """Wait until each open fault has shown its effect, or its time for that is over."""
        for opened in self._open.values():
            while opened.effect:
                self._look_for_effect(opened, FIRST_LOOK_S)
                self._cluster.clock.sleep(POLL_INTERVAL_S if opened.effect else 0)

    def _hit_if_due(self, opened: _OpenFault) -> None:
        if opened.hits_due_s and opened.hits_due_s[0][1] <= self._cluster.clock.now_s():
            place, _ = opened.hits_due_s.pop(0)
            began_s = self._recorder.now_s()
            if pods := opened.fault.hit_pods(self._cluster, place):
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

    def _register_undo(self, number: int, entry: Entry, fault: Fault) -> None:
        """Make the node agent store the commands that undo the fault."""
        try:
            after_s = entry.heal_by_s - self._cluster.clock.now_s()
            self._cluster.nodes.register_undo(entry.id, undo_commands(fault, self._cluster), after_s)
        except LabError as error:
            del self._open[number]
            close_ledger_entry(self._ledger, entry)
            why = f"{error.tried}: {error.cause}; nothing was injected"
            raise Aborted(f"register the undo commands of {fault.name} with the node agent", why, "lab doctor; then run again") from error

    def heal(self, number: int, cause: int | None) -> HealFailure | None:
        """Heal one fault if it is open, confirm that, and close it in the ledger. Return the failure, if any."""
        opened = self._open.get(number)
        if opened is None:
            return None
        if cause is not None and opened.effect and not opened.effect.looks:
            self._look_for_effect(opened, FIRST_LOOK_S)
        opened.effect = None
        opened.event = opened.event if cause is None else cause
        measured = self._measure(opened.fault)
        why = heal_entry(opened.entry, self._cluster)
        if why is None:
            self._record_fault_change(opened, "healed", **measured)
            why = close_ledger_entry(self._ledger, opened.entry)
        self._watchdog.ledger_changed()
        if why is not None:
            return HealFailure(opened.entry, why)
        self._record_fault_change(opened, "closed")
        del self._open[number]
        return None

    def heal_all(self) -> list[HealFailure]:
        """Heal every open fault, newest first, check all faults of this run again, and return the failures."""
        failed = [failure for number in reversed(list(self._open)) if (failure := self.heal(number, None))]
        again = [entry for number, entry in self._injected.items() if number not in self._open]
        return failed + [HealFailure(entry, why) for entry in again if (why := heal_entry(entry, self._cluster))]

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
