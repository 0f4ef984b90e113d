"""Reads from a history what became of an operator's actions.

An *action* tries to end a failure. It is taken by hand, or is a step of the experiment's *runbook*.
Such a step waits for an earlier step, or for a *link*, which is one stage of the cascade. Each
action leaves one event for each *change* of its state: started, witnessed (its effect was
measured), failed, released (undoing it began) and ended.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.history.experiment import StoredStep
from lab.history.history import Event, History

_WORDS_BY_FAILED_STATUS = {
    "not started": "never started",
    "no effect": "had no visible effect",
    "failed": "failed",
}


class ActionResult(VerdictPart):
    """Says what became of one action. Times are seconds on the run clock."""

    action: str
    step: int | None = Field(
        description="its place in the runbook, from 0; null if it was taken by hand"
    )
    status: Literal["effective", "no effect", "failed", "not started"]
    reason: str = Field(description="the measured effect, or why there is none")
    settings: dict[str, Any] = Field(
        default_factory=dict, description="the settings that it ran with, without its trigger"
    )
    started_at_s: float | None = None
    released_at_s: float | None = Field(
        None,
        description="time at which undoing it began; null if it lasted until the end of the run",
    )
    ended_at_s: float | None = Field(
        None,
        description="time at which it was completely undone; null if the end of the run undid it",
    )

    @property
    def is_ineffective_step(self) -> bool:
        """Return whether this is a step of the runbook that was tried, but had no effect."""
        return self.step is not None and self.status in {"no effect", "failed"}


def action_results(history: History, fired_at_s: Mapping[int, float]) -> list[ActionResult]:
    """Return the actions in the order of their start, followed by the steps that never started.

    Args:
        history: the run.
        fired_at_s: the time of each link that fired, by its number.
    """
    all_changes = _changes_of_actions(history)
    results = [_attempted_action(changes) for changes in all_changes if _was_attempted(changes)]

    attempted = {result.step for result in results}
    steps = history.experiment.runbook
    for number, step in enumerate(steps):
        if number not in attempted:
            reason = _why_not_started(step, steps[:number], attempted, fired_at_s)
            results.append(
                ActionResult(action=step.action, step=number, status="not started", reason=reason)
            )
    return results


def _changes_of_actions(history: History) -> Collection[dict[str, Event]]:
    """Return for each action the first event of each change, such as `{"started": event}`."""
    heal = history.first_event("phase", phase="heal")

    changes_by_action: dict[object, dict[str, Event]] = {}
    for event in history.events_of("action"):
        # The final heal undoes every action, which is not the action's own release or end.
        if heal is None or event.seq < heal.seq or event["change"] == "witnessed":
            changes = changes_by_action.setdefault(event.get("number"), {})
            changes.setdefault(event["change"], event)
    return changes_by_action.values()


def _was_attempted(changes: Collection[str]) -> bool:
    return "started" in changes or "failed" in changes


def _attempted_action(changes: Mapping[str, Event]) -> ActionResult:
    status: Literal["effective", "no effect", "failed"]
    if "witnessed" in changes:
        status = "effective"
        reason = changes["witnessed"].get("evidence", "")
    elif "failed" in changes:
        # If the action had started, it was the check of its effect that failed.
        status = "no effect" if "started" in changes else "failed"
        reason = changes["failed"].get("reason", "")
    else:
        status = "no effect"
        reason = "the lab could not measure it while it was in place"

    first = changes.get("started") or changes["failed"]
    times_s = {change: event.at_s for change, event in changes.items()}
    return ActionResult(
        action=first["action"],
        step=first.get("step"),
        status=status,
        reason=reason,
        settings=first.get("settings") or {},
        started_at_s=times_s.get("started"),
        released_at_s=times_s.get("released"),
        ended_at_s=times_s.get("ended"),
    )


def _why_not_started(
    step: StoredStep,
    earlier_steps: Sequence[StoredStep],
    attempted: Collection[int | None],
    fired_links: Collection[int],
) -> str:
    if step.after_link is None:
        awaited = _awaited_step(step, earlier_steps)
        if awaited is not None and awaited not in attempted:
            return f"it follows {earlier_steps[awaited].action}, which never started"
    elif step.after_link not in fired_links:
        return f"its trigger, link {step.after_link}, never fired"
    return "the run ended before it was due"


def _awaited_step(step: StoredStep, earlier_steps: Sequence[StoredStep]) -> int | None:
    """Return the number of the step that this one waits for. By default, it is the previous one."""
    name = step.after_action or step.after_end_of
    for number in reversed(range(len(earlier_steps))):
        if not name or earlier_steps[number].action == name:
            return number
    return None


def inconclusive_reasons(actions: Sequence[ActionResult]) -> list[str]:
    """Say why the run proves nothing about its runbook. Actions by hand do not count."""
    steps = [result for result in actions if result.step is not None]
    if steps and all(step.status == "not started" for step in steps):
        why = steps[0].reason
        return [f"the runbook never started, so this run proves nothing about it: {why}"]

    return [
        f"action {step.action} had no visible effect, so this run proves nothing: {step.reason}"
        for step in steps
        if step.is_ineffective_step
    ]


def missed_action_reasons(actions: Sequence[ActionResult]) -> list[str]:
    """Name the actions that did not happen, unless there are `inconclusive_reasons`.

    A missed step alone does not spoil the run: an earlier step may have prevented its trigger.
    """
    if inconclusive_reasons(actions):
        return []

    return [
        f"action {result.action} {_WORDS_BY_FAILED_STATUS[result.status]}: {result.reason}"
        for result in actions
        if result.status in _WORDS_BY_FAILED_STATUS
    ]
