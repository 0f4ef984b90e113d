"""Reads from a history what became of the actions with which an operator tried to end a failure.

An action is taken by hand, or is a step of the experiment's runbook. A runbook step waits either
for an earlier step, or for a *link*, which is a numbered stage of the failure, to fire.

An action writes one event for each `change` of its state. A successful one has "started",
"witnessed" (its effect was measured), "released" (undoing it began) and "ended". The event "failed"
means that it could not start, or that its effect could not be measured.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.history.experiment import StoredStep
from lab.history.history import Event, History

ActionStatus = Literal["effective", "no effect", "failed", "not started"]
"""An action has "failed" only if it could not start. Once started, it has "no effect" at worst."""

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
    status: ActionStatus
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
        return self.step is not None and self.status in {"no effect", "failed"}


def action_results(history: History, fired_links: Collection[int] = ()) -> list[ActionResult]:
    """Return the actions in the order of their start, followed by the steps that never started.

    The numbers of the `fired_links` only serve to explain why a step never started.
    """
    events_by_action = defaultdict(list)
    for event in _action_events(history):
        action_id = event.get("number")
        events_by_action[action_id].append(event)

    attempts = [_read_attempt(events) for events in events_by_action.values()]
    results = [attempt for attempt in attempts if attempt is not None]

    attempted_steps = {result.step for result in results if result.step is not None}
    steps = history.experiment.runbook
    for index, step in enumerate(steps):
        if index not in attempted_steps:
            reason = _why_not_started(step, steps[:index], attempted_steps, fired_links)
            results.append(
                ActionResult(action=step.action, step=index, status="not started", reason=reason)
            )
    return results


def _action_events(history: History) -> Iterator[Event]:
    """Yield the events of all actions, without those that the run's final clean-up caused."""
    clean_up = history.first_event("phase", phase="heal")

    # The clean-up releases and ends every action. An effect that is measured late still counts.
    for event in history.events_of("action"):
        is_before_clean_up = clean_up is None or event.seq < clean_up.seq
        if is_before_clean_up or event["change"] == "witnessed":
            yield event


def _read_attempt(events: Sequence[Event]) -> ActionResult | None:
    """Read the events of one action. It is None if the action neither started nor failed."""
    started = _find_change(events, "started")
    failed = _find_change(events, "failed")
    first = started or failed
    if first is None:
        return None

    status: ActionStatus
    if witnessed := _find_change(events, "witnessed"):
        status = "effective"
        reason = witnessed.get("evidence", "")
    elif failed:
        # If the action had started, it was the check of its effect that failed.
        status = "no effect" if started else "failed"
        reason = failed.get("reason", "")
    else:
        status = "no effect"
        reason = "the lab could not measure it while it was in place"

    return ActionResult(
        action=first["action"],
        step=first.get("step"),
        status=status,
        reason=reason,
        settings=first.get("settings") or {},
        started_at_s=_time_of_change_s(events, "started"),
        released_at_s=_time_of_change_s(events, "released"),
        ended_at_s=_time_of_change_s(events, "ended"),
    )


def _find_change(events: Sequence[Event], change: str) -> Event | None:
    return next((event for event in events if event["change"] == change), None)


def _time_of_change_s(events: Sequence[Event], change: str) -> float | None:
    event = _find_change(events, change)
    return event.at_s if event else None


def _why_not_started(
    step: StoredStep,
    earlier_steps: Sequence[StoredStep],
    attempted_steps: Collection[int],
    fired_links: Collection[int],
) -> str:
    if step.after_link is not None and step.after_link not in fired_links:
        return f"its trigger, link {step.after_link}, never fired"

    awaited = _awaited_step(step, earlier_steps)
    if awaited is not None and awaited not in attempted_steps:
        return f"it follows {earlier_steps[awaited].action}, which never started"
    return "the run ended before it was due"


def _awaited_step(step: StoredStep, earlier_steps: Sequence[StoredStep]) -> int | None:
    """Return the index of the step that this one waits for, unless it waits for a link.

    That is the last earlier step with the named action, or without a name the previous step.
    """
    if step.after_link is not None or not earlier_steps:
        return None

    name = step.after_action or step.after_end_of
    if not name:
        return len(earlier_steps) - 1
    namesakes = [index for index, earlier in enumerate(earlier_steps) if earlier.action == name]
    return max(namesakes, default=None)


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
    """Name the actions by hand that did not work, and the steps that never started.

    Neither spoils the run. An earlier step may have prevented the trigger of a later one.
    """
    if inconclusive_reasons(actions):
        return []  # The verdict gives those reasons instead, which cover all steps that failed.

    return [
        f"action {result.action} {_WORDS_BY_FAILED_STATUS[result.status]}: {result.reason}"
        for result in actions
        if result.status in _WORDS_BY_FAILED_STATUS
    ]
