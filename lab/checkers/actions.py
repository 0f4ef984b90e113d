"""Reads from a history what became of each step of the runbook, and of each action that was taken by hand."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.history.experiment import StoredStep
from lab.history.history import Event, History


class ActionResult(VerdictPart):
    """Says what became of one action. Times are seconds on the run clock."""

    action: str
    step: int | None = Field(description="its place in the runbook, from 0; null if it was taken by hand")
    status: Literal["effective", "no effect", "failed", "not started"]
    reason: str = Field(description="the measured effect, or why there is none")
    settings: dict[str, Any] = Field(default_factory=dict, description="the settings that it ran with, without its trigger")
    started_at_s: float | None = None
    released_at_s: float | None = Field(None, description="time at which undoing it began; null if it lasted until the end of the run")
    ended_at_s: float | None = Field(None, description="time at which it was completely undone; null if the end of the run undid it")


def action_results(history: History, fired_at_s: Mapping[int, float]) -> list[ActionResult]:
    """Return the actions in the order of their start, followed by the steps that never started. `fired_at_s` has the fired links."""
    heal = history.first_event("phase", phase="heal")
    changes: dict[object, dict[str, Event]] = {}
    for event in history.events_of("action"):
        if heal is None or event.seq < heal.seq or event["change"] == "witnessed":
            changes.setdefault(event.get("number"), {}).setdefault(event["change"], event)
    results = [_result(events) for events in changes.values() if events.keys() & {"started", "failed"}]
    attempted, steps = {result.step for result in results}, history.experiment.runbook
    return results + [
        ActionResult(
            action=step.action, step=number, status="not started", reason=_why_not_started(steps[: number + 1], attempted, fired_at_s)
        )
        for number, step in enumerate(steps)
        if number not in attempted
    ]


def inconclusive_reasons(actions: Sequence[ActionResult]) -> list[str]:
    """Return a sentence for each reason why the run says nothing about its runbook. What was done by hand is not an experiment."""
    steps = [result for result in actions if result.step is not None]
    if steps and all(result.status == "not started" for result in steps):
        return [f"the runbook never started, so this run proves nothing about it: {steps[0].reason}"]
    broken = (result for result in steps if result.status in {"no effect", "failed"})
    return [f"action {result.action} had no visible effect, so this run proves nothing: {result.reason}" for result in broken]


def other_reasons(actions: Sequence[ActionResult]) -> list[str]:
    """Return a sentence for each other action that did not happen. An earlier step may have prevented its trigger."""
    if inconclusive_reasons(actions):
        return []
    words = {"not started": "never started", "no effect": "had no visible effect", "failed": "failed"}
    return [f"action {result.action} {words[result.status]}: {result.reason}" for result in actions if result.status in words]


def _result(events: Mapping[str, Event]) -> ActionResult:
    first = events.get("started") or events["failed"]
    times = {f"{change}_at_s": events[change].at_s for change in ("started", "released", "ended") if change in events}
    fields = {"action": first["action"], "step": first.get("step"), "settings": first.get("settings") or {}, **times}
    if "witnessed" in events:
        return ActionResult(status="effective", reason=events["witnessed"].get("evidence", ""), **fields)
    problem = events["failed"].get("reason", "") if "failed" in events else "the lab could not measure it while it was in place"
    return ActionResult(status="no effect" if "started" in events else "failed", reason=problem, **fields)


def _why_not_started(steps: Sequence[StoredStep], attempted: Collection[int | None], fired_at_s: Mapping[int, float]) -> str:
    """Explain why the last of these steps did not start."""
    *earlier, step = steps
    link, name = step.after_link, step.after_action or step.after_end_of
    if link is not None and link not in fired_at_s:
        return f"its trigger, link {link}, never fired"
    awaited = [number for number, other in enumerate(earlier) if link is None and (not name or other.action == name)]
    if awaited and awaited[-1] not in attempted:
        return f"it follows {earlier[awaited[-1]].action}, which never started"
    return "the run ended before it was due"
