"""Decides whether a run that is expected to hold is calm enough to stop early.

The runner asks this while the run is in progress. Being calm is stricter than having recovered:
no *link* (one step of the cascade) may be unknown, no node may be starved of CPU, and each node's
*backlog* of unsent logs must be small or shrinking.
"""

from collections.abc import Sequence

from lab.checkers import recovery
from lab.checkers.links import log_flood
from lab.checkers.links.link_numbers import FLOOD_LINK, STARVATION_LINK
from lab.checkers.result import LinkResult, find_result
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between
from lab.history.history import History

CALM_S = 60.0
"""The platform must be calm for this long. Chosen: three grace periods of a node in `cascade`."""


def is_calm(history: History, times: RunTimes, links: Sequence[LinkResult]) -> bool:
    """Return whether the platform has been steady for `CALM_S`, and the backlog is draining."""
    if any(link.status == "unknown" for link in links):
        return False

    requirements = recovery.platform_requirements(history, times)
    requirements += recovery.link_requirements(links)

    # A recovery tolerates starved nodes. Calm does not, because such a node may yet be lost.
    starvation = find_result(links, STARVATION_LINK)
    if starvation.status == "fired":
        requirements.append(recovery.Requirement("nodes were starved", starvation.recovered_at_s))

    needed_s = max(CALM_S, history.experiment.recovery_stable_s)
    if recovery.recovered_at_s(requirements, times.end_s, needed_s) is None:
        return False

    is_backlog_measured = find_result(links, FLOOD_LINK).status != "unmeasured"
    return not is_backlog_measured or _is_backlog_harmless(history, times, links)


def _is_backlog_harmless(history: History, times: RunTimes, links: Sequence[LinkResult]) -> bool:
    growth = log_flood.growth_bytes_per_s(links)
    if growth is None or growth > 0:
        return False

    # The total can shrink while one node's shippers still wait to retry, and have yet to flood.
    threshold_bytes = log_flood.threshold_bytes(links)
    for node in history.targets("log_backlog_bytes"):
        backlog = history.samples("log_backlog_bytes", node)
        sizes = present_values(samples_between(backlog, times.end_s - CALM_S, times.end_s))
        if not sizes:
            return False

        is_small = sizes[-1] < threshold_bytes
        is_shrinking = sizes[-1] < sizes[0]
        if not (is_small or is_shrinking):
            return False
    return True
