"""Checks the writing of a backlog: when Kafka returned, all lines were written and the nodes were at rest under their caps."""

import shlex
from collections.abc import Iterator
from statistics import fmean

from pydantic import Field

from lab.checkers.links.nodes_not_ready import first_loss_times_s, injected_nodes, join_names
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between, steady_values
from lab.checkers.trust import prepared_settings
from lab.core.durations import PHASE_S_MAX
from lab.core.formatting import long_duration
from lab.history.history import History

WRITTEN_SHARE_MIN = 0.98
"""This share of the backlog must be written. The users' own requests at both ends of the pause account for the rest."""
REST_WINDOW_S = 10.0
"""The nodes must be at rest for this long before Kafka returns, which covers one period of the pods' probes."""
BUSY_CAP_SHARE, BUSY_STEADY_FACTOR = 0.8, 1.25
"""A node is busy if it uses this share of its cap, and also this multiple of its steady use, since a tight cap is always nearly used."""
REAL_TIME_PREFIX = "for an outage in real time, run: "
UNKNOWN_REASON = "the backlog was not written without harm"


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
    workload, lines = history.header["experiment"]["workload"], int(counted.get("written") or 0)
    requests_per_s = history.header.get("settings", {}).get("workload", workload)["requests_per_s"]  # The simulator scales it.
    lines_per_s = requests_per_s * workload["lines_per_request"]
    paused = history.first_event("backlog", state="pause") or counted
    pause_s, written_s = round(counted.at_s - paused.at_s, 1), round(lines / lines_per_s, 1)
    return Backlog(pause_s=pause_s, asked_s=workload.get("backlog_s", 0), written_lines=lines, written_s=written_s)


def unknown_reasons(history: History, times: RunTimes) -> list[str]:
    """Return a sentence if the run says nothing about Kafka's return, because the writing was incomplete or did harm itself."""
    problems = list(_problems(history, times))
    return (
        [f"{UNKNOWN_REASON}: {'; '.join(problems)}; lengthen the pause with outage_s, and also set workload.backlog_s"] if problems else []
    )


def _problems(history: History, times: RunTimes) -> Iterator[str]:
    backlog, counted = measure_backlog(history), history.first_event("backlog", state="end")
    if backlog is None or counted is None:
        return
    if backlog.written_s < WRITTEN_SHARE_MIN * backlog.asked_s:
        yield f"the pods wrote the logs of only {backlog.written_s:.0f} s instead of {backlog.asked_s:g} s"
    rested = history.first_event("backlog", state="rest")
    if rested is None or counted.at_s - rested.at_s < REST_WINDOW_S:
        yield f"the nodes had their caps back for less than {REST_WINDOW_S:g} s before Kafka returned"
    injected = injected_nodes(history)
    if lost := [node for node, at_s in first_loss_times_s(history, times).items() if at_s < counted.at_s and node not in injected]:
        yield f"the lab lost {join_names(lost)} before Kafka returned"
    if busy := [node for node in _busy_nodes(history, times, counted.at_s) if node not in injected]:
        yield f"{join_names(busy)} still used most of the CPU cap when Kafka returned"


def _busy_nodes(history: History, times: RunTimes, return_s: float) -> Iterator[str]:
    cap_cores = (prepared_settings(history) or history.header.get("settings", {})).get("caps", {}).get("app_cap_cores")
    for node in history.targets("sidecar_cpu_cores") if cap_cores else ():
        cores = history.samples("node_cpu_cores", node)
        usual, last = steady_values(cores, times), present_values(samples_between(cores, return_s - REST_WINDOW_S, return_s))
        if usual and last and fmean(last) > max(BUSY_CAP_SHARE * cap_cores, BUSY_STEADY_FACTOR * fmean(usual)):
            yield node


def real_time_warnings(history: History) -> list[str]:
    """Return how a real outage of this length would differ for the run's shippers, with the command for one."""
    backlog_s = history.header["experiment"].get("workload", {}).get("backlog_s", 0)
    return with_real_time_command(history.header.get("real_time_differences") or [], history.header.get("command", ""), backlog_s)


def with_real_time_command(differences: list[str], command: str, backlog_s: float) -> list[str]:
    """Return these sentences, and after them the variant of a `lab run` command whose outage really lasts `backlog_s`."""
    if not differences:
        return []
    words, kept = shlex.split(command) if command.startswith("lab run ") else ["lab", "run", "experiment.json"], list[str]()
    while words:
        option, _, value = (word := words.pop(0)).partition("=")
        value = words.pop(0) if word in ("--out", "--set") and words else value
        if option == "--set" and value.partition("=")[0].strip() not in ("outage_s", "workload.backlog_s"):
            kept += [option, value]
        elif option not in ("--out", "--set"):
            kept.append(word)
    if backlog_s > PHASE_S_MAX:
        return [*differences, f"an outage in real time can last at most {long_duration(PHASE_S_MAX)}"]
    return [*differences, f"{REAL_TIME_PREFIX}{shlex.join([*kept, '--set', f'outage_s={backlog_s:g}'])}"]
