"""Plays the operator who responds to the incident, and decides whether the run may end early.

The operator's actions come from the experiment's *runbook*, or from the user if the run is *held*
open with `--hold`. A step of the runbook may wait until the samples show a certain *link*, a
numbered step of the cascading failure.

To *release* an action is to begin its undo, which can take several steps.

A run ends before its time in three cases: the user ends it, the platform has recovered
(`recovery_ends_early`), or the experiment's result is clear even without a recovery (`stop_early`).
"""

from dataclasses import dataclass

from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError, Refused
from lab.experiments.experiment import Experiment
from lab.experiments.runbook import is_possible
from lab.experiments.runbook_files import parse_manual_action
from lab.faults.operator_action import LoadShedding
from lab.history.recorder import Recorder
from lab.runner.actions import ActionRunner
from lab.runner.control import ControlServer, OperatorCommand
from lab.runner.early_stop import EarlyStop
from lab.runner.heal import HealFailure
from lab.runner.link_judge import Judgement, LinkJudge
from lab.runner.runbook_progress import RunbookProgress
from lab.runner.timeline import timeline_end_s

START_ATTEMPTS_MAX = 3
"""A step is given up after this many failed starts in a row, of any step. Each may take seconds."""

UNDO_GRACE_S = 120.0
"""The watchdog process undoes an action this long after the planned end of the run. The runner
itself may need 30 s to undo each of several actions."""


@dataclass(slots=True)
class IncidentResponder:
    """Responds during one run, and sets `is_over` when the recovery phase may end.

    Call `prepare` and `begin`, then `advance` twice a second, and `finish` in any case.
    """

    experiment: Experiment
    clock: Clock
    recorder: Recorder
    actions: ActionRunner
    judge: LinkJudge
    control: ControlServer
    is_over: bool = False

    _runbook: RunbookProgress | None = None  # This is set from `begin` until `finish`.
    _early_stop: EarlyStop | None = None
    _undo_deadline_s: float = 0.0  # on the monotonic clock
    _failed_starts_in_a_row: int = 0
    _was_recovered: bool = False

    def prepare(self) -> None:
        """Start the judge's process, if a trigger or the end of the run depends on it."""
        has_link_triggers = any(step.after_link is not None for step in self.experiment.runbook)
        if self._watches_recovery or self.experiment.stop_early or has_link_triggers:
            self.judge.ensure_started()

    def begin(self, origin_s: float) -> None:
        """Allow actions from now on. `origin_s` is the end of the steady phase on the run clock."""
        self._runbook = RunbookProgress(self.experiment.runbook, origin_s)
        self._undo_deadline_s = self.clock.now_s() + timeline_end_s(self.experiment) + UNDO_GRACE_S
        if self.experiment.stop_early:
            self._early_stop = EarlyStop(self.experiment, self.recorder, self.judge, self._runbook)
        if self.experiment.hold:
            self.control.accept_commands()

    def advance(self, *, in_recovery_phase: bool) -> None:
        """Start and release the actions that are due, and check whether the run may end.

        Raises:
            Aborted: the ledger or the history cannot be written, or the links cannot be judged.
            NotHealed: an action could not be undone.
        """
        runbook = self._runbook
        if runbook is None:
            return

        if in_recovery_phase:
            self._end_if_result_is_clear()

        judge_recovery = in_recovery_phase and self._watches_recovery
        judgement = self._poll_judge(runbook, judge_recovery=judge_recovery)

        self._start_due_steps(runbook)
        if self.experiment.hold:
            self.control.answer(self._execute)
        self.actions.advance()

        if judgement is None or not judge_recovery:
            return
        if self.experiment.hold:
            self._record_recovery_change(judgement)
        else:
            self._end_if_recovered(judgement, runbook)

    def finish(self) -> list[HealFailure]:
        """Undo all actions and take no more commands. Return the actions that are not undone."""
        self._runbook = None
        failures = self.actions.undo_all()
        self.judge.end()
        self.control.remove()
        return failures

    @property
    def _watches_recovery(self) -> bool:
        return self.experiment.recovery_ends_early or self.experiment.hold

    def _poll_judge(self, runbook: RunbookProgress, *, judge_recovery: bool) -> Judgement | None:
        """Return a new judgement, if one is needed and ready, and tell the runbook of its links."""
        if not judge_recovery and not runbook.awaited_links:
            return None

        judgement = self.judge.poll(runbook.awaited_links, judge_recovery=judge_recovery)
        if judgement:
            runbook.note_fired_links(judgement.fired)
        return judgement

    # Following the runbook

    def _start_due_steps(self, runbook: RunbookProgress) -> None:
        for index in runbook.pending:
            due_s = runbook.due_at_s(index)
            is_due = due_s is not None and due_s <= self.recorder.now_s()
            # An action must be undone before it starts again.
            if not is_due or runbook.steps[index].action in self.actions.in_place:
                continue

            if error := self._try_start(runbook, index):
                self._failed_starts_in_a_row += 1
                if self._failed_starts_in_a_row < START_ATTEMPTS_MAX:
                    return  # The next `advance` tries again.
                self.actions.record_failure(runbook.steps[index], index, error)
                runbook.failed_at_s[index] = self.recorder.now_s()
            self._failed_starts_in_a_row = 0

    def _try_start(self, runbook: RunbookProgress, index: int) -> LabError | None:
        """Start a step. Return its error if another attempt may succeed."""
        step = runbook.steps[index]
        try:
            runbook.started[index] = self.actions.start(step, index, self._undo_deadline_s)
        except Aborted:
            raise
        except LabError as error:
            return error
        except ValueError as error:  # The output of a command on a node could not be parsed.
            return LabError("read a reply", str(error))
        return None

    # Carrying out the user's commands

    def _execute(self, command: OperatorCommand) -> str:
        """Carry out a command of the user, and return the reply."""
        if command.verb == "end":
            return self._end_by_hand()
        if command.verb == "release":
            return self._release_by_hand(command.action)
        return self._start_by_hand(command)

    def _end_by_hand(self) -> str:
        self.is_over = True
        self.recorder.record("recovery", sync=True, state="ended by the user")
        return (
            "The run ends as soon as its faults are over, undoes all actions, "
            "and writes its report."
        )

    def _release_by_hand(self, name: str) -> str:
        self.actions.release(name)

        reply = f"{name} is being released."
        action = self.actions.in_place[name].action
        if isinstance(action, LoadShedding):
            reply += f" The load returns in {action.steps} steps, {action.step_s:g} s apart."
        return reply

    def _start_by_hand(self, command: OperatorCommand) -> str:
        action = parse_manual_action(command.action, command.settings)
        name = action.action
        if not is_possible(action, self.experiment):
            cause = f"this experiment has no {action.needs}"
            raise Refused(f"start {name}", cause, "choose another action: lab act")

        started = self.actions.start(
            action, runbook_index=None, undo_by_monotonic_s=self._undo_deadline_s
        )
        if started.problem:
            return f"{name} has met a problem, and the lab keeps trying: {started.problem}"
        return f"{name} has started."

    # Deciding when the run ends

    def _end_if_result_is_clear(self) -> None:
        if self._early_stop and not self.is_over:
            self.is_over = self._early_stop.poll()

    def _record_recovery_change(self, judgement: Judgement) -> None:
        """Record when a held run recovers or relapses. Its user decides when it ends."""
        is_recovered = judgement.recovered_at_s is not None
        if is_recovered != self._was_recovered:
            self.recorder.record("recovery", state="recovered" if is_recovered else "relapsed")
        self._was_recovered = is_recovered

    def _end_if_recovered(self, judgement: Judgement, runbook: RunbookProgress) -> None:
        """End the run if the platform has recovered, and the runbook has nothing left to do."""
        if judgement.recovered_at_s is None:
            return

        in_place = self.actions.in_place.values()
        has_planned_steps = any(runbook.due_at_s(index) is not None for index in runbook.pending)
        has_planned_releases = any(started.release_at_s is not None for started in in_place)
        if has_planned_steps or has_planned_releases:
            return

        since_last_action_s = judgement.until_s - runbook.last_change_s
        if since_last_action_s >= self.experiment.recovery_stable_s:
            judged_seq = judgement.last_seq
            self.recorder.record("recovery", sync=True, state="ended early", judged_seq=judged_seq)
            self.is_over = True
