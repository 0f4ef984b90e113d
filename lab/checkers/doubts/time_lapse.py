"""Checks the writing of a backlog: when Kafka returned, all lines were written and the nodes were at rest under their caps."""

from collections.abc import Iterator
from statistics import fmean

from lab.checkers.doubts.run import Run
from lab.checkers.links.nodes_not_ready import first_loss_times_s, join_names
from lab.checkers.series import present_values, samples_between, steady_values
from lab.checkers.time_lapse import measure_backlog
from lab.history.planned_losses import find_planned_losses

WRITTEN_SHARE_MIN = 0.98
"""This share of the backlog must be written. The users' own requests at both ends of the pause account for the rest."""
REST_WINDOW_S = 10.0
"""The nodes must be at rest for this long before Kafka returns, which covers one period of the pods' probes."""
BUSY_CAP_SHARE, BUSY_STEADY_FACTOR = 0.8, 1.25
"""A node is busy if it uses this share of its cap, and also this multiple of its steady use, since a tight cap is always nearly used."""


def harmful_time_lapse(run: Run) -> Iterator[str]:
    """A time-lapse did not write its backlog, or the nodes were not at rest when Kafka returned."""
    if problems := "; ".join(_problems(run)):
        yield f"the backlog was not written without harm: {problems}; lengthen the pause with outage_s, and also set workload.backlog_s"


def _problems(run: Run) -> Iterator[str]:
    backlog, counted = measure_backlog(run.history), run.history.first_event("backlog", state="end")
    if backlog is None or counted is None:
        return
    if backlog.written_s < WRITTEN_SHARE_MIN * backlog.asked_s:
        yield f"the pods wrote the logs of only {backlog.written_s:.0f} s instead of {backlog.asked_s:g} s"
    rested = run.history.first_event("backlog", state="rest")
    if rested is None or counted.at_s - rested.at_s < REST_WINDOW_S:
        yield f"the nodes had their caps back for less than {REST_WINDOW_S:g} s before Kafka returned"
    if lost := [node for node, at_s in first_loss_times_s(run.history, run.times).items() if at_s < counted.at_s]:
        yield f"the lab lost {join_names(lost)} before Kafka returned"
    if busy := list(_busy_nodes(run, counted.at_s)):
        yield f"{join_names(busy)} still used most of the CPU cap when Kafka returned"


def _busy_nodes(run: Run, return_s: float) -> Iterator[str]:
    history, losses = run.history, find_planned_losses(run.history)
    cap_cores = (history.prepared_settings or history.header.get("settings") or {}).get("caps", {}).get("app_cap_cores")
    for node in history.targets("sidecar_cpu_cores") if cap_cores else ():
        cores = history.samples("node_cpu_cores", node)
        usual, last = steady_values(cores, run.times), present_values(samples_between(cores, return_s - REST_WINDOW_S, return_s))
        is_busy = usual and last and fmean(last) > max(BUSY_CAP_SHARE * cap_cores, BUSY_STEADY_FACTOR * fmean(usual))
        if is_busy and not any(loss.excuses(node, return_s) for loss in losses):
            yield node
