"""Takes one fault from its injection to its heal, and records each state in the run's history.

    open (about to be injected) -> injected -> witnessed (its effect was seen) -> healed -> closed

A fault is *closed* when it leaves the *ledger*, the file from which any process can heal the faults
of a run that has died. `lab.runner.injector` writes the fault to the ledger first, and decides when
and in which thread each step runs.
"""

from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from lab.core.cluster import Cluster
from lab.core.errors import CHECK_MACHINE_ADVICE, Aborted, LabError
from lab.core.ledger import Ledger, LedgerEntry
from lab.core.polling import poll
from lab.faults.fault import Fault
from lab.history.recorder import Recorder
from lab.runner.effect_check import EffectCheck
from lab.runner.heal import HealFailure, close_ledger_entry, heal_entry, recording_copy

ACTIVE_TIMEOUT_S = 5.0
"""A fault must become active within this time. Even a busy machine needs only milliseconds."""

EFFECT_TIMEOUT_S = 30.0
"""The verdict is unknown unless a fault's effect is seen within this time and before its heal. On
two busy cores, Kubernetes can take more than 10 s to create the first pod of a redeployment."""

EFFECT_CHECK_WAIT_S = 2.0
"""A caller that needs the result of a running check of the effect waits this long for it."""

POLL_INTERVAL_S = 0.05


@dataclass(frozen=True, slots=True)
class _PlannedHit:
    """Schedules a *hit*: one of the times at which a fault such as `kill-pod` acts on pods."""

    index: int  # in `Fault.hit_times_s`
    due_s: float


@dataclass(slots=True, eq=False)
class Injection:
    """Injects and heals one fault. Except for `abandon`, one thread at a time may use it."""

    number: int  # the index of the fault in the experiment
    fault: Fault
    entry: LedgerEntry
    planned_heal_s: float  # when the run means to heal the fault, on the monotonic clock
    last_event: int  # the cause of the fault's next event
    cluster: Cluster
    ledger: Ledger
    recorder: Recorder

    is_closed: bool = False
    _has_begun: bool = False
    _planned_hits: list[_PlannedHit] = field(default_factory=list)
    _effect_check: EffectCheck | None = None

    @property
    def is_effect_pending(self) -> bool:
        return self._effect_check is not None

    @property
    def is_hit_due(self) -> bool:
        hits = self._planned_hits
        return bool(hits) and hits[0].due_s <= self.cluster.clock.now_s()

    def register_undo(self, entry: LedgerEntry) -> None:
        """Give the agent on the nodes the commands that undo the fault at the entry's deadline.

        `entry` is `self.entry`, or the second entry that `abandon` writes.
        """
        try:
            undo_after_s = entry.heal_by_s - self.cluster.clock.now_s()
            commands = undo_commands(self.fault, self.cluster)
            self.cluster.nodes.register_undo(entry.id, commands, undo_after_s)
        except LabError as error:
            raise Aborted(
                f"register the undo commands of {self.fault.name} with the node agent",
                f"{error.tried}: {error.cause}; nothing was injected",
                CHECK_MACHINE_ADVICE,
            ) from error

    def apply(self) -> None:
        """Inject the fault, wait until it is active, and start to check for its effect."""
        self._has_begun = True
        fields = self.fault.history_fields(self.cluster.app_nodes)
        self._record("open", blast_radius=self.fault.blast_radius, **fields)

        self.fault.inject(self.cluster)
        self._await_active()
        self._record("injected")
        self._schedule_hits()

        deadline_s = min(self.cluster.clock.now_s() + EFFECT_TIMEOUT_S, self.planned_heal_s)
        self._effect_check = EffectCheck(self.fault, self.cluster, deadline_s)
        self.check_effect()

    def _await_active(self) -> None:
        problem = poll(self.cluster.clock, self._why_not_active, ACTIVE_TIMEOUT_S, POLL_INTERVAL_S)
        if problem:
            what = f"inject {self.fault.name} on {self.fault.target}"
            cause = f"the fault was applied but is not active: {problem}"
            raise Aborted(what, cause, CHECK_MACHINE_ADVICE)

    def _why_not_active(self) -> str | None:
        # An error does not end the wait, because the fault itself may cause it.
        try:
            is_active = self.fault.is_active(self.cluster)
        except LabError as error:
            return f"the last check failed: {error.tried}: {error.cause}"
        except ValueError as error:  # A busy Docker daemon can lose a program's output.
            return f"the last check had no usable answer: {error}"
        return None if is_active else f"timed out after {ACTIVE_TIMEOUT_S:g} s"

    def _schedule_hits(self) -> None:
        for index, after_s in enumerate(self.fault.hit_times_s):
            due_s = self.cluster.clock.now_s() + after_s
            self._planned_hits.append(_PlannedHit(index, due_s))
        if self.is_hit_due:
            self.make_next_hit()

    def make_next_hit(self) -> None:
        hit = self._planned_hits.pop(0)
        began_s = self.recorder.now_s()
        pods = self.fault.hit_pods(self.cluster, hit.index)
        self._record("hit", at_s=began_s, pods=list(pods))

    def check_effect(self, wait_s: float = 0.0) -> None:
        """Record the fault's effect if it has become visible, or stop looking at the deadline."""
        if self._effect_check is None:
            return

        result = self._effect_check.poll(wait_s)
        if result != "pending":
            self._effect_check = None
        if result == "seen":
            self._record("witnessed")

    def await_effect(self) -> None:
        self.check_effect(EFFECT_CHECK_WAIT_S)
        while self.is_effect_pending:
            self.cluster.clock.sleep(POLL_INTERVAL_S)
            self.check_effect(EFFECT_CHECK_WAIT_S)

    def undo_as_planned(self, cause: int) -> HealFailure | None:
        """Call `undo` for the step of the timeline whose event is `cause`."""
        if self._has_begun:
            # Even a very short fault gets one check of its effect.
            if self._effect_check and self._effect_check.finished_attempts == 0:
                self.check_effect(EFFECT_CHECK_WAIT_S)
            self.last_event = cause
        return self.undo()

    def undo(self) -> HealFailure | None:
        """Heal the fault and close it in the ledger. Return the failure, or None on success."""
        if not self._has_begun:  # Only the ledger has changed.
            failure = close_ledger_entry(self.ledger, self.entry)
            self.is_closed = failure is None
            return failure

        self._effect_check = None
        measurement = self._measure()
        if failure := heal_entry(self.entry, self.cluster):
            return failure
        self._record("healed", **measurement)

        if failure := close_ledger_entry(self.ledger, self.entry):
            return failure
        self._record("closed")
        self.is_closed = True
        return None

    def _measure(self) -> dict[str, Any]:
        """Return fields for the `healed` event: what the fault measured, or why it could not."""
        try:
            figures = self.fault.measure(self.cluster)
        except LabError as error:
            return {"problem": error.cause}
        except Exception as error:  # noqa: BLE001  # Nothing may stop the heal.
            return {"problem": f"{type(error).__name__}: {error}"}
        return {"measured": figures} if figures else {}

    def abandon(self, heal_by_s: float) -> None:
        """Undo a fault whose injection or heal hangs in another thread, as far as that is possible.

        That thread may still change the cluster after the run. So the fault gets a second entry in
        the ledger, which stays open for `lab heal`. Errors are ignored, since the run fails anyway.
        """
        second_entry = self.entry.as_given_up(heal_by_s)
        with suppress(OSError):
            self.ledger.open(second_entry)
        with suppress(Aborted):
            self.register_undo(second_entry)
        with suppress(Exception):
            self.fault.heal(self.cluster)

    def _record(self, change: str, **details: Any) -> None:
        fields: dict[str, Any] = {
            "fault": self.fault.name,
            "target": self.fault.target,
            "change": change,
            "number": self.number,
            **details,
        }
        cause = self.last_event
        try:
            self.last_event = self.recorder.record("fault", cause=cause, sync=True, **fields)
        except LabError:
            # A history that cannot be written must not stop the healing.
            if change not in {"healed", "closed"}:
                raise


def undo_commands(fault: Fault, cluster: Cluster) -> list[dict[str, Any]]:
    """Return the commands that the fault's `heal` would send to the node agent."""
    commands: list[dict[str, Any]] = []
    fault.heal(recording_copy(cluster, commands))
    return commands
