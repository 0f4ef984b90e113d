"""Measures the backlog that a time-lapse wrote, and the flood that shipped it.

A *time-lapse* shortens a long outage of Kafka. During a short pause of the broker, the pods write
as many log lines as they usually do in `workload.backlog_s`. The `backlog` events of the history
mark the begin and the end of that pause. In the *flood* that follows, the pods' sidecars ship these
lines as fast as the nodes' CPU limits (*caps*) allow.

`asked_s` and `written_s` are amounts of logs: at usually 100 lines a second, 48,000 are 480 s. If
only some nodes get the backlog, they are the amounts on those nodes.
"""

from pydantic import Field

from lab.checkers.log_backlog import LogBacklog
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.speed import planned_flood_s
from lab.history.history import History


class Backlog(VerdictPart):
    """Says what Kafka's pause left in a run with `workload.backlog_s`."""

    pause_s: float = Field(description="time for which Kafka was really away")
    asked_s: float = Field(description="workload.backlog_s")
    written_lines: int = Field(description="lines that the pods wrote during the pause")
    written_s: float = Field(description="time in which a flooded node usually writes as much")
    planned_flood_s: float | None = Field(
        None, description="time in which the sidecars should ship them under the run's caps"
    )
    flood_s: float | None = Field(
        None,
        description="time from Kafka's return until the backlog had drained; "
        "null if the run ended before",
    )

    def describe_flood(self) -> str:
        if self.flood_s is None:
            outcome = "had not ended when the run did"
        else:
            outcome = f"lasted {self.flood_s:.0f} s"

        if self.planned_flood_s is None:
            return f"The flood {outcome}."
        return f"The flood was planned for {self.planned_flood_s:.0f} s, and {outcome}."


def measure_backlog(history: History) -> Backlog | None:
    """Return what the pause left, or None without a time-lapse or if Kafka never returned."""
    pause_end = history.first_event("backlog", state="end")
    if pause_end is None:
        return None

    # If a damaged history lacks the begin, the pause is reported as 0 s long.
    pause_begin = history.first_event("backlog", state="pause") or pause_end
    lines = int(pause_end.get("written") or 0)
    pause_s = pause_end.at_s - pause_begin.at_s

    # All nodes write the lines of the pause itself, and the flooded ones share the rest.
    extra_s = lines / _usual_lines_per_s(history) - pause_s
    flooded_share = pause_begin.get("nodes_share") or 1.0
    return Backlog(
        pause_s=round(pause_s, 1),
        asked_s=history.experiment.workload.backlog_s,
        written_lines=lines,
        written_s=round(pause_s + extra_s / flooded_share, 1),
        planned_flood_s=planned_flood_s(history),
        flood_s=_flood_length_s(history, pause_end.at_s),
    )


def _usual_lines_per_s(history: History) -> float:
    workload = history.experiment.workload

    # The simulator overrides the experiment's rate to suit its cluster, and records that here.
    settings = history.header.get("settings") or {}
    scaled_workload = settings.get("workload", {})
    requests_per_s: float = scaled_workload.get("requests_per_s", workload.requests_per_s)
    return requests_per_s * workload.lines_per_request


def _flood_length_s(history: History, returned_s: float) -> float | None:
    times = RunTimes.from_history(history)
    if times is None:
        return None

    drained_s = LogBacklog.from_history(history, times).drained_at_s(returned_s)
    return None if drained_s is None else round(drained_s - returned_s, 1)
