"""Injects and heals the faults of a run.

Before a fault is injected, it is in the ledger on disk, so that any process can heal it, and the node agent has written down how to undo it.
"""

from collections.abc import Callable
from copy import copy
from dataclasses import dataclass
from typing import Any

from lab.core.cluster import Cluster
from lab.core.errors import Aborted, LabError
from lab.core.ledger import Entry, Ledger
from lab.faults.fault import Action, Fault
from lab.history.recorder import Recorder
from lab.runner.heal import Failure, close, heal_entry
from lab.runner.watchdog_client import Watchdog

OVERDUE_S = 30.0
"""Chosen: delay after a planned heal before the watchdog steps in; a busy container engine needs seconds."""

ACTS_WITHIN_S = 5.0
"""Chosen: time until a fault must be active; on a busy machine a signal takes milliseconds to reach its process."""

WITNESS_WITHIN_S = 30.0
"""Chosen: time to wait for a fault's effect, at most until its heal; without one the verdict is unknown. On two busy cores Kubernetes can
take more than 10 s to create the first pod of a redeployment."""

LOOK_EVERY_S = 0.05


def undo_commands(fault: Fault, cluster: Cluster) -> list[dict[str, Any]]:
    """The orders that undo a fault: those that `heal` gives to a copy of the cluster whose nodes only write them down."""
    orders: list[dict[str, Any]] = []
    noted = copy(cluster)
    noted.nodes = cluster.nodes.recording(orders)
    fault.heal(noted)
    return orders


@dataclass(slots=True)
class _OpenFault:
    entry: Entry
    fault: Action
    event: int


class FaultInjector:
    """The faults of one run.

    Args:
        run: name of the run.
        cluster: where they are injected.
        ledger: gets each fault before it is injected.
        recorder: records what happens to them.
        guard: heals them if this process dies.
    """

    def __init__(self, run: str, cluster: Cluster, ledger: Ledger, recorder: Recorder, guard: Watchdog) -> None:
        self._cluster = cluster
        self._ledger = ledger
        self._recorder = recorder
        self._guard = guard
        self._run = run
        self._open: dict[int, _OpenFault] = {}
        self._used: dict[int, Entry] = {}

    def inject(self, number: int, fault: Action, heal_by_s: float, cause: int) -> None:
        """Record the fault in the ledger and at the node agent, inject it, check that it is active, and look for its effect.

        Args:
            number: index of the fault or remedy in the experiment's acts.
            fault: the fault or remedy.
            heal_by_s: planned heal, on the system's monotonic clock.
            cause: the step of the timeline.

        Raises:
            Aborted: the ledger or the agent cannot write it down (nothing was injected), or the fault does not become active.
        """
        self._guard.ensure()
        entry = Entry(f"{self._run}/{number}", fault.name, fault.model_dump(mode="json"), heal_by_s + OVERDUE_S)
        try:
            self._ledger.open(entry)
        except OSError as error:
            raise Aborted(
                f"write the ledger before {fault.name}", f"{error.strerror or error}; nothing was injected", "free disk space"
            ) from error
        opened = _OpenFault(entry, fault, cause)
        self._open[number] = opened
        self._guard.ledger_changed()
        if isinstance(fault, Fault):
            self._hold(number, entry, fault)
        self._used[number] = entry
        self._note(opened, "open", blast_radius=fault.blast_radius)
        fault.inject(self._cluster)
        if missing := self._missing(fault.is_active, ACTS_WITHIN_S):
            raise Aborted(
                f"inject {fault.name} on {fault.target}", f"the fault was applied but is not active{missing}", "lab doctor; then run again"
            )
        self._note(opened, "injected")
        if not self._missing(fault.witness, min(WITNESS_WITHIN_S, heal_by_s - self._cluster.clock.now_s())):
            self._note(opened, "witnessed")

    def _hold(self, number: int, entry: Entry, fault: Fault) -> None:
        """Let the node agent write down how to undo the fault."""
        try:
            after_s = entry.heal_by_s - self._cluster.clock.now_s()
            self._cluster.nodes.register_undo(entry.id, undo_commands(fault, self._cluster), after_s)
        except LabError as error:
            del self._open[number]
            close(self._ledger, entry)
            why = f"{error.tried}: {error.cause}; nothing was injected"
            raise Aborted(f"let the node agent write down how to undo {fault.name}", why, "lab doctor; then run again") from error

    def heal(self, number: int, cause: int | None) -> Failure | None:
        """Heal one fault, confirm it and close it in the ledger; returns the failure, if any. Does nothing if the fault is not open."""
        opened = self._open.get(number)
        if opened is None:
            return None
        opened.event = opened.event if cause is None else cause
        why = heal_entry(opened.entry, self._cluster)
        if why is None:
            self._note(opened, "healed")
            why = close(self._ledger, opened.entry)
        self._guard.ledger_changed()
        if why is not None:
            return Failure(opened.entry, why)
        self._note(opened, "closed")
        del self._open[number]
        return None

    def heal_all(self) -> list[Failure]:
        """Heal every open fault, newest first, then check all faults of this run again; returns the failures."""
        failed = [failure for number in reversed(list(self._open)) if (failure := self.heal(number, None))]
        again = [entry for number, entry in self._used.items() if number not in self._open]
        return failed + [Failure(entry, why) for entry in again if (why := heal_entry(entry, self._cluster))]

    def _missing(self, look: Callable[[Cluster], bool], within_s: float) -> str:
        """Check until `look` is true; returns "", or after the time limit the end of a sentence with the last answer.

        A service that does not answer is asked again: the fault itself may be the reason.
        """
        until_s = self._cluster.clock.now_s() + within_s
        while True:
            try:
                if look(self._cluster):
                    return ""
                last = f" after {within_s:g} s"
            except LabError as error:
                last = f"; the last check failed: {error.tried}: {error.cause}"
            except ValueError as error:  # a busy container engine can lose what a program printed
                last = f"; the last check had no usable answer: {error}"
            if self._cluster.clock.now_s() >= until_s:
                return last
            self._cluster.clock.sleep(LOOK_EVERY_S)

    def _note(self, opened: _OpenFault, change: str, **more: str) -> None:
        """Record a change of a fault. A history that cannot be written must not stop the healing."""
        fields: dict[str, Any] = {"fault": opened.fault.name, "target": opened.fault.target, "change": change, **more}
        try:
            opened.event = self._recorder.record("fault", cause=opened.event, sync=True, **fields)
        except LabError:
            if change not in {"healed", "closed"}:
                raise
