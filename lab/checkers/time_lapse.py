"""Measures the backlog that a time-lapse wrote."""

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.core.formatting import long_duration
from lab.history.history import History


class Backlog(VerdictPart):
    """Says what Kafka's pause left in a run with `workload.backlog_s`."""

    pause_s: float = Field(description="time for which Kafka was really away")
    asked_s: float = Field(description="workload.backlog_s")
    written_lines: int = Field(description="lines that the pods wrote during the pause")
    written_s: float = Field(description="time in which the pods usually write these lines")

    def describe(self) -> str:
        """Return both times, as in `paused for 45 s, with the logs of 8 minutes`."""
        return f"paused for {self.pause_s:.0f} s, with the logs of {long_duration(self.written_s)}"


def measure_backlog(history: History) -> Backlog | None:
    """Return what the pause left, or None if the run has no time-lapse or ended before Kafka's return."""
    if (counted := history.first_event("backlog", state="end")) is None:
        return None
    workload, lines = history.experiment.workload, int(counted.get("written") or 0)
    scaled = (history.header.get("settings") or {}).get("workload", {})  # The simulator scales the requests.
    lines_per_s = scaled.get("requests_per_s", workload.requests_per_s) * workload.lines_per_request
    paused = history.first_event("backlog", state="pause") or counted
    pause_s, written_s = round(counted.at_s - paused.at_s, 1), round(lines / lines_per_s, 1)
    return Backlog(pause_s=pause_s, asked_s=workload.backlog_s, written_lines=lines, written_s=written_s)
