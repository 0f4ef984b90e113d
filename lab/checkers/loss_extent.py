"""Restates a loss in terms that hold outside the lab, because its percentage depends on the length of the scenario."""

from collections.abc import Sequence
from itertools import pairwise
from statistics import median

from lab.shippers.results import Count, LinesSample, ShipperTest

_LOGS_REMOVED = "The lab removes a deleted pod's log after 2 s, while the kubelet can leave it for up to a minute."
WORST_CASES = {
    "short-lived-pods": _LOGS_REMOVED,
    "deleted-pods": _LOGS_REMOVED,
    "backlog": "The lab rotates the log every 20 s. At this rate, a file of the default 10 MiB would last about 100 s.",
}
"""This says how the lab makes a scenario harder than it usually is."""
_OCCASIONS = {
    "rolling-update": "at each update",
    "oversized-line": "with each oversized line",
    "topic-recreated": "at each deletion",
    "update-in-outage": "at an update in an outage",
    "kill-in-outage": "at a kill in an outage",
}
OLDEST_SHARE_MIN, IN_FLIGHT_S_MAX = 0.9, 5.0
"""A loss is that of the oldest lines if this share of it is one gap that begins this early. A frozen broker's socket takes the first."""


def describe_extent(test: ShipperTest, scenario: str, count: Count) -> str:
    """Return a phrase such as `2 s of logs at each update`, or an empty text if the count itself is the best figure."""
    lines_per_s = _lines_per_s(test.lines.get(scenario, ()))
    kept_per_s = lines_per_s * (1 - count.filtered / max(1, count.written))
    if count.stuck or count.cut or not count.missing or not kept_per_s:
        return ""
    lost_s = count.missing / kept_per_s
    logs = f"{lost_s:.0f} s of logs" if lost_s >= 1 else "under 1 s of logs"
    before_gap_s, gap_s = count.lines_before_gap / lines_per_s, count.longest_gap / lines_per_s
    are_oldest = gap_s >= OLDEST_SHARE_MIN * lost_s and before_gap_s <= IN_FLIGHT_S_MAX
    if scenario in _OCCASIONS:
        is_held = are_oldest and scenario.endswith("-in-outage")
        return f"all that it held {_OCCASIONS[scenario]}" if is_held else f"{logs} {_OCCASIONS[scenario]}"
    outage = next((mark for mark in test.marks if mark.lasts and scenario in mark.scenarios), None)
    if scenario not in ("outage", "backlog") or outage is None or outage.until_s is None:
        return ""
    outage_s = outage.until_s - test.results[scenario].began_s
    if scenario == "outage" and are_oldest and (age_s := outage_s - before_gap_s - gap_s) >= 10:
        return f"what is older than about {round(age_s, -1):.0f} s"
    return f"{logs} in an outage of {outage_s:.0f} s"


def _lines_per_s(samples: Sequence[LinesSample]) -> float:
    """Return the usual rate while the pods wrote, or 0."""
    steps = [(after.written - before.written, after.at_s - before.at_s) for before, after in pairwise(samples)]
    return median([lines / seconds for lines, seconds in steps if lines > 0 and seconds > 0] or [0.0])
