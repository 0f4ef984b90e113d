"""Describes the response to an incident: the operator's actions, and the recovery.

An *action*, such as a restart, is started by hand or by a step of a *runbook*. A *held* run waits
after the incident, and its live page has a button for each action. Afterwards the report shows the
actions and the recovery, and offers a runbook file that repeats the actions.
"""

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
from lab.report.run.actions import action_title, name_first_action

RUNBOOK_FILE = "runbook.yaml"
RUNBOOK_START_LINKS = (4, 3, 2, 1, 0)
"""A recorded runbook waits for the first of these links that had fired before the first action.
The links from 5 on fire at very different times from run to run."""


def describe_outcome(recovery: Recovery) -> str:
    """Return a clause such as "recovered 42 s after the first action"."""
    if recovery.after_s == 0:
        if recovery.has_acted:
            return f"was already steady at {name_first_action(recovery)}"
        return "was already steady when the last fault was healed"

    origin = name_first_action(recovery) if recovery.has_acted else "the last fault was healed"
    if recovery.after_s is not None:
        return f"recovered {recovery.after_s:.0f} s after {origin}"
    if recovery.status == "not recovered":
        return f"had not recovered {recovery.watched_s:.0f} s after {origin}"
    return f"may have recovered {recovery.watched_s:.0f} s after {origin}"


def describe_recovery(recovery: Recovery) -> str:
    """Return sentences on the recovery, and on the requests that it cost."""
    if recovery.has_acted:  # The summary has already given the time.
        status = "possibly recovered" if recovery.status == "unknown" else recovery.status
        sentences = [f"The platform counts as {status}, because {recovery.reason}."]
        period = f"After {name_first_action(recovery)}"
    else:
        sentences = [f"The platform {describe_outcome(recovery)}: {recovery.reason}."]
        period = "In that time"

    if recovery.requests:
        requests = pluralize(recovery.requests, "request")
        sentences.append(f"{period}, {recovery.requests_failed:,} of {requests} failed.")
    return " ".join(sentences)


def action_lines(recovery: Recovery, zero_s: float) -> Iterator[str]:
    """Yield a line for the terminal on each action, with its time since `zero_s`."""
    for action in recovery.actions:
        started = "-" if action.started_at_s is None else offset(action.started_at_s - zero_s)
        yield f"  action {action.action:<16}{started:>7}  {action.status}: {action.reason}"


def recovery_lines(recovery: Recovery, zero_s: float) -> Iterator[str]:
    """Yield a line for the terminal on each action, and on the recovery of each fired link."""
    yield from action_lines(recovery, zero_s)
    for link in recovery.links:
        if link.after_s is None:
            yield f"  link {link.link} did not recover"
        else:
            yield f"  link {link.link} recovered after {link.after_s:.0f} s"


def recovery_context(history: History, verdict: Verdict) -> dict[str, Any] | None:
    """Return the template variables of the section on the recovery, if the run has one."""
    recovery = verdict.recovery
    if recovery is None:
        return None
    return {
        "result": recovery,
        "actions": [_action_row(action, recovery) for action in recovery.actions],
        "runbook": runbook_yaml(history, verdict),
        "file": RUNBOOK_FILE,
    }


def _action_row(action: ActionResult, recovery: Recovery) -> dict[str, str]:
    is_still_in_place = action.started_at_s is not None and action.ended_at_s is None
    ended = "end of the run" if is_still_in_place else _format_time(action.ended_at_s, recovery)
    return {
        "action": action_title(action),
        "by": "hand" if action.step is None else "runbook",
        "started": _format_time(action.started_at_s, recovery),
        "ended": ended,
        "status": action.status,
        "reason": action.reason,
    }


def _format_time(at_s: float | None, recovery: Recovery) -> str:
    return "-" if at_s is None else f"{at_s - recovery.counted_from_s:.0f} s"


def buttons_context(history: History, origin_s: float) -> dict[str, Any] | None:
    """Return the template variables of a held run's buttons. Times count from `origin_s`."""
    header = history.first_event("run")
    if header is None or not header["experiment"].get("hold"):
        return None

    started = [result for result in action_results(history) if result.started_at_s is not None]
    newest_by_name = {result.action: result for result in started}

    rows = []
    for name, action in OPERATOR_ACTIONS.items():
        if action.needs and not _is_set(header["experiment"], action.needs):
            continue
        state = _describe_progress(newest_by_name.get(name), origin_s)
        help_text = unwrap(action.__doc__)
        rows.append({"action": name, "title": action.title, "help": help_text, "state": state})

    recovery = history.last_event("recovery")
    is_recovered = recovery is not None and recovery.get("state") == "recovered"
    return {"rows": rows, "is_recovered": is_recovered}


def _is_set(experiment: Mapping[str, Any], dotted_field: str) -> bool:
    group, _, name = dotted_field.partition(".")
    return bool(experiment.get(group, {}).get(name))


def _describe_progress(action: ActionResult | None, origin_s: float) -> str:
    if action is None or action.started_at_s is None:
        return "not started"
    if action.ended_at_s is not None:
        return f"ended at {offset(action.ended_at_s - origin_s)}"
    if action.released_at_s is not None:
        return f"being released since {offset(action.released_at_s - origin_s)}"

    effect = action.reason if action.status == "effective" else "no effect is visible yet"
    return f"in place since {offset(action.started_at_s - origin_s)}; {effect}"


def runbook_yaml(history: History, verdict: Verdict) -> str:
    """Return the text of a runbook file that repeats the run's actions, or "" if it had none."""
    actions = verdict.recovery.actions if verdict.recovery else []
    has_manual_action = any(action.step is None for action in actions)
    if has_manual_action:
        steps = _recorded_steps(history, verdict, actions)
    else:
        steps = history.header["experiment"].get("runbook", [])

    if not steps:
        return ""
    return "runbook:\n" + "".join(_step_yaml(step) for step in steps)


def _recorded_steps(
    history: History, verdict: Verdict, actions: Sequence[ActionResult]
) -> list[dict[str, Any]]:
    """Return a runbook's step for each action that started.

    The first step waits for a link, and each further step for its predecessor.
    """
    steps: list[dict[str, Any]] = []
    previous_s = 0.0
    for action in actions:
        started_s = action.started_at_s
        if started_s is None:
            continue

        link = None
        if not steps:
            link, previous_s = _runbook_start(history, verdict, started_s)
        step = {
            "action": action.action,
            "after_link": link,
            "wait_s": round(started_s - previous_s),
        }
        for_s = None if action.released_at_s is None else round(action.released_at_s - started_s)
        steps.append({**step, **action.settings, "for_s": for_s})
        previous_s = started_s
    return steps


def _runbook_start(
    history: History, verdict: Verdict, first_action_s: float
) -> tuple[int | None, float]:
    """Return the link that a runbook waits for and its time, or None and the steady phase's end."""
    for link in RUNBOOK_START_LINKS:
        fired_s = verdict.link(link).fired_at_s
        if fired_s is not None and fired_s <= first_action_s:
            return link, fired_s

    _, steady_end_s = history.phase_span_s("steady") or (0.0, 0.0)
    return None, steady_end_s


def _step_yaml(step: Mapping[str, Any]) -> str:
    """Return a step as an item of a YAML list, with its timing first and without defaults."""
    action = OPERATOR_ACTIONS.get(step["action"])
    fields = action.model_fields if action else {}

    text = f"  - action: {step['action']}\n"
    for name in dict.fromkeys([*TIMING_FIELDS, *step]):
        is_setting = name != "action" and name in step and name in fields
        if is_setting and step[name] != fields[name].default:
            text += f"    {name}: {_yaml_value(step[name])}\n"
    return text


def _yaml_value(value: object) -> str:
    if isinstance(value, float):
        return f"{value:.12g}"
    return json.dumps(value)  # JSON values are YAML too.
