"""Checks whether a time-lapse stood in fairly for a long outage.

In a *time-lapse*, the pods write the logs of a long outage during a short pause of Kafka. That is
hard work, for which the nodes' CPU limits (*caps*) are lifted. When Kafka returns, all lines must
be written, and the nodes must be at rest under their caps again.

`harmful_time_lapse` is a *doubt*: a reason not to trust a result. Its docstring is its entry in the
manual. A *quiet* result is one that showed no failure.
"""

from collections.abc import Iterator
from statistics import fmean

from lab.checkers.doubts.finding import Finding, Scope, since
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.links.link_numbers import KAFKA_LINK
from lab.checkers.links.nodes_not_ready import first_loss_times_s, join_names
from lab.checkers.series import present_values, samples_between, steady_values
from lab.checkers.time_lapse import measure_backlog
from lab.history.planned_losses import find_planned_losses

WRITTEN_SHARE_MIN = 0.98
"""This share of the backlog must be written. The users' own requests at both ends of the pause
account for the remainder."""
REST_WINDOW_S = 10.0
"""The nodes must rest this long before Kafka returns, one interval of the pods' health probes."""
BUSY_CAP_SHARE = 0.8
"""A busy node uses more than this share of its cap."""
BUSY_STEADY_FACTOR = 1.25
"""A busy node also exceeds this multiple of its steady use, because a tight cap is always nearly
used."""


def harmful_time_lapse(run: MeasuredRun) -> Iterator[Finding]:
    """A time-lapse did not write its backlog, or the nodes were not at rest when Kafka returned.

    It could explain quiet results if lines are missing, failures if the nodes were not at rest.
    """
    # The "backlog" events mark Kafka's pause, the return of the caps ("rest"), and Kafka's return.
    backlog = measure_backlog(run.history)
    pause_begin = run.history.first_event("backlog")
    pause_end = run.history.first_event("backlog", state="end")
    if backlog is None or pause_begin is None or pause_end is None:
        return

    problems = []
    failure_scope = pass_scope = None
    if backlog.written_s < WRITTEN_SHARE_MIN * backlog.asked_s:
        written = f"{backlog.written_s:.0f} s instead of {backlog.asked_s:g} s"
        problems.append(f"the pods wrote the logs of only {written}")
        pass_scope = Scope(except_links=(KAFKA_LINK,))  # All but the outage itself was milder.
    if node_problems := list(_describe_node_problems(run, returned_s=pause_end.at_s)):
        problems += node_problems
        failure_scope = Scope(periods_s=since(pause_begin.at_s))

    if problems:
        reason = (
            f"the backlog was not written without harm: {'; '.join(problems)}; "
            "lengthen the pause with outage_s, and also set workload.backlog_s"
        )
        yield Finding(reason, failure_scope=failure_scope, pass_scope=pass_scope)


def _describe_node_problems(run: MeasuredRun, returned_s: float) -> Iterator[str]:
    caps_restored = run.history.first_event("backlog", state="rest")
    if caps_restored is None or returned_s - caps_restored.at_s < REST_WINDOW_S:
        needed = f"{REST_WINDOW_S:g} s"
        yield f"the nodes had their caps back for less than {needed} before Kafka returned"

    lost_at_s = first_loss_times_s(run.history, run.times)
    lost = [node for node, at_s in lost_at_s.items() if at_s < returned_s]
    if lost:
        yield f"the lab lost {join_names(lost)} before Kafka returned"

    app_nodes = run.history.targets("sidecar_cpu_cores")  # Only app nodes run sidecars.
    busy = [node for node in app_nodes if _is_busy(run, node, returned_s)]
    if busy:
        yield f"{join_names(busy)} still used most of the CPU cap when Kafka returned"


def _is_busy(run: MeasuredRun, node: str, returned_s: float) -> bool:
    caps = run.history.sizing.caps
    if caps is None or not caps.app_cap_cores:
        return False
    if any(loss.excuses(node, returned_s) for loss in find_planned_losses(run.history)):
        return False  # A fault had taken the node away.

    samples = run.history.samples("node_cpu_cores", node)
    steady_cores = steady_values(samples, run.times)
    last_cores = present_values(samples_between(samples, returned_s - REST_WINDOW_S, returned_s))
    if not steady_cores or not last_cores:
        return False

    busy_cores = max(BUSY_CAP_SHARE * caps.app_cap_cores, BUSY_STEADY_FACTOR * fmean(steady_cores))
    return fmean(last_cores) > busy_cores
