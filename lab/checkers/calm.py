"""Decides whether a run that is expected to hold is calm enough to stop early.

The runner asks this while the run is in progress. Being calm is stricter than having recovered:
no *link* (one step of the cascade) may be unknown, no node may be starved of CPU, and no shipper
may still hold a *backlog* of logs that it has yet to send all at once.
"""

from collections.abc import Sequence

from lab.checkers import recovery
from lab.checkers.links import log_flood
from lab.checkers.links.link_numbers import FLOOD_LINK, STARVATION_LINK
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between
from lab.history.history import History

CALM_S = 60.0
"""The platform must be calm for this long. Chosen: three grace periods of a node in `cascade`,
and as long as a collapse is watched after its last link."""


def is_calm(history: History, times: RunTimes, links: Sequence[LinkResult]) -> bool:
    """Return whether the platform has been steady for `CALM_S`, and the backlog is draining."""
    if any(link.status == "unknown" for link in links):
        return False

    links_by_number = {link.link: link for link in links}
    conditions = recovery.all_conditions(history, times, links)

    # A recovery tolerates starved nodes. Calm does not, because such a node may yet be lost.
    starvation = links_by_number[STARVATION_LINK]
    if starvation.status == "fired":
        conditions[recovery.Problem("nodes were starved")] = starvation.recovered_at_s

    needed_s = max(CALM_S, history.experiment.recovery_stable_s)
    if recovery.recovered_at_s(conditions, times.end_s, needed_s) is None:
        return False

    flood = links_by_number[FLOOD_LINK]
    return flood.status == "unmeasured" or _is_draining(history, times, flood)


def _is_draining(history: History, times: RunTimes, flood: LinkResult) -> bool:
    """Return whether the backlog does not grow, and is small or shrinking on every node."""
    growth = log_flood.growth_bytes_per_s([flood])
    if growth is None or growth > 0:
        return False

    # The total can shrink while one node's shippers still wait to retry, and have yet to flood.
    for node in history.targets("log_backlog_bytes"):
        backlog = history.samples("log_backlog_bytes", node)
        sizes = present_values(samples_between(backlog, times.end_s - CALM_S, times.end_s))
        if not sizes:
            return False

        is_small = sizes[-1] < flood.evidence["backlog_bound_bytes"]
        is_shrinking = sizes[-1] < sizes[0]
        if not (is_small or is_shrinking):
            return False
    return True
