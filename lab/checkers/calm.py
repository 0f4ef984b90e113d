"""Decides whether a run that is expected to hold is calm enough to stop early."""

from collections.abc import Sequence

from lab.checkers import recovery
from lab.checkers.links import log_flood, node_starved
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between
from lab.history.history import History

CALM_S = 60.0
"""Chosen: this is three grace periods of a node in `cascade`, and as long as a collapse is watched after its last link."""


def is_calm(history: History, times: RunTimes, links: Sequence[LinkResult]) -> bool:
    """Return whether the platform has been steady for the last `CALM_S`, and the backlog of logs has drained or is draining."""
    if any(link.status == "unknown" for link in links):
        return False
    by_number = {link.link: link for link in links}
    conditions = {**recovery.platform_conditions(history, times), **recovery.link_conditions(links)}
    starved = by_number[node_starved.LINK.number]
    if starved.status == "fired":  # A recovery allows starved nodes, but here they may only be slow to fail.
        conditions[recovery.Problem("nodes were starved")] = starved.recovered_at_s
    if recovery.recovered_at_s(conditions, times.end_s, max(CALM_S, history.experiment.recovery_stable_s)) is None:
        return False
    logs = by_number[log_flood.LINK.number]
    return logs.status == "unmeasured" or _is_draining(history, times, logs)


def _is_draining(history: History, times: RunTimes, logs: LinkResult) -> bool:
    """Check each node, because the total can shrink while one node's shippers still wait to retry, and their flood is yet to come."""
    growth = log_flood.growth_bytes_per_s([logs])
    if growth is None or growth > 0:
        return False
    for node in history.targets("log_backlog_bytes"):
        sizes = present_values(samples_between(history.samples("log_backlog_bytes", node), times.end_s - CALM_S, times.end_s))
        if not sizes or sizes[-1] >= max(sizes[0], logs.evidence["backlog_bound_bytes"]):
            return False
    return True
