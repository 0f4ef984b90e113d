"""Translates the former field `remedies` into steps of a runbook.

An experiment file that still has the field is refused, with the lines to write instead. The
experiment of a stored result gets those steps, so that it opens like any other.
"""

from collections.abc import Mapping
from operator import itemgetter
from typing import Any

from lab.core.units import parse_duration_s

REPLACED = "remedies is replaced by runbook"

_SETTINGS = ("key", "verify", "share_at_once")
_DEFAULTS = {"inject_at_s": 0, "heal_at_s": 45, "share_at_once": 0.25}
"""A remedy had these defaults, which a step does not have."""


def without_remedies(fields: Mapping[str, Any], *, is_stored: bool) -> dict[str, Any]:
    """Return an experiment's fields without `remedies`. An empty list is only left out.

    Raises:
        ValueError: the experiment has a remedy, and is not that of a stored result.
    """
    others = dict(fields)
    remedies = others.pop("remedies", None)
    if not remedies:
        return others

    steps = _runbook_steps(remedies if isinstance(remedies, list) else [remedies])
    if is_stored:
        return others | {"runbook": [*others.get("runbook", ()), *steps]}

    lines = [f"{REPLACED}; write these lines instead:", "runbook:"]
    for step in steps:
        settings = ", ".join(
            f"{name}: {str(value).lower().removesuffix('.0')}" for name, value in step.items()
        )
        lines.append(f"  - {{{settings}}}")
    raise ValueError("\n".join(lines))


def _runbook_steps(remedies: list[Any]) -> list[dict[str, Any]]:
    timed = []
    for entry in remedies:
        remedy = _DEFAULTS | (entry if isinstance(entry, dict) else {})
        settings = {name: remedy[name] for name in _SETTINGS if name in remedy}
        timed.append((_seconds(remedy["inject_at_s"]), _seconds(remedy["heal_at_s"]), settings))

    # A remedy's times count from the end of the steady phase. A step's `wait_s` counts from the
    # start of the previous step, and its `for_s` from its own start.
    steps = []
    previous_start_s = 0.0
    for start_s, end_s, settings in sorted(timed, key=itemgetter(0)):
        times = {"wait_s": start_s - previous_start_s, "for_s": end_s - start_s}
        steps.append({"action": "new-gossip-key", **times, **settings})
        previous_start_s = start_s

    del steps[-1]["for_s"]  # Only a step that is repeated must end.
    return steps


def _seconds(written: object) -> float:
    """Convert a time such as 60 or "1m". An invalid time counts as 0."""
    text = str(written)
    return parse_duration_s(text) or parse_duration_s(f"{text}s") or 0.0
