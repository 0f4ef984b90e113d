"""Carries out an operator's *actions*, such as shedding load or stopping the log shippers.

Before an action starts, its undo is stored in the *ledger* (a file) and at the agent on the nodes.
If the run dies, that agent or the *watchdog* process undoes it. The history records each state:

    started -> witnessed (its effect was seen) -> released (its undo has begun) -> ended

Shed load is "readmitted" in parts before the end. A "failed" attempt is recorded, and tried again.

No method waits for an effect. Instead, the run calls `advance` regularly, which does what is due.
`lab.runner.response` decides when an action starts.
"""

from dataclasses import dataclass, field, replace
from typing import Any

from lab.core.errors import LabError, Refused
from lab.core.ledger import Ledger, LedgerEntry
from lab.faults.operator_action import (
    TIMING_FIELDS,
    Baseline,
    LoadShedding,
    OperatorAction,
    Targets,
)
from lab.history.recorder import Recorder
from lab.runner import heal
from lab.runner.watchdog_client import Watchdog

CHECK_INTERVAL_S = 2.0
"""The effect is checked this often until it is seen. A check may start kubectl, which costs CPU."""

REAPPLY_INTERVAL_S = 5.0
"""Some actions are applied again at this interval. A new pod needs about this long to start."""


@dataclass(slots=True)
class StartedAction:
    """Tracks an action from its start until it is undone. Times are seconds on the run clock."""

    action: OperatorAction
    number: int  # identifies the action in the history, counting from 1
    baseline: Baseline  # the state that the undo restores
    entry: LedgerEntry
    started_at_s: float
    release_at_s: float | None  # when the undo begins, or None for the end of the run
    last_event: int | None = None  # the cause of the action's next event
    ended_at_s: float | None = None
    next_check_s: float = 0.0
    readmitted_parts: int = 0  # how many parts of the shed load have been let back in
    is_applied: bool = False
    is_witnessed: bool = False
    is_releasing: bool = False
    problem: str = ""  # the error of the latest failed attempt, if any


@dataclass(eq=False)
class ActionRunner:
    """Carries out the actions of one run. Only the run's own thread may use this class."""

    run_name: str
    targets: Targets  # the cluster and the clients that the actions change
    ledger: Ledger
    recorder: Recorder
    watchdog: Watchdog
    in_place: dict[str, StartedAction] = field(default_factory=dict)  # not yet undone, by name
    _last_number: int = 0

    def start(
        self, action: OperatorAction, runbook_index: int | None, undo_by_monotonic_s: float
    ) -> StartedAction:
        """Store the action's undo, and apply the action. If applying fails, `advance` retries it.

        Args:
            action: the action to start.
            runbook_index: its place in the runbook, or None if the user starts it by hand.
            undo_by_monotonic_s: when the watchdog and the agent undo it, if the run has not.

        Raises:
            Refused: the action is already in place.
            Aborted: the ledger or the history cannot be written.
            LabError: the cluster did not answer, and nothing was changed.
        """
        name = action.action
        if name in self.in_place:
            raise Refused(f"start {name}", "it is already in place", f"lab act {name} --release")

        self.watchdog.ensure_ready()
        baseline = action.read_baseline(self.targets)
        self._last_number += 1
        number = self._last_number
        entry = self._store_undo(action, number, baseline, undo_by_monotonic_s)

        now_s = self.recorder.now_s()
        release_at_s = None if action.for_s is None else now_s + action.for_s
        started = StartedAction(
            action, number, baseline, entry, started_at_s=now_s, release_at_s=release_at_s
        )
        self.in_place[name] = started

        shown_settings = action.model_dump(mode="json", exclude={"action", *TIMING_FIELDS})
        self._record(started, "started", step=runbook_index, settings=shown_settings)
        self._apply_and_check(started)
        return started

    def _store_undo(
        self, action: OperatorAction, number: int, baseline: Baseline, undo_by_monotonic_s: float
    ) -> LedgerEntry:
        """Store the undo in the ledger, and then at the agent."""
        name = action.action
        record = {"settings": action.model_dump(mode="json"), "baseline": baseline}
        entry = LedgerEntry(f"{self.run_name}/action-{number}", name, record, undo_by_monotonic_s)
        heal.open_ledger_entry(self.ledger, entry, name, on_failure="the action was not started")
        self.watchdog.ledger_changed()

        # The agent needs the undo as a list of commands. Running the undo on a cluster that only
        # records commands, and without the clients of Consul, yields them and changes nothing.
        cluster = self.targets.cluster
        commands: list[dict[str, Any]] = []
        recording_cluster = heal.recording_copy(cluster, commands)

        try:
            action.undo(replace(self.targets, cluster=recording_cluster, queries=None), baseline)
            undo_after_s = entry.heal_by_s - cluster.clock.now_s()
            cluster.nodes.register_undo(entry.id, commands, undo_after_s)
        except LabError:
            heal.close_ledger_entry(self.ledger, entry)  # Nothing has changed yet.
            raise
        return entry

    def record_failure(self, action: OperatorAction, runbook_index: int, error: LabError) -> None:
        """Record that an action of the runbook could not be started."""
        self._last_number += 1
        self.recorder.record(
            "action",
            sync=True,
            action=action.action,
            change="failed",
            number=self._last_number,
            step=runbook_index,
            reason=f"{error.failure}: {error.cause}",
        )

    def release(self, name: str) -> None:
        """Make the next `advance` begin to undo an action, or raise `Refused`."""
        started = self.in_place.get(name)
        if started is None:
            raise Refused(f"release {name}", "it is not in place", "lab act")
        if started.is_releasing:
            raise Refused(f"release {name}", "it is already being released", "lab act")

        started.release_at_s = self.recorder.now_s()

    def advance(self) -> None:
        """Check, reapply or release each action as it is due. A failed undo raises `NotHealed`."""
        for started in list(self.in_place.values()):
            now_s = self.recorder.now_s()
            if started.release_at_s is not None and now_s >= started.release_at_s:
                self._advance_release(started, elapsed_s=now_s - started.release_at_s)
            elif now_s >= started.next_check_s:
                self._apply_and_check(started)

    def _apply_and_check(self, started: StartedAction) -> None:
        """Apply the action if it needs that, check for its effect, and schedule the next check."""
        action = started.action
        evidence = None
        try:
            if not started.is_applied or action.is_reapplied:
                action.apply(self.targets, started.baseline)
                started.is_applied = True
            if not started.is_witnessed:
                evidence = action.prove_effect(self.targets, started.baseline)
        except (LabError, ValueError) as error:  # A busy Docker daemon can lose a program's output.
            self._record_problem(started, error)

        if evidence:
            started.is_witnessed = True
            self._record(started, "witnessed", evidence=evidence)

        interval_s = REAPPLY_INTERVAL_S if started.is_witnessed else CHECK_INTERVAL_S
        started.next_check_s = self.recorder.now_s() + interval_s

    def _advance_release(self, started: StartedAction, elapsed_s: float) -> None:
        """Do the part of a release that is due `elapsed_s` after its beginning."""
        if not started.is_releasing:
            if not started.is_witnessed:  # This is the last chance to see its effect.
                self._apply_and_check(started)
            started.is_releasing = True
            self._record(started, "released")

        # Shed load returns in parts, and the last part is the undo itself. With 3 parts that are
        # 10 s apart, a third of the load returns at once, another after 10 s, the rest after 20 s.
        action = started.action
        if isinstance(action, LoadShedding) and elapsed_s < (action.steps - 1) * action.step_s:
            self._readmit_load(started, action, elapsed_s)
            return

        failure = self._undo(started)
        if failure:
            raise heal.not_healed_error([failure])

    def _readmit_load(self, started: StartedAction, action: LoadShedding, elapsed_s: float) -> None:
        due_parts = 1 + int(elapsed_s / action.step_s)  # The first part is due at once.
        if due_parts <= started.readmitted_parts:
            return

        share = due_parts / action.steps
        try:
            action.readmit(self.targets, started.baseline, share)
        except LabError as error:
            self._record_problem(started, error)
        else:
            started.readmitted_parts = due_parts
            self._record(started, "readmitted", share=round(share, 3))

    def undo_all(self) -> list[heal.HealFailure]:
        """Undo every action that is in place, newest first, and return the failures."""
        failures = []
        for started in reversed(list(self.in_place.values())):
            failure = self._undo(started)
            if failure:
                failures.append(failure)
        return failures

    def _undo(self, started: StartedAction) -> heal.HealFailure | None:
        failure = heal.heal_and_close_entry(
            started.entry, self.ledger, self.targets.cluster, self.targets
        )
        self.watchdog.ledger_changed()
        if failure:
            return failure

        del self.in_place[started.action.action]
        started.ended_at_s = self.recorder.now_s()
        self._record(started, "ended")
        return None

    def _record_problem(self, started: StartedAction, error: Exception) -> None:
        """Record a failed attempt, unless the previous one failed in the same way."""
        problem = f"{error.failure}: {error.cause}" if isinstance(error, LabError) else str(error)
        if problem != started.problem:
            started.problem = problem
            self._record(started, "failed", reason=problem[:300])

    def _record(self, started: StartedAction, change: str, **details: Any) -> None:
        """Record an `action` event, with the action's previous event as its cause."""
        name = started.action.action
        fields = {"action": name, "change": change, "number": started.number, **details}
        cause = started.last_event
        try:
            started.last_event = self.recorder.record("action", cause=cause, sync=True, **fields)
        except LabError:
            # A history that cannot be written must not stop the undoing.
            if change != "ended":
                raise
