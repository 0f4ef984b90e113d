"""Injects and heals the faults of a run.

Before a fault is injected, it is in the ledger on disk, so that any process can heal it, and the node agent has stored its undo commands.
"""

from collections.abc import Callable
from copy import copy
from dataclasses import dataclass
from typing import Any

from lab.core.cluster import Cluster
from lab.core.errors import Aborted, LabError
from lab.core.ledger import Entry, Ledger
from lab.core.polling import poll
from lab.faults.fault import Action, Fault
from lab.history.recorder import Recorder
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
        """Record the fault in the ledger and at the node agent, inject it, check that it is active, and look for its effect.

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
        opened = _OpenFault(entry, fault, cause)
        self._open[number] = opened
        self._watchdog.ledger_changed()
        if isinstance(fault, Fault):
            self._register_undo(number, entry, fault)
        self._injected[number] = entry
        self._record_fault_change(opened, "open", blast_radius=fault.blast_radius)
        fault.inject(self._cluster)
        if problem := self._await_condition(fault.is_active, ACTIVE_TIMEOUT_S):
            raise Aborted(
                f"inject {fault.name} on {fault.target}",
                f"the fault was applied but is not active: {problem}",
                "lab doctor; then run again",
            )
        self._record_fault_change(opened, "injected")
        if self._await_condition(fault.has_effect, min(EFFECT_TIMEOUT_S, heal_by_s - self._cluster.clock.now_s())) is None:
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
        opened.event = opened.event if cause is None else cause
        why = heal_entry(opened.entry, self._cluster)
        if why is None:
            self._record_fault_change(opened, "healed")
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
        """Return None once `condition` holds, or the last problem after the timeout. Errors are retried, as the fault may cause them."""

        def check() -> str | None:
            try:
                return None if condition(self._cluster) else f"timed out after {timeout_s:g} s"
            except LabError as error:
                return f"the last check failed: {error.tried}: {error.cause}"
            except ValueError as error:  # A busy Docker daemon can lose a program's output.
                return f"the last check had no usable answer: {error}"

        return poll(self._cluster.clock, check, timeout_s, POLL_INTERVAL_S)

    def _record_fault_change(self, opened: _OpenFault, change: str, **more: str) -> None:
        """Record a change of a fault. A history that cannot be written must not stop the healing."""
        fields: dict[str, Any] = {"fault": opened.fault.name, "target": opened.fault.target, "change": change, **more}
        try:
            opened.event = self._recorder.record("fault", cause=opened.event, sync=True, **fields)
        except LabError:
            if change not in {"healed", "closed"}:
                raise
