"""Carries out an operator's actions: starts them, looks for their effect, lets shed load back in steps, and undoes them.

As with a fault, an action is in the ledger and the node agent has its undo commands before it starts. Nothing here waits for an effect,
so that the timeline and other actions go on in the meantime.
"""

from copy import copy
from dataclasses import dataclass, replace
from typing import Any

from lab.core.errors import Aborted, LabError, Refused
from lab.core.ledger import Entry, Ledger
from lab.faults.operator_action import TIMING_FIELDS, Baseline, LoadShedding, OperatorAction, Targets
from lab.history.recorder import Recorder
from lab.runner.heal import HealFailure, close_ledger_entry, heal_entry, not_healed_error
from lab.runner.watchdog_client import Watchdog

CHECK_INTERVAL_S = 2.0
"""The effect is checked at this interval until it is visible. A check may start kubectl, which costs CPU."""
REAPPLY_INTERVAL_S = 5.0
"""A new pod needs about this long to start."""


@dataclass(slots=True)
class StartedAction:
    """Holds the state of an action that was started. Times are seconds on the run clock."""

    action: OperatorAction
    number: int
    baseline: Baseline
    entry: Entry
    started_at_s: float
    release_at_s: float | None
    event: int | None = None
    ended_at_s: float | None = None
    check_at_s: float = 0.0
    steps_done: int = 0
    is_applied: bool = False
    is_witnessed: bool = False
    is_released: bool = False
    problem: str = ""


class ActionRunner:
    """Carries out the actions of one run. Only the run's own thread may use it.

    Args:
        run: name of the run.
        targets: what the actions change.
        ledger: gets each action before it starts.
        recorder: records each change of an action.
        watchdog: undoes the actions if this process dies.
    """

    def __init__(self, run: str, targets: Targets, ledger: Ledger, recorder: Recorder, watchdog: Watchdog) -> None:
        self._run = run
        self._targets = targets
        self._ledger = ledger
        self._recorder = recorder
        self._watchdog = watchdog
        self._count = 0
        self.in_place: dict[str, StartedAction] = {}

    def start(self, action: OperatorAction, step: int | None, undo_by_s: float) -> StartedAction:
        """Store how to undo the action, and start it. If the cluster does not answer at that point, `advance` tries again.

        Args:
            action: the action.
            step: its place in the runbook, or None if it is taken by hand.
            undo_by_s: deadline for the watchdog and the node agent, on the system's monotonic clock.

        Raises:
            Refused: it is already in place.
            Aborted: the ledger or the history cannot be written.
            LabError: the cluster did not answer, and nothing was changed.
        """
        if action.action in self.in_place:
            raise Refused(f"start {action.action}", "it is already in place", f"lab act {action.action} --release")
        self._watchdog.ensure_ready()
        baseline, self._count = action.read_baseline(self._targets), self._count + 1
        record = {"settings": action.model_dump(mode="json"), "baseline": baseline}
        entry = Entry(f"{self._run}/action-{self._count}", action.action, record, undo_by_s)
        self._store_undo(entry, action, baseline)
        now_s = self._recorder.now_s()
        started = StartedAction(action, self._count, baseline, entry, now_s, None if action.for_s is None else now_s + action.for_s)
        self.in_place[action.action] = started
        self._record(started, "started", step=step, settings=action.model_dump(mode="json", exclude={"action", *TIMING_FIELDS}))
        self._apply_and_check(started)
        return started

    def record_failure(self, action: OperatorAction, step: int, error: LabError) -> None:
        """Record that a step of the runbook could not be started."""
        self._count += 1
        reason = f"{error.failure}: {error.cause}"
        self._recorder.record("action", sync=True, action=action.action, change="failed", number=self._count, step=step, reason=reason)

    def release(self, name: str) -> None:
        """Begin to undo an action at the next `advance`.

        Raises:
            Refused: it is not in place, or is already being released.
        """
        started = self.in_place.get(name)
        if started is None or started.is_released:
            raise Refused(f"release {name}", "it is already being released" if started else "it is not in place", "lab act")
        started.release_at_s = self._recorder.now_s()

    def advance(self) -> None:
        """Do what is due for each action that is in place.

        Raises:
            NotHealed: an action could not be undone.
        """
        for started in list(self.in_place.values()):
            now_s = self._recorder.now_s()
            if started.release_at_s is not None and now_s >= started.release_at_s:
                self._release_next_part(started, now_s - started.release_at_s)
            elif now_s >= started.check_at_s:
                self._apply_and_check(started)

    def undo_all(self) -> list[HealFailure]:
        """Undo every action that is in place, newest first, and return the failures."""
        return [failure for started in reversed(list(self.in_place.values())) if (failure := self._undo(started))]

    def _store_undo(self, entry: Entry, action: OperatorAction, baseline: Baseline) -> None:
        try:
            self._ledger.open(entry)
        except OSError as error:
            why = f"{error.strerror or error}; the action was not started"
            raise Aborted(f"write the ledger before {action.action}", why, "free disk space") from error
        self._watchdog.ledger_changed()
        cluster = self._targets.cluster
        commands: list[dict[str, Any]] = []
        recording = copy(cluster)
        recording.nodes = cluster.nodes.recording_copy(commands)
        try:
            action.undo(replace(self._targets, cluster=recording, queries=None), baseline)
            cluster.nodes.register_undo(entry.id, commands, entry.heal_by_s - cluster.clock.now_s())
        except LabError:
            close_ledger_entry(self._ledger, entry)
            raise

    def _apply_and_check(self, started: StartedAction) -> None:
        action, evidence = started.action, None
        try:
            if not started.is_applied or action.is_reapplied:
                action.apply(self._targets, started.baseline)
                started.is_applied = True
            if not started.is_witnessed:
                evidence = action.prove_effect(self._targets, started.baseline)
        except (LabError, ValueError) as error:  # A busy Docker daemon can lose a program's output.
            self._record_problem(started, error)
        if evidence:
            started.is_witnessed = True
            self._record(started, "witnessed", evidence=evidence)
        started.check_at_s = self._recorder.now_s() + (REAPPLY_INTERVAL_S if started.is_witnessed else CHECK_INTERVAL_S)

    def _release_next_part(self, started: StartedAction, released_for_s: float) -> None:
        action = started.action
        if not started.is_released:
            if not started.is_witnessed:
                self._apply_and_check(started)
            started.is_released = True
            self._record(started, "released")
        if not isinstance(action, LoadShedding) or released_for_s >= (action.steps - 1) * action.step_s:
            if failure := self._undo(started):
                raise not_healed_error([failure])
        elif (steps_due := 1 + int(released_for_s / action.step_s)) > started.steps_done:
            try:
                action.readmit(self._targets, started.baseline, steps_due / action.steps)
            except LabError as error:
                self._record_problem(started, error)
            else:
                started.steps_done = steps_due
                self._record(started, "readmitted", share=round(steps_due / action.steps, 3))

    def _undo(self, started: StartedAction) -> HealFailure | None:
        why = heal_entry(started.entry, self._targets.cluster, self._targets) or close_ledger_entry(self._ledger, started.entry)
        self._watchdog.ledger_changed()
        if why is not None:
            return HealFailure(started.entry, why)
        del self.in_place[started.action.action]
        started.ended_at_s = self._recorder.now_s()
        self._record(started, "ended")
        return None

    def _record_problem(self, started: StartedAction, error: Exception) -> None:
        """Record a failed attempt, unless the previous one failed in the same way."""
        problem = f"{error.failure}: {error.cause}" if isinstance(error, LabError) else str(error)
        if problem != started.problem:
            started.problem = problem
            self._record(started, "failed", reason=problem[:300])

    def _record(self, started: StartedAction, change: str, **more: Any) -> None:
        """Record a change of an action. A history that cannot be written must not stop the undoing."""
        fields = {"action": started.action.action, "change": change, "number": started.number, **more}
        try:
            started.event = self._recorder.record("action", cause=started.event, sync=True, **fields)
        except LabError:
            if change != "ended":
                raise
