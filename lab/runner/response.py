"""Runs the response to the incident: takes the steps of the runbook and the user's commands, and notices the recovery."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError, Refused
from lab.core.reasons import ReasonCode
from lab.experiments.experiment import Experiment
from lab.experiments.runbook import is_possible
from lab.experiments.runbook_files import parse_manual_action
from lab.faults.operator_action import LoadShedding, OperatorAction
from lab.history.recorder import Recorder
from lab.runner.actions import ActionRunner, StartedAction
from lab.runner.control import Command, ControlServer
from lab.runner.heal import HealFailure
from lab.runner.link_judge import Judgement, LinkJudge
from lab.runner.timeline import timeline_end_s

START_ATTEMPTS_MAX = 3
"""A step is given up after this many attempts. Each one may wait several seconds for the cluster."""
UNDO_GRACE_S = 120.0
"""The watchdog undoes an action this long after the planned end of the run. The runner may need 30 s for each of several actions."""
WATCH_AFTER_LAST_LINK_S = 60.0
"""With `stop_early`, the run goes on this long after the last expected link, because a link fires at the very start of its damage."""


@dataclass(slots=True)
class RunbookProgress:
    """Tracks the steps of a runbook and their triggers. Times are seconds on the run clock.

    Args:
        steps: the runbook.
        origin_s: the end of the steady phase.
        fired_at_s: the time of each link that has fired.
        started: the started steps, by their place in the runbook.
        failed_at_s: the time at which a step was given up, by its place. Later steps count from then, as an operator would go on.
    """

    steps: Sequence[OperatorAction]
    origin_s: float
    fired_at_s: dict[int, float] = field(default_factory=dict)
    started: dict[int, StartedAction] = field(default_factory=dict)
    failed_at_s: dict[int, float] = field(default_factory=dict)

    @property
    def pending(self) -> list[int]:
        """Return the places of the steps that have not been taken."""
        return [number for number in range(len(self.steps)) if number not in self.started and number not in self.failed_at_s]

    @property
    def awaited_links(self) -> set[int]:
        """Return the links that a step waits for."""
        return {step.after_link for step in self.steps if step.after_link is not None} - self.fired_at_s.keys()

    def due_at_s(self, number: int) -> float | None:
        """Return the time at which a step is due, or None while its trigger has not happened."""
        trigger_s = self._trigger_at_s(number)
        return None if trigger_s is None else trigger_s + self.steps[number].wait_s

    def _trigger_at_s(self, number: int) -> float | None:
        step = self.steps[number]
        if step.after_link is not None:
            return self.fired_at_s.get(step.after_link)
        if number == 0:
            return self.origin_s
        name = step.after_action or step.after_end_of
        earlier = max(place for place in range(number) if name in ("", self.steps[place].action))
        if (started := self.started.get(earlier)) is None:
            return self.failed_at_s.get(earlier)
        return started.ended_at_s if step.after_end_of else started.started_at_s


@dataclass(slots=True)
class Response:
    """Acts during one run. Call `prepare`, `begin`, then `advance` twice a second, and `finish` in any case."""

    experiment: Experiment
    clock: Clock
    recorder: Recorder
    actions: ActionRunner
    judge: LinkJudge
    control: ControlServer
    is_over: bool = False
    """The user has ended the run, or it may end early because it has recovered, is calm, or its links have fired."""
    _progress: RunbookProgress | None = None
    _undo_by_s: float = 0.0
    _failed_attempts: int = 0
    _is_recovered: bool = False
    _stop_at_s: float | None = None

    def prepare(self) -> None:
        """Start to judge the links, if a trigger or the end of the run depends on them."""
        has_link_triggers = any(step.after_link is not None for step in self.experiment.runbook)
        if self._watches_recovery or self.experiment.stop_early or has_link_triggers:
            self.judge.start()

    def begin(self, origin_s: float) -> None:
        """Allow actions from now on. `origin_s` is the end of the steady phase on the run clock."""
        self._progress = RunbookProgress(self.experiment.runbook, origin_s)
        self._undo_by_s = self.clock.now_s() + timeline_end_s(self.experiment) + UNDO_GRACE_S
        if self.experiment.hold:
            self.control.accept_commands()

    def advance(self, *, in_recovery_phase: bool) -> None:
        """Do everything that is due.

        Raises:
            Aborted: the ledger or the history cannot be written, or the links cannot be judged.
            NotHealed: an action could not be undone.
        """
        if (progress := self._progress) is None:
            return
        if self.experiment.stop_early and in_recovery_phase and not self.is_over:
            self._stop_early_if_due(progress)
        judge_recovery, judgement = in_recovery_phase and self._watches_recovery, None
        if judge_recovery or progress.awaited_links:
            judgement = self.judge.poll(progress.awaited_links, judge_recovery=judge_recovery)
        if judgement:
            progress.fired_at_s |= dict(judgement.fired)
        self._start_due_steps(progress)
        if self.experiment.hold:
            self.control.answer(self._execute)
        self.actions.advance()
        if judgement and judge_recovery:
            self._note_recovery(judgement, progress)

    def finish(self) -> list[HealFailure]:
        """Undo all actions, take no more commands, and return the actions that are not confirmed as undone."""
        self._progress = None
        failed = self.actions.undo_all()
        self.judge.end()
        self.control.remove()
        return failed

    @property
    def _watches_recovery(self) -> bool:
        return self.experiment.recovery_ends_early or self.experiment.hold

    def _stop_early_if_due(self, progress: RunbookProgress) -> None:
        if self.experiment.expected.links:
            self._stop_at_s = self._stop_at_s or self._judge_stop_time_s(progress)
            self.is_over = self._stop_at_s is not None and self.recorder.now_s() >= self._stop_at_s
        else:
            self.is_over = self._is_calm_after_minimum(progress)
        if self.is_over:
            why = "the expected links have fired" if self.experiment.expected.links else "the platform is calm"
            self.recorder.record("recovery", sync=True, state=f"stopped early, because {why}", reason_code=ReasonCode.STOPPED_EARLY.value)

    def _is_calm_after_minimum(self, progress: RunbookProgress) -> bool:
        """Return whether the recovery phase has lasted `recovery_s_min`, and a new judgement finds the platform calm."""
        recovery_begin_s = progress.origin_s + self.experiment.outage_s + self.experiment.flood_s
        if self.recorder.now_s() < recovery_begin_s + (self.experiment.recovery_s_min or 0):
            return False
        judgement = self.judge.poll((), judge_recovery=False, judge_calm=True)
        return judgement is not None and judgement.is_calm

    def _judge_stop_time_s(self, progress: RunbookProgress) -> float | None:
        """Return when the run may stop, if that is known. A link is judged only until it fires, because that takes CPU from the nodes."""
        expected = set(self.experiment.expected.links)
        if (judgement := self.judge.poll(expected - progress.fired_at_s.keys(), judge_recovery=False)) is None:
            return None
        progress.fired_at_s |= dict(judgement.fired)
        if judgement.metastable_decided_at_s is None or not expected <= progress.fired_at_s.keys():
            return None
        return max(judgement.metastable_decided_at_s, max(progress.fired_at_s[link] for link in expected) + WATCH_AFTER_LAST_LINK_S)

    def _start_due_steps(self, progress: RunbookProgress) -> None:
        """Start the steps that are due. A step waits while the same action is still in place."""
        for number in progress.pending:
            step, due_s = progress.steps[number], progress.due_at_s(number)
            if due_s is None or due_s > self.recorder.now_s() or step.action in self.actions.in_place:
                continue
            try:
                progress.started[number] = self.actions.start(step, number, self._undo_by_s)
            except Aborted:
                raise
            except (LabError, ValueError) as error:
                self._failed_attempts += 1
                if self._failed_attempts < START_ATTEMPTS_MAX:
                    return
                self.actions.record_failure(step, number, error if isinstance(error, LabError) else LabError("read a reply", str(error)))
                progress.failed_at_s[number] = self.recorder.now_s()
            self._failed_attempts = 0

    def _execute(self, command: Command) -> str:
        if command.verb == "end":
            self.is_over = True
            self.recorder.record("recovery", sync=True, state="ended by the user")
            return "The run ends as soon as its faults are over, undoes all actions, and writes its report."
        if command.verb == "release":
            self.actions.release(command.action)
            action = self.actions.in_place[command.action].action
            ramp = f" The load returns in {action.steps} steps, {action.step_s:g} s apart." if isinstance(action, LoadShedding) else ""
            return f"{command.action} is being released.{ramp}"
        action = parse_manual_action(command.action, command.settings)
        if not is_possible(action, self.experiment):
            raise Refused(f"start {action.action}", f"this experiment has no {action.needs}", "choose another action: lab act")
        if problem := self.actions.start(action, None, self._undo_by_s).problem:
            return f"{action.action} has met a problem, and the lab keeps trying: {problem}"
        return f"{action.action} has started."

    def _note_recovery(self, judgement: Judgement, progress: RunbookProgress) -> None:
        """End the run if it has recovered and the runbook has nothing left to do. A held run only records the recovery."""
        is_recovered = judgement.recovered_at_s is not None
        if self.experiment.hold:
            if is_recovered != self._is_recovered:
                self.recorder.record("recovery", state="recovered" if is_recovered else "relapsed")
            self._is_recovered = is_recovered
            return
        has_steps_due = any(progress.due_at_s(number) is not None for number in progress.pending)
        has_releases_due = any(started.release_at_s is not None for started in self.actions.in_place.values())
        changed_s = max((started.ended_at_s or started.started_at_s for started in progress.started.values()), default=0.0)
        has_outlasted_actions = judgement.until_s - changed_s >= self.experiment.recovery_stable_s
        if is_recovered and has_outlasted_actions and not has_steps_due and not has_releases_due:
            self.recorder.record("recovery", sync=True, state="ended early", judged_seq=judgement.last_seq)
            self.is_over = True
