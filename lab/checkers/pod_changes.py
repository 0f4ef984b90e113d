"""Finds why each pod was created or ended: an eviction, the lab's rolling update, or something else, such as a user's kubectl."""

import math
from dataclasses import dataclass
from typing import Literal

from lab.history.history import Event, History

EVICTION_REASONS = ("DeletionByTaintManager", "TaintManagerEviction", "Evicted", "NodeLost", "NodeControllerEviction")
ROLLING_UPDATE = "rolling-update"
"""This fault replaces the app's pods one at a time until it is healed."""
UPDATE_OVERRUN_S = 30.0
"""The last replacement may finish this long after the heal. Chosen: a pod takes up to 30 s to start on a capped node."""

Cause = Literal["eviction", "update", "other"]


@dataclass(frozen=True, slots=True)
class PodChange:
    """Describes the creation of a pod, or the first event of its end."""

    event: Event
    is_end: bool
    cause: Cause


def is_eviction(event: Event) -> bool:
    """Return whether a pod event shows an eviction."""
    return event["change"] == "evicting" or event.get("reason") in EVICTION_REASONS


def update_periods_s(history: History) -> list[tuple[float, float]]:
    """Return the begin and end of each rolling update. One that was never healed does not end."""
    periods: list[tuple[float, float]] = []
    for event in history.events_of("fault"):
        is_running = bool(periods) and periods[-1][1] == math.inf
        if event["fault"] == ROLLING_UPDATE and event["change"] in ("open", "injected") and not is_running:
            periods.append((event.at_s, math.inf))
        elif event["fault"] == ROLLING_UPDATE and event["change"] == "healed" and is_running:
            periods[-1] = (periods[-1][0], event.at_s)
    return periods


def find_pod_changes(history: History) -> list[PodChange]:
    """Return the creations and ends of pods in order of time.

    Kubernetes does not record which pod replaces which, so the next pod that is created after an eviction counts as its replacement.
    """
    updates = update_periods_s(history)
    changes = []
    ended: set[str] = set()
    unreplaced = 0
    for event in history.events_of("pod"):
        pod, change = event["pod"], event["change"]
        is_updating = any(begin_s <= event.at_s <= end_s + UPDATE_OVERRUN_S for begin_s, end_s in updates)
        cause: Cause = "update" if is_updating else "other"
        if change == "created" and event.get("reason") != "at start":
            changes.append(PodChange(event, is_end=False, cause="eviction" if unreplaced else cause))
            unreplaced = max(0, unreplaced - 1)
            ended.discard(pod)
        elif pod not in ended and (is_eviction(event) or change in ("terminating", "deleted")):
            changes.append(PodChange(event, is_end=True, cause="eviction" if is_eviction(event) else cause))
            unreplaced += is_eviction(event)
            ended.add(pod)
    return changes
