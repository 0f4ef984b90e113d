"""Checks whether the machine itself had run out of CPU when a node was lost. The node may then have been starved by its neighbours."""

from collections.abc import Mapping
from statistics import fmean
from typing import Any

from lab.checkers.headroom import CAP_MULTIPLE_MIN
from lab.checkers.series import present_values, samples_between
from lab.history.history import History

IDLE_SHARE_MIN = 0.05
"""With less idle time, processes wait for a core most of the time."""
WINDOW_S = 16.0
"""A node is lost after 12 s without a heartbeat. The window adds the intervals of the node controller and of the probe."""
WINDOW_SAMPLES_MIN = 4
"""The window must have half of its samples, so that one busy moment is not taken for all of it."""
LOWER_CAPS_FACTOR = 0.85
"""This gives `cascade` a multiple of 2. Much less is no remedy, because its control has failed with 1.66."""


def describe_saturation(history: History, settings: Mapping[str, Any], node: str, lost_at_s: float) -> str | None:
    """Say how little CPU was idle before this node was lost, or return None if there was enough or the run did not measure it.

    The machine as a whole counts, and so does the core that the node is pinned to according to the run's prepared `settings`.
    """
    cores = settings.get("machine_check", {}).get("nodes", {}).get(node, {}).get("cpus", ())
    for target, what in {"host": "the machine's CPU", **({f"cpu{cores[0]}": "its core"} if len(cores) == 1 else {})}.items():
        idle = present_values(samples_between(history.samples("host_idle_ratio", target), lost_at_s - WINDOW_S, lost_at_s))
        if len(idle) >= WINDOW_SAMPLES_MIN and fmean(idle) < IDLE_SHARE_MIN:
            return f"in the {WINDOW_S:g} s before {node} was lost, {fmean(idle):.1%} of {what} was idle"
    return None


def saturation_advice(cap_multiple: float) -> str:
    """Say how to leave the machine more CPU. Lower caps come before fewer pods, because `cascade` needs two pods on each node."""
    if (lower := round(LOWER_CAPS_FACTOR * cap_multiple, 1)) < CAP_MULTIPLE_MIN:
        return "stop other work, or use fewer pods"
    return f"stop other work, or make the nodes smaller with --set shape.cap_multiple={lower:g}"
