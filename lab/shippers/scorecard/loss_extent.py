"""Restates a loss in terms that hold outside the lab, such as `2 s of logs at each update`.

The percentage of lost lines depends on the length of the scenario. The missing lines are therefore
divided by the rate at which the pods wrote: 100 missing lines at 50 lines a second are 2 s of logs.
A *gap* is a run of consecutive missing lines.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from statistics import median
from typing import NamedTuple

from lab.shippers.results import Count, LinesSample, PlannedScenario, ShipperTest

_EVENT_PHRASES = {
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
"""The pods of one `delete-pods` step write this many lines in all."""
OLDEST_SHARE_MIN = 0.9
"""The shipper has dropped its oldest lines if one early gap holds this share of the loss."""
IN_FLIGHT_S_MAX = 5.0
"""That gap may begin this late, because the socket of a frozen server takes the first lines."""
AGE_STEP_S = 10
"""The age at which a shipper drops its lines is rounded to a multiple of this."""


@dataclass(frozen=True, slots=True)
class _Loss:
    """Holds a loss in seconds of logs: in all, in its longest gap, and before that gap."""

    lost_s: float
    gap_s: float
    before_gap_s: float

    @property
    def is_of_oldest_lines(self) -> bool:
        is_one_gap = self.gap_s >= OLDEST_SHARE_MIN * self.lost_s
        return is_one_gap and self.before_gap_s <= IN_FLIGHT_S_MAX

    @property
    def amount(self) -> str:
        return f"{self.lost_s:.0f} s of logs" if self.lost_s >= 1 else "under 1 s of logs"


class _Outage(NamedTuple):
    begin_s: float
    end_s: float


def describe_extent(test: ShipperTest, planned: PlannedScenario, count: Count) -> str:
    """Return the phrase for a loss, or "" if the number of lines is all that can be said."""
    if count.stuck or count.cut or not count.missing:
        return ""

    # Lines that the config filters out on purpose are never missing, so they lower the rate.
    lines_per_s = _median_lines_per_s(test.lines.get(planned.name, ()))
    kept_per_s = lines_per_s * (1 - count.filtered / max(1, count.written))
    if not kept_per_s:
        return ""

    loss = _Loss(
        lost_s=count.missing / kept_per_s,
        gap_s=count.longest_gap / lines_per_s,
        before_gap_s=count.lines_before_gap / lines_per_s,
    )

    scenario = planned.original
    if event := _EVENT_PHRASES.get(scenario):
        if loss.is_of_oldest_lines and scenario.endswith("-in-outage"):
            return f"all that it held {event}"
        return f"{loss.amount} {event}"

    # The pods of these steps write at another rate, so their lines cannot be turned into seconds.
    adds_pods = "delete-pods" in planned.steps or "run-short-lived-pods" in planned.steps
    if scenario == "deleted-pods" or adds_pods:
        return _describe_loss_of_deleted_pods(planned, count)

    return _describe_loss_in_outages(test, planned, loss)


def _describe_loss_of_deleted_pods(planned: PlannedScenario, count: Count) -> str:
    # The longest gap is in the lines of the pod that stays, so it is not of the deleted pods.
    written = planned.steps.count("delete-pods") * DELETED_LINES
    missing_outside_gap = count.missing - count.longest_gap
    if written > 0 and missing_outside_gap == written:
        return "all that deleted pods wrote in the outage"
    return ""


def _describe_loss_in_outages(test: ShipperTest, planned: PlannedScenario, loss: _Loss) -> str:
    # An outage is a mark with an end. Scenarios that share one may begin in the middle of it.
    began_s = test.results[planned.name].began_s
    marks = test.marks_of(planned.name)
    outages = [_Outage(max(mark.at_s, began_s), mark.until_s) for mark in marks if mark.until_s]
    if not outages:
        return ""

    total_s = sum(outage.end_s - outage.begin_s for outage in outages)
    if len(outages) > 1:
        return f"{loss.amount} in {len(outages)} outages of {total_s:.0f} s in all"

    is_plain_outage = planned.original in ("outage", "refused")
    only_rejects = planned.steps == ("reject-requests",)
    if (is_plain_outage or only_rejects) and loss.is_of_oldest_lines:
        # The first line after the gap is the oldest that the shipper kept until the outage ended.
        kept_age_s = outages[0].end_s - began_s - loss.before_gap_s - loss.gap_s
        if kept_age_s >= AGE_STEP_S:
            return f"what is older than about {AGE_STEP_S * round(kept_age_s / AGE_STEP_S)} s"
    return f"{loss.amount} in an outage of {total_s:.0f} s"


def _median_lines_per_s(samples: Sequence[LinesSample]) -> float:
    """Return the median rate while the pods wrote, or 0 if they never did."""
    rates = []
    for before, after in pairwise(samples):
        lines = after.written - before.written
        seconds = after.at_s - before.at_s
        if lines > 0 and seconds > 0:
            rates.append(lines / seconds)
    return median(rates) if rates else 0.0
