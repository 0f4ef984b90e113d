"""Measures the backlog that a time-lapse wrote, and the flood that shipped it."""

from pydantic import Field

from lab.checkers.links.log_flood import drained_at_s
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.core.formatting import long_duration
from lab.history.history import History


class Backlog(VerdictPart):
    """Says what Kafka's pause left in a run with `workload.backlog_s`."""

    pause_s: float = Field(description="time for which Kafka was really away")
    asked_s: float = Field(description="workload.backlog_s")
    written_lines: int = Field(description="lines that the pods wrote during the pause")
    written_s: float = Field(description="time in which the pods usually write these lines")
    planned_flood_s: float | None = Field(None, description="time in which the sidecars should ship them under the run's caps")
    flood_s: float | None = Field(None, description="time from Kafka's return until the backlog had drained; null if the run ended before")

    def describe(self) -> str:
        """Return both times, as in `paused for 45 s, with the logs of 8 minutes`."""
        return f"paused for {self.pause_s:.0f} s, with the logs of {long_duration(self.written_s)}"

    def describe_flood(self) -> str:
        """Return a sentence with the real and the planned length of the flood."""
        real = "had not ended when the run did" if self.flood_s is None else f"lasted {self.flood_s:.0f} s"
        if self.planned_flood_s is None:
            return f"The flood {real}."
        return f"The flood was planned for {self.planned_flood_s:.0f} s, and {real}."


def measure_backlog(history: History) -> Backlog | None:
    """Return what the pause left, or None if the run has no time-lapse or ended before Kafka's return."""
    if (counted := history.first_event("backlog", state="end")) is None:
        return None
    workload, lines = history.experiment.workload, int(counted.get("written") or 0)
    scaled = (history.header.get("settings") or {}).get("workload", {})  # The simulator scales the requests.
    lines_per_s = scaled.get("requests_per_s", workload.requests_per_s) * workload.lines_per_request
    paused = history.first_event("backlog", state="pause") or counted
    pause_s, written_s = round(counted.at_s - paused.at_s, 1), round(lines / lines_per_s, 1)
    sizing = history.sizing.sizing
    return Backlog(
        pause_s=pause_s,
        asked_s=workload.backlog_s,
        written_lines=lines,
        written_s=written_s,
        planned_flood_s=sizing.planned_flood_s if sizing else None,
        flood_s=_flood_length_s(history, counted.at_s),
    )


def _flood_length_s(history: History, return_s: float) -> float | None:
    times = RunTimes.from_history(history)
    drained_s = drained_at_s(history, times, return_s) if times else None
    return None if drained_s is None else round(drained_s - return_s, 1)
