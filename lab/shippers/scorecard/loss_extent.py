"""Restates a loss in terms that hold outside the lab, because its percentage depends on the length of the scenario."""

from collections.abc import Sequence
from itertools import pairwise
from statistics import median

from lab.shippers.results import Count, LinesSample, PlannedScenario, ShipperTest

_OCCASIONS = {
    "rolling-update": "at each update",
    "oversized-line": "with each oversized line",
    "topic-recreated": "at each deletion",
    "update-in-outage": "at an update in an outage",
    "kill-in-outage": "at a kill in an outage",
    "update-full-log": "at each update",
    "backlog-then-update": "at an update with a backlog",
    "container-crash": "at two crashes of a container",
    "pod-replaced": "at each replacement of a pod",
}
DELETED_LINES = 5000
"""The pods of the step delete-pods write this many."""
OLDEST_SHARE_MIN, IN_FLIGHT_S_MAX = 0.9, 5.0
"""A loss is that of the oldest lines if this share of it is one gap that begins this early. A frozen server's socket takes the first."""


def describe_extent(test: ShipperTest, planned: PlannedScenario, count: Count) -> str:
    """Return a phrase such as `2 s of logs at each update`, or an empty text if the count itself is the best figure."""
    scenario, lines_per_s = planned.original, _lines_per_s(test.lines.get(planned.name, ()))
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
    if scenario == "deleted-pods" or not {"delete-pods", "run-short-lived-pods"}.isdisjoint(planned.steps):
        of_other_pods = count.missing - count.longest_gap  # The pods of these steps write at another rate.
        return (
            "all that deleted pods wrote in the outage" if planned.steps.count("delete-pods") * DELETED_LINES == of_other_pods > 0 else ""
        )
    began_s = test.results[planned.name].began_s
    outages = [(max(mark.at_s, began_s), mark.until_s) for mark in test.marks if mark.until_s and planned.name in mark.scenarios]
    outages_s = [until_s - from_s for from_s, until_s in outages]
    if len(outages_s) != 1:
        return f"{logs} in {len(outages_s)} outages of {sum(outages_s):.0f} s in all" if outages_s else ""
    if (
        (scenario in ("outage", "refused") or planned.steps == ("reject-requests",))
        and are_oldest
        and (age_s := outages[0][1] - began_s - before_gap_s - gap_s) >= 10
    ):
        return f"what is older than about {round(age_s, -1):.0f} s"
    return f"{logs} in an outage of {outages_s[0]:.0f} s"


def _lines_per_s(samples: Sequence[LinesSample]) -> float:
    """Return the usual rate while the pods wrote, or 0."""
    steps = [(after.written - before.written, after.at_s - before.at_s) for before, after in pairwise(samples)]
    return median([lines / seconds for lines, seconds in steps if lines > 0 and seconds > 0] or [0.0])
