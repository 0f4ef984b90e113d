"""Describes the response to the incident: the actions, the recovery, and a runbook that repeats the actions."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from lab.checkers.actions import ActionResult, action_results
from lab.checkers.recovery import Recovery
from lab.checkers.verdict import Verdict
from lab.core.formatting import offset, pluralize, unwrap
from lab.faults.operator_action import TIMING_FIELDS
from lab.faults.table import OPERATOR_ACTIONS
from lab.history.history import History

RUNBOOK_FILE = "runbook.yaml"
TRIGGER_LINKS = (4, 3, 2, 1, 0)
"""A recorded runbook waits for the first of these links that had fired. Later links fire at very different times from run to run."""


def describe_outcome(recovery: Recovery) -> str:
    """Return a clause that says whether and when the platform recovered."""
    origin = "the first action" if recovery.has_acted else "the last fault was healed"
    if recovery.after_s == 0:
        return f"was already steady {'at' if recovery.has_acted else 'when'} {origin}"
    if recovery.after_s is not None:
        return f"recovered {recovery.after_s:.0f} s after {origin}"
    verb = "had not recovered" if recovery.status == "not recovered" else "may have recovered"
    return f"{verb} {recovery.watched_s:.0f} s after {origin}"


def describe_recovery(recovery: Recovery) -> str:
    """Return sentences on the recovery and its cost."""
    costs = []
    if recovery.requests:
        costs.append(f" In that time, {recovery.requests_failed:,} of {pluralize(recovery.requests, 'request')} failed.")
    if recovery.lost_lines is not None:
        costs.append(f" The whole run lost {pluralize(recovery.lost_lines, 'log line')}.")
    return f"The platform {describe_outcome(recovery)}: {recovery.reason}.{''.join(costs)}"


def action_lines(recovery: Recovery | None) -> Iterator[str]:
    """Yield a line of the terminal's summary for each action."""
    for row in _action_rows(recovery) if recovery else ():
        yield f"  action {row['action']:<16}{row['started']:>7}  {row['status']}: {row['reason']}"


def recovery_lines(recovery: Recovery | None) -> Iterator[str]:
    """Yield a line of the terminal's summary for each action and each fired link."""
    yield from action_lines(recovery)
    for link in recovery.links if recovery else ():
        yield f"  link {link.link} {'did not recover' if link.after_s is None else f'recovered after {link.after_s:.0f} s'}"


def recovery_context(history: History, verdict: Verdict) -> dict[str, Any] | None:
    """Return the template variables of the report's section on the recovery, or None if the run has none."""
    if (recovery := verdict.recovery) is None:
        return None
    return {"result": recovery, "actions": _action_rows(recovery), "runbook": runbook_yaml(history, verdict), "file": RUNBOOK_FILE}


def buttons_context(history: History, origin_s: float) -> dict[str, Any] | None:
    """Return the template variables of the live page's buttons, or None if the run is not held. Times count from `origin_s`."""
    header = history.first_event("run")
    if header is None or not header["experiment"].get("hold"):
        return None
    newest = {result.action: result for result in action_results(history, {}) if result.started_at_s is not None}
    rows = [
        {"action": name, "title": kind.title, "help": unwrap(kind.__doc__), "state": describe_state(newest.get(name), origin_s)}
        for name, kind in OPERATOR_ACTIONS.items()
        if not kind.needs or _setting(header["experiment"], kind.needs)
    ]
    last = history.last_event("recovery")
    return {"rows": rows, "is_recovered": last is not None and last.get("state") == "recovered"}


def describe_state(result: ActionResult | None, origin_s: float) -> str:
    """Say what an action of a run in progress is doing. Times count from `origin_s`."""
    if result is None or result.started_at_s is None:
        return "not started"
    if result.ended_at_s is not None:
        return f"ended at {offset(result.ended_at_s - origin_s)}"
    if result.released_at_s is not None:
        return f"being released since {offset(result.released_at_s - origin_s)}"
    effect = result.reason if result.status == "effective" else "no effect is visible yet"
    return f"in place since {offset(result.started_at_s - origin_s)}; {effect}"


def runbook_yaml(history: History, verdict: Verdict) -> str:
    """Return a runbook file that repeats the run's actions, or "" if there were none."""
    actions = verdict.recovery.actions if verdict.recovery else []
    by_hand = any(action.step is None for action in actions)
    steps = _recorded_steps(history, verdict, actions) if by_hand else history.header["experiment"].get("runbook", [])
    return "".join(["runbook:\n", *map(_step_yaml, steps)]) if steps else ""


def _recorded_steps(history: History, verdict: Verdict, actions: Sequence[ActionResult]) -> list[dict[str, Any]]:
    """Return a step for each action that started. The first one waits for a link, and each other one for its predecessor."""
    started = [(action.started_at_s, action) for action in actions if action.started_at_s is not None]
    if not started:
        return []
    steady = history.phase_span_s("steady")
    fired = ((link, at_s) for link in TRIGGER_LINKS if (at_s := verdict.link(link).fired_at_s) is not None and at_s <= started[0][0])
    link, previous_s = next(fired, (None, steady[1] if steady else 0.0))
    steps = []
    for at_s, action in started:
        for_s = None if action.released_at_s is None else round(action.released_at_s - at_s)
        steps.append({"action": action.action, "after_link": link, "wait_s": round(at_s - previous_s), **action.settings, "for_s": for_s})
        link, previous_s = None, at_s
    return steps


def _step_yaml(step: Mapping[str, Any]) -> str:
    """Write a step without its defaults. JSON values are YAML too."""
    fields = OPERATOR_ACTIONS[step["action"]].model_fields if step["action"] in OPERATOR_ACTIONS else {}
    names = [name for name in dict.fromkeys([*TIMING_FIELDS, *step]) if name in step and name in fields and name != "action"]
    lines = [f"    {name}: {_yaml_value(step[name])}\n" for name in names if step[name] != fields[name].default]
    return "".join([f"  - action: {step['action']}\n", *lines])


def _yaml_value(value: object) -> str:
    return f"{value:.12g}" if isinstance(value, float) else json.dumps(value)


def _action_rows(recovery: Recovery) -> list[dict[str, str]]:
    def when(at_s: float | None) -> str:
        return "-" if at_s is None else f"{at_s - recovery.counted_from_s:.0f} s"

    return [
        {
            "action": action.action,
            "by": "hand" if action.step is None else "runbook",
            "started": when(action.started_at_s),
            "ended": "end of the run" if action.started_at_s is not None and action.ended_at_s is None else when(action.ended_at_s),
            "status": action.status,
            "reason": action.reason,
        }
        for action in recovery.actions
    ]


def _setting(experiment: Mapping[str, Any], path: str) -> object:
    group, _, name = path.partition(".")
    return experiment.get(group, {}).get(name)
