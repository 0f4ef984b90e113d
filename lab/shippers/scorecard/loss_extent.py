"""Restates a loss in terms that hold outside the lab, such as `2 s of logs at each update`.

The percentage of lost lines depends on the length of the scenario. The missing lines are therefore
divided by the rate at which the pods wrote: 100 missing lines at 50 lines a second are 2 s of logs.
Each phrase completes the sentence "It loses ...". A *gap* is a run of consecutive lines that did
not arrive, among those of the scenario's first pod, which is never deleted.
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
"""In these scenarios, the loss is stated for each event. In others, it is stated for the outage."""
_RESTARTS_IN_OUTAGE = ("update-in-outage", "kill-in-outage")
DELETED_LINES = 5000
"""The pods of one `delete-pods` step write this many lines in all."""
OLDEST_SHARE_MIN = 0.9
"""The shipper has dropped its oldest lines if one early gap holds this share of the loss."""
IN_FLIGHT_S_MAX = 5.0
"""That gap may begin this late, because a paused server's socket still buffers the first lines."""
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

    loss = _measure_loss(count, test.lines.get(planned.name, ()))
    if loss is None:
        return ""

    scenario = planned.base_name
    if scenario in _RESTARTS_IN_OUTAGE and loss.is_of_oldest_lines:
        return f"all that it held {_EVENT_PHRASES[scenario]}"
    if scenario in _EVENT_PHRASES:
        return f"{loss.amount} {_EVENT_PHRASES[scenario]}"

    # The pods of these steps write at another rate, so their lines cannot be turned into seconds.
    adds_pods = "delete-pods" in planned.steps or "run-short-lived-pods" in planned.steps
    if adds_pods or scenario == "deleted-pods":
        return "all that deleted pods wrote in the outage" if _lost_deleted(planned, count) else ""

    return _describe_loss_in_outages(test, planned, loss)


def _measure_loss(count: Count, samples: Sequence[LinesSample]) -> _Loss | None:
    """Convert the lines to seconds, or return None if no rate of kept lines is known."""
    # The missing lines do not include those that the config filters out on purpose. A gap does.
    lines_per_s = _median_lines_per_s(samples)
    kept_per_s = lines_per_s * (1 - count.filtered / max(1, count.written))
    if not kept_per_s:
        return None
    return _Loss(
        lost_s=count.missing / kept_per_s,
        gap_s=count.longest_gap / lines_per_s,
        before_gap_s=count.lines_before_gap / lines_per_s,
    )


def _lost_deleted(planned: PlannedScenario, count: Count) -> bool:
    """Return whether all lines of deleted pods are missing, as with 5,300 and a gap of 300."""
    written = planned.steps.count("delete-pods") * DELETED_LINES
    return written > 0 and count.missing - count.longest_gap == written


def _describe_loss_in_outages(test: ShipperTest, planned: PlannedScenario, loss: _Loss) -> str:
    # An outage is a mark with an end. Scenarios that share one may begin in the middle of it.
    start_s = test.results[planned.name].began_s
    marks = test.marks_of(planned.name)
    outages = [_Outage(max(mark.at_s, start_s), mark.until_s) for mark in marks if mark.until_s]
    if not outages:
        return ""

    total_s = sum(outage.end_s - outage.begin_s for outage in outages)
    if len(outages) > 1:
        return f"{loss.amount} in {len(outages)} outages of {total_s:.0f} s in all"

    is_plain_outage = planned.base_name in ("outage", "refused")
    only_rejects = planned.steps == ("reject-requests",)
    if (is_plain_outage or only_rejects) and loss.is_of_oldest_lines:
        # start | before the gap | gap | kept lines | end of the outage
        kept_age_s = outages[0].end_s - start_s - loss.before_gap_s - loss.gap_s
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
