"""Checks the writing of a backlog: when Kafka returned, all lines were written and the nodes were at rest under their caps."""

from collections.abc import Iterator
from statistics import fmean

from lab.checkers.doubts.finding import Finding, Scope, since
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


def harmful_time_lapse(run: Run) -> Iterator[Finding]:
    """A time-lapse did not write its backlog, or the nodes were not at rest when Kafka returned.

    It could explain quiet results if lines are missing, failures if the nodes were not at rest.
    """
    backlog = measure_backlog(run.history)
    began = run.history.first_event("backlog")
    counted = run.history.first_event("backlog", state="end")
    if backlog is None or began is None or counted is None:
        return
    problems = []
    quiet = None
    if backlog.written_s < WRITTEN_SHARE_MIN * backlog.asked_s:
        problems.append(f"the pods wrote the logs of only {backlog.written_s:.0f} s instead of {backlog.asked_s:g} s")
        quiet = Scope(spared_links=(0,))
    unrest = list(_describe_unrest(run, counted.at_s))
    problems += unrest
    failures = Scope(periods_s=since(began.at_s)) if unrest else None
    if problems:
        advice = "lengthen the pause with outage_s, and also set workload.backlog_s"
        yield Finding(f"the backlog was not written without harm: {'; '.join(problems)}; {advice}", failures=failures, quiet=quiet)


def _describe_unrest(run: Run, return_s: float) -> Iterator[str]:
    rested = run.history.first_event("backlog", state="rest")
    if rested is None or return_s - rested.at_s < REST_WINDOW_S:
        yield f"the nodes had their caps back for less than {REST_WINDOW_S:g} s before Kafka returned"
    lost = [node for node, at_s in first_loss_times_s(run.history, run.times).items() if at_s < return_s]
    if lost:
        yield f"the lab lost {join_names(lost)} before Kafka returned"
    busy = [node for node in run.history.targets("sidecar_cpu_cores") if _is_busy(run, node, return_s)]
    if busy:
        yield f"{join_names(busy)} still used most of the CPU cap when Kafka returned"


def _is_busy(run: Run, node: str, return_s: float) -> bool:
    caps = run.history.sizing.caps
    if caps is None or not caps.app_cap_cores:
        return False
    if any(loss.excuses(node, return_s) for loss in find_planned_losses(run.history)):
        return False
    samples = run.history.samples("node_cpu_cores", node)
    steady_cores = steady_values(samples, run.times)
    last_cores = present_values(samples_between(samples, return_s - REST_WINDOW_S, return_s))
    if not steady_cores or not last_cores:
        return False
    return fmean(last_cores) > max(BUSY_CAP_SHARE * caps.app_cap_cores, BUSY_STEADY_FACTOR * fmean(steady_cores))
